//! Creating and deleting topics.

use super::reasons;
use crate::config::schema::Check::{Any, AtLeast, Between, BetweenOr, OneOf};
use crate::config::schema::DefaultValue::{Differs, Is};
use crate::config::schema::Use::Used;
use crate::config::schema::{ConfigKey, keys};

pub(super) const KEYS: &[ConfigKey] = keys! {
    "auto.create.topics.enable": Boolean = Is("true"), Any, High, ReadOnly, Used;
        "Whether a missing topic is created when a client requests its metadata, as a producer does before its \
         first write."
    "num.partitions": Int = Is("1"), AtLeast(1), Medium, ReadOnly, Used;
        "Default partition count of a new topic."
    "default.replication.factor": Int = Differs { ours: Some("3"), kafka: Some("1"), why: reasons::WHY_COPIES }, Any, Medium, ReadOnly, Used;
        "Default replication factor of a new topic. If unset, it is 1 in a cluster of fewer than three nodes."
    "delete.topic.enable": Boolean = Is("true"), Any, High, ReadOnly, Used;
        "Whether topics can be deleted."
    "min.insync.replicas": Int = Is("1"), AtLeast(1), High, ClusterWide, Used;
        "Minimum number of replicas on which an acks=all batch is durable before it is acknowledged. A majority \
         is always required. Default of the topic setting of the same name."
    "compression.type": String = Is("producer"), OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]), High, ClusterWide, Used;
        "Codec of stored batches; `producer` keeps the producer's codec. Default of the topic setting of the \
         same name."
    "compression.gzip.level": Int = Is("-1"), BetweenOr(1, 9, -1), Medium, ClusterWide, Used;
        "Level at which the broker compresses with gzip; -1 is gzip's own default."
    "compression.lz4.level": Int = Is("9"), Between(1, 17), Medium, ClusterWide, Used;
        "Level at which the broker compresses with LZ4. The default selects LZ4's fast mode; all other levels \
         select its high-compression mode."
    "compression.zstd.level": Int = Is("3"), Between(-131_072, 22), Medium, ClusterWide, Used;
        "Level at which the broker compresses with Zstandard."
    "message.max.bytes": Int = Is("1048588"), AtLeast(0), High, ClusterWide, Used;
        "Largest record batch accepted, after compression. Default of the topic setting `max.message.bytes`."
    "max.decompressed.message.bytes": Int = Is("2147483639"), Between(1, 2_147_483_639), Medium, ClusterWide, Used;
        "Maximum decompressed size of a record in a compressed batch. Default of the topic setting of the same name."
    "fetch.max.bytes": Int = Is("57671680"), AtLeast(1_024), Medium, ReadOnly, Used;
        "Maximum bytes in one Fetch response, even if the consumer requests more."
    "max.incremental.fetch.session.cache.slots": Int = Is("1000"), AtLeast(0), Medium, ReadOnly, Used;
        "Maximum number of fetch sessions (KIP-227); 0 disables sessions."
};
