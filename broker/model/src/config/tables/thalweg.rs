//! The `thalweg.` keys.

use crate::config::schema::Check::{Any, AtLeast, Between, OneOf};
use crate::config::schema::DefaultValue::{Is, Unset};
use crate::config::schema::Use::Used;
use crate::config::schema::{ConfigKey, keys};

pub(super) const KEYS: &[ConfigKey] = keys! {
    "thalweg.cores": Int = Unset, Between(1, 1024), High, ReadOnly, Used;
        "Number of cores. A core is a thread with its own replicas and connections. If unset, one per CPU \
         available to the process, but at most one per 128 MiB of its memory."
    "thalweg.cpu.pin": Boolean = Is("false"), Any, High, ReadOnly, Used;
        "Whether each core is pinned to a CPU. Enable it only on dedicated CPUs: a pinned core that shares its \
         CPU has much higher tail latency. Cores take whole physical cores first, one NUMA node after the other."
    "thalweg.cpu.poll.us": Int = Is("0"), Between(0, 1_000_000), High, ReadOnly, Used;
        "How long an idle core busy-polls before it sleeps. Use it only on dedicated CPUs: 200 lowers the \
         latency of isolated requests, but uses a whole CPU even under light load."
    "thalweg.io.backend": String = Is("auto"), OneOf(&["auto", "io_uring", "epoll"]), Medium, ReadOnly, Used;
        "Kernel interface for sockets and files. `auto` takes `io_uring`, or `epoll` where the host denies it. With \
         `io_uring`, the broker refuses to start on such a host."
    "thalweg.rpc.listener": String = Unset, Any, High, ReadOnly, Used;
        "Listener for traffic between nodes, as host:port. If unset, the node runs alone."
    "thalweg.rpc.advertised.listener": String = Unset, Any, Low, ReadOnly, Used;
        "Address at which other nodes reach `thalweg.rpc.listener`, as host:port. If unset, that listener's own, with \
         the host's name in the place of a wildcard."
    "thalweg.cluster.id": String = Unset, Any, Low, ReadOnly, Used;
        "Id of a cluster that this node founds, like `CLUSTER_ID` in a [container](../setup/containers.md#the-clusters-id). \
         If unset, a random one."
    "thalweg.image.defaults": Boolean = Is("false"), Any, Low, ReadOnly, Used;
        "Whether the file is the image's own, whose lines [give way](../setup/containers.md#defaults) to Kafka's conventions."
    "thalweg.load.balancer.addresses": List = Is(""), Any, Medium, ReadOnly, Used;
        "Addresses or networks of [load balancers](../setup/load-balancers.md), such as `10.0.0.5,10.1.0.0/24`. Their \
         connections must begin with a header of the PROXY protocol, whose address counts as the client's."
    "thalweg.load.balancer.listeners": List = Is(""), Any, Medium, ReadOnly, Used;
        "Listeners behind those load balancers: names from `listeners`, `registry`, `console`, `proxy` and `tables`. \
         If empty, all of `listeners`."
    "thalweg.oauth.groups.claim": String = Unset, Any, Medium, ReadOnly, Used;
        "Claim of OAuth and OpenID tokens that lists the user's [groups](../security/groups.md), such as `groups` or \
         `realm_access.roles`. If unset, users have no groups."
    "thalweg.rpc.secret.file": String = Unset, Any, High, ReadOnly, Used;
        "File with the shared secret that authenticates nodes to each other: at least 32 characters (`openssl \
         rand -hex 32`), the same on all nodes. Further lines hold secrets that are also accepted. Without a \
         secret or TLS between nodes, any host that reaches `thalweg.rpc.listener` can join the cluster. A node \
         with logins or ACLs therefore needs one of them, unless that listener is on loopback."
    "thalweg.rpc.secret.required": Boolean = Is("true"), Any, Medium, ReadOnly, Used;
        "Whether peers without the secret are rejected. Set it to `false` while you roll out a secret to a \
         running cluster."
    "thalweg.encryption.required": Boolean = Is("false"), Any, Medium, ReadOnly, Used;
        "Whether the broker refuses to start unless fscrypt or dm-crypt [encrypts](../security/encryption.md) each of \
         `log.dirs`, and `thalweg.wal.dir`."
    "thalweg.secrets.key.file": String = Unset, Any, Medium, ReadOnly, Used;
        "File with keys of 64 hexadecimal digits, one on each line, for the [passwords and keys in the \
         metadata](../security/encryption.md#secrets-in-the-metadata). The first encrypts once all nodes have it \
         first, and all decrypt."
    "thalweg.admin.listener": String = Is("127.0.0.1:9644"), Any, High, ReadOnly, Used;
        "HTTP listener for `/ready` and `/metrics`, as host:port. Empty disables it."
    "thalweg.balance.enable": Boolean = Is("true"), Any, Medium, ClusterWide, Used;
        "Whether replicas and leader load are balanced across nodes automatically. Decommissioning and `thalweg \
         cluster balance` work either way. Leaders are balanced only with `auto.leader.rebalance.enable`."
    "thalweg.balance.down.ms": Long = Is("900000"), Between(-1, 31_536_000_000), Medium, ClusterWide, Used;
        "How long a node may be down before its replicas are rebuilt on other nodes; -1 waits forever. Nodes in \
         maintenance are exempt. A node that returns receives its share of replicas again."
    "thalweg.balance.interval.ms": Long = Is("60000"), Between(100, 86_400_000), Medium, ClusterWide, Used;
        "How often the balancer checks each node's replicas and load."
    "thalweg.balance.moves.max": Int = Unset, Between(1, 10_000), Medium, ClusterWide, Used;
        "Number of concurrent partition reassignments, including manual ones, at which the balancer starts no more. \
         If unset, two for each node, and at least the 10 that DescribeConfigs then reports."
    "thalweg.balance.spread.percent": Int = Is("20"), Between(1, 1_000), Medium, ClusterWide, Used;
        "Tolerated difference between two nodes, as a percentage of the mean of all nodes. Above it, the \
         balancer reassigns replicas. The same threshold applies to leader load."
    "thalweg.log.format": String = Is("text"), OneOf(&["text", "json"]), Medium, ReadOnly, Used;
        "Format of the log on stderr. `json` writes one object per line."
    "thalweg.log.lines.per.second": Int = Is("100"), AtLeast(0), Low, ReadOnly, Used;
        "Sustained rate of log lines from one place in the code, after a burst of 30 times as many. Further lines \
         are suppressed and counted. 0 disables the limit."
    "thalweg.memory.bytes": Long = Unset, AtLeast(67_108_864), High, ReadOnly, Used;
        "Memory budget for in-flight requests and in-memory records, across all cores. While it is exhausted, \
         the broker stops reading from connections. If unset, 256 MiB per core, but at most a quarter of \
         the memory available to the process."
    "thalweg.state.memory.bytes": Long = Unset, AtLeast(16_777_216), High, ReadOnly, Used;
        "Memory budget for client state, across all cores: group members, committed offsets, transactional ids, \
         idempotent producers, sessions and waiting requests. While it is exhausted, requests that need more are \
         refused; existing state keeps working. If unset, it equals `thalweg.memory.bytes`. If both are unset, it \
         is an eighth of the memory available to the process."
    "thalweg.metadata.max.bytes": Long = Unset, Between(1_048_576, 2_147_483_648), Medium, ReadOnly, Used;
        "Limit on the cluster's topics, settings, ACLs, credentials, quotas, tokens and links, which every node holds \
         in memory. At the limit, changes that add to them are refused. Give all nodes the same value. If unset, a \
         sixteenth of the memory available to the process, from 64 MiB to 2 GiB."
    "thalweg.migration.interval.ms": Int = Is("30000"), AtLeast(0), Medium, ReadOnly, Used;
        "Interval over which a node compares the load of its cores. After two uneven intervals, one replica \
         migrates from a busy core to the idlest. 0 disables migration."
    "thalweg.migration.busy.percent": Int = Is("70"), Between(0, 100), Low, ReadOnly, Used;
        "CPU usage that a core must reach before replicas migrate away from it."
    "thalweg.write.caching": Boolean = Is("false"), Any, High, ClusterWide, Used;
        "Default of the topic setting `thalweg.write.caching`."
    "thalweg.wal.dir": String = Unset, Any, Medium, ReadOnly, Used;
        "Directory for the write-ahead logs of all cores, usually on a drive of its own. They move at the next start. \
         If unset, they are in `log.dirs`."
    "thalweg.wal.file.bytes": Long = Is("67108864"), Between(4_194_304, 1_073_741_824), Medium, ReadOnly, Used;
        "Size of one file of a core's write-ahead log, rounded up to whole 4 KiB blocks."
    "thalweg.wal.files.max": Int = Is("8"), Between(3, 1024), Medium, ReadOnly, Used;
        "Maximum number of files in a core's write-ahead log. As they fill, partitions are flushed to their \
         segments and the files are reused."
    "thalweg.wal.writes.in.flight": Int = Unset, Between(1, 64), Medium, ReadOnly, Used;
        "Maximum number of in-flight writes to a core's write-ahead log. If unset, the best value measured by \
         `thalweg-bench probe` (see `thalweg.probe.file`), or 4."
    "thalweg.wal.write.interval.us": Int = Unset, Between(0, 100_000), Medium, ReadOnly, Used;
        "Minimum time between the starts of two writes to a core's write-ahead log. Records that arrive in between \
         share the next write. With 0, no write waits. If unset, writes wait only under many small requests, and \
         only on a drive that flushes its cache for each durable write."
    "thalweg.wal.block.bytes": Int = Is("1048576"), Between(65_536, 16_777_216), Medium, ReadOnly, Used;
        "Largest single write to a core's write-ahead log."
    "thalweg.probe.file": String = Unset, Any, Low, ReadOnly, Used;
        "Result file of `thalweg-bench probe` for the data drive. If unset, `thalweg-probe.json` is read from \
         each data directory that has one. A file that is invalid or describes another drive is logged and \
         ignored."
    "thalweg.segment.flush.bytes": Int = Is("1048576"), Between(4_096, 67_108_864), Medium, ReadOnly, Used;
        "Bytes that a partition buffers in memory before it writes them to its segment. They are already in the \
         write-ahead log, unless their topic has write caching."
    "thalweg.segment.direct.min.bytes": Int = Unset, AtLeast(0), Medium, ReadOnly, Used;
        "A partition's pending batches are written once, directly to their segment, if they have this size \
         together. The write-ahead log gets references. 0 sends every batch through the write-ahead log. If unset, \
         it is 256 KiB while the drive has headroom, and 30000 as the drive fills."
    "thalweg.read.cache.bytes": Long = Unset, AtLeast(0), High, ReadOnly, Used;
        "Size of the cache for segment data read by lagging consumers, across all cores and in addition to \
         `thalweg.memory.bytes`. Its unused part keeps recently written records. Reads use direct I/O and bypass \
         the page cache. If unset, an eighth of the memory available to the process."
    "thalweg.read.ahead.bytes": Int = Is("1048576"), Between(4_096, 16_777_216), Medium, ReadOnly, Used;
        "Bytes read from a segment at once for a lagging consumer."
    "thalweg.recovery.bytes.per.second": Long = Unset, AtLeast(1_048_576), Medium, ClusterWide, Used;
        "Maximum bytes per second that this node sends to lagging replicas on top of their partitions' ingest, and that \
         it receives as segments for its own replicas. If unset, 100 MiB for each data directory. The limit protects \
         producers and consumers from recovery traffic. In-sync replicas are not throttled."
    "thalweg.scrub.interval.ms": Long = Is("1209600000"), Between(0, 31_536_000_000), Medium, ClusterWide, Used;
        "Period within which every segment is re-read, to detect corruption while other replicas still have a \
         good copy. 0 disables automatic scrubbing."
    "thalweg.scrub.io.max.bytes.per.second": Long = Is("52428800"), AtLeast(1_048_576), Medium, ClusterWide, Used;
        "Maximum bytes per second that scrubbing reads, across all cores. If it is too low, a pass takes longer \
         than `thalweg.scrub.interval.ms`."
    "thalweg.bulk.core.bytes.per.second": Long = Is("50331648"), AtLeast(4_194_304), Medium, ClusterWide, Used;
        "Bytes per second that links which catch up and uploads to the remote store share on each core, while that core \
         serves producers. They exceed it where they would otherwise not gain on their backlog."
    "thalweg.request.receive.max.ms": Long = Is("30000"), Between(1, 86_400_000), Medium, ReadOnly, Used;
        "Maximum time between the first and the last byte of a request, after which the connection is closed. \
         Time in which the broker stops reading for lack of memory does not count."
};
