//! The record types of `__consumer_offsets`. [`super::record_codec`] encodes them.

use bytes::Bytes;
use thalweg_model::metadata::ForkNumber;
use thalweg_protocol::{StrBytes, TimestampMs};

use super::classic::CommittedOffset;
use super::consumer::{ConsumerRecord, Kind};
use super::streams::StreamsRecord;

/// The key of a committed offset.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct OffsetKey {
    pub(crate) group: StrBytes,
    pub(crate) topic: StrBytes,
    pub(crate) partition: i32,
}

/// Kafka's `GroupMetadataValue`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct GroupRecord {
    pub(crate) protocol_type: StrBytes,
    pub(crate) generation: i32,
    pub(crate) protocol: Option<StrBytes>,
    pub(crate) leader: Option<StrBytes>,
    /// Absent before version 2.
    pub(crate) state_since: Option<TimestampMs>,
    pub(crate) members: Vec<MemberRecord>,
}

/// Kafka's `GroupMetadataValue.MemberMetadata`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct MemberRecord {
    pub(crate) id: StrBytes,
    pub(crate) instance_id: Option<StrBytes>,
    pub(crate) client_id: StrBytes,
    pub(crate) client_host: StrBytes,
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) session_timeout_ms: i32,
    pub(crate) subscription: Bytes,
    pub(crate) assignment: Bytes,
}

/// One record: a key, and a value or a tombstone.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Record {
    Offset(OffsetKey, Option<CommittedOffset>),
    Group(StrBytes, Option<GroupRecord>),
    /// A record of a consumer group (KIP-848) or share group (KIP-932).
    Modern(StrBytes, Kind, ConsumerRecord),
    /// A record of a streams group (KIP-1071).
    Streams(StrBytes, StreamsRecord),
    /// Whether the group's members were fenced recently. `false` is a tombstone.
    Fenced(StrBytes, bool),
    /// The last fork that all groups of this partition have followed.
    Followed(ForkNumber),
    /// A record with an unknown key version.
    Other(i16),
}
