//! The messages by which an HTTP proxy reaches a consumer instance on another node (ADR 0069), and the condition
//! of its commits.

use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

/// The tag of a partition's condition in OffsetCommit: the stored offset (int64) that it may replace. The coordinator
/// leaves out a partition that has another one, and reports no error for it.
pub const EXPECTED_OFFSET_TAG: i32 = 10_000;
/// The tag of the id (16 bytes) that a partition's topic must have in OffsetCommit. Another gives UNKNOWN_TOPIC_ID.
pub const EXPECTED_TOPIC_TAG: i32 = 10_001;
/// The tag under which a coordinator reports the offset that a commit replaces, and the new one (two int64). The
/// handler takes it out of the response, for the audit log.
pub const REPLACED_OFFSET_TAG: i32 = 10_002;

/// The expected offset of a partition without a commit.
pub const NO_OFFSET: i64 = -1;

/// Each user has names of its own.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct InstanceName {
    pub user: String,
    pub group: String,
    pub name: String,
}

/// Orders two instances of one name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Birth {
    pub unix_ms: i64,
    pub node: i32,
}

/// A poll's records that have not moved the instance's positions yet.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OfferId(pub u64);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Relay {
    pub instance: InstanceName,
    pub errand: Errand,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Errand {
    Find,
    /// The sender has created an instance of this name. An earlier one ends, and a later one answers `Done`.
    Replace(Birth),
    Request(HttpRequest),
    /// The sender has the records, and its client is still there.
    Accept(OfferId),
}

/// The sender has authenticated its user.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HttpRequest {
    pub user_groups: Vec<String>,
    pub address: SocketAddr,
    pub method: String,
    pub target: String,
    pub accept: String,
    pub body: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Relayed {
    /// The node lacks the instance or the offer.
    Absent,
    Done,
    Response(HttpResponse),
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HttpResponse {
    pub status: u16,
    pub media_type: Option<String>,
    pub page: Option<u64>,
    pub offer: Option<OfferId>,
    pub body: String,
}
