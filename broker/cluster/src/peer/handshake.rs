//! The peer handshake: both nodes identify themselves, and the called node may refuse
//! (`docs/internals/formats/peer-connection.md`).
//!
//! Each message is JSON after a magic number, a length and a checksum, so every version can read a refusal.

use std::net::SocketAddr;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use thalweg_model::metadata::{ClusterLevel, Generation, KnownLevels};
use thalweg_protocol::NodeId;
use uuid::Uuid;

use super::Life;
use crate::{compatibility, gate};

/// The first bytes of every handshake message.
const MAGIC: [u8; 4] = *b"THWG";

/// The peer protocol versions that this build supports. Nodes use the highest common one. Version 1 belongs to
/// pre-release builds, which cannot read the controller's commands.
pub(super) const VERSIONS: (u16, u16) = (2, 2);

/// The size limit of a handshake message. A user's groups take up to 12 KiB.
pub(super) const TEXT_MAX_BYTES: usize = 16 << 10;

/// Bytes before the text: magic, length, checksum.
pub const PREFIX_BYTES: usize = 4 + 4 + 4;

/// The highest core count that a peer may claim, as for `thalweg.cores`.
const CORES_MAX: usize = 1024;

/// A node's identity and capabilities.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Facts {
    /// Oldest and newest.
    pub versions: (u16, u16),
    /// The cluster id; empty until the node has joined one.
    pub cluster: String,
    pub node: i32,
    pub directory: Uuid,
    /// Changes with each start of the process.
    pub incarnation: u64,
    pub cores: usize,
    /// The advertised peer address.
    pub address: Option<String>,
    /// The supported cluster levels. Releases that predate levels omit the field.
    #[serde(default)]
    pub levels: KnownLevels,
    /// The cluster level in its metadata; meaningless until it has joined a cluster.
    #[serde(default)]
    pub level: ClusterLevel,
    /// The generation of its metadata.
    #[serde(default, skip_serializing_if = "Generation::is_first")]
    pub generation: Generation,
}

/// The purpose of a connection.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Purpose {
    /// All traffic between members of one cluster.
    Lane,
    /// Requests only. Open to nodes that have no cluster yet.
    Question,
    /// Kafka's protocol, for a member's service that acts for this user.
    Service {
        name: String,
        principal: String,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        groups: Vec<String>,
        address: SocketAddr,
    },
}

/// The caller's handshake message.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Call {
    pub facts: Facts,
    pub(super) purpose: Purpose,
    /// The caller's core.
    pub(super) from_core: usize,
    /// The core that the connection is for; the called node takes it modulo its own count.
    pub(super) to_core: usize,
    /// The challenge for the shared secret (`secret`); `None` if the caller has no secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) challenge: Option<Uuid>,
}

/// The called node's handshake message.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// A challenge for the caller to prove the secret. Sent only if the caller sent a challenge too.
    Prove(Uuid),
    Welcome(Facts),
    /// Accepts a caller that proved the secret.
    Proven {
        facts: Facts,
        proof: String,
    },
    /// A refusal that an operator must fix, with a one-line reason.
    Refused(String),
    /// A temporary refusal.
    Later(String),
}

/// Why a handshake message is invalid.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    #[error("the other side does not speak Thalweg's peer protocol, or has a different security.inter.broker.protocol")]
    Magic,
    #[error("a handshake message of {0} bytes exceeds the limit of {TEXT_MAX_BYTES}")]
    TooLong(usize),
    #[error("handshake checksum mismatch")]
    Checksum,
    #[error("malformed handshake message: {0}")]
    Text(#[from] serde_json::Error),
}

/// Encodes a handshake message.
pub fn encode(message: &impl Serialize) -> Result<Vec<u8>, HandshakeError> {
    let text = serde_json::to_vec(message)?;
    let len = u32::try_from(text.len()).map_err(|_| HandshakeError::TooLong(text.len()))?;
    Ok([MAGIC.as_slice(), &len.to_le_bytes(), &crc32c::crc32c(&text).to_le_bytes(), &text].concat())
}

