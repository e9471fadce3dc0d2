//! The lag of groups: the records between their committed offsets and the ends of their partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::Serialize;
use thalweg_client::Brokers;
use thalweg_client::offsets::{Moment, TopicOffsets};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::lean::LeanCollect as _;

use super::committed::{self, Offsets};
use super::members::{self, Described};
use super::{Listed, SHARE};
use crate::Result;

#[derive(Debug, Serialize)]
pub struct GroupLag {
    pub group: String,
    pub state: String,
    /// Of the partitions whose lag is known.
    pub lag: i64,
    pub partitions: Vec<PartitionLag>,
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

/// Measures the lag of several groups, and looks each topic up once.
#[derive(Default)]
pub struct Meter {
    /// Start and end offsets by topic. A deleted topic has none.
    ends: BTreeMap<String, [TopicOffsets; 2]>,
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
        let mut partitions = Vec::new();
        for (topic, partition) in shown(described, &committed) {
            if topics.is_empty() || topics.contains(&topic) {
                let [starts, ends] = self.ends(brokers, &topic).await?;
                let extent = starts.get(partition).and_then(|start| Ok(start..ends.get(partition)?));
                partitions.push(row(described, &committed, topic, partition, extent));
            }
        }
        let lag = partitions.iter().filter_map(|row| row.lag).sum();
        Ok(GroupLag { group: described.group.clone(), state: described.state.clone(), lag, partitions })
    }

    async fn ends(&mut self, brokers: &mut impl Brokers, name: &str) -> Result<&[TopicOffsets; 2]> {
        if !self.ends.contains_key(name) {
            match brokers.topic(name).await {
                Ok(topic) => {
                    let starts = brokers.offsets(&topic, Moment::Earliest).await?;
                    let ends = brokers.offsets(&topic, Moment::Latest { read_committed: false }).await?;
                    self.ends.insert(name.to_owned(), [starts, ends]);
                }
                Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(self.ends.entry(name.to_owned()).or_default())
    }
}

/// The partitions that have a committed offset or are assigned.
fn shown(described: &Described, committed: &Offsets) -> BTreeSet<(String, i32)> {
    let assigned = described.members.iter().flat_map(|member| &member.assigned);
    let assigned = assigned.flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic.clone(), *index)));
    committed.keys().cloned().chain(assigned).lean_collect()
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
