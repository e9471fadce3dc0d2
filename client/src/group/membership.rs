//! A member's state and timers, common to both protocols.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use thalweg_protocol::messages::{GroupId, TopicName};
use thalweg_protocol::{ErrorCode, Request, StrBytes};

use super::{Assignment, Change, Config, Protocol, TICK};
use crate::consumer::PartitionKey;
use crate::coordinator::{self, Key};
use crate::error::check_with_message;
use crate::fetch::{FetchedTopic, Position};
use crate::{Cluster, Connection, Error, Result, text};

pub(super) struct Membership {
    pub(super) cluster: Cluster,
    pub(super) topics: Arc<[FetchedTopic]>,
    pub(super) config: Config,
    coordinator: Option<Connection>,
    pub(super) phase: Phase,
    pub(super) member_id: StrBytes,
    /// The generation or member epoch. `None` outside the group.
    pub(super) epoch: Option<i32>,
    /// The partitions that the group has last assigned.
    pub(super) assigned: Vec<PartitionKey>,
    /// The partitions that the consumer reads.
    pub(super) owned: Vec<PartitionKey>,
    pub(super) uncommitted: BTreeMap<PartitionKey, Position>,
    /// On the leader of a classic group: the partition counts that its assignment used, and their time.
    pub(super) assigned_from: Option<(BTreeMap<String, i32>, Instant)>,
    pub(super) next_heartbeat: Instant,
    last_commit: Instant,
    last_poll: Instant,
    /// A permanent error, for the next `poll`.
    failure: Option<Error>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Phase {
    /// The consumer has no partitions and needs an assignment.
    Joining,
    Stable,
    /// The consumer must commit and release its partitions.
    Revoking,
    Closed,
}

impl Membership {
    pub(super) fn new(cluster: Cluster, topics: Arc<[FetchedTopic]>, config: Config) -> Self {
        let now = Instant::now();
        Self {
            cluster,
            topics,
            config,
            coordinator: None,
            phase: Phase::Joining,
            member_id: StrBytes::default(),
            epoch: None,
            assigned: Vec::new(),
            owned: Vec::new(),
            uncommitted: BTreeMap::new(),
            assigned_from: None,
            next_heartbeat: now,
            last_commit: now,
            last_poll: now,
            failure: None,
        }
    }

    pub(super) fn poll(&mut self) -> Result<Option<Change>> {
        let assignment = match self.phase {
            Phase::Stable | Phase::Closed => None,
            Phase::Revoking => {
                self.commit_with_retries().unwrap_or_else(|error| self.handle_error(error));
                self.phase = Phase::Joining;
                Some(Change::Revoked)
            }
            Phase::Joining => self.join().map_err(|error| self.handle_error(error)).ok().map(Change::Assigned),
        };
        self.last_poll = Instant::now();
        self.failure.take().map_or(Ok(assignment), Err)
    }

    /// Sends the heartbeat and the commit that are due.
    pub(super) fn keep_alive(&mut self) {
        let is_member = matches!(self.phase, Phase::Stable | Phase::Revoking) && self.epoch.is_some();
        if !is_member || self.failure.is_some() || self.last_poll.elapsed() > self.config.poll_interval_max {
            return;
        }
        if self.next_heartbeat <= Instant::now() {
            let sent = match self.config.protocol {
                Protocol::Classic { .. } => self.heartbeat_classic(),
                Protocol::Consumer { .. } => self.heartbeat_incremental(),
            };
            sent.unwrap_or_else(|error| self.handle_error(error));
        }
        if self.config.commit_interval.is_some_and(|interval| self.last_commit.elapsed() >= interval) {
            self.last_commit = Instant::now();
            self.commit().unwrap_or_else(|error| self.handle_error(error));
        }
    }

    pub(super) fn close(&mut self) -> Result<()> {
        let committed = self.commit_with_retries();
        self.phase = Phase::Closed;
        // If leaving fails, the session timeout removes the member.
        let _ = match self.config.protocol {
            _ if self.epoch.is_none() => Ok(()),
            Protocol::Classic { .. } => self.leave_classic(),
            Protocol::Consumer { .. } => self.leave_incremental(),
        };
        committed
    }

    pub(super) fn group_id(&self) -> GroupId {
        GroupId(text(&self.config.id))
    }

