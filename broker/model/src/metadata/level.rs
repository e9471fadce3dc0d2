//! The cluster's level: which commands, formats and behaviours all of its nodes know.
//!
//! A release that adds something that an older one would not understand adds a level here, and uses the new thing only where
//! [`ClusterImage::level`](super::ClusterImage::level) is at least that. So nodes of two releases form one cluster, and an upgrade goes
//! node by node: each says which levels it knows, and the controller raises the cluster to what all know. It never falls.

use serde::{Deserialize, Serialize};

/// What all nodes of a cluster can rely on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterLevel(pub u16);

impl ClusterLevel {
    /// Of every new cluster, and of those from before there were levels.
    pub const FIRST: Self = Self(1);
    /// The controller's log may begin behind a snapshot, and knows the commands `raise_level` and `set_node_state`, and `assigned` of
    /// `reassign_partition`. Topics get the numbers of their groups in the order of who leads them, and no replicas on nodes that are gone.
    pub const SNAPSHOTS: Self = Self(2);
    /// The controller's log knows the command `change_security`, and snapshots the record `security`.
    pub const SECURITY: Self = Self(3);
    /// The controller's log knows the commands `set_node_full`, `owe_vote`, `keep_replica` and `go_on_alone`, and snapshots what they say. Nodes
    /// hear of each other's generations of the metadata, and give way to the highest. They know records that wait for their copy in a
    /// dead-letter queue, and take each other's. Streams groups have static members.
    pub const FULL_NODES: Self = Self(4);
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

/// The levels at which a node can be in a cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KnownLevels {
    pub oldest: ClusterLevel,
    pub newest: ClusterLevel,
}

impl KnownLevels {
    /// Of this release.
    pub const OURS: Self = Self { oldest: ClusterLevel::FIRST, newest: ClusterLevel::FULL_NODES };

    pub fn contains(self, level: ClusterLevel) -> bool {
        (self.oldest..=self.newest).contains(&level)
    }

    /// `1-2`, as tests say it.
    pub fn parse(text: &str) -> Option<Self> {
        let (oldest, newest) = text.split_once('-')?;
        let known = Self { oldest: ClusterLevel(oldest.parse().ok()?), newest: ClusterLevel(newest.parse().ok()?) };
        (known.oldest <= known.newest && known.oldest >= ClusterLevel::FIRST).then_some(known)
    }
}

impl Default for KnownLevels {
    /// Of a node that says nothing of levels.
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
