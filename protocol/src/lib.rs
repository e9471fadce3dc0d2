//! Kafka's wire protocol and record batches: bytes to types and back.
//!
//! A thin layer over the `kafka-protocol` crate, which has the message types. This crate adds framing with limits,
//! headers, the API table, and record batches with their compression.
//!
//! **Invariant:** nothing in this crate does I/O or reads a clock; callers pass `now`.

pub mod api;
pub mod configs_response;
pub mod error;
pub mod fetch_response;
pub mod fetch_view;
pub mod frame;
pub mod header;
pub mod jaas;
pub mod java_regex;
pub mod java_text;
pub mod metadata_response;
pub mod proxy_header;
mod quoted;
#[cfg(feature = "recode")]
pub mod recode;
pub mod records;
pub mod redact;
pub mod request;
pub mod response;
mod response_errors;
pub mod scram;
mod shape;
mod share_fetch_layout;
pub mod throttle;
mod topic_name;
pub mod transaction;
pub mod types;
pub mod unicode;
mod wire;

pub use api::{announced_versions, known_versions};
pub use error::ErrorCode;
pub use fetch_response::{FetchBody, FetchLayout, FetchPartition, FetchTopic};
pub use fetch_view::{FetchView, FetchedPartition, TopicView};
pub use frame::{FrameError, FrameLimits, frame_len};
pub use header::{HeadError, RequestHead, parse_head};
pub use kafka_protocol::messages;
pub use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Message, Request, StrBytes, VersionRange};
pub use quoted::{Quoted, shorten};
pub use request::{DecodeError, decode_request};
pub use response::{EncodeError, decode_response, encode_response, encode_small_response};
pub use response_errors::ErrorCodes;
pub use share_fetch_layout::share_fetch_pieces;
pub use throttle::{set_throttle_time, throttle_time_ms};
pub use topic_name::{TOPIC_NAME_LENGTH_MAX, check_topic_name};
pub use types::{
    KafkaOffset, LeaderEpoch, NodeId, PartitionIndex, ProducerEpoch, ProducerId, TimestampMs, parse_uuid, uuid_text,
};
pub use wire::WireError;

/// A list that usually has one element, and then needs no allocation.
///
/// The path of small requests uses it for such lists, because `tests/broker/metrics/costs.rs` limits their allocations.
pub type Few<T> = smallvec::SmallVec<T, 1>;
