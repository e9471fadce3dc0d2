//! The state of a classic group. Each submodule implements one flow.

pub(super) mod heartbeat;
pub(super) mod join;
pub(super) mod leave;
pub(super) mod member;
pub(super) mod rebalance;
pub(super) mod reply;
pub(super) mod state;
pub(super) mod static_member;
pub(super) mod subscription;
pub(super) mod sync;

use std::collections::{BTreeMap, BTreeSet};

use indexmap::IndexMap;
use thalweg_protocol::{LeaderEpoch, StrBytes, TimestampMs};
use uuid::Uuid;

use self::member::{Member, Protocol};
use self::state::GroupState;
use super::ErrorCode;
use super::consumer::{ConsumerGroup, Modern};
use super::context::Context;
use super::offsets::Offsets;
use super::offsets::pending::{LogOrder, PendingOffsets};
use super::streams::{self, StreamsGroup};
use super::weight::Weight;

/// The protocol type of consumers; groups of other types (Connect) may carry anything as metadata.
pub(crate) const CONSUMER_PROTOCOL_TYPE: &str = "consumer";

/// An offset that a group committed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct CommittedOffset {
    pub(crate) offset: i64,
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) metadata: StrBytes,
    /// The topic's id at the time of the commit, or nil if unknown.
    pub(crate) topic_id: Uuid,
    pub(crate) committed_at: TimestampMs,
    /// Set only by OffsetCommit before v5, where the request can choose the retention.
    pub(crate) expires_at: Option<TimestampMs>,
    /// The commit's log position. Not part of the record.
    pub(crate) order: LogOrder,
    pub(crate) writer: crate::Writer,
}

impl CommittedOffset {
    /// Whether the offset belongs to the topic with this id. A nil id on either side matches.
    pub(crate) fn is_of(&self, topic: Uuid) -> bool {
        topic.is_nil() || self.topic_id.is_nil() || self.topic_id == topic
    }
}

/// Delays an empty group's first rebalance, so members that start together join the same generation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct InitialDelay {
    pub(crate) delay_ms: i32,
    pub(crate) remaining_ms: i32,
    /// A member joined during the current delay, which extends it.
    pub(crate) member_added: bool,
}

#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) id: StrBytes,
    state: GroupState,
    /// The time of the last state change. Records before version 2 lack it. For consumer, share and streams groups,
    /// this is the time of the last epoch bump, for example when a member left.
    pub(crate) state_since: Option<TimestampMs>,
    pub(crate) protocol_type: Option<StrBytes>,
    pub(crate) protocol_name: Option<StrBytes>,
    pub(crate) generation: i32,
    pub(crate) leader: Option<StrBytes>,
    /// In join order.
    pub(crate) members: IndexMap<StrBytes, Member>,
    /// Instance id to member id.
    pub(crate) static_members: BTreeMap<StrBytes, StrBytes>,
    /// Member ids that were issued and have not joined yet.
    pub(crate) pending_joins: BTreeSet<StrBytes>,
    /// Members that received their generation and have not sent SyncGroup yet.
    pub(crate) pending_syncs: BTreeSet<StrBytes>,
    pub(crate) initial_delay: Option<InitialDelay>,
    /// The subscribed topics, if known.
    pub(crate) subscribed: Option<BTreeSet<String>>,
    pub(crate) offsets: Offsets,
    /// The number of in-flight writes per topic and partition.
    pub(crate) offsets_in_flight: BTreeMap<(StrBytes, i32), u32>,
    /// Offsets that wait for the end of their transactions.
    pub(crate) pending: PendingOffsets,
    /// The group has a metadata record in the log or in flight.
    pub(crate) recorded: bool,
    /// The consumer or share group with this id. `members` is empty while it exists.
    pub(crate) modern: Modern,
    /// The streams group with this id. `members` is empty while it exists.
    pub(crate) streams: streams::Versions,
    pub(crate) weight: Weight,
}

