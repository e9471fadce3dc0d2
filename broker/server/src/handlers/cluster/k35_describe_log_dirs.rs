//! DescribeLogDirs
//!
//! Behaviour: lists every directory of `log.dirs` with the sizes of its partitions. A null topic list selects all
//! topics, and an empty list none. The copy of an AlterReplicaLogDirs move appears as a future replica, with its offset
//! lag.
//!
//! Version notes:
//! - v3 a top-level error, v4 total and usable bytes (KIP-827)
//! - v5 cordoned directories (KIP-1066); Thalweg has none

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use thalweg_model::CoreId;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use thalweg_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use thalweg_protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use thalweg_protocol::{PartitionIndex, StrBytes, VersionRange};
use thalweg_raft_types::GroupId;
use thalweg_reactor::{join_all, unblock, yield_if_due};
use thalweg_replica::collections::Grouped;

use crate::cores::Core;
use crate::handlers::topics;
use crate::replicas::{FutureSize, LogSize};
use crate::request::{Context, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 5 };

/// The memory of one replica: in its core's list, and in the response.
const REPLICA_PRICE_BYTES: usize = 512;

/// The replicas that a request selects.
enum Selection {
    /// With their number.
    All(usize),
    Named(Vec<GroupId>),
}

/// Partitions by topic name.
type Replicas = BTreeMap<String, Vec<DescribeLogDirsPartition>>;

pub(crate) async fn handle(context: Context, request: DescribeLogDirsRequest) -> DescribeLogDirsResponse {
    let items = if request.topics.is_none() { context.core.image().partition_count() } else { 0 };
    let selected = match context.compute(items, move |view| select(view, request.topics)).await {
        Ok(selected) => selected,
        Err(code) => return DescribeLogDirsResponse::default().with_error_code(code.code()),
    };
    let count = match &selected {
        Selection::All(count) => *count,
        Selection::Named(groups) => groups.len(),
    };
    if let Err(over) = context.allowance().pay(count * REPLICA_PRICE_BYTES) {
        // Old versions have no top-level error.
        let code = ErrorCode::from(over);
        let results = context.core.shared.config.log_dirs.iter().map(|dir| failure(dir, code));
        return DescribeLogDirsResponse::default().with_error_code(code.code()).with_results(results.collect());
    }

    let sizes = match selected {
        Selection::All(_) => all_sizes(&context.core).await,
        Selection::Named(groups) => sizes_of(&context.core, groups).await,
    };
    let mut by_dir: BTreeMap<PathBuf, Replicas> =
        context.core.shared.config.log_dirs.iter().map(|dir| (dir.clone(), Replicas::new())).collect();
    let offline = context.core.shared.config.lost_dirs.iter().map(|dir| failure(dir, ErrorCode::KafkaStorageError));
    let describe_all = move || {
        sizes.into_iter().flatten().for_each(|size| note(&mut by_dir, size));
        by_dir.into_iter().map(|(dir, replicas)| describe(&dir, replicas)).collect::<Vec<_>>()
    };
    let results = unblock(describe_all).await.into_iter().chain(offline);
    DescribeLogDirsResponse::default().with_results(results.collect())
}

fn failure(dir: &Path, code: ErrorCode) -> DescribeLogDirsResult {
    let dir = StrBytes::from_string(absolute(dir).display().to_string());
    DescribeLogDirsResult::default().with_error_code(code.code()).with_log_dir(dir)
}

fn select(view: &View, topics: Option<Vec<DescribableLogDirTopic>>) -> Result<Selection, ErrorCode> {
    view.check_cluster(Operation::Describe)?;
    let Some(topics) = topics else { return Ok(Selection::All(view.image.replica_count(view.config.node_id.0))) };

    let mut groups = BTreeSet::new();
    for wanted in &topics {
        if let Some(topic) = view.image.topic(&wanted.topic) {
            let partitions = wanted.partitions.iter().filter_map(|index| topic.partition(PartitionIndex(*index)));
            groups.extend(partitions.map(|info| info.group));
        }
    }
    Ok(Selection::Named(groups.into_iter().collect()))
}

/// A list from each core.
async fn all_sizes(core: &Core) -> Vec<Vec<LogSize>> {
    let list = async |core: Core| core.replicas.log_sizes(core.replicas.groups()).await;
    join_all(core.cores().map(|owner| core.on(owner, list))).await.into_iter().flatten().collect()
}

/// A list from each core that owns one of these partitions.
async fn sizes_of(core: &Core, groups: Vec<GroupId>) -> Vec<Vec<LogSize>> {
    let mut by_owner: Grouped<CoreId, GroupId> = Grouped::default();
    for group in groups {
        yield_if_due().await;
        by_owner.push(core.owner(group), group);
    }

    let list = |(owner, groups)| core.on(owner, async move |core| core.replicas.log_sizes(groups).await);
    join_all(by_owner.into_iter().map(list)).await.into_iter().flatten().collect()
}

/// Adds the replica and, during a move, its copy.
fn note(by_dir: &mut BTreeMap<PathBuf, Replicas>, size: LogSize) {
    let LogSize { dir, topic, partition, bytes, future } = size;
    let replica = DescribeLogDirsPartition::default().with_partition_index(partition.0);
    if let Some(FutureSize { dir, bytes, lag }) = future
        && let Some(replicas) = by_dir.get_mut(&dir)
    {
        let copy = replica.clone().with_partition_size(signed(bytes)).with_offset_lag(lag).with_is_future_key(true);
        replicas.entry(topic.clone()).or_default().push(copy);
    }
    if let Some(replicas) = by_dir.get_mut(&dir) {
        replicas.entry(topic).or_default().push(replica.with_partition_size(signed(bytes)));
    }
}

fn signed(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

/// Kafka and its tools identify directories by absolute path.
pub(crate) fn absolute(dir: &Path) -> PathBuf {
    std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned())
}

/// Blocks.
fn describe(dir: &Path, replicas: Replicas) -> DescribeLogDirsResult {
    let (code, total, free) = match rustix::fs::statvfs(dir) {
        Ok(space) => (ErrorCode::None, space.f_blocks * space.f_frsize, space.f_bavail * space.f_frsize),
        Err(_) => (ErrorCode::KafkaStorageError, 0, 0),
    };
    let topics = replicas.into_iter().map(|(topic, mut partitions)| {
        partitions.sort_by_key(|partition| partition.partition_index);
        DescribeLogDirsTopic::default().with_name(topics::wire(&topic)).with_partitions(partitions)
    });
    DescribeLogDirsResult::default()
        .with_error_code(code.code())
        .with_log_dir(StrBytes::from_string(absolute(dir).display().to_string()))
        .with_topics(topics.collect())
        .with_total_bytes(signed(total))
        .with_usable_bytes(signed(free))
}
