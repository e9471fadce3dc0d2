//! Accounting of each group against the node's state memory budget.
//!
//! Offsets are counted individually. Members are recounted whenever an eighth of them, or of their bytes, may have
//! changed. Between recounts, each request adds its bytes. A change is therefore cheap in a group of any size, and the
//! charge for departed members cannot leak.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use thalweg_model::state_memory::{Full, Kind, StateCharge, StateMemory};

use super::ErrorCode;
use super::classic::Group;
use super::classic::join::Joining;
use super::classic::member::{Member, Protocol};
use super::consumer::ConsumerGroup;
use super::offsets::Offsets;
use super::shard::GroupShard;
use super::streams::StreamsGroup;

/// One group may use a quarter of the state memory budget.
const GROUP_SHARE: usize = 4;

/// An empty group, with its table entries.
const GROUP_BYTES: usize = size_of::<Group>() + 512;

/// A member with empty names, with its table entries and timers.
const MEMBER_BYTES: usize = size_of::<Member>() + 512;

/// A client that received a member id and has not joined yet.
const PENDING_JOIN_BYTES: usize = 512;

/// A recount is due once an eighth may have changed.
const CHANGED_PART: usize = 8;

/// The result of a recount.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Size {
    pub(crate) bytes: usize,
    /// The number of items visited.
    pub(crate) parts: usize,
}

/// The size of an assignment: partitions by topic, or tasks by subtopology.
pub(crate) fn size_of_assigned<K>(assigned: &BTreeMap<K, BTreeSet<i32>>, set_bytes: usize, entry_bytes: usize) -> Size {
    let count: usize = assigned.values().map(BTreeSet::len).sum();
    Size { bytes: set_bytes * assigned.len() + entry_bytes * count, parts: assigned.len() + count }
}

impl std::ops::Add for Size {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { bytes: self.bytes + other.bytes, parts: self.parts + other.parts }
    }
}

impl std::iter::Sum for Size {
    fn sum<I: Iterator<Item = Self>>(sizes: I) -> Self {
        sizes.fold(Self::default(), std::ops::Add::add)
    }
}

/// One group's charge against the budget.
#[derive(Debug, Default)]
pub(crate) struct Weight {
    charge: StateCharge,
    /// The members' size at the last recount.
    members: Size,
    /// The classic members after the last event.
    member_count: usize,
    /// Events since the last recount. One that removes several members counts for each.
    changes: usize,
    added_bytes: usize,
    /// The largest assignment since the group had no member. A rebalance can therefore never lack memory.
    assigned_bytes: usize,
}

impl Weight {
    /// The members and their partitions at the last recount.
    pub(crate) const fn member_parts(&self) -> usize {
        self.members.parts
    }

    fn is_due(&self) -> bool {
        self.changes * CHANGED_PART >= self.members.parts || self.added_bytes * CHANGED_PART >= self.members.bytes
    }
}

impl Group {
    /// Updates the group's charge after an event that added `added_bytes`.
    pub(crate) fn weigh(&mut self, added_bytes: usize, memory: &Arc<StateMemory>) {
        let count_before = std::mem::replace(&mut self.weight.member_count, self.members.len());
        let departed = count_before.saturating_sub(self.members.len());
        self.weight.changes += departed.max(1);
        self.weight.added_bytes += added_bytes;

        // No further event may come for an empty group.
        let is_empty = self.members.is_empty()
            && self.modern.current().is_none_or(ConsumerGroup::is_empty)
            && self.streams.current().is_none_or(StreamsGroup::is_empty);
        let is_emptied = is_empty && (departed > 0 || self.weight.assigned_bytes > 0);
        if self.weight.is_due() || is_emptied {
            let assigned = self.modern.assigned_size() + self.streams.assigned_size();
            let reserved_bytes = if is_empty { 0 } else { self.weight.assigned_bytes };
            self.weight.assigned_bytes = assigned.bytes.max(reserved_bytes);
            let members = self.members_size() + Size { bytes: 0, ..assigned };
            (self.weight.members, self.weight.changes, self.weight.added_bytes) = (members, 0, 0);
        }
        let members_bytes = self.weight.members.bytes + self.weight.added_bytes + self.weight.assigned_bytes;
        // Each offset's tombstone repeats the id, and a deletion or an expiry builds all of them at once.
        let ids_bytes = self.id.len() * (1 + self.offsets.count() + self.pending.count());
        let bytes = GROUP_BYTES + ids_bytes + members_bytes + self.offsets.size_bytes() + self.pending.size_bytes();
        self.weight.charge.set(memory, Kind::Groups, bytes);
    }

    fn members_size(&self) -> Size {
        let members = self.members.values().map(|member| Size { bytes: size_of_member(member), parts: 1 });
        let pending = self.pending_joins.iter().map(|id| Size { bytes: PENDING_JOIN_BYTES + id.len(), parts: 1 });
        let subscribed = self.subscribed.iter().flatten().map(|topic| Size { bytes: 64 + topic.len(), parts: 1 });
        members.chain(pending).chain(subscribed).sum::<Size>() + self.modern.size() + self.streams.size()
    }

