//! The cluster level: the commands, formats and behaviours that all nodes support.
//!
//! A change that older releases cannot understand adds a level here. It is used only after
//! [`ClusterImage::level`](super::ClusterImage::level) reaches that level, which allows rolling upgrades. Each node
//! reports its supported levels, and the controller raises the cluster to the highest common one. The level never
//! falls.

use serde::{Deserialize, Serialize};

/// A version of the commands and formats.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterLevel(pub u16);

/// Only the replay of the controller's log tells the levels 2 to 5 apart, and it has no rule for 3 or 4.
/// docs/operations/upgrades.md lists them all.
impl ClusterLevel {
    /// The level at which every controller's log begins.
    pub const FIRST: Self = Self(1);
    /// Adds controller snapshots, the commands `raise_level` and `set_node_state`, and the field `assigned` of
    /// `reassign_partition`. Group ids are assigned in order of preferred leader. New replicas on unregistered nodes
    /// are rejected.
    pub(super) const SNAPSHOTS: Self = Self(2);
    /// Adds the formats of ADR 0033:
    /// - the commands `recover_partition` and `mark_absent`, and their state in snapshots;
    /// - incarnations in Raft messages, log descriptors and the write-ahead log;
    /// - log start entries, and producers in Raft snapshots;
    /// - the repair of damaged ranges, and the flag by which a follower reports damage;
    /// - version 4 of the checkpoint, and version 2 of a segment transfer's contents.
    ///
    /// It also adds receipts for write caching (ADR 0034), unconfirmed references (ADR 0025), the connections of
    /// services (ADR 0037), links (ADR 0041), the remote store (ADR 0042), and encrypted secrets (ADR 0044).
    pub(super) const INCARNATIONS: Self = Self(5);
    /// Adds the commands and formats of release 0.4.0, which docs/operations/upgrades.md lists.
    pub const IDENTITIES: Self = Self(6);
    /// Adds the commands and formats of release 0.5.0, which docs/operations/upgrades.md lists.
    pub const SAFEGUARDS: Self = Self(7);

    /// The oldest level at which this release serves. It replays the logs of earlier levels, and raises their clusters.
    pub const OLDEST_SERVED: Self = Self::IDENTITIES;
}

impl Default for ClusterLevel {
    fn default() -> Self {
        Self::FIRST
    }
}

impl std::fmt::Display for ClusterLevel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

/// The range of cluster levels that a node supports.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KnownLevels {
    pub oldest: ClusterLevel,
    pub newest: ClusterLevel,
}

impl KnownLevels {
    /// The levels of this release. They include those that it only replays: a node of 0.4.0 reports the first level
    /// until it has read its log, and refuses a peer that lacks it.
    pub const OURS: Self = Self { oldest: ClusterLevel::FIRST, newest: ClusterLevel::SAFEGUARDS };

    pub fn contains(self, level: ClusterLevel) -> bool {
        (self.oldest..=self.newest).contains(&level)
    }

    /// Parses a range such as `1-2`, for tests.
    pub fn parse(text: &str) -> Option<Self> {
        let (oldest, newest) = text.split_once('-')?;
        let known = Self { oldest: ClusterLevel(oldest.parse().ok()?), newest: ClusterLevel(newest.parse().ok()?) };
        (known.oldest <= known.newest && known.oldest >= ClusterLevel::FIRST).then_some(known)
    }
}

impl Default for KnownLevels {
    /// The levels assumed for a node that reports none.
    fn default() -> Self {
        Self { oldest: ClusterLevel::FIRST, newest: ClusterLevel::FIRST }
    }
}

impl std::fmt::Display for KnownLevels {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} to {}", self.oldest, self.newest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_read_as_they_are_written_and_nonsense_is_not() {
        let known = KnownLevels { oldest: ClusterLevel(1), newest: ClusterLevel(3) };
        assert_eq!(KnownLevels::parse("1-3"), Some(known));
        assert_eq!([0, 1, 3, 4].map(|level| known.contains(ClusterLevel(level))), [false, true, true, false]);
        for bad in ["", "1", "3-1", "0-1", "a-b", "1-2-3", "-"] {
            assert_eq!(KnownLevels::parse(bad), None, "{bad}");
        }
    }
}