    pub(super) fn instance_id(&self) -> Option<StrBytes> {
        self.config.instance_id.as_deref().map(text)
    }

    pub(super) fn topic_names(&self) -> Vec<TopicName> {
        self.topics.iter().map(|topic| topic.name.clone()).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// The latest topic of this name.
    pub(super) fn number_of(&self, name: &str) -> Option<usize> {
        self.topics.iter().rposition(|topic| topic.name.as_str() == name)
    }

    /// Groups the values of partitions by their topic.
    pub(super) fn by_topic<T>(
        &self,
        values: impl Iterator<Item = (PartitionKey, T)>,
    ) -> impl Iterator<Item = (&FetchedTopic, Vec<T>)> {
        let mut topics: BTreeMap<usize, Vec<T>> = BTreeMap::new();
        values.for_each(|((topic, _), value)| topics.entry(topic).or_default().push(value));
        topics.into_iter().filter_map(|(number, values)| Some((self.topics.get(number)?, values)))
    }

    pub(super) fn request_rebalance(&mut self) {
        if self.phase == Phase::Stable {
            self.phase = Phase::Revoking;
        }
    }

    pub(super) fn coordinator(&mut self) -> Result<&mut Connection> {
        let connection = match self.coordinator.take().take_if(|connection| connection.is_usable()) {
            Some(connection) => connection,
            None => {
                let found = coordinator::find(self.cluster.any()?, Key::Group(&self.config.id))?;
                self.cluster.open(&found.address)?
            }
        };
        Ok(self.coordinator.insert(connection))
    }

    /// Calls the coordinator with a request that it may hold for `wait`.
    pub(super) fn call_waiting<Q: Request>(&mut self, request: &Q, wait: Duration) -> Result<Q::Response> {
        let timeout = self.cluster.timeout();
        let connection = self.coordinator()?;
        connection.set_read_timeout(timeout + wait)?;
        let response = connection.call(request);
        connection.set_read_timeout(timeout)?;
        response
    }

    /// Checks an error code of the coordinator, and forgets a coordinator that has moved.
    pub(super) fn check(&mut self, code: i16, message: Option<&str>) -> Result<()> {
        if coordinator::is_moving(code) {
            self.coordinator = None;
        }
        check_with_message(&format!("group `{}`", self.config.id), code, message)
    }

    /// Repeats an operation after retriable errors, until the cluster's timeout.
    pub(super) fn retry<T>(&mut self, operation: impl Fn(&mut Self) -> Result<T>) -> Result<T> {
        let deadline = Instant::now() + self.cluster.timeout();
        loop {
            match operation(self) {
                Err(error) if error.is_retriable() && Instant::now() < deadline => thread::sleep(TICK),
                outcome => return outcome,
            }
        }
    }

    fn join(&mut self) -> Result<Assignment> {
        match self.config.protocol.clone() {
            Protocol::Classic { assignors } => self.join_classic(&assignors)?,
            Protocol::Consumer { .. } => self.heartbeat_incremental()?,
        }
        let mut assignment = self.retry(Self::fetch_committed)?;
        // A commit can fail during a rebalance. A partition that stays with this member then continues without duplicates.
        self.uncommitted.retain(|key, position| {
            assignment.get(key).is_some_and(|committed| committed.is_none_or(|it| it.offset < position.offset))
        });
        assignment.extend(self.uncommitted.iter().map(|(key, position)| (*key, Some(*position))));
        self.owned.clone_from(&self.assigned);
        self.phase = Phase::Stable;
        self.next_heartbeat = Instant::now();
        Ok(assignment)
    }

    fn handle_error(&mut self, error: Error) {
        match error.code() {
            Some(ErrorCode::RebalanceInProgress | ErrorCode::IllegalGeneration) => self.request_rebalance(),
            Some(ErrorCode::StaleMemberEpoch) => self.next_heartbeat = Instant::now(),
            Some(code @ (ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch)) => {
                if code == ErrorCode::UnknownMemberId {
                    self.member_id = StrBytes::default();
                }
                self.epoch = None;
                self.assigned.clear();
                self.owned.clear();
                self.request_rebalance();
            }
            _ if error.is_retriable() => {}
            _ => self.failure = Some(error),
        }
    }
}
