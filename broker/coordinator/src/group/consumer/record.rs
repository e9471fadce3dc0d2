//! The records of `__consumer_offsets` that make up a consumer group. Their bytes are in [`super::codec`].

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use thalweg_protocol::{StrBytes, TimestampMs};
use uuid::Uuid;

use super::member::{CurrentAssignment, MemberMetadata, Partitions};

/// Kafka's `ConsumerGroupMetadataValue`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct GroupEpoch {
    pub(crate) epoch: i32,
    /// Of the topics that the group subscribes to, as of this epoch; 0 where it is not known.
    pub(crate) metadata_hash: i64,
}

/// Kafka's `ConsumerGroupTargetAssignmentMetadataValue`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct TargetEpoch {
    pub(crate) epoch: i32,
    /// When the target was computed; 0 where that is not known.
    pub(crate) computed_at: TimestampMs,
}

/// Kafka's `ConsumerGroupRegularExpressionValue`: the topics that an expression matched.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct ResolvedRegex {
    pub(crate) topics: BTreeSet<StrBytes>,
    /// Of the cluster's image.
    pub(crate) version: i64,
    pub(crate) resolved_at: TimestampMs,
}

/// Kafka's `ShareGroupStatePartitionMetadataValue`: of which partitions the share coordinator keeps what the group has done.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct KeptTopics {
    /// It was asked to.
    pub(crate) initializing: BTreeMap<Uuid, KeptTopic>,
    /// It does.
    pub(crate) initialized: BTreeMap<Uuid, KeptTopic>,
    /// Kafka is about to have them forgotten.
    pub(crate) deleting: BTreeMap<Uuid, StrBytes>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct KeptTopic {
    pub(crate) name: StrBytes,
    pub(crate) partitions: BTreeSet<i32>,
}

/// Which kind of group it is. Share groups (KIP-932) are made up of the same records under other keys, and do without
/// some of the fields.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Kind {
    #[default]
    Consumer,
    Share,
}

/// One record of a consumer group or a share group; without a value it is a tombstone.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum ConsumerRecord {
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
    pub(crate) fn begins_epoch(&self) -> bool {
        matches!(self, Self::Epoch(Some(_)))
    }
}
