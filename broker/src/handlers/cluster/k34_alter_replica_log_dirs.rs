//! AlterReplicaLogDirs (KIP-113)
//!
//! Behaviour: a partition's files are copied into another directory of `log.dirs` while it serves; DescribeLogDirs shows
//! the copy until it takes over. Asked for another directory, the first move is called off. After a restart in the middle the
//! move begins anew.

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

use super::k35_describe_log_dirs::absolute;
use crate::dispatch::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 2 };

/// What is added to a replica's name while it is copied: a point, 32 digits, `-future`.
const FUTURE_NAME_LEN: usize = 1 + 32 + "-future".len();
/// A file name's length.
const NAME_LEN_MAX: usize = 255;

/// What became of a partition.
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
    answer(future::join_all(moves).await)
}

/// By topic, in the order in which they were named first.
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
            let asked = context.core.on(owner, move |core| future::ready(core.move_replica(group, &dir)));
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

/// The replica's group, and the directory as it is configured, if it may be moved there.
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
