//! The lag of groups: the records between their committed offsets and the ends of their partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::Serialize;
use thalweg_client::Brokers;
use thalweg_client::offsets::{Moment, TopicOffsets};
use thalweg_protocol::ErrorCode;

use super::committed::{self, Offsets};
use super::members::{self, Described};
use super::{Listed, SHARE};
use crate::Result;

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
    fn examine(&mut self, topic: &str, logs: &Logs, committed: &Offsets) {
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
            let stable = logs.stables.get(partition).ok().filter(|stable| commit.offset <= *stable);
            self.after_open_transaction.extend(stable.and_then(|stable| stretch(stable..log.end)));
        }
    }
}

/// The offsets of a topic's partitions. A deleted topic has none.
#[derive(Default)]
struct Logs {
    partitions: Vec<i32>,
    starts: TopicOffsets,
    ends: TopicOffsets,
    /// Read after the ends, so one lies before its end only if a transaction is open.
    stables: TopicOffsets,
}

impl Logs {
    fn extent(&self, partition: i32) -> thalweg_client::Result<Range<i64>> {
        Ok(self.starts.get(partition)?..self.ends.get(partition)?)
    }
}

/// Measures the lag of several groups, and looks each topic up once.
#[derive(Default)]
pub struct Meter {
    by_topic: BTreeMap<String, Logs>,
}

impl Meter {
    /// The lag in these topics, or with none in all.
    pub async fn lag(&mut self, brokers: &mut impl Brokers, listed: &Listed, topics: &[String]) -> Result<GroupLag> {
        let described = members::describe(brokers, listed).await?;
        self.lag_of(brokers, &described, topics).await
    }

    /// Like [`Self::lag`], for a group that is described already.
    pub async fn lag_of(
        &mut self,
        brokers: &mut impl Brokers,
        described: &Described,
        topics: &[String],
    ) -> Result<GroupLag> {
        let committed = committed::of(brokers, &described.group, described.kind == SHARE).await?;
        let mut lag =
            GroupLag { group: described.group.clone(), state: described.state.clone(), ..GroupLag::default() };
        for (topic, mut partitions) in shown(described, &committed) {
            if topics.is_empty() || topics.contains(&topic) {
                let logs = self.logs(brokers, &topic).await?;
                lag.examine(&topic, logs, &committed);
                // One that does not answer may have records without a commit.
                partitions.extend(logs.partitions.iter().filter(|partition| logs.extent(**partition).is_err()));
                let row = |partition| row(described, &committed, topic.clone(), partition, logs.extent(partition));
                lag.partitions.extend(partitions.into_iter().map(row));
            }
        }
        lag.lag = lag.partitions.iter().filter_map(|row| row.lag).sum();
        Ok(lag)
    }

    async fn logs(&mut self, brokers: &mut impl Brokers, name: &str) -> Result<&Logs> {
        if !self.by_topic.contains_key(name) {
            match brokers.topic(name).await {
                Ok(topic) => {
                    let starts = brokers.offsets(&topic, Moment::Earliest).await?;
                    let ends = brokers.offsets(&topic, Moment::Latest { read_committed: false }).await?;
                    // Brokers before Kafka 0.11 have no transactions, and refuse this.
                    let stables =
                        brokers.offsets(&topic, Moment::Latest { read_committed: true }).await.unwrap_or_default();
                    let partitions = topic.partitions.iter().map(|partition| partition.index).collect();
                    self.by_topic.insert(name.to_owned(), Logs { partitions, starts, ends, stables });
                }
                Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(self.by_topic.entry(name.to_owned()).or_default())
    }
}

/// The partitions that have a committed offset or are assigned.
fn shown(described: &Described, committed: &Offsets) -> BTreeMap<String, BTreeSet<i32>> {
    let assigned = described.members.iter().flat_map(|member| &member.assigned);
    let assigned = assigned.flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic.clone(), *index)));
    let mut by_topic = BTreeMap::<_, BTreeSet<_>>::new();
    for (topic, partition) in committed.keys().cloned().chain(assigned) {
        by_topic.entry(topic).or_default().insert(partition);
    }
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