impl Group {
    pub(crate) fn new(id: StrBytes, now: TimestampMs) -> Self {
        Self {
            id,
            state: GroupState::Empty,
            state_since: Some(now),
            protocol_type: None,
            protocol_name: None,
            generation: 0,
            leader: None,
            members: IndexMap::new(),
            static_members: BTreeMap::new(),
            pending_joins: BTreeSet::new(),
            pending_syncs: BTreeSet::new(),
            initial_delay: None,
            subscribed: None,
            offsets: Offsets::default(),
            offsets_in_flight: BTreeMap::new(),
            pending: PendingOffsets::default(),
            recorded: false,
            modern: Modern::default(),
            streams: streams::Versions::default(),
            weight: Weight::default(),
        }
    }

    pub(crate) fn state(&self) -> GroupState {
        self.state
    }

    pub(crate) fn is(&self, state: GroupState) -> bool {
        self.state == state
    }

    pub(crate) fn transition(&mut self, next: GroupState, now: TimestampMs) {
        assert!(self.state.may_become(next), "group {} cannot go from {} to {next}", self.id, self.state);
        self.state = next;
        self.state_since = Some(now);
    }

    /// Records the time of an epoch bump in a consumer, share or streams group.
    pub(crate) fn note_epoch(&mut self, begins: bool, at: TimestampMs) {
        if begins {
            self.state_since = Some(at);
        }
    }

    /// Sets the state without the checks of [`Self::transition`]. Only for loading and for reverting `Dead`.
    pub(crate) fn restore_state(&mut self, state: GroupState, since: Option<TimestampMs>) {
        self.state = state;
        self.state_since = since;
    }

    /// Whether the group has no state to keep or persist.
    pub(crate) fn is_vacant(&self) -> bool {
        self.is(GroupState::Empty)
            && !self.recorded
            && self.pending_joins.is_empty()
            && self.offsets.is_empty()
            && self.offsets_in_flight.is_empty()
            && self.pending.is_empty()
            && self.modern.is_none()
            && self.streams.is_none()
    }

    /// Whether this is a consumer, share or streams group. These keep their members outside `members`.
    pub(crate) fn is_modern(&self) -> bool {
        self.modern.current().is_some() || self.streams.current().is_some()
    }

    /// Whether the group has no members, regardless of its type.
    pub(crate) fn has_no_members(&self) -> bool {
        self.is(GroupState::Empty)
            && self.modern.current().is_none_or(ConsumerGroup::is_empty)
            && self.streams.current().is_none_or(StreamsGroup::is_empty)
    }

    pub(crate) fn is_leader(&self, member: &str) -> bool {
        self.leader.as_deref() == Some(member)
    }

    pub(crate) fn uses_consumer_protocol(&self) -> bool {
        self.protocol_type.as_deref() == Some(CONSUMER_PROTOCOL_TYPE)
    }

    pub(crate) fn member(&self, id: &str) -> Option<&Member> {
        self.members.get(id.as_bytes())
    }

    pub(crate) fn member_mut(&mut self, id: &str) -> Option<&mut Member> {
        self.members.get_mut(id.as_bytes())
    }

    /// The members that count towards the size limit in PreparingRebalance.
    pub(crate) fn places_taken(&self) -> usize {
        self.members.values().filter(|member| member.join.is_some() || member.is_static()).count()
    }

    pub(crate) fn all_joined(&self) -> bool {
        self.pending_joins.is_empty() && self.members.values().all(|member| member.join.is_some())
    }

    /// The largest rebalance timeout of any member.
    pub(crate) fn rebalance_timeout_ms(&self) -> i32 {
        self.members.values().map(|member| member.rebalance_timeout_ms).max().unwrap_or(0).max(0)
    }

    /// Validates the caller's member id and instance id (Kafka's `validateMember`).
    pub(crate) fn check_member(&self, member: &str, instance: Option<&str>) -> Result<(), ErrorCode> {
        if let Some(instance) = instance {
            let current = self.static_members.get(instance.as_bytes()).ok_or(ErrorCode::UnknownMemberId)?;
            if &**current != member {
                return Err(ErrorCode::FencedInstanceId);
            }
        }
        self.member(member).map(|_| ()).ok_or(ErrorCode::UnknownMemberId)
    }

