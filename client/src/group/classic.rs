//! The classic group protocol: JoinGroup, SyncGroup and Heartbeat.
//!
//! The member releases all its partitions before it joins. That is also valid in a cooperative group (KIP-429).

use std::time::Instant;

use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::leave_group_request::MemberIdentity;
use thalweg_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use thalweg_protocol::messages::{HeartbeatRequest, JoinGroupResponse, LeaveGroupRequest};

use super::Assignor;
use super::membership::Membership;
use super::round::{self, Roster};
use crate::{Result, millis};

impl Membership {
    pub(super) fn join_classic(&mut self, assignors: &[Assignor]) -> Result<()> {
        let mut joined = self.send_join(assignors)?;
        if joined.error_code == ErrorCode::MemberIdRequired.code() {
            self.member_id = joined.member_id;
            joined = self.send_join(assignors)?;
        }
        self.check(joined.error_code, None)?;
        // A slice would keep the whole response, with all members' subscriptions.
        self.member_id = crate::text(&joined.member_id);
        self.epoch = Some(joined.generation_id);
        self.assigned_from = None;
        let assignments = if joined.leader == joined.member_id { self.assign(&joined)? } else { Vec::new() };
        let request = round::sync_request(joined, assignments)
            .with_group_id(self.group_id())
            .with_group_instance_id(self.instance_id());
        let synced = self.call_waiting(&request, self.config.session_timeout)?;
        self.check(synced.error_code, None)?;
        let assigned = round::assigned(&synced)?;
        let known = assigned.into_iter().filter_map(|(name, indexes)| Some((self.number_of(&name)?, indexes)));
        self.assigned =
            known.flat_map(|(topic, indexes)| indexes.into_iter().map(move |index| (topic, index))).collect();
        Ok(())
    }

    pub(super) fn heartbeat_classic(&mut self) -> Result<()> {
        self.next_heartbeat = Instant::now() + self.config.heartbeat_interval;
        let request = HeartbeatRequest::default()
            .with_group_id(self.group_id())
            .with_generation_id(self.epoch.unwrap_or(-1))
            .with_member_id(self.member_id.clone())
            .with_group_instance_id(self.instance_id());
        let response = self.coordinator()?.call(&request)?;
        self.check(response.error_code, None)?;
        self.watch_partition_counts()
    }

    /// A static member stays in the group, so that its restart causes no rebalance.
    pub(super) fn leave_classic(&mut self) -> Result<()> {
        if self.config.instance_id.is_some() {
            return Ok(());
        }
        let member = MemberIdentity::default().with_member_id(self.member_id.clone());
        let request = LeaveGroupRequest::default().with_group_id(self.group_id()).with_members(vec![member]);
        self.coordinator()?.call(&request).map(drop)
    }

    fn send_join(&mut self, assignors: &[Assignor]) -> Result<JoinGroupResponse> {
        let request = round::join_request(&self.topic_names(), assignors, None)?
            .with_group_id(self.group_id())
            .with_session_timeout_ms(millis(self.config.session_timeout))
            .with_rebalance_timeout_ms(millis(self.config.poll_interval_max))
            .with_member_id(self.member_id.clone())
            .with_group_instance_id(self.instance_id());
        self.call_waiting(&request, self.config.poll_interval_max)
    }

    /// The leader assigns the topics of all members, not only its own.
    fn assign(&mut self, joined: &JoinGroupResponse) -> Result<Vec<SyncGroupRequestAssignment>> {
        let roster = Roster::of(joined)?;
        let counts = round::partition_counts(self.cluster.metadata(Some(&roster.topics()))?);
        let assignments = roster.assign(&counts);
        self.assigned_from = Some((counts, Instant::now()));
        assignments
    }

    /// The leader starts a rebalance when a topic gains partitions. A missing topic is checked with every heartbeat,
    /// because the metadata may have been stale.
    fn watch_partition_counts(&mut self) -> Result<()> {
        let due = self.assigned_from.clone().filter(|(counts, checked)| {
            checked.elapsed() >= self.config.metadata_age_max || counts.values().any(|count| *count == 0)
        });
        let Some((counts, _)) = due else { return Ok(()) };
        let topics: Vec<_> = counts.keys().map(String::as_str).collect();
        if round::partition_counts(self.cluster.metadata(Some(&topics))?) != counts {
            self.request_rebalance();
        }
        self.assigned_from = Some((counts, Instant::now()));
        Ok(())
    }
}
