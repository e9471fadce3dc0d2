//! ListOffsets
//!
//! Behaviour: returns the first record at or after a timestamp. Negative timestamps are sentinels. Unless the topic
//! is tiered, the latest tiered offset and the earliest offset pending upload are -1, as in Kafka.
//!
//! Version notes:
//! - v2 isolation level
//! - v4 leader epochs (KIP-320)
//! - v7 max timestamp (KIP-734), v8 earliest local (KIP-405), v9 latest tiered (KIP-1005)
//! - v10 a timeout for remote storage, in whose place `thalweg.remote.timeout.ms` applies
//! - v11 earliest pending upload (KIP-1023)

use std::collections::HashMap;
use std::rc::Rc;

use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use thalweg_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use thalweg_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse, TopicName};
use thalweg_protocol::{KafkaOffset, LeaderEpoch, TimestampMs, VersionRange};
use thalweg_raft_types::GroupId;
use thalweg_replica::errors;
use thalweg_replica::partition::EpochCheck;

use crate::cores::Core;
use crate::handlers::pieces::{self, Pieces, of_topic};
use crate::handlers::split::{Asked, ask_owners};
use crate::handlers::stepwise;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 11 };

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// The query for one partition.
#[derive(Clone, Copy)]
struct OffsetQuery {
    timestamp: i64,
    epoch: EpochCheck,
    read_committed: bool,
    /// The request names the partition more than once, which is invalid.
    is_repeated: bool,
}

/// Sentinel timestamps, each with the first version that supports it. Kafka rejects a sentinel in older versions, where
/// the value does not have that meaning.
const SPECIAL: &[(i64, i16)] = &[
    (LATEST, 1),
    (EARLIEST, 1),
    (MAX_TIMESTAMP, 7),
    (EARLIEST_LOCAL, 8),
    (LATEST_TIERED, 9),
    (EARLIEST_PENDING_UPLOAD, 11),
];

/// The result of a lookup. All fields are -1 if no record matched.
#[derive(Clone, Copy)]
struct Found {
    timestamp: i64,
    offset: i64,
    epoch: LeaderEpoch,
}

const NOTHING: Found = Found { timestamp: -1, offset: -1, epoch: LeaderEpoch::NONE };

of_topic!(ListOffsetsTopic, name, partitions: ListOffsetsPartition);
of_topic!(ListOffsetsTopicResponse, name, partitions: ListOffsetsPartitionResponse);

pub(crate) async fn handle(context: Context, request: ListOffsetsRequest) -> ListOffsetsResponse {
    let read_committed = request.isolation_level == 1;
    let (repeats, topics) = stepwise::apart(&context, move || (find_repeats(&request.topics), request.topics)).await;

    let mut repeats = repeats.into_iter();
    let mut pieces = Pieces::new(topics);
    let mut topics = Vec::new();
    while let Some(piece) = pieces.next_piece().await {
        pieces::append(&mut topics, list(&context, piece, read_committed, &mut repeats).await);
    }
    ListOffsetsResponse::default().with_topics(topics)
}

async fn list(
    context: &Context,
    topics: Vec<ListOffsetsTopic>,
    read_committed: bool,
    repeats: &mut impl Iterator<Item = bool>,
) -> Vec<ListOffsetsTopicResponse> {
    let mut asked = Vec::new();
    for topic in &topics {
        for (partition, is_repeated) in topic.partitions.iter().zip(repeats.by_ref()) {
            let question = OffsetQuery {
                timestamp: partition.timestamp,
                epoch: EpochCheck(LeaderEpoch(if context.version >= 4 { partition.current_leader_epoch } else { -1 })),
                read_committed,
                is_repeated,
            };
            asked.push(Asked { topic: topic.name.clone(), partition: partition.partition_index, question });
        }
    }
    let mut answers = ask_owners(context, Some(Operation::Describe), &asked, find).await.into_iter().zip(&asked);
    let topics = topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(answers.by_ref()).map(|(partition, (answer, asked))| {
            let (code, found) = match answer {
                _ if asked.question.is_repeated => (ErrorCode::InvalidRequest, NOTHING),
                Ok(_) if !is_served(partition.timestamp, context.version) => (ErrorCode::UnsupportedVersion, NOTHING),
                Ok(found) => (ErrorCode::None, found),
                Err(code) => (code, NOTHING),
            };
            ListOffsetsPartitionResponse::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(code.code())
                .with_timestamp(found.timestamp)
                .with_offset(found.offset)
                .with_leader_epoch(if context.version >= 4 { found.epoch.0 } else { LeaderEpoch::NONE.0 })
        });
        let partitions = partitions.collect();
        ListOffsetsTopicResponse::default().with_name(topic.name).with_partitions(partitions)
    });
    topics.collect()
}

