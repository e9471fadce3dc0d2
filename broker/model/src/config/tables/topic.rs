//! Topic settings: all of Kafka's `TopicConfig`.
//!
//! One row defines a setting: its validation, its help, the broker keys that give its `defaults`, and its `field` in
//! [`TopicConfig`]. A `Used` row without a field, or with a field of the wrong type, does not compile.

use thalweg_protocol::records::TimestampType;

use super::reasons;
use super::synonyms::{RETENTION, Synonym, hours, same};
use crate::config::InvalidValue;
use crate::config::field::{Field, kind};
use crate::config::schema::Check::{Any, AtLeast, Between, BetweenOr, Fraction, OneOf, ThrottledReplicas};
use crate::config::schema::DefaultValue::{Differs, Is};
use crate::config::schema::Use::{NoEffect, Used};
use crate::config::schema::{ConfigKey, keys};
use crate::config::topic::{self, CleanupPolicy, CompressionType, Lookup};

macro_rules! topic_settings {
    ($(
        $name:literal: $kind:ident = $default:expr, $check:expr, $importance:ident, $mode:ident, $usage:expr; $doc:literal
        $(defaults $synonyms:expr;)?
        $(field $field:ident: $type:ty;)?
    )*) => {
        pub(super) const KEYS: &[ConfigKey] = keys! { $($name: $kind = $default, $check, $importance, $mode, $usage; $doc)* };

        /// Topic settings with the broker keys that give their default, in order of precedence.
        pub const TOPIC_SYNONYMS: &[(&str, &[Synonym])] = &[$($(($name, $synonyms),)?)*];

        /// The effective settings of a topic: its own values, else the broker's defaults.
        #[derive(Clone, PartialEq, Debug)]
        pub struct TopicConfig {
            $($(#[doc = $doc] pub $field: $type,)?)*
        }

        impl TopicConfig {
            pub(in crate::config) fn read(from: &Lookup<'_>) -> Result<Self, InvalidValue> {
                Ok(Self { $($($field: <$type as Field<kind::$kind>>::new(from.get($name)?),)?)* })
            }
        }

        const _: () = {$(
            let fields: &[&str] = &[$(stringify!($field))?];
            assert!(!matches!($usage, Used) || !fields.is_empty(), concat!($name, " is Used, but has no field"));
        )*};
    };
}

topic_settings! {
    "cleanup.policy": List = Is("delete"), OneOf(&["compact", "delete"]), Medium, ClusterWide, Used;
        "`delete` drops old segments; `compact` keeps the last record of each key. They can be combined."
        defaults &[same("log.cleanup.policy")];
        field cleanup_policy: CleanupPolicy;
    "compression.type": String = Is("producer"), OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]), Medium, ClusterWide, Used;
        "Codec of stored batches; `producer` keeps the producer's codec."
        defaults &[same("compression.type")];
        field compression_type: CompressionType;
    "compression.gzip.level": Int = Is("-1"), BetweenOr(1, 9, -1), Medium, ClusterWide, Used;
        "Compression level if `compression.type` is `gzip`; -1 is gzip's own default."
        defaults &[same("compression.gzip.level")];
        field gzip_level: i32;
    "compression.lz4.level": Int = Is("9"), Between(1, 17), Medium, ClusterWide, Used;
        "Compression level if `compression.type` is `lz4`. The default selects LZ4's fast mode; all other levels \
         select its high-compression mode."
        defaults &[same("compression.lz4.level")];
        field lz4_level: i32;
    "compression.zstd.level": Int = Is("3"), Between(-131_072, 22), Medium, ClusterWide, Used;
        "Compression level if `compression.type` is `zstd`."
        defaults &[same("compression.zstd.level")];
        field zstd_level: i32;
    "delete.retention.ms": Long = Is("86400000"), AtLeast(0), Medium, ClusterWide, Used;
        "How long tombstones of a compacted topic stay readable."
        defaults &[same("log.cleaner.delete.retention.ms")];
        field delete_retention_ms: i64;
    "errors.deadletterqueue.group.enable": Boolean = Is("false"), Any, Medium, ClusterWide, Used;
        "Whether the topic may be the dead-letter queue of share groups."
        field takes_dead_letters: bool;
    "file.delete.delay.ms": Long = Is("60000"), AtLeast(0), Medium, ClusterWide, Used;
        "Delay between removing a segment from the log and deleting its file."
        defaults &[same("log.segment.delete.delay.ms")];
        field file_delete_delay_ms: i64;
    "flush.messages": Long = Differs { ours: Some("1"), kafka: Some("9223372036854775807"), why: reasons::WHY_DURABLE }, AtLeast(1), Medium, ClusterWide, Used;
        "With `thalweg.write.caching`: a batch is acknowledged only once it is durable if the partition would otherwise \
         have this many records that are not. With write caching the default is no limit."
        defaults &[same("log.flush.interval.messages")];
        field flush_messages: i64;
    "flush.ms": Long = Is("9223372036854775807"), AtLeast(0), Medium, ClusterWide, Used;
        "With `thalweg.write.caching`: batches are acknowledged only once they are durable while an earlier one has \
         not been for this long. A write starts after half of this time, and after 100 ms at the latest."
        defaults &[same("log.flush.interval.ms"), same("log.flush.scheduler.interval.ms")];
        field flush_ms: i64;
    "follower.replication.throttled.replicas": List = Is(""), ThrottledReplicas, Medium, ClusterWide, Used;
        "Replicas that, as followers, catch up at no more than `follower.replication.throttled.rate`."
        field follower_throttled: topic::ThrottledReplicas;
    "leader.replication.throttled.replicas": List = Is(""), ThrottledReplicas, Medium, ClusterWide, Used;
        "Replicas that, as leaders, send to lagging followers at no more than `leader.replication.throttled.rate`."
        field leader_throttled: topic::ThrottledReplicas;
    "index.interval.bytes": Int = Is("4096"), AtLeast(0), Medium, ClusterWide, Used;
        "Bytes of log between two entries of the offset index."
        defaults &[same("log.index.interval.bytes")];
        field index_interval_bytes: usize;
    "local.retention.bytes": Long = Is("-2"), AtLeast(-2), Medium, ClusterWide, Used;
        "Size of a tiered partition on a drive, beyond which its oldest uploaded segments are deleted there; -2 uses `retention.bytes`."
        defaults &[same("log.local.retention.bytes")];
        field local_retention_bytes: i64;
    "local.retention.ms": Long = Is("-2"), AtLeast(-2), Medium, ClusterWide, Used;
        "Age beyond which a tiered partition's uploaded segments are deleted from the drives; -2 uses `retention.ms`."
        defaults &[same("log.local.retention.ms")];
        field local_retention_ms: i64;
    "max.compaction.lag.ms": Long = Is("9223372036854775807"), AtLeast(1), Medium, ClusterWide, Used;
        "Age at which a record becomes due for compaction, regardless of the dirty ratio."
        defaults &[same("log.cleaner.max.compaction.lag.ms")];
        field max_compaction_lag_ms: i64;
    "max.decompressed.message.bytes": Int = Is("2147483639"), Between(1, 2_147_483_639), Medium, ClusterWide, Used;
        "Maximum decompressed size of a record in a compressed batch. Stored records stay readable if the limit \
         is lowered."
        defaults &[same("max.decompressed.message.bytes")];
        field max_decompressed_message_bytes: usize;
    "max.message.bytes": Int = Is("1048588"), AtLeast(0), Medium, ClusterWide, Used;
        "Largest record batch accepted, after compression. A value above 100 MiB counts as 100 MiB."
        defaults &[same("message.max.bytes")];
        field max_message_bytes: usize;
    "message.timestamp.type": String = Is("CreateTime"), OneOf(&["CreateTime", "LogAppendTime"]), Medium, ClusterWide, Used;
        "Whether records carry the producer's timestamp or the time of the append."
        defaults &[same("log.message.timestamp.type")];
        field timestamp_type: TimestampType;
    "message.timestamp.before.max.ms": Long = Is("9223372036854775807"), AtLeast(0), Medium, ClusterWide, Used;
        "How far a record's timestamp may lie in the past."
        defaults &[same("log.message.timestamp.before.max.ms")];
        field timestamp_before_max_ms: i64;
    "message.timestamp.after.max.ms": Long = Is("3600000"), AtLeast(0), Medium, ClusterWide, Used;
        "How far a record's timestamp may lie in the future."
        defaults &[same("log.message.timestamp.after.max.ms")];
        field timestamp_after_max_ms: i64;
    "min.cleanable.dirty.ratio": Double = Is("0.5"), Fraction(0.0, 1.0), Medium, ClusterWide, Used;
        "Fraction of a log that must be dirty before it is compacted."
        defaults &[same("log.cleaner.min.cleanable.ratio")];
        field min_cleanable_dirty_ratio: f64;
    "min.compaction.lag.ms": Long = Is("0"), AtLeast(0), Medium, ClusterWide, Used;
        "Minimum age of a record before compaction may remove it."
        defaults &[same("log.cleaner.min.compaction.lag.ms")];
        field min_compaction_lag_ms: i64;
    "min.insync.replicas": Int = Is("1"), AtLeast(1), Medium, ClusterWide, Used;
        "Minimum number of replicas on which an acks=all batch is durable before it is acknowledged. A majority \
         is always required."
        defaults &[same("min.insync.replicas")];
        field min_insync_replicas: usize;
    "preallocate": Boolean = Is("false"), Any, Medium, ClusterWide, NoEffect(reasons::PREALLOCATE);
        "Whether segment files are preallocated."
        defaults &[same("log.preallocate")];
    "remote.copy.lag.bytes": Long = Is("-1"), AtLeast(-1), Medium, ClusterWide, Used;
        "A sealed segment of a tiered topic is uploaded once this many bytes follow it; -1 uses `local.retention.bytes`."
        defaults &[same("log.remote.copy.lag.bytes")];
        field remote_copy_lag_bytes: i64;
    "remote.copy.lag.ms": Long = Is("0"), AtLeast(-1), Medium, ClusterWide, Used;
        "A sealed segment of a tiered topic is uploaded at this age; -1 uses `local.retention.ms`. A backup's cut uploads it earlier."
        defaults &[same("log.remote.copy.lag.ms")];
        field remote_copy_lag_ms: i64;
    "remote.log.copy.disable": Boolean = Is("false"), Any, Medium, ClusterWide, Used;
        "Whether a tiered topic stops uploading, for backups too. Its remote segments stay readable."
        field remote_copy_disable: bool;
    "remote.log.delete.on.disable": Boolean = Is("false"), Any, Medium, ClusterWide, Used;
        "Whether turning `remote.storage.enable` off may delete the records that only the remote store has."
        field remote_delete_on_disable: bool;
    "remote.storage.enable": Boolean = Is("false"), Any, Medium, ClusterWide, Used;
        "Whether the topic is tiered: its old records stay only in the remote store."
        field remote_storage_enable: bool;
    "retention.bytes": Long = Is("-1"), Any, Medium, ClusterWide, Used;
        "Size of a partition beyond which its oldest segments are deleted; -1 is no limit."
        defaults &[same("log.retention.bytes")];
        field retention_bytes: i64;
    "retention.ms": Long = Is("604800000"), AtLeast(-1), Medium, ClusterWide, Used;
        "Age beyond which records may be deleted; -1 keeps them forever."
        defaults RETENTION;
        field retention_ms: i64;
    "segment.bytes": Int = Is("1073741824"), AtLeast(1_048_576), Medium, ClusterWide, Used;
        "Size at which a segment is rolled."
        defaults &[same("log.segment.bytes")];
        field segment_bytes: u64;
    "segment.index.bytes": Int = Is("10485760"), AtLeast(4), Medium, ClusterWide, Used;
        "Index size at which a segment is rolled."
        defaults &[same("log.index.size.max.bytes")];
        field segment_index_bytes: usize;
    "segment.jitter.ms": Long = Is("0"), AtLeast(0), Medium, ClusterWide, Used;
        "Maximum jitter subtracted from `segment.ms`, so that partitions do not all roll at once."
        defaults &[same("log.roll.jitter.ms"), hours("log.roll.jitter.hours")];
        field segment_jitter_ms: i64;
    "segment.ms": Long = Is("604800000"), AtLeast(1), Medium, ClusterWide, Used;
        "Age at which a segment is rolled even if it is not full."
        defaults &[same("log.roll.ms"), hours("log.roll.hours")];
        field segment_ms: i64;
    "thalweg.backup.enable": Boolean = Is("true"), Any, Medium, ClusterWide, Used;
        "Whether cuts and backups include the topic's records, if the cluster has a remote store. They always include \
         those of a tiered topic."
        field backup_enable: bool;
    "thalweg.deletion.protection": Boolean = Is("false"), Any, Medium, ClusterWide, Used;
        "Whether a deletion of the topic is refused. Retention and DeleteRecords still remove its records."
        field is_protected: bool;
    "thalweg.leader.racks": List = Is(""), Any, Medium, ClusterWide, Used;
        "Racks whose replicas should lead, the first one preferably. Others lead only while none of those is in sync."
        field leader_racks: Vec<String>;
    "thalweg.mirror.origin": String = Is(""), Any, Low, ClusterWide, Used;
        "The id of the cluster whose topic this is a copy of, under a prefix. A link sets it, and uses it to avoid loops. \
         It is a mark in the topic's metadata, which AlterConfigs and `apply --prune` leave alone."
        field mirror_origin: String;
    "thalweg.retention.paused": Boolean = Is("false"), Any, Medium, ClusterWide, Used;
        "Whether `retention.ms` and `retention.bytes` delete nothing. A restore sets it, so that old records stay. \
         It is a mark in the topic's metadata, which only a request that names it changes."
        field retention_paused: bool;
    "thalweg.table.erase.ms": Long = Is("86400000"), AtLeast(0), Low, ClusterWide, Used;
        "Time after which the table's files are rewritten without the rows that were replaced or deleted."
        field table_erase_ms: i64;
    "thalweg.table.fields": String = Is(""), Any, Low, ClusterWide, Used;
        "The only fields and headers that the table has, separated by commas. `kafka.key` names the record's key. If \
         empty, it has all."
        field table_fields: String;
    "thalweg.table.mode": String = Is("none"), OneOf(&["none", "append", "upsert"]), Medium, ClusterWide, Used;
        "Whether the topic has an Iceberg table, with a row for each record (`append`) or for each key (`upsert`)."
        field table_mode: String;
    "thalweg.table.snapshot.retention.ms": Long = Is("21600000"), AtLeast(0), Low, ClusterWide, Used;
        "Time for which a snapshot of the table can still be read after the next one."
        field table_snapshot_retention_ms: i64;
    "thalweg.table.trust.registry": Boolean = Is("false"), Any, Low, ClusterWide, Used;
        "Whether the schema ids in records from another cluster mean the same in this cluster's registry. The table \
         otherwise decodes them only if their link mirrors `_schemas`."
        field table_trusts_registry: bool;
    "thalweg.table.values": String = Is("auto"), OneOf(&["auto", "schema", "bytes"]), Low, ClusterWide, Used;
        "Whether the table decodes values with the registry's schemas, or keeps their bytes. `auto` decodes them once \
         the subject `TOPIC-value` exists."
        field table_values: String;
    "thalweg.table.wait.ms": Long = Is("86400000"), AtLeast(0), Low, ClusterWide, Used;
        "Time for which retention and compaction spare the records that the table lacks, after it has last caught up."
        field table_wait_ms: i64;
    "thalweg.write.caching": Boolean = Is("false"), Any, Medium, ClusterWide, Used;
        "Whether a batch is acknowledged as soon as all replicas have it in memory. It is lost if most of them crash \
         before they have written it. Transactions and internal topics stay durable."
        defaults &[same("thalweg.write.caching")];
        field write_caching: bool;
    "unclean.leader.election.enable": Boolean = Is("false"), Any, Medium, ClusterWide, Used;
        "Whether a partition that lost the majority of its replicas recovers automatically from a surviving one. \
         Records held only by the lost replicas are lost."
        defaults &[same("unclean.leader.election.enable")];
        field unclean_elections: bool;
}
