//! This node as a member of its cluster: the state that all its cores share.

mod directory;
mod greetings;
mod relayed;
pub(crate) mod secrets;
mod traffic;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use arc_swap::ArcSwap;
use thalweg_model::config::Config;
use thalweg_model::counters::{Counter, Gauge};
use thalweg_model::metadata::{ClusterLevel, KnownLevels};
use thalweg_protocol::NodeId;
use thalweg_transport::tls;
use uuid::Uuid;

pub use self::directory::Directory;
pub use self::greetings::Greetings;
pub use self::relayed::Relayed;
pub use self::secrets::NodeSecrets;
pub use self::traffic::{NodeTraffic, Traffic};
use crate::census::Census;
use crate::clocks::NodeClock;
use crate::concerns::Concerns;
use crate::gate::{self, OldPeer};
use crate::generations::Generations;
use crate::identity::ClusterIdentity;
use crate::requests::load::Space;

/// Shared by all cores. It is fixed at startup, atomic, or guarded by briefly held locks.
pub struct LocalNode {
    pub config: Config,
    pub cores: usize,
    /// The node's cluster. Unset while the node is forming or joining one.
    pub cluster: OnceLock<ClusterIdentity>,
    /// The id of the node's previous cluster, if it must rejoin.
    pub was_in: Option<String>,
    /// The founders that had not registered when this node began to serve.
    pub late_founders: OnceLock<Vec<NodeId>>,
    /// The mutable part of the cluster identity; see [`Self::identity`].
    pub generations: Generations,
    /// The id of the first data directory, which holds the controller's log.
    pub directory_id: Uuid,
    /// A random id, chosen at each start of the process.
    pub incarnation: u64,
    /// The cluster levels that this process supports. `cluster_level` is the one in effect.
    pub known_levels: KnownLevels,
    pub cluster_level: AtomicU16,
    pub old_peer: OldPeer,
    /// The peer addresses of the cluster's nodes.
    pub directory: Directory,
    pub greetings: Greetings,
    /// By core.
    pub relayed: Vec<Arc<Relayed>>,
    /// The disk space of each node, as last seen by the balancer.
    pub spaces: Mutex<BTreeMap<i32, Space>>,
    /// The one from the last placement on any core.
    pub census: ArcSwap<Census>,
    /// Set once the node serves; `GET /ready` reads it.
    pub ready: AtomicBool,
    /// Set when a shutdown is requested. The node keeps serving while it transfers its leaderships.
    pub leaving: AtomicBool,
    /// Set when the node stops accepting connections and requests.
    pub stopping: AtomicBool,
    pub clock: Arc<NodeClock>,
    pub concerns: Concerns,
    /// The TLS state of the listeners that use TLS.
    pub tls: tls::Listeners,
    /// The secrets with which peers authenticate each other.
    pub node_secrets: Option<NodeSecrets>,
    pub figures: ClusterFigures,
}

/// The figures behind the metrics of peers and of the metadata.
#[derive(Default)]
pub struct ClusterFigures {
    pub peers: Traffic,
    pub peer_refused: Counter,
    pub brokers: Gauge,
    pub metadata_leaderless: Gauge,
    pub metadata_recoveries: Gauge,
    pub metadata_lost_votes: Gauge,
}

impl LocalNode {
    /// The node's cluster identity, with the current generation.
    pub fn identity(&self) -> Option<ClusterIdentity> {
        Some(self.cluster.get()?.clone().with(self.generations.lineage()))
    }

    /// The id of the cluster, as clients see it; empty while there is none.
    pub fn cluster_id(&self) -> &str {
        self.cluster.get().map_or("", ClusterIdentity::public_id)
    }

    /// The highest cluster level that this process has seen in its metadata.
    pub fn level(&self) -> ClusterLevel {
        ClusterLevel(self.cluster_level.load(Ordering::Relaxed))
    }

    /// The level never falls, even when the controller's log is replaced.
    pub(crate) fn note_level(&self, level: ClusterLevel) {
        if self.cluster_level.fetch_max(level.0, Ordering::Relaxed) < level.0 {
            tracing::info!("the cluster is at level {level}");
        }
    }

    /// Whether the metadata has reached a level at which this release serves.
    pub fn is_past_gate(&self) -> bool {
        gate::is_open(self.level())
    }

    pub(crate) fn spaces(&self) -> BTreeMap<i32, Space> {
        self.spaces.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub fn note_spaces(&self, spaces: &[(i32, Space)]) {
        *self.spaces.lock().unwrap_or_else(PoisonError::into_inner) = spaces.iter().copied().collect();
    }

    /// Whether the node serves clients and no shutdown was requested.
    #[inline]
    pub fn is_ready(&self) -> bool {
        self.ready.load(Ordering::Acquire) && !self.is_leaving()
    }

    /// Requests a shutdown. Returns whether one was already requested.
    pub fn ask_to_stop(&self) -> bool {
        let before = self.leaving.swap(true, Ordering::AcqRel);
        if !self.ready.load(Ordering::Acquire) {
            // A starting node may be blocked waiting for peers, and has no clients to drain.
            self.stopping.store(true, Ordering::Release);
        }
        before
    }

    /// Whether a shutdown was requested.
    #[inline]
    pub fn is_leaving(&self) -> bool {
        self.leaving.load(Ordering::Acquire) || self.is_stopping()
    }

    /// Whether new requests and connections are rejected.
    #[inline]
    pub fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }
}
