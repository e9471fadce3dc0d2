//! A consumer group member: its metadata and current assignment.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use thalweg_protocol::StrBytes;
use uuid::Uuid;

use crate::group::classic::member::Protocol;

/// Partitions by topic.
pub(crate) type Partitions = BTreeMap<Uuid, BTreeSet<i32>>;

/// A member's partitions, each with its assignment epoch (KIP-1251).
pub(crate) type Owned = BTreeMap<Uuid, BTreeMap<i32, i32>>;

/// The member epochs for joining and leaving.
pub(crate) const EPOCH_JOIN: i32 = 0;
pub(crate) const EPOCH_LEFT: i32 = -1;
/// The epoch of a static member that has left temporarily.
pub(crate) const EPOCH_LEFT_FOR_NOW: i32 = -2;

/// A member's reconciliation state, numbered as in Kafka's `MemberState`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum MemberState {
    /// Owns the full assignment of its epoch.
    #[default]
    Stable,
    /// Must revoke partitions before it can advance.
    Unrevoked,
    /// Waits for other members to release partitions.
    Unreleased,
    /// Written by a newer version.
    Unknown,
}

impl MemberState {
    pub(crate) const fn number(self) -> i8 {
        match self {
            Self::Stable => 0,
            Self::Unrevoked => 1,
            Self::Unreleased => 2,
            Self::Unknown => 127,
        }
    }

    pub(crate) const fn from_number(number: i8) -> Self {
        match number {
            0 => Self::Stable,
            1 => Self::Unrevoked,
            2 => Self::Unreleased,
            _ => Self::Unknown,
        }
    }
}

/// The JoinGroup parameters of a classic member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ClassicMember {
    pub(crate) session_timeout_ms: i32,
    pub(crate) protocols: Vec<Protocol>,
}

/// Kafka's `ConsumerGroupMemberMetadataValue`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct MemberMetadata {
    pub(crate) instance_id: Option<StrBytes>,
    pub(crate) rack_id: Option<StrBytes>,
    pub(crate) client_id: StrBytes,
    pub(crate) client_host: StrBytes,
    pub(crate) topics: Rc<BTreeSet<StrBytes>>,
    /// Empty if unset.
    pub(crate) regex: StrBytes,
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) assignor: Option<StrBytes>,
    /// Set for classic members.
    pub(crate) classic: Option<Rc<ClassicMember>>,
}

impl MemberMetadata {
    /// The member's regular expression, if any. Sending an empty one clears it.
    pub(crate) fn regex(&self) -> Option<&StrBytes> {
        Some(&self.regex).filter(|regex| !regex.is_empty())
    }
}

/// Kafka's `ConsumerGroupCurrentMemberAssignmentValue`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct CurrentAssignment {
    pub(crate) epoch: i32,
    /// The member may still send this epoch after a lost response.
    pub(crate) previous_epoch: i32,
    pub(crate) state: MemberState,
    pub(crate) assigned: Rc<Owned>,
    /// Partitions pending revocation.
    pub(crate) revoking: Rc<Owned>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Member {
    pub(crate) id: StrBytes,
    pub(crate) metadata: Rc<MemberMetadata>,
    pub(crate) current: CurrentAssignment,
}

impl Member {
    pub(crate) fn new(id: StrBytes) -> Self {
        Self { id, ..Self::default() }
    }

    pub(crate) fn is_classic(&self) -> bool {
        self.metadata.classic.is_some()
    }

    pub(crate) fn is_reconciled_to(&self, epoch: i32) -> bool {
        self.current.state == MemberState::Stable && self.current.epoch == epoch
    }

    /// The partitions that the member holds exclusively: assigned or pending revocation.
    pub(crate) fn holds(&self) -> impl Iterator<Item = (Uuid, i32)> + '_ {
        let both = [&self.current.assigned, &self.current.revoking];
        both.into_iter()
            .flat_map(|owned| owned.iter())
            .flat_map(|(topic, partitions)| partitions.keys().map(move |index| (*topic, *index)))
    }

    /// The assignment epoch of a partition that is assigned or pending revocation.
    pub(crate) fn epoch_of(&self, topic: Uuid, partition: i32) -> Option<i32> {
        let find = |owned: &Owned| owned.get(&topic).and_then(|partitions| partitions.get(&partition)).copied();
        find(&self.current.assigned).or_else(|| find(&self.current.revoking))
    }
}

/// The same partitions without their epochs.
pub(crate) fn without_epochs(owned: &Owned) -> Partitions {
    owned.iter().map(|(topic, partitions)| (*topic, partitions.keys().copied().collect())).collect()
}
