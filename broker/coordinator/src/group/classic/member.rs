//! One member of a classic group.

use bytes::Bytes;
use thalweg_protocol::StrBytes;

use crate::group::caller::ReplyToken;

/// An assignment protocol a member offers, with what it says in it (its subscription, for consumers).
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Protocol {
    pub(crate) name: StrBytes,
    pub(crate) metadata: Bytes,
}

/// A JoinGroup that waits for the others.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ParkedJoin {
    pub(crate) token: ReplyToken,
    pub(crate) version: i16,
}

#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) id: StrBytes,
    /// Set for static members (KIP-345).
    pub(crate) instance_id: Option<StrBytes>,
    pub(crate) client_id: StrBytes,
    pub(crate) client_host: StrBytes,
    pub(crate) session_timeout_ms: i32,
    pub(crate) rebalance_timeout_ms: i32,
    /// Most wanted first.
    pub(crate) protocols: Vec<Protocol>,
    /// Empty until the leader's assignment is durable.
    pub(crate) assignment: Bytes,
    pub(crate) join: Option<ParkedJoin>,
    pub(crate) sync: Option<ReplyToken>,
    /// Has not got its first generation yet.
    pub(crate) is_new: bool,
}

impl Member {
    pub(crate) fn is_static(&self) -> bool {
        self.instance_id.is_some()
    }

    pub(crate) fn offers(&self, protocol: &str) -> bool {
        self.protocols.iter().any(|offered| &*offered.name == protocol)
    }

    pub(crate) fn metadata(&self, protocol: &str) -> Option<&Bytes> {
        self.protocols.iter().find(|offered| &*offered.name == protocol).map(|offered| &offered.metadata)
    }

    /// A member that waits for an answer of ours need not send heartbeats. A new member can be gone even while it
    /// waits, so its waiting does not count (Kafka's `hasSatisfiedHeartbeat`).
    pub(crate) fn has_satisfied_heartbeat(&self) -> bool {
        !self.is_new && (self.join.is_some() || self.sync.is_some())
    }
}
