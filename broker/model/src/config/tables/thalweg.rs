//! Our own keys.

use crate::config::schema::Check::{Any, AtLeast, Between};
use crate::config::schema::DefaultValue::{Is, Unset};
use crate::config::schema::Use::Used;
use crate::config::schema::{ConfigKey, keys};

pub(super) const KEYS: &[ConfigKey] = keys! {
    "thalweg.cores": Int = Unset, Between(1, 1024), High, ReadOnly, Used;
        "Reactors, each a thread with its own share of partitions and connections. Not given: one per CPU that the process may run on."
    "thalweg.cpu.pin": Boolean = Is("false"), Any, High, ReadOnly, Used;
        "Whether each reactor is pinned to its CPU. Only where the host gives these CPUs to nobody else: a pinned reactor that shares its CPU is much slower at its worst."
    "thalweg.cpu.poll.us": Int = Is("0"), Between(0, 1_000_000), High, ReadOnly, Used;
        "How long a reactor with nothing to do goes on looking for work, at full speed, before it sleeps. Only where the host gives these CPUs to nobody else: 200 answers lone requests sooner and takes a whole CPU for few of them."
    "thalweg.rpc.listener": String = Unset, Any, High, ReadOnly, Used;
        "Where this node talks to the other nodes of its cluster, as host:port. Not given: a node alone."
    "thalweg.rpc.secret.file": String = Unset, Any, High, ReadOnly, Used;
        "File with the secret by which the nodes of a cluster know each other, the same on all of them, at least 32 characters long (`openssl rand -hex 32`). More lines are further secrets that are good, too. Not given, and without TLS between nodes, whoever reaches `thalweg.rpc.listener` can become a node."
    "thalweg.rpc.secret.required": Boolean = Is("true"), Any, Medium, ReadOnly, Used;
        "Whether nodes that do not know the secret are refused. `false` while the nodes of a running cluster are given one, one by one."
    "thalweg.admin.listener": String = Is("127.0.0.1:9644"), Any, High, ReadOnly, Used;
        "Where `/ready` and `/metrics` are served over HTTP, as host:port. Empty turns them off."
    "thalweg.balance.enable": Boolean = Is("true"), Any, Medium, ClusterWide, Used;
        "Whether replicas, and the work of leading them, are spread over the nodes by itself. Nodes that leave are emptied and `thalweg cluster balance` does its work without it, too. Leaders are moved only with `auto.leader.rebalance.enable`."
    "thalweg.balance.down.ms": Long = Is("900000"), Between(-1, 31_536_000_000), Medium, ClusterWide, Used;
        "How long a node may be down before others are given its replicas, made anew from those that are left; it gets its share again when it comes back. Nodes in maintenance are waited for, and with -1 all are."
    "thalweg.balance.interval.ms": Long = Is("60000"), Between(100, 86_400_000), Medium, ClusterWide, Used;
        "How often it is looked what every node has and does."
    "thalweg.balance.moves.max": Int = Is("10"), Between(1, 10_000), Medium, ClusterWide, Used;
        "Partitions whose replicas may be on their way to other nodes at once, those that were asked for included; beyond it nothing is moved by itself."
    "thalweg.balance.spread.percent": Int = Is("20"), Between(1, 1_000), Medium, ClusterWide, Used;
        "How far two nodes may be apart, as a part of the mean of all, before replicas are moved from one to the other; the same for the work of leading."
    "thalweg.memory.bytes": Long = Unset, AtLeast(67_108_864), High, ReadOnly, Used;
        "Budget of all cores together for requests in progress and for records kept in memory. When it is spent, connections are not read until there is room. Not given: 256 MiB per core."
    "thalweg.state.memory.bytes": Long = Unset, AtLeast(16_777_216), High, ReadOnly, Used;
        "Bytes that all cores together have for what clients make this node remember or wait for: members of groups, committed offsets, transactional ids, idempotent producers, sessions, requests that wait. When they are spent, clients are refused who want more; what is there goes on. Not given: as much as `thalweg.memory.bytes`, or, where that is not given either, an eighth of the memory that the process may use."
    "thalweg.migration.interval.ms": Int = Is("30000"), AtLeast(0), Medium, ReadOnly, Used;
        "Time over which a node compares the load of its cores. After two uneven intervals one replica migrates from a busy core to the idlest. 0 leaves replicas where they are."
    "thalweg.migration.busy.percent": Int = Is("70"), Between(0, 100), Low, ReadOnly, Used;
        "Share of a CPU that a core must use before replicas migrate away from it."
    "thalweg.wal.file.bytes": Long = Is("67108864"), Between(4_194_304, 1_073_741_824), Medium, ReadOnly, Used;
        "Size of one file of a core's write-ahead log, rounded up to whole 4 KiB blocks."
    "thalweg.wal.files.max": Int = Is("8"), Between(3, 1024), Medium, ReadOnly, Used;
        "Most files of a core's write-ahead log. As they fill, partitions are flushed to their segments and files are used again."
    "thalweg.wal.writes.in.flight": Int = Unset, Between(1, 64), Medium, ReadOnly, Used;
        "Writes to a core's write-ahead log that may be on their way to the device at once. Not given: what `thalweg-bench probe` found best (see `thalweg.probe.file`), or 4."
    "thalweg.wal.write.interval.us": Int = Unset, Between(0, 100_000), Medium, ReadOnly, Used;
        "Least time between the beginnings of two writes to a core's write-ahead log; records that arrive meanwhile share the next. 0 never waits. Not given: up to 1 ms while many small writes overlap on a device that takes 100 µs or more for each, and 0 otherwise."
    "thalweg.wal.block.bytes": Int = Is("1048576"), Between(65_536, 16_777_216), Medium, ReadOnly, Used;
        "Largest single write to a core's write-ahead log."
    "thalweg.probe.file": String = Unset, Any, Low, ReadOnly, Used;
        "What `thalweg-bench probe` wrote about the drive below the data directories. Not given: `thalweg-probe.json` in each of them, where there is one. A file that is bad or of another drive is named in the log and not used."
    "thalweg.segment.flush.bytes": Int = Is("1048576"), Between(4_096, 67_108_864), Medium, ReadOnly, Used;
        "Bytes of a partition that gather in memory, behind the write-ahead log, before they are written to its segment."
    "thalweg.segment.direct.min.bytes": Int = Is("60000"), AtLeast(0), Medium, ReadOnly, Used;
        "Batches of this size or more are written once, directly to their segment, and the write-ahead log takes a reference. 0 sends every batch through the write-ahead log."
    "thalweg.read.cache.bytes": Long = Unset, AtLeast(0), High, ReadOnly, Used;
        "Bytes of segments that all cores together keep after consumers that are behind have read them, beside `thalweg.memory.bytes`. Reads are direct: the host's page cache keeps nothing. Not given: an eighth of the memory that the process may use."
    "thalweg.read.ahead.bytes": Int = Is("1048576"), Between(4_096, 16_777_216), Medium, ReadOnly, Used;
        "Bytes read from a segment at once for a consumer that is behind."
    "thalweg.recovery.bytes.per.second": Long = Is("104857600"), AtLeast(1_048_576), Medium, ClusterWide, Used;
        "Most bytes per second that this node gives to replicas that are behind, and that it takes in of segments for its own, so that producers and consumers do not feel it. Replicas in sync are not held back."
    "thalweg.scrub.interval.ms": Long = Is("1209600000"), Between(0, 31_536_000_000), Medium, ClusterWide, Used;
        "Time within which every segment is read again, to find what rots on a drive while other replicas still have it. 0 reads nothing by itself."
    "thalweg.scrub.io.max.bytes.per.second": Long = Is("52428800"), AtLeast(1_048_576), Medium, ClusterWide, Used;
        "Most bytes per second that this node reads for that, over all cores. Where it is too little for `thalweg.scrub.interval.ms`, it takes longer."
    "thalweg.request.receive.max.ms": Long = Is("30000"), Between(1, 86_400_000), Medium, ReadOnly, Used;
        "Time within which a request must have arrived whole once its first bytes are there; otherwise its connection is closed. Time during which the broker itself does not read, because its memory is spent, does not count."
};
