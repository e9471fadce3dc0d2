//! The typed settings of this broker.

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use thalweg_protocol::NodeId;

use super::TopicConfig;
use super::audit::AuditSettings;
use super::balance::BalanceSettings;
use super::group::GroupBounds;
use super::group::share::ShareSettings;
use super::group::streams::StreamsSettings;
use super::layers::{BrokerLayers, Overrides};
use super::listeners::{HostPort, Listener};
use super::loggers::LogFormat;
use super::machine::Machine;
use super::monitoring::MonitoringSettings;
use super::services::{DecoderSettings, HttpSettings, RemoteUse, ServiceValues};
use super::transactions::TransactionSettings;
use crate::internal_topics::{CUTS_TOPIC, OFFSETS_TOPIC, SCHEMAS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};
use crate::limits::FAULT_TOLERANT_COPIES;
use crate::limits::{FileNeeds, FileShares, PEER_ENTRY_MAX_BYTES, PEER_FRAME_EXTRA_BYTES};
use crate::security::LoadBalancers;
use crate::security::acl::Authorizer;
use crate::security::sasl::SaslSettings;
use crate::security::secrets::SecretKeys;
use crate::security::{Principal, SecurityProtocol};

/// `log.cleaner.*`
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct CleanerConfig {
    pub enable: bool,
    pub backoff: Duration,
    pub dedupe_buffer_size: usize,
    pub io_buffer_size: usize,
    pub io_buffer_load_factor: f64,
    pub io_max_bytes_per_second: f64,
}

/// `group.consumer.*`. A group's own settings take precedence.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupConsumerConfig {
    pub session_timeout_ms: i32,
    pub heartbeat_interval_ms: i32,
    pub assignment_interval_ms: i32,
    pub regex_refresh_interval_ms: i32,
    pub max_size: usize,
    /// Names, the default first.
    pub assignors: Vec<String>,
    pub migration_policy: String,
}

/// The broker's settings. A dynamic update creates a new `Config` ([`Config::with_dynamic`]).
///
/// Fields are named after their keys, without the `thalweg.` prefix.
#[derive(Clone, PartialEq, Debug)]
pub struct Config {
    pub node_id: NodeId,
    pub broker_rack: Option<String>,
    /// The client listeners; never empty.
    pub listeners: Vec<Listener>,
    /// Port 0 means the port that the listener of the same name is bound to.
    pub advertised_listeners: Vec<Listener>,
    /// `controller.quorum.bootstrap.servers`: the RPC addresses of the cluster's founders.
    pub bootstrap_servers: Vec<HostPort>,
    pub rpc_listener: Option<HostPort>,
    pub rpc_advertised_listener: Option<HostPort>,
    /// `thalweg.cluster.id`. An existing cluster may have another.
    pub wanted_cluster_id: Option<String>,
    pub load_balancers: LoadBalancers,
    pub rpc_secret_file: Option<PathBuf>,
    pub encryption_required: bool,
    pub secrets_key_file: Option<PathBuf>,
    /// The contents of that file. The process sets them at its start.
    pub secret_keys: Arc<SecretKeys>,
    pub rpc_secret_required: bool,
    /// The protocol of `rpc_listener`: plaintext or mutual TLS.
    pub inter_broker_protocol: SecurityProtocol,
    pub admin_listener: Option<HostPort>,

    pub log_format: LogFormat,
    /// The limit of each call site; 0 means none.
    pub log_lines_per_second: usize,

    pub cores: usize,
    pub cpu_pin: bool,
    pub socket_listen_backlog_size: i32,
    pub cpu_poll: Duration,
    /// `None` stands for `auto`.
    pub io_backend: Option<String>,
    pub migration_interval: Option<Duration>,
    pub migration_busy_percent: u64,
    pub memory_bytes: usize,
    pub state_memory_bytes: usize,
    pub read_cache_bytes: usize,
    pub wal_file_bytes: u64,
    pub wal_files_max: usize,
    pub wal_writes_in_flight: usize,
    pub wal_write_interval: Option<Duration>,
    pub wal_block_bytes: usize,
    pub probe_file: Option<PathBuf>,
    pub segment_flush_bytes: usize,
    pub segment_direct_min_bytes: Option<usize>,
    pub read_ahead_bytes: usize,
    /// `None` if the write-ahead logs are in the data directories.
    pub wal_dir: Option<PathBuf>,

    /// Never empty.
    pub log_dirs: Vec<PathBuf>,
    /// The entries of `log.dirs` whose drives were dead at startup.
    pub lost_dirs: Vec<PathBuf>,
    pub log_retention_check_interval: Duration,
    pub log_initial_task_delay: Duration,
    /// Sizes and rates are totals across all cores.
    pub log_cleaner: CleanerConfig,

