//! One member of a classic group.

use bytes::Bytes;
use thalweg_protocol::StrBytes;

use crate::ReplyTo;
use crate::group::effect::replies;

/// An assignment protocol that a member offers, with its metadata (for consumers, the subscription).
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Protocol {
    pub(crate) name: StrBytes,
    pub(crate) metadata: Bytes,
}

/// A JoinGroup that waits for the other members.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ParkedJoin {
    pub(crate) token: ReplyTo<replies::JoinGroup>,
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
    /// In order of preference.
    pub(crate) protocols: Vec<Protocol>,
    /// Empty until the leader's assignment is durable.
    pub(crate) assignment: Bytes,
    pub(crate) join: Option<ParkedJoin>,
    pub(crate) sync: Option<ReplyTo<replies::SyncGroup>>,
    /// The member has not received its first generation yet.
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

    /// A member with a parked request need not send heartbeats. New members are not exempt, because their clients may
    /// be gone (Kafka's `hasSatisfiedHeartbeat`).
    pub(crate) fn has_satisfied_heartbeat(&self) -> bool {
        !self.is_new && (self.join.is_some() || self.sync.is_some())
    }
}
