//! The cores of a node.

use thalweg_raft_types::GroupId;

/// Index of a core, from 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct CoreId(pub usize);

impl CoreId {
    /// The core that accepts connections and owns group 0.
    pub const FIRST: Self = Self(0);

    /// The core that owns a group on this node, unless it has migrated: see `Core::owner`.
    pub fn of(group: GroupId, cores: usize) -> Self {
        Self((group.0 % cores as u64) as usize)
    }
}
