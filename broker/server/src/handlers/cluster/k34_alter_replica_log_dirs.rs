//! AlterReplicaLogDirs (KIP-113)
//!
//! Behaviour: copies a replica's files to another directory of `log.dirs` while the replica stays online.
//! DescribeLogDirs lists the copy until it replaces the original. A request for a different directory cancels the
//! running move. A move that a restart interrupts starts over.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future;
use indexmap::IndexMap;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use thalweg_protocol::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse, TopicName};
use thalweg_protocol::{PartitionIndex, VersionRange};
use thalweg_raft_types::GroupId;
use thalweg_reactor::{join_bounded, yield_if_due};

use super::PartitionSlot;
use super::k35_describe_log_dirs::absolute;
use crate::request::{Context, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 2 };

/// Length of the suffix on the copy's directory name: a dot, 32 digits and `-future`.
const FUTURE_NAME_LEN: usize = 1 + 32 + "-future".len();
/// Maximum length of a file name.
const NAME_LEN_MAX: usize = 255;

/// A valid move.
struct Move {
    slot: PartitionSlot,
    group: GroupId,
    /// As `log.dirs` spells it.
    dir: Arc<PathBuf>,
}

pub(crate) async fn handle(context: Context, request: AlterReplicaLogDirsRequest) -> AlterReplicaLogDirsResponse {
    let (mut results, moves) = context.compute(0, move |view| plan(view, &request)).await;

    for (slot, code) in join_bounded(moves.into_iter().map(|one| begin(&context, one))).await {
        yield_if_due().await;
        if let Some(result) = results.get_mut(slot.topic).and_then(|topic| topic.partitions.get_mut(slot.partition)) {
            result.error_code = code.code();
        }
    }
    AlterReplicaLogDirsResponse::default().with_results(results)
}

/// Groups the results by topic, in request order.
fn plan(view: &View, request: &AlterReplicaLogDirsRequest) -> (Vec<AlterReplicaLogDirTopicResult>, Vec<Move>) {
    let allowed = view.check_cluster(Operation::Alter);
    let known: Vec<_> = view.shared.config.log_dirs.iter().map(|dir| (absolute(dir), Arc::new(dir.clone()))).collect();

    let mut topics: IndexMap<TopicName, Vec<AlterReplicaLogDirPartitionResult>> = IndexMap::new();
    let mut moves = Vec::new();
    for asked in &request.dirs {
        let dir = known.iter().find(|(path, _)| path == Path::new(asked.path.as_str())).map(|(_, dir)| dir);
        for topic in asked.topics.iter().filter(|topic| !topic.partitions.is_empty()) {
            let entry = topics.entry(topic.name.clone());
            let topic_slot = entry.index();
            let results = entry.or_default();

            for index in &topic.partitions {
                let slot = PartitionSlot { topic: topic_slot, partition: results.len() };
                let found = allowed.and_then(|()| find(view, slot, dir, &topic.name, PartitionIndex(*index)));
                let code = found.map(|valid| moves.push(valid)).err().unwrap_or(ErrorCode::None);
                let result = AlterReplicaLogDirPartitionResult::default().with_partition_index(*index);
                results.push(result.with_error_code(code.code()));
            }
        }
    }

    let results = topics.into_iter().map(|(name, partitions)| {
        AlterReplicaLogDirTopicResult::default().with_topic_name(name).with_partitions(partitions)
    });
    (results.collect(), moves)
}

/// Validates a move. `dir` is `None` if `log.dirs` lacks it.
fn find(
    view: &View,
    slot: PartitionSlot,
    dir: Option<&Arc<PathBuf>>,
    name: &str,
    index: PartitionIndex,
) -> Result<Move, ErrorCode> {
    if name.len() + format!("-{index}").len() + FUTURE_NAME_LEN > NAME_LEN_MAX {
        return Err(ErrorCode::InvalidTopicException);
    }
    let dir = dir.ok_or(ErrorCode::LogDirNotFound)?;
    let topic = view.image.topic(name).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let info = topic.partition(index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    Ok(Move { slot, group: info.group, dir: Arc::clone(dir) })
}

async fn begin(context: &Context, Move { slot, group, dir }: Move) -> (PartitionSlot, ErrorCode) {
    yield_if_due().await;
    let owner = context.core.owner(group);
    let asked = context.core.on(owner, move |core| future::ready(crate::replicas::move_replica(&core, group, &dir)));
    let code = match asked.await {
        Ok(true) => ErrorCode::None,
        Ok(false) => ErrorCode::ReplicaNotAvailable,
        Err(_) => ErrorCode::KafkaStorageError,
    };
    (slot, code)
}
