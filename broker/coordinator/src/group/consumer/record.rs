//! The records of `__consumer_offsets` that make up a consumer group. Their bytes are in [`super::codec`].

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use thalweg_protocol::{StrBytes, TimestampMs};
use uuid::Uuid;

use super::member::{CurrentAssignment, MemberMetadata, Partitions};

/// Kafka's `ConsumerGroupMetadataValue`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(in crate::group) struct GroupEpoch {
    pub(in crate::group) epoch: i32,
    /// Of the topics that the group subscribes to, as of this epoch; 0 where it is not known.
    pub(in crate::group) metadata_hash: i64,
}

/// Kafka's `ConsumerGroupTargetAssignmentMetadataValue`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(in crate::group) struct TargetEpoch {
    pub(in crate::group) epoch: i32,
    /// When the target was computed; 0 where that is not known.
    pub(in crate::group) computed_at: TimestampMs,
}

/// Kafka's `ConsumerGroupRegularExpressionValue`: the topics that an expression matched.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(in crate::group) struct ResolvedRegex {
    pub(in crate::group) topics: BTreeSet<StrBytes>,
    /// Of the cluster's image.
    pub(in crate::group) version: i64,
    pub(in crate::group) resolved_at: TimestampMs,
}

/// Kafka's `ShareGroupStatePartitionMetadataValue`: of which partitions the share coordinator keeps what the group has done.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(in crate::group) struct KeptTopics {
    /// It was asked to.
    pub(in crate::group) initializing: BTreeMap<Uuid, KeptTopic>,
    /// It does.
    pub(in crate::group) initialized: BTreeMap<Uuid, KeptTopic>,
    /// Kafka is about to have them forgotten.
    pub(in crate::group) deleting: BTreeMap<Uuid, StrBytes>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(in crate::group) struct KeptTopic {
    pub(in crate::group) name: StrBytes,
    pub(in crate::group) partitions: BTreeSet<i32>,
}

/// Which kind of group it is. Share groups (KIP-932) are made up of the same records under other keys, and do without
/// some of the fields.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(in crate::group) enum Kind {
    #[default]
    Consumer,
    Share,
}

/// One record of a consumer group or a share group; without a value it is a tombstone.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::group) enum ConsumerRecord {
    Epoch(Option<GroupEpoch>),
    Member(StrBytes, Option<Rc<MemberMetadata>>),
    TargetEpoch(Option<TargetEpoch>),
    Target(StrBytes, Option<Rc<Partitions>>),
    Current(StrBytes, Option<CurrentAssignment>),
    Regex(StrBytes, Option<Rc<ResolvedRegex>>),
    /// Of share groups only.
    Kept(Option<Rc<KeptTopics>>),
}

impl ConsumerRecord {
    pub(in crate::group) fn begins_epoch(&self) -> bool {
        matches!(self, Self::Epoch(Some(_)))
    }
}
