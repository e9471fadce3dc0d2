//! Why a key of Kafka's has no effect here, or another default. Logged once when somebody sets such a key.

pub(super) const CHECKPOINT: &str = "these offsets are kept in the write-ahead log and its checkpoints";
pub(super) const CLEANER: &str = "each core compacts its own partitions";
pub(super) const COORDINATOR: &str =
    "coordinator records are gathered by the write-ahead log, which needs no tuning for it";
pub(super) const CORDON: &str = "partitions are placed on every log directory alike in this version";
pub(super) const DIR_FAILURE: &str = "a failed durable write stops the process";
pub(super) const FLUSH: &str = "every batch is on the device before it is answered in this version";
pub(super) const HEARTBEAT: &str = "the nodes' presence is known from Raft's own heartbeats";
pub(super) const JVM: &str = "there is no Java machine";
pub(super) const KRAFT: &str = "there is no KRaft quorum: Raft group 0 is the controller, on the nodes themselves";
pub(super) const KERBEROS: &str = "Kerberos is not served; listeners that ask for it are refused";
pub(super) const LISTENERS: &str = "all listeners open at once, when the node is ready";
pub(super) const LOGIN: &str = "a broker logs in nowhere: only clients need it";
pub(super) const METADATA_LOG: &str =
    "metadata is Raft group 0 and lives in the write-ahead log like every other group";
pub(super) const METRICS: &str = "metrics are served as Prometheus text on thalweg.admin.listener";
pub(super) const PROTOCOLS: &str = "every group protocol that this version knows is served";
pub(super) const NOT_YET: &str = "it is not honoured in this version";
pub(super) const OFFSETS_CODEC: &str = "offset records are stored uncompressed";
pub(super) const OFFLOAD: &str = "assignments are computed on the core that owns the group";
pub(super) const PLUGIN: &str = "Java classes cannot be loaded";
pub(super) const POLICY: &str = "Java classes cannot be loaded, so the policy would not be enforced";
pub(super) const PREALLOCATE: &str =
    "segments are written behind the write-ahead log, whose files are always preallocated";
pub(super) const PROVIDERS: &str = "values are taken as they stand, so ${provider:key} would not be replaced";
pub(super) const PURGATORY: &str = "waiting requests are removed when they end; there is no purgatory to purge";
pub(super) const QUOTA: &str = "the throttles of replicas keep no samples";
pub(super) const RECOVERY: &str = "each core recovers its own partitions";
pub(super) const REPLICA: &str = "followers do not fetch: each partition is a Raft group";
pub(super) const RPC: &str =
    "nodes talk to each other over thalweg.rpc.listener, in the way that security.inter.broker.protocol says";
pub(super) const SHARE: &str = "the state of share groups is kept without it";
pub(super) const SHUTDOWN: &str = "leadership is always handed over before a node stops";
pub(super) const THREADS: &str = "one reactor per core does this work; thalweg.cores says how many";
pub(super) const TIER: &str = "there is no tiered storage in this version";
pub(super) const TLS_RENEWAL: &str = "a certificate that replaces another may have other names";
pub(super) const TLS_VERSIONS: &str = "ssl.enabled.protocols says which versions are allowed";
pub(super) const TOPOLOGY: &str = "the topologies of streams groups are kept without it";
pub(super) const UNCLEAN: &str = "it is looked every few seconds";
pub(super) const UNSTABLE: &str = "unfinished versions are never offered";
pub(super) const WARMUP: &str = "tasks move at once: no state is built on the next member before";

pub(super) const WHY_DATA: &str = "data stays below the directory that the process was started in";
pub(super) const WHY_DURABLE: &str = "an acknowledged record is on the device, not just in memory";
pub(super) const WHY_LOOPBACK: &str = "a broker without any configuration is not opened to the network";
pub(super) const WHY_NO_FILE: &str = "one node runs without any configuration";
