//! The lag of groups: the records between their committed offsets and the ends of their partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::Serialize;
use thalweg_client::Brokers;
use thalweg_client::metadata::NamedTopics;
use thalweg_client::offsets::{self, Moment, OffsetsByTopic, TopicOffsets};
use thalweg_protocol::ErrorCode;

use super::committed::{self, Offsets, Reader};
use super::members::{self, Described};
use super::{Listed, SHARE};
use crate::Result;
use crate::extents::{Extent, Extents};
use crate::lists::merge;

#[derive(Debug, Default, Serialize)]
pub struct GroupLag {
    pub group: String,
    pub state: String,
    /// Of the partitions whose lag is known.
    pub lag: i64,
    pub partitions: Vec<PartitionLag>,
    /// The partitions of the group's topics that have records, and no committed offset.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub without_commit: Vec<Stretch>,
    /// Retention or a trim has deleted these before the group committed them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub deleted_unread: Vec<Stretch>,
    /// From the start of a transaction that is still open, and that the group has not passed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub after_open_transaction: Vec<Stretch>,
}

/// Consecutive offsets of a partition.
#[derive(Debug, Serialize)]
pub struct Stretch {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
    pub records: i64,
}

#[derive(Debug, Serialize)]
pub struct PartitionLag {
    pub topic: String,
    pub partition: i32,
    pub committed: Option<i64>,
    pub committed_leader_epoch: Option<i32>,
    pub metadata: Option<String>,
    pub end_offset: Option<i64>,
    pub lag: Option<i64>,
    pub member: Option<String>,
    pub client_id: Option<String>,
    pub host: Option<String>,
    /// The reason that the partition's offsets are unknown, unless it was deleted.
    #[serde(skip)]
    pub error: Option<thalweg_client::Error>,
}

/// The offsets of a log that a group has yet to read. Their number is its lag.
///
/// Deleted records are no lag. A recreated topic may end before the offset committed for its predecessor.
pub fn unread(committed: i64, log: Range<i64>) -> Range<i64> {
    committed.max(log.start).min(log.end)..log.end
}

/// The offsets that were deleted before a group read them. A single one is taken for a transaction's marker, which
/// consumers do not commit.
pub const fn missed(committed: i64, log_start: i64) -> Range<i64> {
    committed..if log_start.saturating_sub(committed) > 1 { log_start } else { committed }
}

/// Whether a group stands at the first record of an open transaction, or at another's marker right before it.
pub const fn waits_at(committed: i64, last_stable_offset: i64) -> bool {
    matches!(last_stable_offset.saturating_sub(committed), 0 | 1)
}

impl GroupLag {
    /// Whether `lag` covers all records that the group has yet to read.
    pub fn is_exact(&self) -> bool {
        self.without_commit.is_empty() && self.partitions.iter().all(|partition| partition.error.is_none())
    }

    /// The open transactions that hold the group up, if it has `read_committed`.
    pub fn awaited_transactions(&self) -> impl Iterator<Item = &Stretch> {
        let committed = |open: &Stretch| self.row_of(open)?.committed;
        self.after_open_transaction
            .iter()
            .filter(move |open| committed(open).is_some_and(|at| waits_at(at, open.offset)))
    }

    /// `None` if the partition is neither assigned nor committed.
    fn row_of(&self, stretch: &Stretch) -> Option<&PartitionLag> {
        let wanted = (&stretch.topic, stretch.partition);
        self.partitions.get(self.partitions.binary_search_by_key(&wanted, |row| (&row.topic, row.partition)).ok()?)
    }

    /// Notes the records of a topic that the lag does not show, or does not explain.
    fn examine(&mut self, topic: &str, logs: &Logs<'_>, committed: &Offsets) {
        for &partition in &logs.partitions {
            let Ok(log) = logs.extent(partition) else { continue };
            let stretch = |offsets: Range<i64>| {
                (!offsets.is_empty()).then(|| Stretch {
                    topic: topic.to_owned(),
                    partition,
                    offset: offsets.start,
                    records: offsets.end - offsets.start,
                })
            };
            let Some(commit) = committed.get(&(topic.to_owned(), partition)).filter(|commit| commit.offset >= 0) else {
                self.without_commit.extend(stretch(log));
                continue;
            };

            self.deleted_unread.extend(stretch(missed(commit.offset, log.start)));
            let stable = logs.stables.and_then(|stables| stables.get(partition).ok());
            let stable = stable.filter(|stable| commit.offset <= *stable);
            self.after_open_transaction.extend(stable.and_then(|stable| stretch(stable..log.end)));
        }
    }
}

/// The offsets of a topic's partitions. A deleted topic has none.
struct Logs<'a> {
    partitions: Vec<i32>,
    offsets: Extent<'a>,
    /// Brokers before Kafka 0.11 have no transactions, and refuse their lookup.
    stables: Option<&'a TopicOffsets>,
}

impl Logs<'_> {
    fn extent(&self, partition: i32) -> thalweg_client::Result<Range<i64>> {
        Ok(self.offsets.starts.get(partition)?..self.offsets.ends.get(partition)?)
    }
}

