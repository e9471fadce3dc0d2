//! The choice of a data directory for a replica.

use std::path::PathBuf;

use thalweg_protocol::PartitionIndex;

use crate::cores::Shared;

impl Shared {
    /// The directory for a new replica. A topic's partitions are spread round-robin over the data directories.
    pub fn place(&self, topic: &str, partition: PartitionIndex) -> PathBuf {
        let dirs = &self.config.log_dirs;
        let hash = topic.bytes().fold(0_usize, |hash, byte| hash.wrapping_mul(31).wrapping_add(usize::from(byte)));
        let turn = hash.wrapping_add(usize::try_from(partition.0).unwrap_or(0)) % dirs.len().max(1);
        dirs.get(turn).cloned().unwrap_or_default().join(format!("{topic}-{partition}"))
    }
}
