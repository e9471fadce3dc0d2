//! The reasons why a Kafka key has no effect, is refused or has a different default.
//!
//! They appear in the reference page. A key without effect logs its reason once when it is set.

pub(super) const CHECKPOINT: &str = "these offsets are kept in the write-ahead log and its checkpoints";
pub(super) const CLEANER: &str = "each core compacts its own partitions";
pub(super) const COORDINATOR: &str = "the write-ahead log batches coordinator records without tuning";
pub(super) const CORDON: &str = "partitions are placed on all data directories";
pub(super) const DIR_FAILURE: &str = "after a drive fails, the process restarts without it or stops";
pub(super) const HEARTBEAT: &str = "nodes detect failures with their own heartbeats, at a fixed interval";
pub(super) const JVM: &str = "there is no JVM";
pub(super) const KRAFT: &str =
    "there is no KRaft quorum: the controller is Raft group 0, which runs on the nodes themselves";
pub(super) const KERBEROS: &str = "the broker checks tickets with its keytab, and needs none of its own";
pub(super) const LISTENERS: &str = "all listeners open at once, when the node is ready";
pub(super) const LOGIN: &str = "only clients need it, because the broker never logs in to another service";
pub(super) const METADATA_LOG: &str =
    "metadata is Raft group 0 and lives in the write-ahead log like every other group";
pub(super) const METRICS: &str = "metrics are served as Prometheus text on thalweg.admin.listener";
pub(super) const PROTOCOLS: &str = "all supported group protocols are enabled";
pub(super) const NOT_YET: &str = "it is not implemented in this version";
pub(super) const OFFSETS_CODEC: &str = "offset records are stored uncompressed";
pub(super) const OFFLOAD: &str = "assignments are computed on the core that owns the group";
pub(super) const PLUGIN: &str = "Java classes cannot be loaded";
pub(super) const POLICY: &str =
    "Java classes cannot be loaded, so the policy would not be enforced; use `thalweg space`";
pub(super) const PREALLOCATE: &str = "the write-ahead log and the segments of busy partitions always get space ahead";
pub(super) const PROVIDERS: &str = "values are read literally, so ${provider:key} would not be replaced";
pub(super) const PURGATORY: &str = "there is no purgatory: waiting requests are removed when they complete";
pub(super) const QUOTA: &str = "replication throttles keep no samples";
pub(super) const RECOVERY: &str = "each core recovers its own partitions";
pub(super) const REPLICA: &str = "followers do not fetch: each partition is a Raft group";
pub(super) const RPC: &str = "nodes communicate over thalweg.rpc.listener, using security.inter.broker.protocol";
pub(super) const SHARE: &str = "Thalweg's share groups do not use it";
pub(super) const SHUTDOWN: &str = "leadership is always handed over before a node stops";
pub(super) const THREADS: &str = "the cores do this work; thalweg.cores sets their number";
pub(super) const TIER: &str = "the remote store needs no plugins or pools; thalweg.remote.* configures it";
pub(super) const TLS_RENEWAL: &str = "a replacement certificate may always have different names";
pub(super) const TLS_VERSIONS: &str = "ssl.enabled.protocols sets the allowed versions";
pub(super) const TOPOLOGY: &str = "streams topologies are stored without a plug-in";
pub(super) const UNCLEAN: &str = "the check runs every few seconds";
pub(super) const UNSTABLE: &str = "unfinished versions are never offered";
pub(super) const WARMUP: &str = "tasks move immediately, without warm-up";

pub(super) const WHY_COPIES: &str = "three nodes survive the loss of one";
pub(super) const WHY_DATA: &str = "data stays under the working directory";
pub(super) const WHY_DURABLE: &str = "without write caching an acknowledged record is durable";
pub(super) const WHY_LOOPBACK: &str = "an unconfigured broker is not exposed to the network";
pub(super) const WHY_NO_FILE: &str = "a single node runs without any configuration";
