//! The requests of one member of a classic group, for the async client. Its caller decides when, and retries.

use std::collections::BTreeMap;
use std::time::Duration;

use thalweg_protocol::messages::leave_group_request::MemberIdentity;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use thalweg_protocol::messages::{
    GroupId, HeartbeatRequest, LeaveGroupRequest, OffsetCommitRequest, OffsetFetchRequest,
};
use thalweg_protocol::{ErrorCode, Request, StrBytes};

use super::offsets::FETCH_VERSION_STABLE;
use super::round::{self, Roster};
use super::{Assignor, Partitions};
use crate::coordinator::Key;
use crate::driver::{Client, Connection};
use crate::{Brokers as _, Result, To, check, millis, text, topic_name};

const REBALANCE_TIMEOUT: Duration = Duration::from_secs(60);
/// The generation of a commit from outside the group.
const NO_GENERATION: i32 = -1;

/// A clone commits in the generation that it was made in. One that has never joined commits from outside the group.
#[derive(Clone)]
pub struct Participant {
    client: Client,
    group: GroupId,
    member: StrBytes,
    generation: i32,
}

pub struct Joined {
    pub partitions: Partitions,
    /// This member was in the previous generation, so no other member has read the partitions that it keeps.
    pub is_seamless: bool,
    /// For the leader: the numbers of partitions that it has assigned. It must join again when one changes.
    pub counts: BTreeMap<String, i32>,
}

#[derive(Clone)]
pub struct Commit {
    pub topic: String,
    pub partition: i32,
    /// The next one to read.
    pub offset: i64,
    pub metadata: String,
}

impl Participant {
    pub fn new(client: Client, group: &str) -> Self {
        Self { client, group: GroupId(text(group)), member: StrBytes::default(), generation: NO_GENERATION }
    }

    /// A rebalance may outlast the client's timeout. The next call then continues to wait for it.
    pub async fn join(&mut self, topics: &[String], session_timeout: Duration) -> Result<Joined> {
        let topics: Vec<_> = topics.iter().map(|name| topic_name(name)).collect();
        let request =
            round::join_request(&topics, &[Assignor::Range, Assignor::RoundRobin, Assignor::CooperativeSticky])?
                .with_group_id(self.group.clone())
                .with_session_timeout_ms(millis(session_timeout))
                .with_rebalance_timeout_ms(millis(REBALANCE_TIMEOUT))
                .with_member_id(self.member.clone());
        let mut joined = self.call(&request).await?;
        if joined.error_code == ErrorCode::MemberIdRequired.code() {
            self.member = joined.member_id;
            joined = self.call(&request.with_member_id(self.member.clone())).await?;
        }
        if joined.error_code == ErrorCode::UnknownMemberId.code() {
            self.member = StrBytes::default();
            self.generation = NO_GENERATION;
        }
        self.check(joined.error_code)?;
        self.member = joined.member_id.clone();

        let roster = Roster::of(&joined)?;
        let counts = round::partition_counts(self.client.metadata(Some(&roster.topics())).await?);
        let request = round::sync_request(joined, roster.assign(&counts)?).with_group_id(self.group.clone());
        let synced = self.call(&request).await?;
        self.check(synced.error_code)?;

        let before = std::mem::replace(&mut self.generation, request.generation_id);
        Ok(Joined {
            partitions: round::assigned(&synced)?,
            is_seamless: (before..=before + 1).contains(&self.generation),
            counts,
        })
    }

    pub async fn heartbeat(&self) -> Result<()> {
        let request = HeartbeatRequest::default()
            .with_group_id(self.group.clone())
            .with_generation_id(self.generation)
            .with_member_id(self.member.clone());
        self.check(self.call(&request).await?.error_code)
    }

    pub async fn leave(mut self) -> Result<()> {
        // A cancelled join may still wait on the present connection.
        self.client = self.client.fork();
        let member = MemberIdentity::default().with_member_id(self.member.clone());
        let request = LeaveGroupRequest::default().with_group_id(self.group.clone()).with_members(vec![member]);
        self.check(self.call(&request).await?.error_code)
    }

    pub async fn commit(&self, commits: &[Commit]) -> Result<()> {
        if commits.is_empty() {
            return Ok(());
        }
        let mut by_topic = BTreeMap::<&str, Vec<_>>::new();
        for Commit { topic, partition, offset, metadata } in commits {
            let entry =
                OffsetCommitRequestPartition::default().with_partition_index(*partition).with_committed_offset(*offset);
            by_topic.entry(topic).or_default().push(entry.with_committed_metadata(Some(text(metadata))));
        }
        let topics = by_topic.into_iter().map(|(name, partitions)| {
            OffsetCommitRequestTopic::default().with_name(topic_name(name)).with_partitions(partitions)
        });
        let request = OffsetCommitRequest::default()
            .with_group_id(self.group.clone())
            .with_generation_id_or_member_epoch(self.generation)
            .with_member_id(self.member.clone())
            .with_topics(topics.collect());
        let response = self.call(&request).await?;
        response
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .try_for_each(|partition| self.check(partition.error_code))
    }

    /// A partition without a commit is left out. One with a transaction's pending commit gives a retriable error.
    pub async fn committed(&self, partitions: &Partitions) -> Result<Vec<Commit>> {
        let topics = partitions.iter().map(|(name, indexes)| {
            OffsetFetchRequestTopic::default().with_name(topic_name(name)).with_partition_indexes(indexes.clone())
        });
        let request = OffsetFetchRequest::default()
            .with_group_id(self.group.clone())
            .with_topics(Some(topics.collect()))
            .with_require_stable(true);
        let response = self.coordinator().await?.call_in(&request, FETCH_VERSION_STABLE).await?;
        self.check(response.error_code)?;

        let mut commits = Vec::new();
        for topic in &response.topics {
            topic.partitions.iter().try_for_each(|found| self.check(found.error_code))?;
            commits.extend(topic.partitions.iter().filter(|found| found.committed_offset >= 0).map(|found| Commit {
                topic: topic.name.to_string(),
                partition: found.partition_index,
                offset: found.committed_offset,
                metadata: found.metadata.as_deref().unwrap_or_default().to_owned(),
            }));
        }
        Ok(commits)
    }

    async fn coordinator(&self) -> Result<Connection> {
        let found = self.client.clone().find_coordinator(Key::Group(&self.group)).await?;
        self.client.connection(To::Node(found.node)).await
    }

    async fn call<Q: Request>(&self, request: &Q) -> Result<Q::Response> {
        self.coordinator().await?.call(request).await
    }

    fn check(&self, code: i16) -> Result<()> {
        check(&format!("group `{}`", self.group.as_str()), code)
    }
}
