//! AlterReplicaLogDirs (KIP-113)
//!
//! Behaviour: copies a replica's files to another directory of `log.dirs` while the replica stays online.
//! DescribeLogDirs lists the copy until it replaces the original. A request for a different directory cancels the
//! running move. A move that a restart interrupts starts over.

use std::path::{Path, PathBuf};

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
use thalweg_reactor::join_bounded;

use super::k35_describe_log_dirs::absolute;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 2 };

/// Length of the suffix on the copy's directory name: a dot, 32 digits and `-future`.
const FUTURE_NAME_LEN: usize = 1 + 32 + "-future".len();
/// Maximum length of a file name.
const NAME_LEN_MAX: usize = 255;

/// The result for one partition.
type Outcome = (TopicName, PartitionIndex, ErrorCode);

pub(crate) async fn handle(context: Context, request: AlterReplicaLogDirsRequest) -> AlterReplicaLogDirsResponse {
    let topics = request.dirs.iter().flat_map(|dir| dir.topics.iter().map(move |topic| (dir, topic)));
    let partitions = topics.flat_map(|(dir, topic)| {
        topic
            .partitions
            .iter()
            .map(move |partition| (dir.path.as_str(), topic.name.clone(), PartitionIndex(*partition)))
    });
    if let Err(code) = context.check_cluster(Operation::Alter) {
        return answer(partitions.map(|(_, name, index)| (name, index, code)));
    }
    let moves = partitions.map(|(dir, name, index)| alter(&context, PathBuf::from(dir), name, index));
    answer(join_bounded(moves).await)
}

/// Groups the results by topic, in request order.
fn answer(outcomes: impl IntoIterator<Item = Outcome>) -> AlterReplicaLogDirsResponse {
    let mut topics: IndexMap<TopicName, Vec<AlterReplicaLogDirPartitionResult>> = IndexMap::new();
    for (name, index, code) in outcomes {
        let result = AlterReplicaLogDirPartitionResult::default().with_partition_index(index.0);
        topics.entry(name).or_default().push(result.with_error_code(code.code()));
    }
    let results = topics.into_iter().map(|(name, partitions)| {
        AlterReplicaLogDirTopicResult::default().with_topic_name(name).with_partitions(partitions)
    });
    AlterReplicaLogDirsResponse::default().with_results(results.collect())
}

async fn alter(context: &Context, dir: PathBuf, name: TopicName, index: PartitionIndex) -> Outcome {
    let code = match find(context, &dir, name.as_str(), index) {
        Ok((group, dir)) => {
            let owner = context.core.owner(group);
            let asked =
                context.core.on(owner, move |core| future::ready(crate::replicas::move_replica(&core, group, &dir)));
            match asked.await {
                Ok(true) => ErrorCode::None,
                Ok(false) => ErrorCode::ReplicaNotAvailable,
                Err(_) => ErrorCode::KafkaStorageError,
            }
        }
        Err(code) => code,
    };
    (name, index, code)
}

/// Validates a move. Returns the replica's Raft group and the target directory as `log.dirs` spells it.
fn find(context: &Context, dir: &Path, name: &str, index: PartitionIndex) -> Result<(GroupId, PathBuf), ErrorCode> {
    if format!("{name}-{index}").len() + FUTURE_NAME_LEN > NAME_LEN_MAX {
        return Err(ErrorCode::InvalidTopicException);
    }
    let mut known = context.core.shared.config.log_dirs.iter();
    let dir = known.find(|known| absolute(known) == dir).cloned().ok_or(ErrorCode::LogDirNotFound)?;
    let image = context.core.image();
    let topic = image.topic(name).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let info = topic.partition(index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    Ok((info.group, dir))
}