    pub socket_request_max_bytes: usize,
    /// `Duration::MAX` where connections may idle forever.
    pub connections_max_idle: Duration,
    pub request_receive_max: Duration,
    pub max_connections: usize,
    pub max_connections_per_ip: usize,
    pub max_connections_per_ip_overrides: HashMap<IpAddr, usize>,
    /// `None` if only `memory_bytes` sets the limit.
    pub queued_max_request_bytes: Option<usize>,
    pub max_request_partition_size_limit: usize,

    pub fetch_max_bytes: i32,
    /// `max.incremental.fetch.session.cache.slots`
    pub fetch_session_slots: usize,

    /// `None` allows all operations.
    pub authorizer: Option<Arc<Authorizer>>,
    /// Also the principals whose certificates are accepted from peers.
    pub super_users: BTreeSet<Principal>,

    pub auto_create_topics_enable: bool,
    pub delete_topic_enable: bool,
    pub num_partitions: usize,
    pub default_replication_factor: ReplicationFactor,
    /// `thalweg.registry.topic.replication.factor`
    pub schemas_topic_replication_factor: ReplicationFactor,

    pub telemetry_max_bytes: usize,
    /// `replica.alter.log.dirs.io.max.bytes.per.second`
    pub move_bytes_per_second_max: f64,
    /// `thalweg.scrub.interval.ms`
    pub scrub_interval: Duration,
    /// `thalweg.scrub.io.max.bytes.per.second`
    pub scrub_bytes_per_second_max: f64,
    /// `thalweg.bulk.core.bytes.per.second`
    pub bulk_bytes_per_second: f64,
    /// `thalweg.recovery.bytes.per.second`
    pub recovery_bytes_per_second: f64,
    /// `leader.replication.throttled.rate`
    pub leader_throttled_bytes_per_second: f64,
    /// `follower.replication.throttled.rate`
    pub follower_throttled_bytes_per_second: f64,
    pub replica_lag_time_max: Duration,
    /// `quota.window.*`
    pub quota_windows: crate::quota::rate::Windows,
    /// The total length of the samples in `controller.quota.window.*`.
    pub controller_quota_burst: Duration,
    pub max_connection_creation_rate: f64,
    /// `metadata.log.max.record.bytes.between.snapshots`
    pub metadata_snapshot_bytes: u64,
    /// `thalweg.metadata.max.bytes`
    pub metadata_max_bytes: usize,
    /// `replica.selector.class`
    pub replica_selector_is_rack_aware: bool,
    pub monitoring: MonitoringSettings,
    /// `leader.imbalance.check.interval.seconds`; `None` without `auto.leader.rebalance.enable`.
    pub leader_rebalance_interval: Option<Duration>,

    pub producer_id_expiration: Duration,
    pub producer_id_expiration_check_interval: Duration,
    pub transaction_partition_verification_enable: bool,
    /// `add.partitions.to.txn.retry.backoff.ms`
    pub add_partitions_retry_backoff: Duration,
    /// `add.partitions.to.txn.retry.backoff.max.ms`: the total time for retries.
    pub add_partitions_retry_backoff_max: Duration,

    pub sasl: SaslSettings,
    pub audit: AuditSettings,
    pub http: HttpSettings,
    pub remote: RemoteUse,
    pub decoders: DecoderSettings,
    pub balance: BalanceSettings,
    pub transactions: TransactionSettings,
    pub share: ShareSettings,
    pub group_bounds: GroupBounds,
    pub streams: StreamsSettings,

    pub offsets_topic_num_partitions: usize,
    pub offsets_topic_replication_factor: ReplicationFactor,
    pub offsets_topic_segment_bytes: u64,
    pub offsets_retention_minutes: i32,
    pub offsets_retention_check_interval_ms: i64,
    pub offset_metadata_max_bytes: usize,
    pub group_min_session_timeout_ms: i32,
    pub group_max_session_timeout_ms: i32,
    pub group_initial_rebalance_delay_ms: i32,
    pub group_max_size: usize,
    pub group_consumer: GroupConsumerConfig,

    /// The settings that the services declare. [`Config::service`] returns those of one.
    pub services: ServiceValues,
    /// The settings of a topic without overrides.
    pub topic_defaults: TopicConfig,
    /// The raw values, for DescribeConfigs and topic defaults.
    pub layers: BrokerLayers,
    /// The host's properties, read at startup.
    pub machine: Machine,
}

