//! The remote store: Thalweg's settings, and those of Kafka's tiered storage (KIP-405).

use super::reasons;
use crate::config::schema::Check::{Any, AtLeast, NonEmpty, OneOf};
use crate::config::schema::DefaultValue::{Is, Unset};
use crate::config::schema::Use::{NoEffect, Used};
use crate::config::schema::{ConfigKey, keys};

pub(super) const KEYS: &[ConfigKey] = keys! {
    "thalweg.remote.url": String = Unset, Any, High, ReadOnly, Used;
        "The remote store, as `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX`, `az://CONTAINER/PREFIX` or `file:///DIR`. \
         All nodes must name the same one."
    "thalweg.remote.endpoint": String = Unset, Any, High, ReadOnly, Used;
        "URL of the store's server. If unset, it is Amazon's, Google's or Azure's."
    "thalweg.remote.region": String = Is("us-east-1"), NonEmpty, Medium, ReadOnly, Used;
        "Region of an S3 bucket. If unset, `AWS_REGION`, `AWS_DEFAULT_REGION` and the profile precede the default."
    "thalweg.remote.access.key.id": String = Unset, Any, High, ReadOnly, Used;
        "Access key for an S3 bucket, or the name of an Azure storage account."
    "thalweg.remote.secret.access.key": Password = Unset, Any, High, ReadOnly, Used;
        "Secret of `thalweg.remote.access.key.id`."
    "thalweg.remote.credentials.file": String = Unset, Any, Medium, ReadOnly, Used;
        "File in the format of AWS's `credentials`, or with a Google service account's key, or with an Azure \
         connection string. It is read again while the node runs."
    "thalweg.remote.credentials.profile": String = Unset, Any, Medium, ReadOnly, Used;
        "Profile in AWS's files. If unset, it is `AWS_PROFILE`, or else `default`."
    "thalweg.remote.credentials.source": String = Is("static"), OneOf(&["static", "cloud"]), Medium, ReadOnly, Used;
        "`static` takes the settings, files, or keys in the environment. `cloud` also asks \
         for a web identity, a container's role or the instance's metadata service."
    "thalweg.remote.sse.kms.key.id": String = Unset, Any, Medium, ReadOnly, Used;
        "Id, alias or ARN of the key with which an S3 server encrypts uploads (SSE-KMS). If unset, the bucket decides."
    "thalweg.remote.storage.class": String = Unset, Any, Medium, ReadOnly, Used;
        "Storage class or access tier of the objects with records, such as `STANDARD_IA`. If unset, the bucket decides."
    "thalweg.remote.ca.file": String = Unset, Any, Medium, ReadOnly, Used;
        "PEM file with the authorities of the store's certificate. If unset, the host's are trusted."
    "thalweg.remote.key.file": String = Unset, Any, Medium, ReadOnly, Used;
        "File with keys of 64 hexadecimal digits, one on each line. The first encrypts objects, and all decrypt. It is \
         read again while the node runs."
    "thalweg.remote.memory.bytes": Long = Is("536870912"), AtLeast(33_554_432), Medium, ReadOnly, Used;
        "A node's memory for the store: half for uploads, and half for reads. An object has a sixteenth of it, and at \
         most 256 MiB."
    "thalweg.remote.timeout.ms": Long = Is("30000"), AtLeast(100), Low, ReadOnly, Used;
        "Time without progress after which a request to the store is given up. Bytes in buffers add a second for each \
         256 KiB."
    "thalweg.remote.upload.interval.ms": Long = Is("60000"), AtLeast(-1), High, ClusterWide, Used;
        "Interval between the cuts from which the cluster can be restored. With -1, only tiered topics are uploaded, \
         and whatever a backup needs."
    "thalweg.remote.cut.retention.ms": Long = Is("86400000"), AtLeast(0), Medium, ClusterWide, Used;
        "Time for which earlier cuts are kept, thinned out with age. The newest two stay while cuts are on."
    "thalweg.remote.unnamed.retention.ms": Long = Is("259200000"), AtLeast(0), Low, ClusterWide, Used;
        "Time for which an object is kept that nothing names, and that no deletion has released."
    "thalweg.remote.audit.interval.ms": Long = Is("3600000"), AtLeast(1000), Low, ClusterWide, Used;
        "Interval between a node's checks that the store has the objects of the partitions that it leads."
    "thalweg.remote.source.url": String = Unset, Any, Medium, ReadOnly, Used;
        "A second store that is only read, such as a bucket's replica. Its clusters can be restored. It takes the \
         same credentials."
    "thalweg.remote.source.endpoint": String = Unset, Any, Low, ReadOnly, Used;
        "Endpoint of `thalweg.remote.source.url`, if it differs."
    "thalweg.remote.source.region": String = Unset, Any, Low, ReadOnly, Used;
        "Region of `thalweg.remote.source.url`, if it differs."
    "thalweg.backup.interval.ms": Long = Is("-1"), AtLeast(-1), Medium, ClusterWide, Used;
        "Interval between scheduled backups; -1 makes none."
    "thalweg.backup.keep": Int = Is("7"), AtLeast(1), Medium, ClusterWide, Used;
        "Number of scheduled backups that are kept."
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
