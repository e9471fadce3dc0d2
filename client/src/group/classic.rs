//! The classic group protocol: JoinGroup, SyncGroup and Heartbeat.
//!
//! The member releases all its partitions before it joins. That is also valid in a cooperative group (KIP-429).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use thalweg_protocol::lean::{LeanCollect as _, LeanSort as _};
use thalweg_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use thalweg_protocol::messages::leave_group_request::MemberIdentity;
use thalweg_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use thalweg_protocol::messages::{
    HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, SyncGroupRequest,
};
use thalweg_protocol::{ErrorCode, Request as _};

use super::membership::Membership;
use super::{Assignor, embedded};
use crate::{Error, Result, millis, text};

const PROTOCOL_TYPE: &str = "consumer";

impl Membership {
    pub(super) fn join_classic(&mut self, assignors: &[Assignor]) -> Result<()> {
        let mut joined = self.send_join(assignors)?;
        if joined.error_code == ErrorCode::MemberIdRequired.code() {
            self.member_id = joined.member_id;
            joined = self.send_join(assignors)?;
        }
        self.check(joined.error_code, None)?;
        self.member_id = joined.member_id.clone();
        self.epoch = Some(joined.generation_id);
        self.assigned_from = None;
        let assignments = if joined.leader == joined.member_id { self.assign(&joined)? } else { Vec::new() };
        let request = SyncGroupRequest::default()
            .with_group_id(self.group_id())
            .with_generation_id(joined.generation_id)
            .with_member_id(joined.member_id)
            .with_group_instance_id(self.instance_id())
            .with_protocol_type(Some(text(PROTOCOL_TYPE)))
            .with_protocol_name(joined.protocol_name)
            .with_assignments(if joined.skip_assignment { Vec::new() } else { assignments });
        let synced = self.call_waiting(&request, self.config.session_timeout)?;
        self.check(synced.error_code, None)?;
        let assigned = embedded::decode_assignment(&synced.assignment);
        let assigned = assigned.ok_or_else(|| Error::decode(SyncGroupRequest::KEY, "the assignment is damaged"))?;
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
        let subscription = embedded::encode_subscription(&self.topic_names())?;
        let protocol = |assignor: &Assignor| {
            JoinGroupRequestProtocol::default().with_name(text(assignor.name())).with_metadata(subscription.clone())
        };
        let request = JoinGroupRequest::default()
            .with_group_id(self.group_id())
            .with_session_timeout_ms(millis(self.config.session_timeout))
            .with_rebalance_timeout_ms(millis(self.config.poll_interval_max))
            .with_member_id(self.member_id.clone())
            .with_group_instance_id(self.instance_id())
            .with_protocol_type(text(PROTOCOL_TYPE))
            .with_protocols(assignors.iter().map(protocol).collect());
        self.call_waiting(&request, self.config.poll_interval_max)
    }

    /// The leader assigns the topics of all members, not only its own.
    fn assign(&mut self, joined: &JoinGroupResponse) -> Result<Vec<SyncGroupRequestAssignment>> {
        let assignor = joined.protocol_name.as_deref().and_then(Assignor::from_name);
        let assignor = assignor.ok_or_else(|| Error::decode(JoinGroupRequest::KEY, "the assignor is unknown"))?;
        let mut members: Vec<_> = joined.members.iter().collect();
        members.lean_sort_by_key(|member| member.group_instance_id.as_ref().unwrap_or(&member.member_id).as_str());
        // A member with a damaged subscription gets no partitions.
        let subscriptions: Vec<_> =
            members.iter().map(|member| embedded::decode_subscription(&member.metadata).unwrap_or_default()).collect();
        let topics: BTreeSet<&String> =
            subscriptions.iter().flat_map(|subscription| &subscription.topics).lean_collect();
        let counts = self.partition_counts(topics.into_iter())?;
        let assigned = assignor.assign(&subscriptions, &counts);
        self.assigned_from = Some((counts, Instant::now()));
        let each = members.into_iter().zip(assigned).map(|(member, partitions)| {
            let assignment = SyncGroupRequestAssignment::default().with_member_id(member.member_id.clone());
            Ok(assignment.with_assignment(embedded::encode_assignment(partitions)?))
        });
        each.collect()
    }

    /// The leader starts a rebalance when a topic gains partitions. A missing topic is checked with every heartbeat,
    /// because the metadata may have been stale.
    fn watch_partition_counts(&mut self) -> Result<()> {
        let due = self.assigned_from.clone().filter(|(counts, checked)| {
            checked.elapsed() >= self.config.metadata_age_max || counts.values().any(|count| *count == 0)
        });
        let Some((counts, _)) = due else { return Ok(()) };
        if self.partition_counts(counts.keys())? != counts {
            self.request_rebalance();
        }
        self.assigned_from = Some((counts, Instant::now()));
        Ok(())
    }

    fn partition_counts<'a>(&mut self, topics: impl Iterator<Item = &'a String>) -> Result<BTreeMap<String, i32>> {
        let names: Vec<&str> = topics.map(String::as_str).collect();
        let topics = self.cluster.metadata(Some(&names))?.topics.into_iter();
        Ok(topics
            .filter_map(|topic| Some((topic.name?.to_string(), i32::try_from(topic.partitions.len()).ok()?)))
            .lean_collect())
    }
}