fn is_served(timestamp: i64, version: i16) -> bool {
    timestamp >= 0 || SPECIAL.iter().any(|(special, from)| *special == timestamp && *from <= version)
}

/// For each partition in the order of the request, whether the request names it more than once.
fn find_repeats(topics: &[ListOffsetsTopic]) -> Vec<bool> {
    // The usual request needs no hashing.
    if let [topic] = topics
        && topic.partitions.is_sorted_by(|one, next| one.partition_index < next.partition_index)
    {
        return vec![false; topic.partitions.len()];
    }

    let mut counts: HashMap<&TopicName, HashMap<i32, usize>> = HashMap::new();
    for topic in topics {
        let counts = counts.entry(&topic.name).or_default();
        for partition in &topic.partitions {
            *counts.entry(partition.partition_index).or_default() += 1;
        }
    }

    let mut repeats = Vec::new();
    for topic in topics {
        let counts = counts.entry(&topic.name).or_default();
        repeats.extend(topic.partitions.iter().map(|partition| counts.get(&partition.partition_index) != Some(&1)));
    }
    repeats
}

async fn find(core: Core, group: GroupId, question: OffsetQuery) -> Result<Found, ErrorCode> {
    if question.is_repeated {
        return Err(ErrorCode::InvalidRequest);
    }
    let is_search = question.timestamp >= 0 || question.timestamp == MAX_TIMESTAMP;
    let _memory =
        if is_search { Some(core.budgets.reads.for_search(&core.partition_here(group)?).await) } else { None };
    let partition = core.partition_here(group)?;
    let (log, start, end, epoch) = {
        let partition = partition.borrow();
        partition.check_leader(question.epoch)?;
        let end = if question.read_committed { partition.last_stable_offset() } else { partition.high_watermark() };
        (Rc::clone(&partition.log), partition.log_start_offset(), end, partition.leader_epoch())
    };
    let at = |offset: KafkaOffset, epoch: LeaderEpoch| Found { timestamp: -1, offset: offset.0, epoch };
    let written_at = |offset| at(offset, log.borrow().epoch_at(offset).unwrap_or(epoch));
    // The uploads of a topic that is only backed up are no tier.
    let (is_tiered, local_start) = (partition.borrow().config.remote_storage_enable, log.borrow().local_start_offset());
    let remote_end = Some(log.borrow().remote().end()).filter(|end| is_tiered && *end > start);
    let answer = match question.timestamp {
        LATEST => Ok(at(end, epoch)),
        EARLIEST => Ok(written_at(start)),
        EARLIEST_LOCAL => Ok(written_at(local_start)),
        LATEST_TIERED => Ok(remote_end.map_or(NOTHING, |end| written_at(end.plus(-1)))),
        EARLIEST_PENDING_UPLOAD => {
            let pending = remote_end.unwrap_or(start).max(start);
            Ok(if is_tiered && pending < end { written_at(pending) } else { NOTHING })
        }
        MAX_TIMESTAMP => found(thalweg_storage::log::lookup_max_timestamp(&log).await, end),
        timestamp if timestamp >= 0 => {
            found(thalweg_storage::log::lookup_timestamp(&log, TimestampMs(timestamp)).await, end)
        }
        _ => Err(ErrorCode::UnsupportedVersion),
    };

    // A leader that was deposed during a lookup no longer shows its cached records.
    if partition.borrow().leader_epoch() != epoch {
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    answer
}

type Lookup = Result<Option<(TimestampMs, KafkaOffset, LeaderEpoch)>, thalweg_storage::StorageError>;

/// A record at or after `end` is invisible to the reader and counts as not found.
fn found(lookup: Lookup, end: KafkaOffset) -> Result<Found, ErrorCode> {
    let record = lookup.map_err(|error| errors::of_storage(&error))?;
    Ok(match record {
        Some((timestamp, offset, epoch)) if offset < end => Found { timestamp: timestamp.0, offset: offset.0, epoch },
        _ => NOTHING,
    })
}