    pub(crate) fn check_generation(&self, generation: i32) -> Result<(), ErrorCode> {
        if generation == self.generation { Ok(()) } else { Err(ErrorCode::IllegalGeneration) }
    }

    pub(crate) fn add_member(&mut self, member: Member, protocol_type: StrBytes) {
        debug_assert!(!self.members.contains_key(&member.id));
        if self.members.is_empty() {
            self.protocol_type = Some(protocol_type);
        }
        if let Some(instance) = &member.instance_id {
            self.static_members.insert(instance.clone(), member.id.clone());
        }
        if self.leader.is_none() {
            self.leader = Some(member.id.clone());
        }
        self.pending_joins.remove(&member.id);
        self.members.insert(member.id.clone(), member);
    }

    /// Removes a member or pending member. Its parked requests must be completed first.
    pub(crate) fn remove_member(&mut self, id: &str, cx: &mut Context) {
        self.cancel_session(id, cx);
        self.pending_joins.remove(id.as_bytes());
        self.pending_syncs.remove(id.as_bytes());
        let Some(member) = self.members.shift_remove(id.as_bytes()) else { return };
        debug_assert!(member.join.is_none());
        if let Some(instance) = &member.instance_id {
            self.static_members.remove(instance);
        }
        if self.is_leader(id) {
            self.leader = self.members.keys().next().cloned();
        }
    }

    /// Whether these protocols are compatible with the other members. The previous protocols of `known` are ignored.
    pub(crate) fn supports(&self, known: Option<&str>, protocol_type: &str, protocols: &[Protocol]) -> bool {
        if self.is(GroupState::Empty) {
            return !protocol_type.is_empty() && !protocols.is_empty();
        }
        let others = || self.members.values().filter(|member| Some(&*member.id) != known);
        self.protocol_type.as_deref() == Some(protocol_type)
            && protocols.iter().any(|wanted| others().all(|member| member.offers(&wanted.name)))
    }

    /// Selects the protocol with the most votes among those that all members offer. Join order breaks ties.
    pub(crate) fn select_protocol(&self) -> Option<StrBytes> {
        let (_, first) = self.members.first()?;
        let common: BTreeSet<&StrBytes> = first
            .protocols
            .iter()
            .map(|protocol| &protocol.name)
            .filter(|name| self.members.values().all(|member| member.offers(name)))
            .collect();
        let mut votes: IndexMap<&StrBytes, usize> = IndexMap::new();
        for member in self.members.values() {
            if let Some(choice) =
                member.protocols.iter().map(|offered| &offered.name).find(|name| common.contains(name))
            {
                *votes.entry(choice).or_default() += 1;
            }
        }
        let most = votes.values().copied().max()?;
        votes.into_iter().find(|(_, count)| *count == most).map(|(name, _)| name.clone())
    }

    /// The union of all subscriptions. `None` if the members are not consumers or a subscription cannot be parsed.
    pub(crate) fn compute_subscribed(&self) -> Option<BTreeSet<String>> {
        if !self.uses_consumer_protocol() {
            return None;
        }
        let mut topics = BTreeSet::new();
        for member in self.members.values() {
            let metadata = member.metadata(self.protocol_name.as_deref()?)?;
            topics.extend(subscription::topics(metadata)?);
        }
        Some(topics)
    }

    /// A group of consumers whose subscription is not known counts as subscribed to everything.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        if let Some(consumer) = self.modern.current() {
            return consumer.is_subscribed_to(topic);
        }
        if let Some(streams) = self.streams.current() {
            return streams.is_subscribed_to(topic);
        }
        self.subscribed.as_ref().map_or_else(|| self.uses_consumer_protocol(), |topics| topics.contains(topic))
    }
}
