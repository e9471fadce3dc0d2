//! The remote store: the settings that the node itself acts on, and those of Kafka's tiered storage (KIP-405). The
//! store's crate declares the others.

use super::reasons;
use crate::config::schema::Check::{Any, AtLeast, NonEmpty};
use crate::config::schema::DefaultValue::{Is, Unset};
use crate::config::schema::Use::{NoEffect, Used};
use crate::config::schema::{ConfigKey, keys};

pub(super) const KEYS: &[ConfigKey] = keys! {
    "thalweg.remote.url": String = Unset, Any, High, ReadOnly, Used;
        "The remote store, as `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX`, `az://CONTAINER/PREFIX` or `file:///DIR`. \
         All nodes must name the same one."
    "thalweg.remote.upload.interval.ms": Long = Is("60000"), AtLeast(-1), High, ClusterWide, Used;
        "Interval between the cuts from which the cluster can be restored. With -1, only tiered topics are uploaded, \
         and whatever a backup needs."
    "log.remote.copy.lag.bytes": Long = Is("-1"), AtLeast(-1), Medium, ClusterWide, Used;
        "Default of the topic setting `remote.copy.lag.bytes`."
    "log.remote.copy.lag.ms": Long = Is("0"), AtLeast(-1), Medium, ClusterWide, Used;
        "Default of the topic setting `remote.copy.lag.ms`."
    "remote.log.storage.system.enable": Boolean = Is("false"), Any, Medium, ReadOnly, Used;
        "Whether the cluster uses the store at `thalweg.remote.url`, for tiered topics and for backups."
    "follower.fetch.last.tiered.offset.enable": Boolean = Is("false"), Any, Medium, ClusterWide, NoEffect(reasons::TIER);
        "Whether a new follower starts from the last tiered offset."
    "log.local.retention.bytes": Long = Is("-2"), AtLeast(-2), Medium, ClusterWide, Used;
        "Retention size on local drives; -2 uses `log.retention.bytes`."
    "log.local.retention.ms": Long = Is("-2"), AtLeast(-2), Medium, ClusterWide, Used;
        "Retention time on local drives; -2 uses `log.retention.ms`."
    "remote.fetch.max.wait.ms": Int = Is("500"), AtLeast(1), Medium, ClusterWide, Used;
        "The longest time for which a read from the remote store delays the other partitions of a fetch."
    "remote.list.offsets.request.timeout.ms": Long = Is("30000"), AtLeast(1), Medium, ClusterWide, NoEffect(reasons::TIER);
        "Maximum wait of ListOffsets for remote storage."
    "remote.log.index.file.cache.total.size.bytes": Long = Is("1073741824"), AtLeast(1), Low, ClusterWide, NoEffect(reasons::TIER);
        "Size of the cache for remote indexes."
    "remote.log.manager.copier.thread.pool.size": Int = Is("10"), AtLeast(1), Medium, ClusterWide, NoEffect(reasons::TIER);
        "Threads that copy segments to remote storage."
    "remote.log.manager.copy.max.bytes.per.second": Long = Is("9223372036854775807"), AtLeast(1), Medium, ClusterWide, Used;
        "Limit on a node's uploads of objects."
    "remote.log.manager.copy.quota.window.num": Int = Is("11"), AtLeast(1), Medium, ReadOnly, NoEffect(reasons::TIER);
        "Samples kept for the remote copy quota."
    "remote.log.manager.copy.quota.window.size.seconds": Int = Is("1"), AtLeast(1), Medium, ReadOnly, NoEffect(reasons::TIER);
        "Length of one sample of the remote copy quota."
    "remote.log.manager.expiration.thread.pool.size": Int = Is("10"), AtLeast(1), Medium, ClusterWide, NoEffect(reasons::TIER);
        "Threads that delete expired remote segments."
    "remote.log.manager.fetch.max.bytes.per.second": Long = Is("9223372036854775807"), AtLeast(1), Medium, ClusterWide, Used;
        "Limit on a node's reads from the remote store."
    "remote.log.manager.fetch.quota.window.num": Int = Is("11"), AtLeast(1), Medium, ReadOnly, NoEffect(reasons::TIER);
        "Samples kept for the remote fetch quota."
    "remote.log.manager.fetch.quota.window.size.seconds": Int = Is("1"), AtLeast(1), Medium, ReadOnly, NoEffect(reasons::TIER);
        "Length of one sample of the remote fetch quota."
    "remote.log.manager.follower.thread.pool.size": Int = Is("2"), AtLeast(1), Medium, ClusterWide, NoEffect(reasons::TIER);
        "Threads for the remote storage tasks of followers."
    "remote.log.manager.task.interval.ms": Long = Is("30000"), AtLeast(1), Low, ReadOnly, Used;
        "Interval between collections of unused objects, while `thalweg.remote.upload.interval.ms` is -1."
    "remote.log.manager.thread.pool.size": Int = Is("2"), AtLeast(1), Medium, ReadOnly, NoEffect(reasons::TIER);
        "Threads that schedule remote storage tasks."
    "remote.log.metadata.custom.metadata.max.bytes": Int = Is("128"), AtLeast(0), Low, ReadOnly, NoEffect(reasons::TIER);
        "Maximum bytes of metadata that a storage plug-in may add."
    "remote.log.metadata.manager.class.name": String = Is("org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager"), NonEmpty, Medium, ReadOnly, NoEffect(reasons::TIER);
        "Class that keeps the metadata of remote segments."
    "remote.log.metadata.manager.class.path": String = Unset, Any, Medium, ReadOnly, NoEffect(reasons::TIER);
        "Class path of the remote log metadata manager."
    "remote.log.metadata.manager.impl.prefix": String = Is("rlmm.config."), NonEmpty, Medium, ReadOnly, NoEffect(reasons::TIER);
        "Prefix of the keys passed to the remote log metadata manager."
    "remote.log.metadata.manager.listener.name": String = Unset, NonEmpty, Medium, ReadOnly, NoEffect(reasons::TIER);
        "Listener through which the remote log metadata manager connects to brokers."
    "remote.log.reader.max.pending.tasks": Int = Is("100"), AtLeast(1), Medium, ReadOnly, NoEffect(reasons::TIER);
        "Maximum number of queued remote reads."
    "remote.log.reader.threads": Int = Is("10"), AtLeast(1), Medium, ClusterWide, NoEffect(reasons::TIER);
        "Threads that read from remote storage."
    "remote.log.storage.manager.class.name": String = Unset, NonEmpty, Medium, ReadOnly, NoEffect(reasons::TIER);
        "Class that reads and writes remote storage."
    "remote.log.storage.manager.class.path": String = Unset, Any, Medium, ReadOnly, NoEffect(reasons::TIER);
        "Class path of the remote storage manager."
    "remote.log.storage.manager.impl.prefix": String = Is("rsm.config."), NonEmpty, Medium, ReadOnly, NoEffect(reasons::TIER);
        "Prefix of the keys passed to the remote storage manager."
};