/// The offsets of all topics that the groups read.
struct Survey {
    topics: NamedTopics,
    extents: Extents,
    /// Read after the ends, so one lies before its end only if a transaction is open.
    stables: OffsetsByTopic,
}

/// The lag of each group in these topics, or with none in all.
pub async fn of_listed(brokers: &mut impl Brokers, groups: &[&Listed], topics: &[String]) -> Vec<Result<GroupLag>> {
    let described = members::describe(brokers, groups).await;
    let found: Vec<&Described> = described.iter().flatten().collect();
    let lags = of_described(brokers, &found, topics).await;
    merge(described, lags)
}

/// Like [`of_listed`], for groups that are described already.
pub async fn of_described(
    brokers: &mut impl Brokers,
    groups: &[&Described],
    topics: &[String],
) -> Vec<Result<GroupLag>> {
    let readers: Vec<Reader<'_>> =
        groups.iter().map(|described| Reader { group: &described.group, is_share: described.kind == SHARE }).collect();
    let committed = committed::of_groups(brokers, &readers).await;

    let mut names = BTreeSet::new();
    for (described, committed) in groups.iter().zip(&committed) {
        if let Ok(committed) = committed {
            names.extend(shown(described, committed, topics).into_keys());
        }
    }
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let survey = Survey::of(brokers, &names).await;

    groups.iter().zip(committed).map(|(described, committed)| survey.lag_of(described, &committed?, topics)).collect()
}

impl Survey {
    async fn of(brokers: &mut impl Brokers, names: &[&str]) -> Self {
        let topics = brokers.topics_named(names).await;
        let found = topics.found();
        let extents = Extents::look_up(brokers, &found).await;
        let stables = offsets::of_topics(brokers, &found, Moment::Latest { read_committed: true }).await;
        Self { topics, extents, stables }
    }

    fn logs(&self, name: &str) -> Result<Logs<'_>> {
        let partitions = match self.topics.get(name) {
            Ok(topic) => topic.partitions.iter().map(|partition| partition.index).collect(),
            Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => Vec::new(),
            Err(error) => return Err(error.into()),
        };
        Ok(Logs { partitions, offsets: self.extents.of(name, None)?, stables: self.stables.of(name).ok() })
    }

    fn lag_of(&self, described: &Described, committed: &Offsets, topics: &[String]) -> Result<GroupLag> {
        let mut lag =
            GroupLag { group: described.group.clone(), state: described.state.clone(), ..GroupLag::default() };
        for (topic, mut partitions) in shown(described, committed, topics) {
            let logs = self.logs(&topic)?;
            lag.examine(&topic, &logs, committed);
            // One that does not answer may have records without a commit.
            partitions.extend(logs.partitions.iter().filter(|partition| logs.extent(**partition).is_err()));
            let row = |partition| row(described, committed, topic.clone(), partition, logs.extent(partition));
            lag.partitions.extend(partitions.into_iter().map(row));
        }
        lag.lag = lag.partitions.iter().filter_map(|row| row.lag).sum();
        Ok(lag)
    }
}

/// The partitions that have a committed offset or are assigned, in these topics or with none in all.
fn shown(described: &Described, committed: &Offsets, topics: &[String]) -> BTreeMap<String, BTreeSet<i32>> {
    let assigned = described.members.iter().flat_map(|member| &member.assigned);
    let assigned = assigned.flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic.clone(), *index)));
    let mut by_topic = BTreeMap::<String, BTreeSet<i32>>::new();
    for (topic, partition) in committed.keys().cloned().chain(assigned) {
        by_topic.entry(topic).or_default().insert(partition);
    }
    by_topic.retain(|topic, _| topics.is_empty() || topics.contains(topic));
    by_topic
}

fn row(
    described: &Described,
    committed: &Offsets,
    topic: String,
    partition: i32,
    extent: thalweg_client::Result<Range<i64>>,
) -> PartitionLag {
    let error = extent.as_ref().err().filter(|error| error.code() != Some(ErrorCode::UnknownTopicOrPartition)).cloned();
    let extent = extent.ok();
    let key = (topic, partition);
    let commit = committed.get(&key);
    // No member is shown if several members of a share group read the partition.
    let mut readers = described.members.iter().filter(|member| member.reads(&key.0, partition));
    let member = readers.next().filter(|_| readers.next().is_none());
    PartitionLag {
        committed: commit.map(|commit| commit.offset),
        committed_leader_epoch: commit.and_then(|commit| commit.leader_epoch),
        metadata: commit.and_then(|commit| commit.metadata.clone()),
        end_offset: extent.as_ref().map(|it| it.end),
        lag: commit.and_then(|commit| commit.lag.or(extent.map(|it| it.end - unread(commit.offset, it).start))),
        member: member.map(|member| member.member.clone()),
        client_id: member.map(|member| member.client_id.clone()),
        host: member.map(|member| member.host.clone()),
        topic: key.0,
        partition,
        error,
    }
}

#[cfg(test)]
mod tests {
    use super::unread;

    #[test]
    fn only_records_in_the_log_are_lag() {
        assert_eq!([0, 10, 40, 100, 120].map(|offset| unread(offset, 10..100).count()), [90, 90, 60, 0, 0]);
        assert!(unread(10, 100..100).is_empty());
    }
}
