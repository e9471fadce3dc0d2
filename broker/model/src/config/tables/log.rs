//! Log location, retention and compaction. Most rows are the defaults of topic settings.

use super::reasons;
use crate::config::schema::Check::{Any, AtLeast, Fraction, OneOf};
use crate::config::schema::DefaultValue::{Differs, Is, Unset};
use crate::config::schema::Use::{NoEffect, Used};
use crate::config::schema::{ConfigKey, keys};

pub(super) const KEYS: &[ConfigKey] = keys! {
    "log.dirs": List = Differs { ours: Some("./thalweg-data"), kafka: None, why: reasons::WHY_DATA }, Any, High, ReadOnly, Used;
        "Comma-separated data directories, one per drive."
    "log.dir": List = Differs { ours: None, kafka: Some("/tmp/kafka-logs"), why: reasons::WHY_DATA }, Any, High, ReadOnly, Used;
        "A single data directory, used if `log.dirs` is unset."
    "cordoned.log.dirs": List = Is(""), Any, Medium, PerBroker, NoEffect(reasons::CORDON);
        "Data directories that accept no new partitions."
    "log.dir.failure.timeout.ms": Long = Is("30000"), AtLeast(1), Low, ReadOnly, NoEffect(reasons::DIR_FAILURE);
        "How long Kafka keeps running with a failed directory that it cannot report."
    "log.segment.bytes": Int = Is("1073741824"), AtLeast(1_048_576), High, ClusterWide, Used;
        "Size at which a segment is rolled."
    "log.roll.ms": Long = Unset, Any, High, ClusterWide, Used;
        "Age at which a segment is rolled even if it is not full."
    "log.roll.hours": Int = Is("168"), AtLeast(1), High, ReadOnly, Used;
        "Segment roll age in hours, used if `log.roll.ms` is unset."
    "log.roll.jitter.ms": Long = Unset, Any, High, ClusterWide, Used;
        "Maximum jitter subtracted from the roll age, so that partitions do not all roll at once."
    "log.roll.jitter.hours": Int = Is("0"), AtLeast(0), High, ReadOnly, Used;
        "Maximum roll jitter in hours, used if `log.roll.jitter.ms` is unset."
    "log.segment.delete.delay.ms": Long = Is("60000"), AtLeast(0), High, ClusterWide, Used;
        "Delay between removing a segment from the log and deleting its file."
    "log.retention.ms": Long = Unset, Any, High, ClusterWide, Used;
        "Age beyond which records may be deleted; -1 keeps them forever."
    "log.retention.minutes": Int = Unset, Any, High, ReadOnly, Used;
        "Retention time in minutes, used if `log.retention.ms` is unset."
    "log.retention.hours": Int = Is("168"), Any, High, ReadOnly, Used;
        "Retention time in hours, used if `log.retention.ms` and `log.retention.minutes` are unset."
    "log.retention.bytes": Long = Is("-1"), Any, High, ClusterWide, Used;
        "Size of a partition beyond which its oldest segments are deleted; -1 is no limit."
    "log.retention.check.interval.ms": Long = Is("300000"), AtLeast(1), Medium, ReadOnly, Used;
        "Interval between checks for segments that retention can delete."
    "log.cleanup.policy": List = Is("delete"), OneOf(&["compact", "delete"]), Medium, ClusterWide, Used;
        "`delete` drops old segments; `compact` keeps the last record of each key. They can be combined."
    "log.cleaner.enable": Boolean = Is("true"), Any, Medium, ReadOnly, Used;
        "Whether log compaction runs."
    "log.cleaner.threads": Int = Is("1"), AtLeast(0), Medium, ClusterWide, NoEffect(reasons::CLEANER);
        "Threads of the log cleaner."
    "log.cleaner.backoff.ms": Long = Is("15000"), AtLeast(0), Medium, ClusterWide, Used;
        "Interval at which each core checks for logs to compact."
    "log.cleaner.dedupe.buffer.size": Long = Is("134217728"), Any, Medium, ClusterWide, Used;
        "Memory for compaction's key maps, which the compacting cores share. A partition whose keys exceed its \
         map needs several passes. If unset, it is at most a sixteenth of the memory available to the \
         process."
    "log.cleaner.io.buffer.size": Int = Is("524288"), AtLeast(0), Medium, ClusterWide, Used;
        "Memory for compaction's write buffers, divided among the cores."
    "log.cleaner.io.buffer.load.factor": Double = Is("0.9"), Any, Medium, ClusterWide, Used;
        "Maximum load factor of compaction's key map."
    "log.cleaner.io.max.bytes.per.second": Double = Is("1.7976931348623157E308"), Any, Medium, ClusterWide, Used;
        "Maximum bytes per second that compaction reads and writes, across all cores."
    "log.cleaner.delete.retention.ms": Long = Is("86400000"), AtLeast(0), Medium, ClusterWide, Used;
        "How long tombstones of compacted topics stay readable."
    "log.cleaner.min.cleanable.ratio": Double = Is("0.5"), Fraction(0.0, 1.0), Medium, ClusterWide, Used;
        "Fraction of a log that must be dirty before it is compacted."
    "log.cleaner.min.compaction.lag.ms": Long = Is("0"), AtLeast(0), Medium, ClusterWide, Used;
        "Minimum age of a record before compaction may remove it."
    "log.cleaner.max.compaction.lag.ms": Long = Is("9223372036854775807"), AtLeast(1), Medium, ClusterWide, Used;
        "Age at which a record becomes due for compaction, regardless of the dirty ratio."
    "log.index.interval.bytes": Int = Is("4096"), AtLeast(0), Medium, ClusterWide, Used;
        "Bytes of log between two entries of the offset index."
    "log.index.size.max.bytes": Int = Is("10485760"), AtLeast(4), Medium, ClusterWide, Used;
        "Index size at which a segment is rolled."
    "log.preallocate": Boolean = Is("false"), Any, Medium, ClusterWide, NoEffect(reasons::PREALLOCATE);
        "Whether segment files are preallocated."
    "log.flush.interval.messages": Long = Differs { ours: Some("1"), kafka: Some("9223372036854775807"), why: reasons::WHY_DURABLE }, AtLeast(1), High, ClusterWide, Used;
        "Default of `flush.messages`."
    "log.flush.interval.ms": Long = Unset, Any, High, ClusterWide, Used;
        "Default of `flush.ms`."
    "log.flush.scheduler.interval.ms": Long = Is("9223372036854775807"), Any, High, ReadOnly, Used;
        "Fallback for `log.flush.interval.ms`."
    "log.flush.offset.checkpoint.interval.ms": Int = Is("60000"), AtLeast(0), High, ReadOnly, NoEffect(reasons::CHECKPOINT);
        "How often Kafka writes its recovery points."
    "log.flush.start.offset.checkpoint.interval.ms": Int = Is("60000"), AtLeast(0), High, ReadOnly, NoEffect(reasons::CHECKPOINT);
        "How often Kafka writes its log start offsets."
    "log.message.timestamp.type": String = Is("CreateTime"), OneOf(&["CreateTime", "LogAppendTime"]), Medium, ClusterWide, Used;
        "Whether records carry the producer's timestamp or the time of the append."
    "log.message.timestamp.before.max.ms": Long = Is("9223372036854775807"), AtLeast(0), Medium, ClusterWide, Used;
        "How far a record's timestamp may lie in the past."
    "log.message.timestamp.after.max.ms": Long = Is("3600000"), AtLeast(0), Medium, ClusterWide, Used;
        "How far a record's timestamp may lie in the future."
    "num.recovery.threads.per.data.dir": Int = Is("2"), AtLeast(1), High, ClusterWide, NoEffect(reasons::RECOVERY);
        "Threads per directory that recover logs at start and flush them at stop."
};
