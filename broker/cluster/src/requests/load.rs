//! The load that a node reports to the balancer.

use serde::{Deserialize, Serialize};

/// The space of a node's data directories.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Space {
    pub capacity_bytes: u64,
    pub free_bytes: u64,
}

impl Space {
    /// Whether less than 10% is free. Placement then prefers other nodes.
    pub fn is_short(&self) -> bool {
        self.free_bytes < self.capacity_bytes / 10
    }
}

#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct NodeLoad {
    pub space: Space,
    pub partitions: Vec<PartitionLoad>,
}

/// The load of one replica. Client traffic is counted from the time its node opened it.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct PartitionLoad {
    pub group: u64,
    pub size_bytes: u64,
    pub bytes: u64,
    pub requests: u64,
}