/// The value of a setting that gives a replication factor.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplicationFactor {
    /// It follows the cluster's size.
    Unset,
    Set(u16),
}

impl ReplicationFactor {
    /// The number of replicas in a cluster of so many nodes, including those that are down.
    ///
    /// Two nodes get one replica, because a majority of two replicas needs both.
    pub fn among(self, nodes: usize) -> usize {
        match self {
            Self::Set(factor) => usize::from(factor),
            Self::Unset if nodes >= FAULT_TOLERANT_COPIES => FAULT_TOLERANT_COPIES,
            Self::Unset => 1,
        }
    }
}

impl Config {
    /// The topics that the cluster keeps for itself, each with its setting.
    pub fn own_replication_factors(&self) -> [(&'static str, ReplicationFactor); 6] {
        [
            (OFFSETS_TOPIC, self.offsets_topic_replication_factor),
            (TRANSACTIONS_TOPIC, self.transactions.topic_replication_factor),
            (SHARE_STATE_TOPIC, self.share.topic_replication_factor),
            (SCHEMAS_TOPIC, self.schemas_topic_replication_factor),
            (thalweg_messages::audit::TOPIC, self.audit.topic_replication_factor),
            (CUTS_TOPIC, ReplicationFactor::Unset),
        ]
    }

    /// The setting that applies to a topic whose creator names no replication factor.
    pub fn replication_factor_of(&self, topic: &str) -> ReplicationFactor {
        let own = self.own_replication_factors().into_iter().find(|(name, _)| *name == topic);
        own.map_or(self.default_replication_factor, |(_, setting)| setting)
    }
}

/// Eighths of the memory budget for in-flight requests.
const REQUEST_EIGHTHS: usize = 3;
/// Divisor of the memory budget for Fetch responses.
const FETCH_SHARE: usize = 8;
/// Divisor of the state budget for waiting requests.
const WAITING_SHARE: usize = 4;
/// Divisor of the memory budget for records that are not in segments yet.
const UNWRITTEN_SHARE: usize = 4;

/// Kafka's default of `max.connections`.
const CONNECTIONS_UNLIMITED: usize = i32::MAX as usize;

impl Config {
    /// The settings of a topic with `overrides`. An invalid override is ignored: a newer version may have accepted it.
    pub fn topic_config(&self, overrides: &Overrides) -> TopicConfig {
        if overrides.is_empty() {
            return self.topic_defaults.clone();
        }
        TopicConfig::resolve_leniently(overrides, &self.layers)
    }

    /// The settings of a topic without overrides.
    pub fn topic_config_default(&self) -> TopicConfig {
        self.topic_defaults.clone()
    }

    /// The initial settings of `__consumer_offsets`, as in Kafka's `GroupCoordinator.groupMetadataTopicConfigs`.
    pub fn offsets_topic_configs(&self) -> Overrides {
        let settings = [
            ("cleanup.policy", "compact".to_owned()),
            ("compression.type", "producer".to_owned()),
            ("segment.bytes", self.offsets_topic_segment_bytes.to_string()),
        ];
        settings.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
    }

    /// The directory of a core's write-ahead log. Cores are assigned to data directories round-robin.
    pub fn core_dir(&self, core: usize) -> PathBuf {
        let dir = self.log_dirs.get(core % self.log_dirs.len().max(1)).cloned().unwrap_or_default();
        dir.join("thalweg").join(format!("core-{core}"))
    }

    /// Records the open file limit. Returns whether it allows fewer connections than a configured `max.connections`.
    pub fn adopt_file_limit(&mut self, files: usize) -> bool {
        self.machine.open_files = Some(files);
        self.connections_max() < self.max_connections && self.max_connections < CONNECTIONS_UNLIMITED
    }

    pub fn producer_id_expiration_ms(&self) -> i64 {
        i64::try_from(self.producer_id_expiration.as_millis()).unwrap_or(i64::MAX)
    }

    /// The name of a listener, which is the same on every broker.
    pub fn listener_name(&self, index: usize) -> &str {
        self.listeners.get(index).map_or("", |listener| &listener.name)
    }

    /// Replaces port 0 with the ports that the listeners are bound to.
    pub fn adopt_ports(&mut self, bound: impl IntoIterator<Item = io::Result<SocketAddr>>) {
        for (listener, bound) in self.listeners.iter_mut().zip(bound) {
            let Ok(address) = bound else { continue };
            let told = self.advertised_listeners.iter_mut().find(|told| told.name == listener.name);
            for one in std::iter::once(listener).chain(told).filter(|one| one.address.port == 0) {
                one.address.port = address.port();
            }
        }
    }

