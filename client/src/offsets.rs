//! The offsets at the start of partitions, at their end, or at a time: ListOffsets.

use std::collections::{BTreeMap, HashMap};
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
/// A lookup by time reads from each partition's log, and all of a request must end within one timeout.
const PARTITIONS_PER_REQUEST_MAX: usize = 2000;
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
#[derive(Clone, Debug, Default)]
pub struct TopicOffsets(BTreeMap<i32, Result<i64, i16>>);

impl TopicOffsets {
    /// A partition that the topic lacks, or that has no leader, is an error too.
    pub fn get(&self, partition: i32) -> Result<i64> {
        let found = self.0.get(&partition).copied().unwrap_or(Err(ErrorCode::UnknownTopicOrPartition.code()));
        found.map_err(|code| Error::Refused { context: format!("partition {partition}"), code, message: None })
    }
}

/// The results of a lookup in several topics.
#[derive(Debug, Default)]
pub struct OffsetsByTopic(BTreeMap<String, Result<TopicOffsets>>);

impl OffsetsByTopic {
    /// Fails if one of the topic's leaders did not respond. A topic that was not looked up has no partitions.
    pub fn of(&self, topic: &str) -> Result<&TopicOffsets> {
        static NONE: TopicOffsets = TopicOffsets(BTreeMap::new());
        self.0.get(topic).map_or(Ok(&NONE), |offsets| offsets.as_ref().map_err(Clone::clone))
    }
}

/// Partitions by their leader, each as the position of its topic and its index.
type Places = BTreeMap<i32, Vec<(usize, i32)>>;

/// A lookup in progress. Both lists have an element for each topic.
struct Lookup {
    topics: Vec<FetchedTopic>,
    outcomes: Vec<Result<TopicOffsets>>,
}

/// Looks up an offset in each partition of these topics, with few requests to each leader. It follows leaders that move
/// meanwhile, but waits for no election.
pub async fn of_topics(brokers: &mut impl Brokers, topics: &[&Topic], moment: Moment) -> OffsetsByTopic {
    let (mut lookup, mut places) = Lookup::new(topics);
    for attempt in 1..=ATTEMPTS_MAX {
        let mut again = BTreeMap::new();
        for (leader, partitions) in places {
            lookup.ask(brokers, leader, &partitions, moment, &mut again).await;
        }
        if again.is_empty() || attempt == ATTEMPTS_MAX {
            break;
        }
        brokers.sleep(BACKOFF).await;
        places = lookup.locate(brokers, again).await;
    }
    OffsetsByTopic(lookup.topics.iter().map(|topic| topic.name.to_string()).zip(lookup.outcomes).collect())
}

impl Lookup {
    fn new(topics: &[&Topic]) -> (Self, Places) {
        // Kafka refuses a partition that a request names twice.
        let distinct: BTreeMap<&str, &Topic> = topics.iter().map(|topic| (topic.name.as_str(), *topic)).collect();

        let mut lookup = Self { topics: Vec::new(), outcomes: Vec::new() };
        let mut places = Places::new();
        for (number, topic) in distinct.into_values().enumerate() {
            let leaderless = Err(ErrorCode::LeaderNotAvailable.code());
            lookup.outcomes.push(Ok(TopicOffsets(topic.partitions.iter().map(|it| (it.index, leaderless)).collect())));
            lookup.topics.push(topic.into());
            for (leader, indexes) in topic.by_leader() {
                places.entry(leader).or_default().extend(indexes.into_iter().map(|index| (number, index)));
            }
        }
        (lookup, places)
    }

    /// `again` gets the partitions with an error that can pass, by the position of their topic.
    async fn ask(
        &mut self,
        brokers: &mut impl Brokers,
        leader: i32,
        partitions: &[(usize, i32)],
        moment: Moment,
        again: &mut BTreeMap<usize, Vec<i32>>,
    ) {
        let mut failure = None;
        for some in partitions.chunks(PARTITIONS_PER_REQUEST_MAX) {
            let outcome = match failure.take() {
                Some(error) => Err(error),
                None => on_leader(brokers, leader, &self.topics, some, moment).await,
            };
            match outcome {
                Ok(all) => self.record(all, again),
                Err(error) => {
                    some.iter().for_each(|(number, _)| self.fail(*number, &error));
                    failure = Some(error);
                }
            }
        }
    }

    fn record(&mut self, all: Vec<Found>, again: &mut BTreeMap<usize, Vec<i32>>) {
        for ((number, index), found) in all {
            let Some(Ok(offsets)) = self.outcomes.get_mut(number) else { continue };
            offsets.0.insert(index, found);
            if found.is_err_and(is_transient) {
                again.entry(number).or_default().push(index);
            }
        }
    }

    fn fail(&mut self, number: usize, error: &Error) {
        if let Some(outcome @ Ok(_)) = self.outcomes.get_mut(number) {
            *outcome = Err(error.clone());
        }
    }

    /// The present leaders of the partitions in `again`.
    async fn locate(&mut self, brokers: &mut impl Brokers, again: BTreeMap<usize, Vec<i32>>) -> Places {
        let names: Vec<_> = again.keys().filter_map(|number| Some(self.topics.get(*number)?.name.as_str())).collect();
        let found = brokers.topics_named(&names).await;

        let mut places = Places::new();
        for (number, mut indexes) in again {
            indexes.sort_unstable();
            let Some(asked) = self.topics.get(number) else { continue };
            match found.get(asked.name.as_str()) {
                Ok(topic) => {
                    for (leader, led) in topic.by_leader() {
                        let wanted = led.into_iter().filter(|index| indexes.binary_search(index).is_ok());
                        places.entry(leader).or_default().extend(wanted.map(|index| (number, index)));
                    }
                }
                Err(error) => self.fail(number, &error),
            }
        }
        places
    }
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
    let mut by_topic = BTreeMap::<usize, Vec<ListOffsetsPartition>>::new();
    for (number, index) in partitions {
        let partition = ListOffsetsPartition::default().with_partition_index(*index).with_timestamp(timestamp);
        by_topic.entry(*number).or_default().push(partition);
    }
    let asked = by_topic.into_iter().filter_map(|(number, partitions)| {
        Some(ListOffsetsTopic::default().with_name(topics.get(number)?.name.clone()).with_partitions(partitions))
    });
    ListOffsetsRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_isolation_level(i8::from(committed))
        .with_topics(asked.collect())
}

fn read(response: &ListOffsetsResponse, topics: &[FetchedTopic]) -> Vec<Found<Position>> {
    // In reverse, so that a repeated name has its first position.
    let numbers: HashMap<&str, usize> =
        topics.iter().enumerate().rev().map(|(number, topic)| (topic.name.as_str(), number)).collect();

    let mut offsets = Vec::new();
    for topic in &response.topics {
        let Some(&number) = numbers.get(topic.name.as_str()) else { continue };
        offsets.extend(topic.partitions.iter().map(|partition| {
            let position = Position { offset: partition.offset, epoch: known(partition.leader_epoch) };
            let found = if partition.error_code == 0 { Ok(position) } else { Err(partition.error_code) };
            ((number, partition.partition_index), found)
        }));
    }
    offsets
}
