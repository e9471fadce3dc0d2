//! A consumer group's records in `__consumer_offsets`. [`super::codec`] encodes them.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use thalweg_protocol::{StrBytes, TimestampMs};
use uuid::Uuid;

use super::member::{CurrentAssignment, MemberMetadata, Partitions};

/// Kafka's `ConsumerGroupMetadataValue`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct GroupEpoch {
    pub(crate) epoch: i32,
    /// The hash of the subscribed topics at this epoch, or 0 if unknown.
    pub(crate) metadata_hash: i64,
}

/// Kafka's `ConsumerGroupTargetAssignmentMetadataValue`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct TargetEpoch {
    pub(crate) epoch: i32,
    /// When the target was computed, or 0 if unknown.
    pub(crate) computed_at: TimestampMs,
}

/// Kafka's `ConsumerGroupRegularExpressionValue`: the topics that an expression matched.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct ResolvedRegex {
    pub(crate) topics: BTreeSet<StrBytes>,
    /// The topics version of the cluster image.
    pub(crate) version: i64,
    pub(crate) resolved_at: TimestampMs,
}

/// Kafka's `ShareGroupStatePartitionMetadataValue`: the partitions for which the share coordinator holds the group's
/// state.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct KeptTopics {
    /// Initialization was requested.
    pub(crate) initializing: BTreeMap<Uuid, KeptTopic>,
    /// Initialization is complete.
    pub(crate) initialized: BTreeMap<Uuid, KeptTopic>,
    /// Topics whose state Kafka was deleting.
    pub(crate) deleting: BTreeMap<Uuid, StrBytes>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct KeptTopic {
    pub(crate) name: StrBytes,
    pub(crate) partitions: BTreeSet<i32>,
}

/// The group type. Share groups (KIP-932) use the same records with different keys and fewer fields.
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
    /// Share groups only.
    Kept(Option<Rc<KeptTopics>>),
}

impl ConsumerRecord {
    pub(crate) fn begins_epoch(&self) -> bool {
        matches!(self, Self::Epoch(Some(_)))
    }
}