    /// The current size of the joining member, or 0 for a new one.
    fn size_of_known(&self, joining: &Joining) -> usize {
        let by_instance = || self.static_members.get(joining.instance_id.as_ref()?).and_then(|id| self.member(id));
        if let Some(member) = self.member(&joining.member_id).or_else(by_instance) {
            return size_of_member(member);
        }
        self.modern.current().map_or(0, |group| {
            let by_instance = || group.static_member(joining.instance_id.as_deref()?);
            group.member(&joining.member_id).or_else(by_instance).map_or(0, |member| group.size_with(&member.id))
        })
    }
}

fn size_of_member(member: &Member) -> usize {
    let names = [&member.id, &member.client_id, &member.client_host].into_iter().chain(&member.instance_id);
    MEMBER_BYTES
        + names.map(|name| name.len()).sum::<usize>()
        + size_of_protocols(&member.protocols)
        + member.assignment.len()
}

pub(crate) fn size_of_protocols(protocols: &[Protocol]) -> usize {
    protocols.iter().map(|protocol| size_of::<Protocol>() + protocol.name.len() + protocol.metadata.len()).sum()
}

impl GroupShard {
    /// After an event, drops the group if it is vacant, or updates its charge.
    pub(crate) fn take_stock(&mut self, id: &str) {
        let added_bytes = std::mem::take(&mut self.cx.added_bytes);
        let (Some(group), cx) = self.group_and_context(id) else { return };
        if group.is_vacant() {
            self.forget_group(id);
        } else {
            group.weigh(added_bytes, &cx.memory);
        }
    }

    /// Checks that the group may grow by `more_bytes`. A group above its own limit gets the fatal
    /// GROUP_MAX_SIZE_REACHED. If the budget is exhausted, a group within its fair share gets the retriable
    /// COORDINATOR_NOT_AVAILABLE instead.
    pub(crate) fn check_memory(&self, id: &str, more_bytes: usize) -> Result<(), ErrorCode> {
        let held_bytes = self.group(id).map_or(GROUP_BYTES + id.len(), |group| group.weight.charge.bytes());
        self.cx.check_memory(held_bytes, more_bytes, ErrorCode::GroupMaxSizeReached)
    }

    /// Like [`Self::check_memory`], for a draft. `assigned` is the size of its assignment.
    pub(crate) fn reserve_memory(&mut self, id: &str, more_bytes: usize, assigned: Size) -> Result<(), ErrorCode> {
        let reserved_bytes = self.group(id).map_or(0, |group| group.weight.assigned_bytes);
        let grown_bytes = assigned.bytes.saturating_sub(reserved_bytes);
        self.check_memory(id, more_bytes + grown_bytes)?;
        if let (Some(group), _) = self.group_and_context(id) {
            group.weight.assigned_bytes += grown_bytes;
        }
        Ok(())
    }

    /// Like [`Self::check_memory`], for a classic JoinGroup. A known member that does not grow can always rejoin.
    pub(crate) fn check_memory_to_join(&self, id: &str, joining: &Joining) -> Result<(), ErrorCode> {
        let names =
            [&joining.member_id, &joining.client_id, &joining.client_host].into_iter().chain(&joining.instance_id);
        let wanted_bytes =
            MEMBER_BYTES + names.map(|name| name.len()).sum::<usize>() + size_of_protocols(&joining.protocols);
        let known_bytes = self.group(id).map_or(0, |group| group.size_of_known(joining));
        self.check_memory(id, wanted_bytes.saturating_sub(known_bytes))
    }
}

impl super::context::Context {
    fn check_memory(&self, held_bytes: usize, more_bytes: usize, too_large: ErrorCode) -> Result<(), ErrorCode> {
        if more_bytes == 0 {
            return Ok(());
        }
        if held_bytes.saturating_add(more_bytes) > self.memory.limit_bytes() / GROUP_SHARE {
            self.memory.note_refusal();
            return Err(too_large);
        }
        let is_modest = || held_bytes + more_bytes <= self.memory.fair_bytes(Kind::Groups);
        self.memory
            .check(Kind::Groups, more_bytes)
            .map_err(|Full| if is_modest() { ErrorCode::CoordinatorNotAvailable } else { too_large })
    }

    /// Checks that the group may store an offset. Replacing an offset is always allowed unless its metadata grows.
    pub(crate) fn check_memory_for_offset(
        &self,
        group: &Group,
        topic: &str,
        partition: i32,
        metadata: &str,
    ) -> Result<(), ErrorCode> {
        if group.offsets.of(topic, partition).is_some_and(|known| known.metadata.len() >= metadata.len()) {
            return Ok(());
        }
        let more_bytes = Offsets::size_of_new(topic, metadata) + group.id.len();
        self.check_memory(group.weight.charge.bytes(), more_bytes, ErrorCode::InvalidCommitOffsetSize)
    }
}
