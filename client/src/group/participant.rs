//! The requests of one member of a classic group, for the async client. Its caller decides when, and retries.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use thalweg_protocol::messages::leave_group_request::MemberIdentity;
use thalweg_protocol::messages::{DescribeGroupsRequest, GroupId, HeartbeatRequest, LeaveGroupRequest};
use thalweg_protocol::{ErrorCode, Request, StrBytes};

use super::commits::{self, FETCH_VERSION_STABLE};
use super::round::{self, Roster};
use super::{Assignor, Commit, Partitions, embedded};
use crate::coordinator::Key;
use crate::driver::{Client, Connection};
use crate::{Brokers as _, Result, To, check, millis, text, topic_name};

const ASSIGNORS: [Assignor; 3] = [Assignor::Range, Assignor::RoundRobin, Assignor::CooperativeSticky];
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(60);
/// The generation of a commit from outside the group.
const NO_GENERATION: i32 = -1;
const SHORT_ROSTER_BYTES: usize = 4 << 10;

/// Decoded subscriptions take up to 50 times their size, so the leaders of large groups in a process take turns.
static LONG_ROSTER: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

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

impl Participant {
    pub fn new(client: Client, group: &str) -> Self {
        Self { client, group: GroupId(text(group)), member: StrBytes::default(), generation: NO_GENERATION }
    }

    /// The same member, with another client's connections and rights.
    #[must_use]
    pub fn through(&self, client: Client) -> Self {
        Self { client, ..self.clone() }
    }

    /// A rebalance may outlast the client's timeout. The next call then continues to wait for it.
    pub async fn join(&mut self, topics: &[String], user_data: Bytes, session_timeout: Duration) -> Result<Joined> {
        let topics: Vec<_> = topics.iter().map(|name| topic_name(name)).collect();
        let request = round::join_request(&topics, &ASSIGNORS, Some(user_data))?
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
            self.forget_membership();
        }
        self.check(joined.error_code)?;
        // A slice would keep the whole response, with all members' subscriptions.
        self.member = text(&joined.member_id);

        let is_long = joined.members.iter().map(|member| member.metadata.len()).sum::<usize>() > SHORT_ROSTER_BYTES;
        let turn = if is_long { Some(LONG_ROSTER.lock().await) } else { None };
        let roster = match Roster::of(&joined) {
            Ok(roster) => roster,
            Err(error) => {
                // The group would wait for this leader's assignment, and choose the same leader again.
                drop((joined, turn));
                drop(self.clone().leave().await);
                self.forget_membership();
                return Err(error);
            }
        };
        let counts = round::partition_counts(self.client.metadata(Some(&roster.topics())).await?);
        let request = round::sync_request(joined, roster.assign(&counts)?).with_group_id(self.group.clone());
        drop(turn);
        let synced = self.call(&request).await?;
        self.check(synced.error_code)?;

        let before = std::mem::replace(&mut self.generation, request.generation_id);
        Ok(Joined {
            partitions: round::assigned(&synced)?,
            is_seamless: (before..=before + 1).contains(&self.generation),
            counts,
        })
    }

    fn forget_membership(&mut self) {
        self.member = StrBytes::default();
        self.generation = NO_GENERATION;
    }

    /// The user data that the members have joined with. A group that cannot be described has none.
    pub async fn user_data_of_members(&self) -> Result<Vec<Bytes>> {
        let response = self.call(&DescribeGroupsRequest::default().with_groups(vec![self.group.clone()])).await?;
        let mut all = Vec::new();
        for group in &response.groups {
            if let Err(error) = self.check(group.error_code)
                && error.is_retriable()
            {
                return Err(error);
            }
            // Only a stable group shows its subscriptions.
            if group.group_state.ends_with("Rebalance") {
                self.check(ErrorCode::RebalanceInProgress.code())?;
            }
            for subscription in group.members.iter().map(|member| &member.member_metadata) {
                all.extend(embedded::decode_user_data(subscription).map(|found| subscription.slice_ref(found)));
            }
        }
        Ok(all)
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
        let request = commits::commit_request(commits)
            .with_group_id(self.group.clone())
            .with_generation_id_or_member_epoch(self.generation)
            .with_member_id(self.member.clone());
        self.check(commits::commit_error(&self.call(&request).await?))
    }

    /// Keeps stored offsets from expiring. Thalweg leaves out those that have changed meanwhile.
    pub async fn renew(&self, stored: &[Commit]) -> Result<()> {
        let renewal = |commit: &Commit| Commit { replaces: Some(commit.position.offset), ..commit.clone() };
        self.commit(&stored.iter().map(renewal).collect::<Vec<_>>()).await
    }

    /// A partition without a commit is left out. One with a transaction's pending commit gives a retriable error.
    pub async fn committed(&self, partitions: &Partitions) -> Result<Vec<Commit>> {
        let request = commits::fetch_request(partitions, FETCH_VERSION_STABLE).with_group_id(self.group.clone());
        let response = self.coordinator().await?.call_in(&request, FETCH_VERSION_STABLE).await?;
        self.check(commits::fetch_error(&response))?;
        Ok(commits::fetched(&response))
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
