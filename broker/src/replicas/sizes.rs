//! The sizes of a core's logs.

use std::path::PathBuf;

use thalweg_protocol::PartitionIndex;

use crate::cores::Core;

/// How large a partition's log is, and where.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogSize {
    pub dir: PathBuf,
    pub topic: String,
    pub partition: PartitionIndex,
    pub bytes: u64,
    /// The copy in another directory, while it is made.
    pub future: Option<FutureSize>,
}

/// How far a log's copy is, and where.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FutureSize {
    pub dir: PathBuf,
    pub bytes: u64,
    /// Offsets that are in the log and not in the copy.
    pub lag: i64,
}

impl Core {
    /// Sizes of the logs of this core's partitions, the controller's left out.
    pub fn log_sizes(&self) -> Vec<LogSize> {
        let partitions = self.replicas.partitions.borrow();
        let logs = partitions.iter().filter(|(group, _)| **group != crate::controller::GROUP);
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
