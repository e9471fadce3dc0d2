//! Builds a fetch response. Records are sent from their existing buffers, without a copy.

use std::cell::RefCell;

use futures::FutureExt as _;
use indexmap::IndexMap;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::fetch_response::{FetchBody, FetchLayout, FetchPartition, FetchTopic};
use thalweg_protocol::messages::fetch_response::{AbortedTransaction, EpochEndOffset, LeaderIdAndEpoch, PartitionData};
use thalweg_protocol::messages::{BrokerId, ProducerId, TopicName};
use thalweg_reactor::unblock;
use uuid::Uuid;

use crate::clients::fetch::partition_set::{Key, Outcomes, PartitionSet};
use crate::clients::fetch::result::{Offsets, Outcome};
use crate::clients::fetch::session::Mode;
use crate::handlers::stepwise::Pace;
use crate::handlers::topics;
use crate::request::{Answer, Context};

/// From this version on a response has a top-level error.
const ERROR_FROM: i16 = 7;

/// A worker encodes and frees a response with more partitions.
const PARTITIONS_AT_ONCE_MAX: usize = 10_000;

/// A response with only a top-level error.
pub(super) fn refuse(context: &Context, error: ErrorCode) -> Answer {
    context.note_error(error);
    if context.version < ERROR_FROM {
        return Answer::Close(format!(
            "its fetch failed with {error}, which version {} cannot report",
            context.version
        ));
    }
    send(context, &FetchBody { error, ..FetchBody::default() })
}

/// A response without partitions.
pub(super) fn nothing(context: &Context, session_id: i32) -> Answer {
    send(context, &FetchBody { session_id, ..FetchBody::default() })
}

pub(super) async fn lay_out(
    context: &Context,
    mode: Mode,
    partitions: &RefCell<PartitionSet>,
    mut outcomes: Outcomes,
    read_committed: bool,
) -> Answer {
    let session_id = match mode {
        Mode::Full => 0,
        Mode::Created(id) | Mode::Incremental(id) => id,
    };
    let mut moved = false;
    let mut by_topic = ByTopic::default();
    let mut count = 0;
    let mut pace = Pace::of_partitions();
    loop {
        pace.advance().await;
        let mut partitions = partitions.borrow_mut();
        let Some((key, offsets, outcome)) = partitions.tell(&mut outcomes) else { break };
        moved |= matches!(outcome, Outcome::Failed(ErrorCode::NotLeaderOrFollower));
        by_topic.push(key, describe(context, key, offsets, outcome, read_committed));
        count += 1;
    }

    let mut body = FetchBody { session_id, topics: by_topic.topics, ..FetchBody::default() };
    if moved {
        body.node_endpoints = topics::endpoints(context).map(Into::into).collect();
    }
    if count <= PARTITIONS_AT_ONCE_MAX {
        return send(context, &body);
    }
    let Context { correlation_id, version, .. } = *context;
    let positions = by_topic.positions;
    let encoding = unblock(move || {
        drop(positions);
        encode(correlation_id, version, &body)
    });
    encoding.boxed_local().await
}

/// The topics of a response, each listed once.
#[derive(Default)]
struct ByTopic {
    topics: Vec<FetchTopic>,
    /// Of all but the first, which is usually the only one. This map grows without hashing its keys again.
    positions: IndexMap<(TopicName, Uuid), usize>,
}

impl ByTopic {
    fn push(&mut self, key: &Key, partition: FetchPartition) {
        let is_same = |topic: &FetchTopic| topic.id == key.topic_id && topic.name == key.topic.0;
        let position = if self.topics.first().is_none_or(is_same) {
            0
        } else if self.topics.last().is_some_and(is_same) {
            self.topics.len() - 1
        } else {
            *self.positions.entry((key.topic.clone(), key.topic_id)).or_insert(self.topics.len())
        };

        match self.topics.get_mut(position) {
            Some(topic) => topic.partitions.push(partition),
            None => self.topics.push(FetchTopic::new(&key.topic, key.topic_id, vec![partition])),
        }
    }
}

fn tell(aborted: &thalweg_storage::log::AbortedTransaction) -> AbortedTransaction {
    AbortedTransaction::default()
        .with_producer_id(ProducerId(aborted.producer.0))
        .with_first_offset(aborted.first_offset.0)
}

fn send(context: &Context, body: &FetchBody) -> Answer {
    encode(context.correlation_id, context.version, body)
}

fn encode(correlation_id: i32, version: i16, body: &FetchBody) -> Answer {
    match FetchLayout::new(correlation_id, version, body) {
        Ok(layout) => Answer::Send(layout.into_pieces().into()),
        Err(error) => Answer::Close(format!("a fetch response could not be encoded: {error}")),
    }
}

/// Also counts the partition's records or its error.
fn describe(context: &Context, key: &Key, offsets: Offsets, outcome: Outcome, read_committed: bool) -> FetchPartition {
    let mut data = PartitionData::default()
        .with_partition_index(key.partition)
        .with_high_watermark(offsets.high_watermark)
        .with_last_stable_offset(offsets.last_stable_offset)
        .with_log_start_offset(offsets.log_start_offset)
        .with_preferred_read_replica(BrokerId(-1))
        // Only `read_committed` consumers receive the aborted transactions.
        .with_aborted_transactions(read_committed.then(Vec::new));
    match outcome {
        Outcome::AtEnd | Outcome::Available(_) => {}
        Outcome::Records(records) => {
            context.core.recorder.note_fetched(records.group, records.size_bytes as u64, records.count());
            context.account_read(records.group, records.size_bytes);
            context.timeline.set_partition(records.group);
            data.aborted_transactions = read_committed.then(|| records.aborted.iter().map(tell).collect());
            return FetchPartition { data, records: records.chunks };
        }
        Outcome::Failed(error) => {
            context.note_error(error);
            (data.error_code, data.aborted_transactions) = (error.code(), None);
            if error == ErrorCode::NotLeaderOrFollower {
                data.current_leader = current_leader(context, key);
            }
        }
        Outcome::Diverged(epoch, end) => {
            data.diverging_epoch = EpochEndOffset::default().with_epoch(epoch.0).with_end_offset(end.0);
        }
        Outcome::Redirected(node) => data.preferred_read_replica = BrokerId(node.0),
    }
    FetchPartition { data, records: Vec::new() }
}

fn current_leader(context: &Context, key: &Key) -> LeaderIdAndEpoch {
    let leader = topics::leader(context, &key.topic, key.topic_id, key.partition);
    LeaderIdAndEpoch::default()
        .with_leader_id(BrokerId(leader.node.map_or(-1, |node| node.0)))
        .with_leader_epoch(leader.epoch.0)
}
