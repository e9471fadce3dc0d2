//! A member of a streams group: one thread of one instance of the application.

use std::rc::Rc;

use thalweg_protocol::StrBytes;

use super::tasks::GivenTasks;

/// The member epochs for joining and leaving.
pub(crate) const EPOCH_JOIN: i32 = 0;
pub(crate) const EPOCH_LEFT: i32 = -1;
/// The epoch of a static member that has left temporarily.
pub(crate) const EPOCH_LEFT_FOR_NOW: i32 = -2;

/// Kafka's `streams.MemberState`, with the same numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[repr(i8)]
pub(crate) enum MemberState {
    #[default]
    Stable = 1,
    /// Must revoke tasks before it can advance.
    Unrevoked = 2,
    /// Waits for other members to release tasks.
    Unreleased = 3,
    /// Written by a newer version.
    Unknown = 127,
}

impl MemberState {
    pub(crate) const fn from_number(number: i8) -> Self {
        match number {
            1 => Self::Stable,
            2 => Self::Unrevoked,
            3 => Self::Unreleased,
            _ => Self::Unknown,
        }
    }
}

/// Kafka's `StreamsGroupMemberMetadataValue`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct MemberMetadata {
    pub(crate) instance_id: Option<StrBytes>,
    pub(crate) rack_id: Option<StrBytes>,
    pub(crate) client_id: StrBytes,
    pub(crate) client_host: StrBytes,
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) topology_epoch: i32,
    /// Identifies the application instance. Its threads count as one location for a task and its standbys.
    pub(crate) process_id: StrBytes,
    /// The instance's endpoint for interactive queries.
    pub(crate) user_endpoint: Option<(StrBytes, u16)>,
    /// Sorted by key.
    pub(crate) client_tags: Vec<(StrBytes, StrBytes)>,
}

/// Kafka's `StreamsGroupCurrentMemberAssignmentValue`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct CurrentTasks {
    pub(crate) epoch: i32,
    /// The member may still send this epoch after a lost response.
    pub(crate) previous_epoch: i32,
    pub(crate) state: MemberState,
    pub(crate) assigned: GivenTasks,
    pub(crate) revoking: GivenTasks,
}

impl CurrentTasks {
    pub(crate) fn task_count(&self) -> usize {
        let count = |given: &GivenTasks| {
            let passive = given.standby.values().chain(given.warmup.values()).map(|tasks| tasks.len());
            given.active.values().map(|tasks| tasks.len()).chain(passive).sum::<usize>()
        };
        count(&self.assigned) + count(&self.revoking)
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Member {
    pub(crate) id: StrBytes,
    pub(crate) metadata: Rc<MemberMetadata>,
    pub(crate) current: CurrentTasks,
}

impl Member {
    pub(crate) fn new(id: StrBytes) -> Self {
        Self { id, ..Self::default() }
    }

    pub(crate) fn is_reconciled_to(&self, epoch: i32) -> bool {
        self.current.state == MemberState::Stable && self.current.epoch == epoch
    }

    /// The assignment epoch of an active task that is assigned or pending revocation.
    pub(crate) fn epoch_of(&self, subtopology: &str, partition: i32) -> Option<i32> {
        let find = |tasks: &GivenTasks| tasks.active.get(subtopology.as_bytes())?.get(&partition).copied();
        find(&self.current.assigned).or_else(|| find(&self.current.revoking))
    }
}
