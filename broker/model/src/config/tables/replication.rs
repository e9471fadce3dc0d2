//! Replication. Kafka's followers fetch from leaders; here each partition is a Raft group.

use super::reasons;
use crate::config::schema::Check::{Any, AtLeast};
use crate::config::schema::DefaultValue::{Is, Unset};
use crate::config::schema::Use::{NoEffect, Used};
use crate::config::schema::{ConfigKey, keys};

pub(super) const KEYS: &[ConfigKey] = keys! {
    "auto.leader.rebalance.enable": Boolean = Is("true"), Any, High, ReadOnly, Used;
        "Whether leadership returns to the preferred replicas automatically."
    "leader.imbalance.check.interval.seconds": Long = Is("300"), AtLeast(1), High, ReadOnly, Used;
        "Interval between checks for partitions that are not led by their preferred replica."
    "unclean.leader.election.enable": Boolean = Is("false"), Any, High, ClusterWide, Used;
        "Whether a partition that lost the majority of its replicas recovers automatically from a surviving one. \
         Records held only by the lost replicas are lost."
    "num.replica.fetchers": Int = Is("1"), AtLeast(1), High, ClusterWide, NoEffect(reasons::REPLICA);
        "Fetcher threads per source broker."
    "num.replica.alter.log.dirs.threads": Int = Unset, Any, High, ReadOnly, NoEffect(reasons::THREADS);
        "Threads that move replicas between directories."
    "replica.fetch.backoff.ms": Int = Is("1000"), AtLeast(0), Medium, ReadOnly, NoEffect(reasons::REPLICA);
        "Backoff of a follower after a failed fetch."
    "replica.fetch.max.bytes": Int = Is("1048576"), AtLeast(0), Medium, ReadOnly, NoEffect(reasons::REPLICA);
        "Bytes per partition that a follower fetches at once."
    "replica.fetch.min.bytes": Int = Is("1"), Any, High, ReadOnly, NoEffect(reasons::REPLICA);
        "Minimum bytes that a follower's fetch waits for."
    "replica.fetch.response.max.bytes": Int = Is("10485760"), AtLeast(0), Medium, ReadOnly, NoEffect(reasons::REPLICA);
        "Maximum size of a follower's fetch response."
    "replica.fetch.wait.max.ms": Int = Is("500"), Any, High, ReadOnly, NoEffect(reasons::REPLICA);
        "Maximum wait of a follower's fetch."
    "replica.high.watermark.checkpoint.interval.ms": Long = Is("5000"), Any, High, ReadOnly, NoEffect(reasons::CHECKPOINT);
        "How often Kafka writes high watermarks to disk."
    "replica.lag.time.max.ms": Long = Is("30000"), Any, High, ReadOnly, Used;
        "Time after which a follower that lags leaves the in-sync replicas."
    "replica.selector.class": String = Unset, Any, Medium, ReadOnly, Used;
        "Selector of the replica that a consumer reads from: Kafka's `LeaderSelector` or \
         `RackAwareReplicaSelector`, by its full class name."
    "replica.socket.receive.buffer.bytes": Int = Is("65536"), Any, High, ReadOnly, NoEffect(reasons::REPLICA);
        "Receive buffer of replication sockets."
    "replica.socket.timeout.ms": Int = Is("30000"), Any, High, ReadOnly, NoEffect(reasons::REPLICA);
        "Timeout of replication requests."
    "follower.replication.throttled.rate": Long = Is("9223372036854775807"), AtLeast(0), Medium, ClusterWide, Used;
        "Maximum bytes per second that this node receives for out-of-sync replicas listed in \
         `follower.replication.throttled.replicas`."
    "leader.replication.throttled.rate": Long = Is("9223372036854775807"), AtLeast(0), Medium, ClusterWide, Used;
        "Maximum bytes per second that this node sends to out-of-sync followers from leaders listed in \
         `leader.replication.throttled.replicas`."
    "replica.alter.log.dirs.io.max.bytes.per.second": Long = Is("9223372036854775807"), AtLeast(0), Medium, ClusterWide, Used;
        "Maximum bytes per second for moving replicas between data directories."
    "replication.quota.window.num": Int = Is("11"), AtLeast(1), Low, ReadOnly, NoEffect(reasons::QUOTA);
        "Samples kept for replication quotas."
    "replication.quota.window.size.seconds": Int = Is("1"), AtLeast(1), Low, ReadOnly, NoEffect(reasons::QUOTA);
        "Length of one replication quota sample."
    "alter.log.dirs.replication.quota.window.num": Int = Is("11"), AtLeast(1), Low, ReadOnly, NoEffect(reasons::QUOTA);
        "Samples kept for the quota on moves between directories."
    "alter.log.dirs.replication.quota.window.size.seconds": Int = Is("1"), AtLeast(1), Low, ReadOnly, NoEffect(reasons::QUOTA);
        "Length of one sample of the quota on moves between directories."
    "fetch.purgatory.purge.interval.requests": Int = Is("1000"), Any, Medium, ReadOnly, NoEffect(reasons::PURGATORY);
        "How often Kafka purges completed Fetch requests."
    "producer.purgatory.purge.interval.requests": Int = Is("1000"), Any, Medium, ReadOnly, NoEffect(reasons::PURGATORY);
        "How often Kafka purges completed Produce requests."
    "delete.records.purgatory.purge.interval.requests": Int = Is("1"), Any, Medium, ReadOnly, NoEffect(reasons::PURGATORY);
        "How often Kafka purges completed DeleteRecords requests."
};
