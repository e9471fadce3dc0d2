//! The offsets at the start of partitions, at their end, or at a time: ListOffsets.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use thalweg_protocol::messages::{BrokerId, ListOffsetsRequest, ListOffsetsResponse};

use crate::fetch::{FetchedTopic, Position};
use crate::metadata::{Topic, known};
use crate::{Brokers, Connection, Error, Result, To};

/// Version 2 added the isolation level. Versions after 7 are for tiered storage.
const VERSIONS: RangeInclusive<i16> = 2..=7;
const ATTEMPTS_MAX: usize = 5;
const BACKOFF: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Moment {
    Earliest,
    /// The high watermark, or with `read_committed` the last stable offset.
    Latest {
        read_committed: bool,
    },
    /// The first record at or after a time. The offset is -1 if there is none.
    Time {
        unix_ms: i64,
        read_committed: bool,
    },
}

/// A partition, as the position of its topic and its index, with its offset or error code.
pub type Found<T = i64> = ((usize, i32), Result<T, i16>);

/// The result of a lookup in each partition of a topic.
#[derive(Debug, Default)]
pub struct TopicOffsets(BTreeMap<i32, Result<i64, i16>>);

impl TopicOffsets {
    /// A partition that the topic lacks, or that has no leader, is an error too.
    pub fn get(&self, partition: i32) -> Result<i64> {
        let found = self.0.get(&partition).copied().unwrap_or(Err(ErrorCode::UnknownTopicOrPartition.code()));
        found.map_err(|code| Error::Refused { context: format!("partition {partition}"), code, message: None })
    }
}

pub(crate) async fn of_topic(brokers: &mut impl Brokers, topic: &Topic, moment: Moment) -> Result<TopicOffsets> {
    let leaderless = Err(ErrorCode::LeaderNotAvailable.code());
    let mut offsets: BTreeMap<_, _> = topic.partitions.iter().map(|it| (it.index, leaderless)).collect();
    let mut by_leader = topic.by_leader();
    for attempt in 1..=ATTEMPTS_MAX {
        let mut again = BTreeSet::new();
        for (leader, partitions) in by_leader {
            let partitions: Vec<_> = partitions.into_iter().map(|index| (0, index)).collect();
            for ((_, index), found) in on_leader(brokers, leader, &[topic.into()], &partitions, moment).await? {
                again.extend(found.is_err_and(is_transient).then_some(index));
                offsets.insert(index, found);
            }
        }
        if again.is_empty() || attempt == ATTEMPTS_MAX {
            break;
        }
        brokers.sleep(BACKOFF).await;
        by_leader = brokers.topic(&topic.name).await?.by_leader();
        by_leader.values_mut().for_each(|partitions| partitions.retain(|index| again.contains(index)));
        by_leader.retain(|_, partitions| !partitions.is_empty());
    }
    Ok(TopicOffsets(offsets))
}

fn is_transient(code: i16) -> bool {
    ErrorCode::from_code(code).is_some_and(|code| code.is_retriable() && code != ErrorCode::CorruptMessage)
}

/// Requests the offsets of some partitions of `topics` from their leader.
pub fn list_offsets(
    connection: &mut Connection,
    topics: &[FetchedTopic],
    partitions: &[(usize, i32)],
    moment: Moment,
) -> Result<Vec<Found>> {
    Ok(without_epochs(read(&connection.call_within(&request(topics, partitions, moment), VERSIONS)?, topics)))
}

/// Like [`list_offsets`], for a leader's id.
pub async fn on_leader(
    brokers: &mut impl Brokers,
    leader: i32,
    topics: &[FetchedTopic],
    partitions: &[(usize, i32)],
    moment: Moment,
) -> Result<Vec<Found>> {
    positions_on_leader(brokers, leader, topics, partitions, moment).await.map(without_epochs)
}

/// Like [`on_leader`]. An end comes with its leader's epoch.
pub(crate) async fn positions_on_leader(
    brokers: &mut impl Brokers,
    leader: i32,
    topics: &[FetchedTopic],
    partitions: &[(usize, i32)],
    moment: Moment,
) -> Result<Vec<Found<Position>>> {
    Ok(read(&brokers.call_within(To::Node(leader), &request(topics, partitions, moment), VERSIONS).await?, topics))
}

fn without_epochs(found: Vec<Found<Position>>) -> Vec<Found> {
    found.into_iter().map(|(place, position)| (place, position.map(|position| position.offset))).collect()
}

fn request(topics: &[FetchedTopic], partitions: &[(usize, i32)], moment: Moment) -> ListOffsetsRequest {
    let (timestamp, committed) = match moment {
        Moment::Earliest => (-2, false),
        Moment::Latest { read_committed } => (-1, read_committed),
        // Negative timestamps have special meanings.
        Moment::Time { unix_ms, read_committed } => (unix_ms.max(0), read_committed),
    };
    let asked = topics.iter().enumerate().filter_map(|(number, topic)| {
        let asked = partitions.iter().filter(|(topic, _)| *topic == number);
        let asked: Vec<_> = asked
            .map(|(_, index)| ListOffsetsPartition::default().with_partition_index(*index).with_timestamp(timestamp))
            .collect();
        let named = ListOffsetsTopic::default().with_name(topic.name.clone());
        (!asked.is_empty()).then(|| named.with_partitions(asked))
    });
    ListOffsetsRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_isolation_level(i8::from(committed))
        .with_topics(asked.collect())
}

fn read(response: &ListOffsetsResponse, topics: &[FetchedTopic]) -> Vec<Found<Position>> {
    let mut offsets = Vec::new();
    for topic in &response.topics {
        let Some(number) = topics.iter().position(|known| known.name == topic.name) else { continue };
        offsets.extend(topic.partitions.iter().map(|partition| {
            let position = Position { offset: partition.offset, epoch: known(partition.leader_epoch) };
            let found = if partition.error_code == 0 { Ok(position) } else { Err(partition.error_code) };
            ((number, partition.partition_index), found)
        }));
    }
    offsets
}