    /// The largest entry accepted from a peer. A lower `socket.request.max.bytes` than its leader has, or once had, must
    /// not stop a follower. A higher one admits the batches that releases up to 0.4.0 have stored.
    pub fn peer_entry_max_bytes(&self) -> usize {
        self.socket_request_max_bytes.max(PEER_ENTRY_MAX_BYTES)
    }

    /// The largest frame accepted from a peer.
    pub fn peer_frame_max_bytes(&self) -> usize {
        self.peer_entry_max_bytes().saturating_add(PEER_FRAME_EXTRA_BYTES)
    }

    /// The address at which peers reach this node, if it has an RPC listener.
    pub fn rpc_address(&self) -> Option<String> {
        let bound = self.rpc_listener.as_ref()?;
        let listener = self.rpc_advertised_listener.as_ref().unwrap_or(bound);
        let host = if listener.is_wildcard() { self.machine.host_name.clone() } else { listener.host.clone() };
        Some(HostPort { host, port: listener.port }.to_string())
    }

    /// Whether this node founds a single-node cluster, because the bootstrap list names no other node. In Kafka's
    /// sample file, the only entry is the node's own controller listener.
    pub fn founds_alone(&self) -> bool {
        let Some(own) = self.rpc_address() else { return self.bootstrap_servers.len() <= 1 };
        self.bootstrap_servers.iter().all(|server| server.to_string() == own)
    }

    /// The id for a cluster that this node founds, unless it must be random. A chosen id repeats after a wipe, and the
    /// remote store's objects would then pass for the fresh cluster's.
    pub fn founding_id(&self) -> Option<&str> {
        self.wanted_cluster_id.as_deref().filter(|_| !self.remote.has_url)
    }

    /// The connection limit of all Kafka listeners together.
    pub fn connections_max(&self) -> usize {
        self.max_connections.min(self.file_shares().clients)
    }

    pub fn has_tables(&self) -> bool {
        self.layers.is_set("thalweg.tables.url")
    }

    pub fn file_needs(&self) -> FileNeeds {
        FileNeeds {
            cores: self.cores,
            wal_files_per_core: self.wal_files_max,
            listeners_and_locks: self.listeners.len()
                + 2 * self.log_dirs.len()
                + if self.wal_dir.is_some() { self.cores + 1 } else { 0 },
            has_peers: self.rpc_listener.is_some(),
            has_registry: self.http.registry.address.is_some(),
            has_console: self.http.console.address.is_some(),
            has_proxy: self.http.proxy.address.is_some(),
            has_tables: self.has_tables(),
            has_store: self.remote.has_url,
        }
    }

    /// The budget of file descriptors.
    pub fn file_shares(&self) -> FileShares {
        FileShares::new(self.machine.open_files.unwrap_or(usize::MAX), &self.file_needs())
    }

    /// The connection limit for `address`.
    pub fn max_connections_from(&self, address: IpAddr) -> usize {
        // An IPv4 client of an IPv6 listener is the same client.
        let own = self.max_connections_per_ip_overrides.get(&address.to_canonical());
        own.copied().unwrap_or(self.max_connections_per_ip)
    }

    /// Bytes of requests that each core may hold. A larger request is admitted alone.
    pub fn request_memory_bytes_per_core(&self, cores: usize) -> usize {
        let budget = self.memory_bytes / 8 * REQUEST_EIGHTHS;
        let budget = self.queued_max_request_bytes.map_or(budget, |queued| queued.min(budget));
        (budget / cores.max(1)).max(1)
    }

    /// Bytes of waiting requests that each core may hold.
    pub fn waiting_memory_bytes_per_core(&self, cores: usize) -> usize {
        self.state_memory_bytes / WAITING_SHARE / cores.max(1)
    }

    /// The budget for client state, excluding waiting requests.
    pub fn remembered_bytes(&self) -> usize {
        self.state_memory_bytes - self.state_memory_bytes / WAITING_SHARE
    }

    /// Bytes of Fetch responses that each core may hold.
    pub fn fetch_memory_bytes_per_core(&self, cores: usize) -> usize {
        self.memory_bytes / FETCH_SHARE / cores.max(1)
    }

    /// Bytes of records that each core may hold until they are in their segments.
    pub fn unwritten_bytes_max_per_core(&self) -> usize {
        (self.memory_bytes / UNWRITTEN_SHARE / self.cores.max(1)).max(self.wal_block_bytes)
    }

    /// The sum of the three memory budgets.
    pub const fn budgets_bytes(&self) -> usize {
        self.memory_bytes.saturating_add(self.state_memory_bytes).saturating_add(self.read_cache_bytes)
    }
}
