//! The state that all cores share. It is fixed at startup, atomic, or guarded by briefly held locks.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use thalweg_cluster::clocks::NodeClock;
use thalweg_cluster::controller::recovery::Generations;
use thalweg_cluster::identity::ClusterIdentity;
use thalweg_cluster::node::{Directory, Greetings, NodeSecrets};
use thalweg_cluster::{ClusterFigures, Concerns, LocalNode, OldPeer};
use thalweg_host::Encryption;
use thalweg_model::config::{Config, Ignored};
use thalweg_model::lending::Slots;
use thalweg_model::limits::DECOMPRESSION_SHARE;
use thalweg_model::metadata::ClusterLevel;
use thalweg_model::quota::accounts::Accounts;
use thalweg_model::quota::connections::ConnectionRates;
use thalweg_model::state_memory::StateMemory;
use thalweg_protocol::records::compression::set_memory_budget;
use thalweg_replica::replication::forgetting::Witness;
use thalweg_storage::log::{CacheShare, NodePools};
use thalweg_storage::store::LostCores;
use thalweg_transport::tls;
use uuid::Uuid;

use super::Services;
use super::board::ImageBoard;
use super::large_memory::LargeMemory;
use super::loans::Lenders;
use super::replicas::throttle::Recovery;
use super::watched_drives::WatchedDrives;
use crate::audit::Audit;
use crate::metrics::Metrics;
use crate::metrics::samples::Samples;
use crate::preflight::{self, Identity};
use crate::security::sasl::{Kerberos, ProviderKeys};
use crate::security::token_index::TokenIndex;
use crate::service_manager::StartStatus;
use crate::telemetry::Telemetry;
use crate::usage::Inbox;

/// The interval between checks for a shutdown request. Each check wakes an idle core, and the core serves until it
/// notices the request.
pub(crate) const STOP_LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// Shared by all cores and the admin thread.
pub struct Shared {
    pub node: Arc<LocalNode>,
    /// The commit that the program was built from.
    pub commit: &'static str,
    /// Cores of a previous run whose WALs were lost with their drives.
    pub lost_cores: Option<LostCores>,
    /// See [`Identity::directory_before_lost_cores`].
    pub directory_before_lost_cores: Option<Uuid>,
    /// `None` only in tests that start cores without a process.
    pub witness: Option<Arc<Witness>>,
    pub metrics: Metrics,
    pub(crate) samples: Samples,
    /// Metrics pushed by clients (KIP-714).
    pub telemetry: Telemetry,
    /// By core.
    pub(crate) storage_health: Vec<StorageHealth>,
    /// The step of the start that the node is at.
    pub status: Arc<StartStatus>,
    /// The number of cores that have finished their leadership transfers.
    pub left_cores: AtomicUsize,
    /// Set if the process must restart after the shutdown.
    pub starts_anew: AtomicBool,
    /// The number of cores that have drained their requests during the shutdown.
    pub drained_cores: AtomicUsize,
    pub admission: Admission,
    connection_rates: Mutex<ConnectionRates>,
    pub(crate) board: Arc<ImageBoard>,
    pub(crate) services: Services,
    pub audit: Arc<Audit>,
    /// The way to the node's accounts.
    pub(crate) usage: Arc<Inbox>,
    /// The keys of the identity providers that sign clients' bearer tokens.
    pub provider_keys: ProviderKeys,
    pub kerberos: Kerberos,
    pub(crate) token_index: TokenIndex,
    /// Held while a change of settings is repeated after a conflict.
    pub(crate) settings_retries: tokio::sync::Mutex<()>,
    /// Of the data directories and the write-ahead log's, as at the start.
    pub encryption: BTreeMap<PathBuf, Encryption>,
    pub ignored_settings: Vec<Ignored>,
    /// The rate limits for lagging replicas.
    pub(crate) recovery: Recovery,
    pub(crate) drives: WatchedDrives,
    /// The quota usage of clients.
    pub quotas: Accounts,
    /// The budget for state that clients create on this node.
    pub state_memory: Arc<StateMemory>,
    /// Below 1 while the process is larger than its budgets.
    pub cache_share: CacheShare,
    pub(crate) pools: NodePools,
    pub(crate) lenders: Lenders,
    pub(crate) large_memory: LargeMemory,
    pub(super) fetch_slots: Slots,
    pub(super) share_slots: Slots,
}

/// The state of a core's storage at its last housekeeping.
#[derive(Default)]
pub(crate) struct StorageHealth {
    pub(crate) is_full: AtomicBool,
    pub(crate) damaged_replicas: AtomicUsize,
}

/// Counts connections per core, to choose the least loaded core, and per address, to enforce the limits.
pub struct Admission {
    per_core: Vec<AtomicUsize>,
    per_address: Mutex<HashMap<IpAddr, usize>>,
}