/// The length and checksum of the text after this prefix.
pub fn prefix(prefix: [u8; PREFIX_BYTES]) -> Result<(usize, u32), HandshakeError> {
    let [m0, m1, m2, m3, l0, l1, l2, l3, checksum @ ..] = prefix;
    if [m0, m1, m2, m3] != MAGIC {
        return Err(HandshakeError::Magic);
    }
    let len = u32::from_le_bytes([l0, l1, l2, l3]) as usize;
    if len > TEXT_MAX_BYTES { Err(HandshakeError::TooLong(len)) } else { Ok((len, u32::from_le_bytes(checksum))) }
}

/// Verifies and parses a handshake message.
pub fn decode<T: DeserializeOwned>(text: &[u8], checksum: u32) -> Result<T, HandshakeError> {
    if crc32c::crc32c(text) != checksum {
        return Err(HandshakeError::Checksum);
    }
    Ok(serde_json::from_slice(text)?)
}

/// Why a caller is refused.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Refusal {
    /// A one-line message for the operator.
    Wrong(String),
    Later(String),
}

impl Facts {
    #[inline]
    pub fn id(&self) -> NodeId {
        NodeId(self.node)
    }

    pub(super) fn life(&self) -> Life {
        Life { directory: self.directory, incarnation: self.incarnation, cores: self.cores }
    }

    /// Whether both belong to one cluster.
    pub(super) fn is_kin(&self, other: &Self) -> bool {
        !self.cluster.is_empty() && self.cluster == other.cluster
    }

    /// Checks that each node supports the other's cluster level, and that `other` can pass the gate. Either may have
    /// newer metadata.
    pub(super) fn check_levels(&self, other: &Self) -> Result<(), String> {
        let of_cluster = |facts: &Self, node: &Self| {
            let level = (!facts.cluster.is_empty()).then_some(facts.level)?;
            compatibility::misfit(node.node, node.levels, level)
        };
        let refusal = of_cluster(self, other)
            .or_else(|| of_cluster(other, self))
            .or_else(|| gate::refuse_old_release(self.id(), other.id(), other.levels));
        refusal.map_or(Ok(()), Err)
    }

    /// Checks that a peer's values are in range.
    pub(super) fn check(&self) -> Result<(), String> {
        if self.node < 0 || self.node == i32::MAX {
            return Err(format!("{} is not a valid node id", self.node));
        }
        if !(1..=CORES_MAX).contains(&self.cores) {
            return Err(format!("a node cannot have {} cores", self.cores));
        }
        if !self.generation.is_possible() {
            return Err(format!("{} is not a valid metadata generation", self.generation));
        }
        Ok(())
    }
}

/// Decides whether `me` accepts the connection. `known` is the live process with the caller's node id, if any.
pub(super) fn check(me: &Facts, call: &Call, known: Option<Life>) -> Result<(), Refusal> {
    let caller = &call.facts;
    caller.check().map_err(Refusal::Wrong)?;
    if caller.versions.0 > me.versions.1 || caller.versions.1 < me.versions.0 {
        return Err(Refusal::Wrong(format!(
            "node {} speaks versions {} to {} of the peer protocol, and node {} versions {} to {}: upgrade the older \
             one to an intermediate release first",
            caller.node, caller.versions.0, caller.versions.1, me.node, me.versions.0, me.versions.1
        )));
    }
    if !me.cluster.is_empty() && !caller.cluster.is_empty() && me.cluster != caller.cluster {
        return Err(Refusal::Wrong(format!(
            "node {} belongs to cluster {}, and node {} to cluster {}: check controller.quorum.bootstrap.servers and \
             log.dirs. A node changes its cluster only with other log.dirs; keep its present ones, which hold its records",
            caller.node, caller.cluster, me.node, me.cluster
        )));
    }
    me.check_levels(caller).map_err(Refusal::Wrong)?;
    check_identity(me, caller, known)?;
    if call.purpose != Purpose::Question && !me.is_kin(caller) {
        return Err(Refusal::Later("one of the two nodes has not joined the cluster yet".to_owned()));
    }
    Ok(())
}

/// Detects duplicate node ids, which would break Raft's guarantees.
fn check_identity(me: &Facts, caller: &Facts, known: Option<Life>) -> Result<(), Refusal> {
    if caller.node == me.node {
        let itself = caller.directory == me.directory && caller.incarnation == me.incarnation;
        return if itself { Ok(()) } else { Err(twin(caller, caller.directory == me.directory)) };
    }
    match known {
        Some(life) if life.incarnation != caller.incarnation => Err(twin(caller, life.directory == caller.directory)),
        _ => Ok(()),
    }
}

