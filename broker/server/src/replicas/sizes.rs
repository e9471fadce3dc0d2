//! The sizes of a core's logs.

use std::path::PathBuf;

use thalweg_protocol::PartitionIndex;

use crate::cores::replicas::Replicas;

/// The size and data directory of a partition's log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogSize {
    pub dir: PathBuf,
    pub topic: String,
    pub partition: PartitionIndex,
    pub bytes: u64,
    /// The copy in the target directory, during a move.
    pub future: Option<FutureSize>,
}

/// The progress and target directory of a move.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FutureSize {
    pub dir: PathBuf,
    pub bytes: u64,
    /// The number of offsets that the copy lacks.
    pub lag: i64,
}

impl Replicas {
    /// The log sizes of this core's partitions, excluding the controller's log.
    pub(crate) fn log_sizes(&self) -> Vec<LogSize> {
        let partitions = self.partitions.borrow();
        let logs = partitions.iter().filter(|(group, _)| **group != thalweg_cluster::controller::GROUP);
        logs.map(|(_, partition)| {
            let partition = partition.borrow();
            let log = partition.log.borrow();
            let descriptor = log.descriptor();
            LogSize {
                dir: descriptor.dir.parent().map(ToOwned::to_owned).unwrap_or_default(),
                topic: descriptor.topic.clone(),
                partition: descriptor.partition,
                bytes: log.size_bytes(),
                future: log.moving().map(|moving| FutureSize {
                    dir: moving.dir.parent().map(ToOwned::to_owned).unwrap_or_default(),
                    bytes: moving.copied_bytes,
                    lag: log.next_offset().since(moving.copied_offset).max(0),
                }),
            }
        })
        .collect()
    }
}