/// The reason that a connection is rejected.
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

    /// Admits a connection from `address`, and returns the core for it.
    pub fn admit(&self, address: IpAddr, total_max: usize, per_address_max: usize) -> Result<usize, Refusal> {
        // The lock also keeps two listeners from taking the last place.
        let mut addresses = self.lock();
        let counts = self.per_core.iter().map(|count| count.load(Ordering::Relaxed));
        if counts.clone().sum::<usize>() >= total_max {
            return Err(Refusal::Total(total_max));
        }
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

    /// Records a connection's change of core.
    pub fn move_to(&self, from: usize, to: usize) {
        if let (Some(from), Some(to)) = (self.per_core.get(from), self.per_core.get(to)) {
            // Increment first, so that the limit check does not undercount.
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
        // A panic on another thread ends the process. Until then the counts remain valid.
        self.per_address.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

impl Deref for Shared {
    type Target = LocalNode;

    #[inline]
    fn deref(&self) -> &LocalNode {
        &self.node
    }
}

impl Shared {
    /// The state at startup, before the node serves.
    pub fn new(config: Config, identity: &Identity, tls: tls::Listeners, node_secrets: Option<NodeSecrets>) -> Self {
        set_memory_budget(config.memory_bytes / DECOMPRESSION_SHARE);
        let node = Arc::new(LocalNode {
            cores: config.cores,
            cluster: identity.cluster.clone().map_or_else(OnceLock::new, OnceLock::from),
            was_in: identity.was_in.clone(),
            late_founders: OnceLock::new(),
            generations: Generations::of(identity.cluster.as_ref().map(ClusterIdentity::lineage).unwrap_or_default()),
            directory_id: identity.directory_id,
            incarnation: Uuid::new_v4().as_u64_pair().0,
            known_levels: thalweg_cluster::membership::levels::known_levels(),
            cluster_level: AtomicU16::new(ClusterLevel::FIRST.0),
            old_peer: OldPeer::default(),
            directory: Directory::default(),
            greetings: Greetings::default(),
            relayed: (0..config.cores).map(|_| Arc::default()).collect(),
            census: arc_swap::ArcSwap::default(),
            spaces: Mutex::default(),
            ready: AtomicBool::new(false),
            leaving: AtomicBool::new(false),
            stopping: AtomicBool::new(false),
            clock: Arc::new(NodeClock::new(Instant::now())),
            concerns: Concerns::default(),
            tls,
            node_secrets,
            figures: ClusterFigures::default(),
            config,
        });

        let config = &node.config;
        Self {
            lost_cores: identity.lost_cores.clone(),
            directory_before_lost_cores: identity.directory_before_lost_cores,
            commit: "unknown",
            witness: None,
            metrics: Metrics::default(),
            samples: Samples::new(config.cores),
            telemetry: Telemetry::default(),
            storage_health: (0..config.cores).map(|_| StorageHealth::default()).collect(),
            status: Arc::default(),
            left_cores: AtomicUsize::new(0),
            starts_anew: AtomicBool::new(false),
            drained_cores: AtomicUsize::new(0),
            admission: Admission::new(config.cores),
            connection_rates: Mutex::new(ConnectionRates::new(config.quota_windows)),
            board: Arc::new(ImageBoard::new(config.cores)),
            lenders: Lenders::default(),
            large_memory: LargeMemory::new(config.memory_bytes),
            fetch_slots: Slots::new(config.fetch_session_slots),
            share_slots: Slots::new(config.share.max_share_sessions),
            services: Services::new(config),
            audit: Arc::new(Audit::new(config)),
            usage: Arc::new(Inbox::new(config.cores)),
            provider_keys: ProviderKeys::default(),
            kerberos: Kerberos::default(),
            ignored_settings: Vec::new(),
            token_index: TokenIndex::default(),
            settings_retries: tokio::sync::Mutex::default(),
            encryption: BTreeMap::new(),
            recovery: Recovery::default(),
            drives: WatchedDrives::new(config),
            quotas: Accounts::new(config.quota_windows, config.controller_quota_burst),
            state_memory: StateMemory::new(config.remembered_bytes()),
            pools: NodePools::default(),
            cache_share: CacheShare::default(),
            node,
        }
    }

    /// `config` includes the dynamic settings.
    pub fn report_ignored_settings(&self, config: &Config) {
        preflight::report_ignored_settings(
            &self.ignored_settings,
            config,
            &self.concerns,
            &self.metrics.ignored_settings,
        );
    }

    pub(crate) fn connection_rates(&self) -> std::sync::MutexGuard<'_, ConnectionRates> {
        self.connection_rates.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    pub(crate) fn is_disk_full(&self) -> bool {
        self.storage_health.iter().any(|core| core.is_full.load(Ordering::Relaxed))
    }

    pub(crate) fn damaged_replicas(&self) -> usize {
        self.storage_health.iter().map(|core| core.damaged_replicas.load(Ordering::Relaxed)).sum()
    }
}