/// The message omits the source port, which changes with each attempt and would defeat log deduplication.
fn twin(caller: &Facts, same_directory: bool) -> Refusal {
    let (node, address) = (caller.node, caller.address.as_deref().unwrap_or("an unknown address"));
    Refusal::Wrong(if same_directory {
        format!(
            "node.id {node} of {address} is in use by another live node with a copy of the same data: stop one of them"
        )
    } else {
        format!("node.id {node} of {address} is in use by another live node: each node needs its own node.id")
    })
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;

    fn facts(node: i32) -> Facts {
        Facts {
            versions: VERSIONS,
            cluster: "c".into(),
            node,
            directory: Uuid::from_u128(node as u128),
            incarnation: 7,
            cores: 2,
            address: Some(format!("10.0.0.{node}:9094")),
            levels: KnownLevels::OURS,
            level: ClusterLevel::FIRST,
            generation: Generation::default(),
        }
    }

    fn call(facts: Facts, purpose: Purpose) -> Call {
        Call { facts, purpose, from_core: 0, to_core: 1, challenge: None }
    }

    fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, HandshakeError> {
        let (len, checksum) = prefix(bytes[..PREFIX_BYTES].try_into().unwrap())?;
        assert_eq!(len, bytes.len() - PREFIX_BYTES);
        decode(&bytes[PREFIX_BYTES..], checksum)
    }

    #[test]
    fn introductions_come_out_as_they_went_in() {
        let welcome = Answer::Welcome(facts(3));
        assert_eq!(read::<Answer>(&encode(&welcome).unwrap()).unwrap(), welcome);
        let proven = Answer::Proven { facts: facts(3), proof: "abc".to_owned() };
        assert_eq!(read::<Answer>(&encode(&proven).unwrap()).unwrap(), proven);
        let call = Call { challenge: Some(Uuid::from_u128(1)), ..call(facts(2), Purpose::Question) };
        assert_eq!(read::<Call>(&encode(&call).unwrap()).unwrap(), call);
    }

    /// What another release of this format must still read; more fields may be there.
    #[test]
    fn the_bytes_are_frozen() {
        let text = br#"{"facts":{"versions":[2,2],"cluster":"c","node":3,"directory":"00000000-0000-0000-0000-000000000003","incarnation":7,"cores":2,"address":"10.0.0.3:9094","levels":{"oldest":1,"newest":1},"level":1},"purpose":"lane","from_core":0,"to_core":1}"#;
        let call = call(Facts { levels: KnownLevels::default(), ..facts(3) }, Purpose::Lane);
        let bytes = encode(&call).unwrap();
        assert_eq!(String::from_utf8_lossy(&bytes[PREFIX_BYTES..]), String::from_utf8_lossy(text));
        assert_eq!(bytes[..8], *b"THWG\xf0\0\0\0");
        let before_levels = String::from_utf8_lossy(text).replace(r#","levels":{"oldest":1,"newest":1},"level":1"#, "");
        assert_eq!(decode::<Call>(before_levels.as_bytes(), crc32c::crc32c(before_levels.as_bytes())).unwrap(), call);
        let more = String::from_utf8_lossy(text).replace("\"cores\"", "\"rack\":\"a\",\"cores\"");
        assert_eq!(decode::<Call>(more.as_bytes(), crc32c::crc32c(more.as_bytes())).unwrap(), call);
    }

    #[test]
    fn a_service_names_its_user_and_must_be_of_a_member() {
        let text = r#"{"service":{"name":"console","principal":"User:alice","address":"10.0.0.9:50000"}}"#;
        let purpose: Purpose = serde_json::from_str(text).unwrap();
        assert_eq!(serde_json::to_string(&purpose).unwrap(), text);
        assert_eq!(check(&facts(1), &call(facts(2), purpose.clone()), None), Ok(()));
        assert!(check(&facts(1), &call(blank_of(2), purpose), None).is_err());
    }

    #[test]
    fn strangers_are_recognised_before_anything_is_allocated() {
        assert!(matches!(prefix(*b"GET / HTTP/1"), Err(HandshakeError::Magic)));
        assert!(matches!(prefix(*b"THWG\xff\xff\xff\xff\0\0\0\0"), Err(HandshakeError::TooLong(_))));
        let mut damaged = encode(&call(facts(2), Purpose::Lane)).unwrap();
        damaged[20] ^= 1;
        assert!(matches!(read::<Call>(&damaged), Err(HandshakeError::Checksum)));
        assert!(matches!(decode::<Call>(b"{}", crc32c::crc32c(b"{}")), Err(HandshakeError::Text(_))));
    }

    #[test]
    fn who_does_not_belong_is_refused_with_the_reason() {
        let refused = |caller: Facts, known| match check(&facts(1), &call(caller, Purpose::Lane), known) {
            Err(Refusal::Wrong(why)) => why,
            other => panic!("{other:?}"),
        };
        assert!(refused(Facts { cluster: "d".into(), ..facts(2) }, None).contains("belongs to cluster d"));
        assert!(refused(Facts { versions: (3, 4), ..facts(2) }, None).contains("upgrade"));
        assert!(refused(Facts { directory: Uuid::from_u128(9), ..facts(1) }, None).contains("needs its own node.id"));
        assert!(refused(Facts { incarnation: 9, ..facts(1) }, None).contains("copy of the same data"));
        let other = Life { directory: Uuid::from_u128(9), incarnation: 8, cores: 1 };
        assert!(refused(facts(2), Some(other)).contains("needs its own node.id"));
        let copy = Life { directory: facts(2).directory, ..other };
        assert!(refused(facts(2), Some(copy)).contains("copy of the same data"));
        assert!(refused(facts(-1), None).contains("not a valid node id"));
        let newer = KnownLevels { oldest: ClusterLevel(7), newest: ClusterLevel(8) };
        assert!(refused(Facts { levels: newer, ..facts(2) }, None).contains("before node 2"));
        assert!(refused(Facts { cores: 0, ..facts(2) }, None).contains("0 cores"));
        for (number, node) in [(0, 7), (1, -1)] {
            let generation = Generation { date: 0, number, node };
            assert!(refused(Facts { generation, ..facts(2) }, None).contains("not a valid metadata generation"));
        }
    }

    #[test]
    fn each_node_must_support_the_level_that_either_has_read() {
        let release = |node, newest| Facts { levels: KnownLevels { newest, ..KnownLevels::OURS }, ..facts(node) };
        let previous = release(1, ClusterLevel(6));
        assert_eq!(check(&previous, &call(facts(2), Purpose::Lane), None), Ok(()));
        assert_eq!(check(&facts(2), &call(previous.clone(), Purpose::Lane), None), Ok(()));

        let ahead = Facts { level: ClusterLevel(7), ..facts(2) };
        for refusal in [previous.check_levels(&ahead), ahead.check_levels(&previous)] {
            assert!(refusal.is_err_and(|why| why.contains("install a newer release on node 1")));
        }

        // Before the raise, all nodes must stop. After it, only the old one must.
        let old = Facts { level: ClusterLevel(5), ..release(3, ClusterLevel(5)) };
        for me in [blank_of(2), facts(2), Facts { level: ClusterLevel(5), ..facts(2) }] {
            let refusal = check(&me, &call(old.clone(), Purpose::Question), None);
            assert!(matches!(refusal, Err(Refusal::Wrong(why)) if why.contains("stop all nodes")));
        }
        let raised = Facts { level: ClusterLevel(6), ..facts(2) };
        assert!(raised.check_levels(&old).is_err_and(|why| why.contains("install a newer release on node 3")));
    }

    #[test]
    fn members_get_lanes_and_others_may_only_ask() {
        let blank = Facts { cluster: String::new(), ..facts(2) };
        assert_eq!(check(&facts(1), &call(facts(2), Purpose::Lane), None), Ok(()));
        assert_eq!(check(&facts(1), &call(facts(2), Purpose::Lane), Some(facts(2).life())), Ok(()));
        assert_eq!(check(&facts(1), &call(facts(1), Purpose::Question), None), Ok(()), "itself");
        for (me, caller) in [(facts(1), blank.clone()), (blank.clone(), facts(1)), (blank.clone(), blank_of(3))] {
            assert_eq!(check(&me, &call(caller.clone(), Purpose::Question), None), Ok(()));
            assert!(matches!(check(&me, &call(caller, Purpose::Lane), None), Err(Refusal::Later(_))));
        }
    }

    fn blank_of(node: i32) -> Facts {
        Facts { cluster: String::new(), ..facts(node) }
    }
}
