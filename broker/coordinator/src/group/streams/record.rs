//! A streams group's records in `__consumer_offsets`. [`super::codec`] encodes them.

use std::rc::Rc;

use thalweg_protocol::{StrBytes, TimestampMs};

use super::member::{CurrentTasks, MemberMetadata};
use super::tasks::TaskSet;
use super::topology::Topology;

/// No topology has passed validation against its topics.
pub(crate) const NOT_VALIDATED: i32 = -1;

/// The group epoch and target epoch before the first record.
const EPOCH_INITIAL: i32 = 1;

/// Kafka's `StreamsGroupMetadataValue`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct GroupEpoch {
    pub(crate) epoch: i32,
    pub(crate) metadata_hash: i64,
    /// The epoch of the topology whose topics passed validation.
    pub(crate) validated_topology_epoch: i32,
    /// The assignor's most recent settings.
    pub(crate) assignment_configs: Vec<(StrBytes, StrBytes)>,
}

impl Default for GroupEpoch {
    fn default() -> Self {
        Self {
            epoch: EPOCH_INITIAL,
            metadata_hash: 0,
            validated_topology_epoch: NOT_VALIDATED,
            assignment_configs: Vec::new(),
        }
    }
}

/// Kafka's `StreamsGroupTargetAssignmentMetadataValue`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct TargetEpoch {
    pub(crate) epoch: i32,
    /// When the target was computed, or 0 if unknown.
    pub(crate) computed_at: TimestampMs,
}

impl Default for TargetEpoch {
    fn default() -> Self {
        Self { epoch: EPOCH_INITIAL, computed_at: TimestampMs(0) }
    }
}

/// One record of a streams group; without a value it is a tombstone.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum StreamsRecord {
    Epoch(Option<GroupEpoch>),
    Topology(Option<Rc<Topology>>),
    Member(StrBytes, Option<Rc<MemberMetadata>>),
    TargetEpoch(Option<TargetEpoch>),
    Target(StrBytes, Option<Rc<TaskSet>>),
    Current(StrBytes, Option<CurrentTasks>),
}

impl StreamsRecord {
    pub(crate) fn begins_epoch(&self) -> bool {
        matches!(self, Self::Epoch(Some(_)))
    }
}
