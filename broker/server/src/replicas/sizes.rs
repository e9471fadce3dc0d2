//! The sizes of a core's logs.

use std::path::PathBuf;

use thalweg_protocol::PartitionIndex;
use thalweg_raft_types::GroupId;
use thalweg_replica::replication::walk;
use thalweg_storage::log::PartitionLog;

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
    /// The log sizes of those groups that are open partitions of this core.
    pub(crate) async fn log_sizes(&self, mut groups: Vec<GroupId>) -> Vec<LogSize> {
        groups.retain(|group| *group != GroupId::CONTROLLER);
        let mut sizes = Vec::new();
        walk(groups, &mut |group| sizes.extend(self.with(group, |partition| LogSize::of(&partition.log.borrow()))))
            .await;
        sizes
    }
}

impl LogSize {
    fn of(log: &PartitionLog) -> Self {
        let descriptor = log.descriptor();
        Self {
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
    }
}
