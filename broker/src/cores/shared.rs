//! What all cores may read: fixed at start, or counted with atomics. Nothing here is waited for.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterLevel, Generation, KnownLevels};
use thalweg_model::quota::accounts::Accounts;
use thalweg_model::state_memory::StateMemory;
use thalweg_storage::store::LostCores;
use uuid::Uuid;

use crate::cluster::balance::Space;
use crate::cluster::{ClusterIdentity, Generations};
use crate::metrics::Metrics;
use crate::peer::{Directory, NodeSecrets};
use crate::preflight::Identity;
use crate::replicas::Recovery;
use crate::security::sasl::ProviderKeys;
use crate::security::tls;
use crate::telemetry::Telemetry;

/// Shared by all cores and the admin thread.
pub struct Shared {
    pub config: Config,
    pub cores: usize,
    /// The cluster that this node belongs to; nothing while it is forming or joining one.
    pub cluster: OnceLock<ClusterIdentity>,
    /// The one that it was in before, and has to join anew.
    pub was_in: Option<String>,
    /// What of that changes: see [`Self::identity`].
    pub(crate) generations: Generations,
    /// Of the first data directory, where the controller's log is.
    pub directory_id: Uuid,
    /// Cores of before whose write-ahead logs went with their drives.
    pub lost_cores: Option<LostCores>,
    /// Another at each start of the process.
    pub incarnation: u64,
    /// The levels at which this process can be in a cluster, and the one that its cluster is at.
    pub known_levels: KnownLevels,
    pub cluster_level: AtomicU16,
    /// Where the nodes of the cluster listen for each other.
    pub directory: Directory,
    pub metrics: Metrics,
    /// What clients pushed (KIP-714).
    pub telemetry: Telemetry,
    /// Room on the nodes, as the balancer saw it last.
    spaces: Mutex<BTreeMap<i32, Space>>,
    /// Set once the node serves; `GET /ready` reads it.
    pub ready: AtomicBool,
    /// Set when the process is asked to stop: what it leads is given away, and all is served until that is done.
    pub leaving: AtomicBool,
    /// Cores that lead nothing any more that others could.
    pub left_cores: AtomicUsize,
    /// Set when the process is to start itself anew once it has stopped.
    pub starts_anew: AtomicBool,
    /// Set when nothing new is taken any more.
    pub stopping: AtomicBool,
    /// Cores that have answered all they were asked, when the process is to stop.
    pub drained_cores: AtomicUsize,
    pub admission: Admission,
    /// Of the listeners that have it.
    pub tls: tls::Listeners,
    /// By which nodes know each other.
    pub node_secrets: Option<NodeSecrets>,
    /// Of those whose tokens clients may show.
    pub provider_keys: ProviderKeys,
    /// What replicas that are behind may take.
    pub recovery: Recovery,
    /// What clients used of their quotas.
    pub quotas: Accounts,
    /// What clients have this node remember.
    pub state_memory: Arc<StateMemory>,
}

/// Counts connections: per core, so that a new one goes where there are fewest, and per address, for the limits.
pub struct Admission {
    per_core: Vec<AtomicUsize>,
    per_address: Mutex<HashMap<IpAddr, usize>>,
}

/// Why a connection is not taken.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Refusal {
    #[error("max.connections ({0}) is reached")]
    Total(usize),
    #[error("max.connections.per.ip ({0}) is reached for this address")]
    Address(usize),
}

impl Admission {
    pub fn new(cores: usize) -> Self {
        Self { per_core: (0..cores).map(|_| AtomicUsize::new(0)).collect(), per_address: Mutex::default() }
    }

    /// Takes a place for a connection from `address` and says which core should have it.
    pub fn admit(&self, address: IpAddr, total_max: usize, per_address_max: usize) -> Result<usize, Refusal> {
        let counts = self.per_core.iter().map(|count| count.load(Ordering::Relaxed));
        if counts.clone().sum::<usize>() >= total_max {
            return Err(Refusal::Total(total_max));
        }
        let mut addresses = self.lock();
        let here = addresses.entry(address).or_default();
        if *here >= per_address_max {
            return Err(Refusal::Address(per_address_max));
        }
        *here += 1;
        let core = counts.enumerate().min_by_key(|(_, count)| *count).map_or(0, |(core, _)| core);
        if let Some(count) = self.per_core.get(core) {
            count.fetch_add(1, Ordering::Relaxed);
        }
        Ok(core)
    }

