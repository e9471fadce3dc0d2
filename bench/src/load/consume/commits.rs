//! Commits a worker's positions after each response with records, and waits for that, like a consumer's `commitSync`.

use std::collections::BTreeMap;

use anyhow::Result;
use thalweg_client::coordinator::Key;
use thalweg_client::fetch::FetchedTopic;
use thalweg_client::{Cluster, check, text};
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::{GroupId, OffsetCommitRequest, OffsetCommitResponse};

use super::{Partition, TIMEOUT};
use crate::load::scenario::Scenario;

pub(super) struct Committer {
    group: String,
    cluster: Cluster,
}

impl Committer {
    pub(super) fn open(scenario: &Scenario, group: &str) -> Result<Self> {
        let cluster = Cluster::connect(scenario.access.connector(), &scenario.bootstrap, TIMEOUT)?;
        let mut committer = Self { group: group.to_owned(), cluster };
        // The first search for a coordinator creates a topic.
        committer.commit(&[], &[])?;
        Ok(committer)
    }

    pub(super) fn commit(&mut self, topics: &[FetchedTopic], positions: &[(Partition, i64)]) -> Result<()> {
        let request = self.request(topics, positions);
        let response = self.cluster.call_coordinator(Key::Group(&self.group), &request, first_error)?;
        Ok(check(&format!("cannot commit the offsets of group `{}`", self.group), first_error(&response))?)
    }

    fn request(&self, topics: &[FetchedTopic], positions: &[(Partition, i64)]) -> OffsetCommitRequest {
        let mut by_topic = BTreeMap::<usize, Vec<_>>::new();
        for &((topic, index), offset) in positions {
            let partition = OffsetCommitRequestPartition::default().with_partition_index(index);
            by_topic.entry(topic).or_default().push(partition.with_committed_offset(offset));
        }

        let named = by_topic.into_iter().filter_map(|(topic, partitions)| {
            let name = topics.get(topic)?.name.clone();
            Some(OffsetCommitRequestTopic::default().with_name(name).with_partitions(partitions))
        });
        OffsetCommitRequest::default().with_group_id(GroupId(text(&self.group))).with_topics(named.collect())
    }
}

fn first_error(response: &OffsetCommitResponse) -> i16 {
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|partition| partition.error_code).find(|code| *code != 0).unwrap_or(0)
}
