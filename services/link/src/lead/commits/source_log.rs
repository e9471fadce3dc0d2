//! Reads the commits of a source whose offers have none, such as Apache Kafka, from its transaction log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use thalweg_client::fetch::FetchedTopic;
use thalweg_client::metadata::Topic;
use thalweg_client::offsets::Moment;
use thalweg_coordinator::transaction::{ForeignLog, STATE_TOPIC};
use thalweg_messages::link::CommitReport;
use thalweg_protocol::ErrorCode;
use thalweg_protocol::records::batches;

use crate::limits::FETCH_BYTES;
use crate::{Error, FetchConnection as _, Fetched, Result, SourceCluster, Wanted, remote};

/// A round fetches so often from each broker. The link's pace then decides when the next one begins.
const FETCHES_PER_ROUND_MAX: usize = 8;

pub(super) struct SourceLog<C: SourceCluster> {
    partitions: BTreeMap<i32, Followed>,
    /// By broker.
    connections: BTreeMap<i32, C::FetchConnection>,
}

#[derive(Default)]
struct Followed {
    log: ForeignLog,
    /// `None` before the first fetch.
    next_offset: Option<i64>,
    /// The log's end at the beginning of the round.
    end: i64,
}

impl Followed {
    fn is_behind(&self) -> bool {
        self.next_offset.unwrap_or(0) < self.end
    }

    fn add(&mut self, fetched: &Fetched) -> Result<()> {
        if fetched.error_code == ErrorCode::OffsetOutOfRange.code() {
            self.next_offset = None;
            return Ok(());
        }
        thalweg_client::check(STATE_TOPIC, fetched.error_code)?;

        // A response may end within a batch.
        for batch in batches(&fetched.records).map_while(Result::ok) {
            let next_offset = batch.header.next_offset().0;
            if Some(next_offset) > self.next_offset {
                self.log.read(batch.bytes).map_err(|error| Error::Unavailable(error.to_string()))?;
                self.next_offset = Some(next_offset);
            }
        }
        Ok(())
    }
}

impl<C: SourceCluster> SourceLog<C> {
    pub(super) const fn new() -> Self {
        Self { partitions: BTreeMap::new(), connections: BTreeMap::new() }
    }

    /// Reads towards the present ends. Afterwards [`Self::check_current`] tells whether it has reached them.
    pub(super) async fn read(&mut self, source: &C) -> Result<()> {
        let Some(topic) = find(source).await? else { return Ok(()) };
        let has_all_ends = self.note_bounds(source, &topic).await?;

        let mut outcome = if has_all_ends { Ok(()) } else { Err(leaderless()) };
        let mut brokers: Vec<i32> = topic.partitions.iter().filter_map(|partition| partition.leader).collect();
        brokers.sort_unstable();
        brokers.dedup();
        self.connections.retain(|broker, _| brokers.contains(broker));

        for broker in brokers {
            if let Err(error) = self.read_broker(source, &topic, broker).await {
                self.connections.remove(&broker);
                outcome = Err(error);
            }
        }
        outcome
    }

    /// Returns whether each partition has told its end.
    async fn note_bounds(&mut self, source: &C, topic: &Topic) -> Result<bool> {
        let topics = std::slice::from_ref(topic);
        let ends = source.bounds(topics, remote::LATEST).await?.concat();
        for (partition, end) in topic.partitions.iter().zip(&ends) {
            let followed = self.partitions.entry(partition.index).or_default();
            followed.end = end.unwrap_or(followed.end);
            // The source has gone back.
            if followed.next_offset > Some(followed.end) && end.is_some() {
                *followed = Followed { end: followed.end, ..Followed::default() };
            }
        }

        if self.partitions.values().any(|followed| followed.next_offset.is_none()) {
            let starts = source.bounds(topics, Moment::Earliest).await?.concat();
            for (partition, start) in topic.partitions.iter().zip(starts) {
                let followed = self.partitions.entry(partition.index).or_default();
                followed.next_offset = followed.next_offset.or(start);
            }
        }
        Ok(ends.iter().all(Option::is_some))
    }

    async fn read_broker(&mut self, source: &C, topic: &Topic, broker: i32) -> Result<()> {
        let fetched_topic = FetchedTopic::from(topic);
        for _ in 0..FETCHES_PER_ROUND_MAX {
            let mut wanted = Vec::new();
            for partition in topic.partitions.iter().filter(|partition| partition.leader == Some(broker)) {
                let followed = self.partitions.get(&partition.index).filter(|followed| followed.is_behind());
                if let Some(offset) = followed.and_then(|followed| followed.next_offset) {
                    let leader_epoch = partition.leader_epoch;
                    wanted.push(Wanted { topic: &fetched_topic, partition: partition.index, offset, leader_epoch });
                }
            }
            if wanted.is_empty() {
                break;
            }

            let connection = self.connections.entry(broker).or_insert_with(|| source.fetch_connection(broker));
            for fetched in connection.fetch(&wanted, FETCH_BYTES, Duration::ZERO).await? {
                let followed = wanted.get(fetched.at).and_then(|asked| self.partitions.get_mut(&asked.partition));
                followed.ok_or_else(Error::unexpected_reply)?.add(&fetched)?;
            }
        }
        Ok(())
    }

    pub(super) fn check_current(&self) -> Result<()> {
        match self.partitions.iter().find(|(_, followed)| followed.is_behind()) {
            Some((index, _)) => Err(Error::Unavailable(format!("the link is still reading {STATE_TOPIC}-{index}"))),
            None => Ok(()),
        }
    }

    pub(super) fn is_committing(&self, topics: &BTreeSet<String>) -> bool {
        self.partitions.values().any(|followed| followed.log.is_committing(topics))
    }

    /// A partition that is behind has none, because its later records may withdraw them.
    pub(super) fn take_news(&mut self) -> CommitReport {
        let mut report = CommitReport::default();
        for followed in self.partitions.values_mut().filter(|followed| !followed.is_behind()) {
            report.commits.extend(followed.log.take_news());
            report.open.extend(followed.log.open());
        }
        report
    }

    pub(super) fn repeat_news(&mut self) {
        self.partitions.values_mut().for_each(|followed| followed.log.repeat_news());
    }
}

/// `None` if the source has never had a transaction.
async fn find(source: &impl SourceCluster) -> Result<Option<Topic>> {
    let topic = source.topics(Some(&[STATE_TOPIC])).await?.pop();
    if topic.is_none() && !source.is_deleted(STATE_TOPIC).await? {
        thalweg_client::check(STATE_TOPIC, ErrorCode::TopicAuthorizationFailed.code())?;
    }
    Ok(topic)
}

fn leaderless() -> Error {
    Error::Unavailable(format!("a partition of the source's {STATE_TOPIC} has no leader"))
}