    /// A connection goes from one core to another.
    pub fn move_to(&self, from: usize, to: usize) {
        if let (Some(from), Some(to)) = (self.per_core.get(from), self.per_core.get(to)) {
            // First the new one, so that the sum is never too small for the limit.
            to.fetch_add(1, Ordering::Relaxed);
            from.fetch_sub(1, Ordering::Relaxed);
        }
    }

    pub fn release(&self, core: usize, address: IpAddr) {
        if let Some(count) = self.per_core.get(core) {
            count.fetch_sub(1, Ordering::Relaxed);
        }
        let mut addresses = self.lock();
        if let Some(here) = addresses.get_mut(&address) {
            *here -= 1;
            if *here == 0 {
                addresses.remove(&address);
            }
        }
    }

    pub fn connections(&self) -> usize {
        self.per_core.iter().map(|count| count.load(Ordering::Relaxed)).sum()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, HashMap<IpAddr, usize>> {
        // A panic on another thread ends the process; counts are still whole.
        self.per_address.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

impl Shared {
    /// As a node begins: nothing is served yet.
    pub fn new(config: Config, identity: &Identity) -> Self {
        Self {
            cores: config.cores,
            cluster: identity.cluster.clone().map_or_else(OnceLock::new, OnceLock::from),
            was_in: identity.was_in.clone(),
            generations: Generations::of(identity.cluster.as_ref()),
            directory_id: identity.directory_id,
            lost_cores: identity.lost_cores.clone(),
            incarnation: Uuid::new_v4().as_u64_pair().0,
            known_levels: crate::cluster::levels::known_levels(),
            cluster_level: AtomicU16::new(ClusterLevel::FIRST.0),
            directory: Directory::default(),
            metrics: Metrics::new(config.cores),
            telemetry: Telemetry::default(),
            spaces: Mutex::default(),
            ready: AtomicBool::new(false),
            leaving: AtomicBool::new(false),
            left_cores: AtomicUsize::new(0),
            starts_anew: AtomicBool::new(false),
            stopping: AtomicBool::new(false),
            drained_cores: AtomicUsize::new(0),
            admission: Admission::new(config.cores),
            tls: tls::Listeners::default(),
            node_secrets: None,
            provider_keys: ProviderKeys::default(),
            recovery: Recovery::default(),
            quotas: Accounts::new(config.quota_windows, config.controller_quota_burst),
            state_memory: StateMemory::new(config.remembered_bytes()),
            config,
        }
    }

    /// How this node is in its cluster now.
    pub(crate) fn identity(&self) -> Option<ClusterIdentity> {
        let (generation, joined_at) = (self.generations.own(), self.generations.joined_at());
        let outlived_by = Generation::default();
        Some(ClusterIdentity { generation, outlived_by, joined_at, ..self.cluster.get()?.clone() })
    }

    /// The id of the cluster; empty while there is none.
    pub fn cluster_id(&self) -> &str {
        self.cluster.get().map_or("", |cluster| &cluster.id)
    }

    pub(crate) fn spaces(&self) -> BTreeMap<i32, Space> {
        self.spaces.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn note_spaces(&self, spaces: &[(i32, Space)]) {
        *self.spaces.lock().unwrap_or_else(PoisonError::into_inner) = spaces.iter().copied().collect();
    }

    /// Has the process stop; says whether it was asked before.
    pub fn ask_to_stop(&self) -> bool {
        let before = self.leaving.swap(true, Ordering::AcqRel);
        if !self.ready.load(Ordering::Acquire) {
            // It may wait for others to begin with, and nobody waits for it.
            self.stopping.store(true, Ordering::Release);
        }
        before
    }

    /// Whether the process was asked to stop.
    pub fn is_leaving(&self) -> bool {
        self.leaving.load(Ordering::Acquire) || self.is_stopping()
    }

    /// Whether requests and connections are turned away.
    pub fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }
}
