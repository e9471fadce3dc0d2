//! Per-group settings (KIP-848, KIP-932, KIP-1071): all of Kafka's `GroupConfig`, and Thalweg's own.

use super::reasons;
use crate::config::schema::Check::{Any, AtLeast, Fraction, OneOf};
use crate::config::schema::DefaultValue::{Is, Unset};
use crate::config::schema::Use::{NoEffect, Used};
use crate::config::schema::{ConfigKey, keys};

/// The prefix that turns a group key into its broker key.
const BROKER_PREFIX: &str = "group.";

pub const GROUP_KEYS: &[ConfigKey] = keys! {
    "consumer.session.timeout.ms": Int = Is("45000"), AtLeast(1), Medium, ClusterWide, Used;
        "Time without a heartbeat after which a member is removed from the group."
    "consumer.heartbeat.interval.ms": Int = Is("5000"), AtLeast(1), Medium, ClusterWide, Used;
        "Heartbeat interval given to members."
    "consumer.assignment.interval.ms": Int = Is("1000"), AtLeast(0), Medium, ClusterWide, Used;
        "Minimum time between two target assignments."
    "consumer.assignor.offload.enable": Boolean = Is("true"), Any, Medium, ClusterWide, NoEffect(reasons::OFFLOAD);
        "Compute assignments on another thread."
    "errors.deadletterqueue.topic.name": String = Is(""), Any, Medium, ClusterWide, Used;
        "Dead-letter topic for a share group's undeliverable records; empty for none."
    "errors.deadletterqueue.copy.record.enable": Boolean = Is("false"), Any, Medium, ClusterWide, Used;
        "Whether a dead letter includes the key and value of the undeliverable record."
    "share.session.timeout.ms": Int = Is("45000"), AtLeast(1), Medium, ClusterWide, Used;
        "Time without a heartbeat after which a member is removed from the share group."
    "share.heartbeat.interval.ms": Int = Is("5000"), AtLeast(1), Medium, ClusterWide, Used;
        "Heartbeat interval given to members."
    "share.assignment.interval.ms": Int = Is("1000"), AtLeast(0), Medium, ClusterWide, Used;
        "Minimum time between two target assignments."
    "share.assignor.offload.enable": Boolean = Is("true"), Any, Medium, ClusterWide, NoEffect(reasons::OFFLOAD);
        "Compute assignments on another thread."
    "share.record.lock.duration.ms": Int = Is("30000"), AtLeast(1_000), Medium, ClusterWide, Used;
        "How long a delivered record stays locked for the member that acquired it."
    "share.delivery.count.limit": Int = Is("5"), AtLeast(2), Medium, ClusterWide, Used;
        "Maximum delivery attempts per record."
    "share.partition.max.record.locks": Int = Is("2000"), AtLeast(100), Medium, ClusterWide, Used;
        "Maximum in-flight records per share-partition."
    "share.auto.offset.reset": String = Is("latest"), Any, Medium, ClusterWide, Used;
        "Initial offset of a share group: `earliest`, `latest`, or `by_duration:` followed by an ISO 8601 duration."
    "share.isolation.level": String = Is("read_uncommitted"), OneOf(&["read_committed", "read_uncommitted"]), Medium, ClusterWide, Used;
        "Whether records of open and aborted transactions are delivered."
    "share.renew.acknowledge.enable": Boolean = Is("true"), Any, Medium, ClusterWide, Used;
        "Whether members may renew a record's acquisition lock."
    "streams.session.timeout.ms": Int = Is("45000"), AtLeast(1), Medium, ClusterWide, Used;
        "Time without a heartbeat after which a member is removed from the streams group."
    "streams.heartbeat.interval.ms": Int = Is("5000"), AtLeast(1), Medium, ClusterWide, Used;
        "Heartbeat interval given to members."
    "streams.assignment.interval.ms": Int = Is("1000"), AtLeast(0), Medium, ClusterWide, Used;
        "Minimum time between two target assignments."
    "streams.assignor.offload.enable": Boolean = Is("true"), Any, Medium, ClusterWide, NoEffect(reasons::OFFLOAD);
        "Compute assignments on another thread."
    "streams.initial.rebalance.delay.ms": Int = Is("3000"), AtLeast(0), Medium, ClusterWide, Used;
        "How long a new streams group waits for more members."
    "streams.num.standby.replicas": Int = Is("0"), AtLeast(0), Medium, ClusterWide, Used;
        "Standby tasks per task."
    "streams.assignor.name": String = Unset, Any, Medium, ClusterWide, Used;
        "Assignor of the group: one of `group.streams.assignors`."
    "streams.rack.aware.assignment.tags": List = Is(""), Any, Low, ClusterWide, Used;
        "Client tags over which a task and its standbys are spread."
    "streams.acceptable.recovery.lag": Long = Is("10000"), AtLeast(0), Medium, ClusterWide, Used;
        "Maximum lag, in records, at which a task's state counts as caught up. The value is sent to members; \
         assignment does not wait for it."
    "streams.num.warmup.replicas": Int = Is("2"), AtLeast(0), Medium, ClusterWide, NoEffect(reasons::WARMUP);
        "Maximum number of tasks that warm up on another member at once before they move."
    "streams.task.offset.interval.ms": Int = Is("60000"), AtLeast(1), Medium, ClusterWide, Used;
        "How often members report their task offsets."
    "thalweg.deadletterqueue.copy.headers.enable": Boolean = Is("false"), Any, Medium, ClusterWide, Used;
        "Whether a dead letter that copies its record keeps the record's own headers too."
    "thalweg.share.redelivery.delay.ms": Int = Is("0"), AtLeast(0), Medium, ClusterWide, Used;
        "How long a share group's record waits after its first failed delivery; 0 delivers it again at once."
    "thalweg.share.redelivery.delay.factor": Double = Is("2.0"), Fraction(1.0, 100.0), Medium, ClusterWide, Used;
        "Factor by which each further failed delivery multiplies the delay."
    "thalweg.share.redelivery.delay.max.ms": Int = Is("300000"), AtLeast(0), Medium, ClusterWide, Used;
        "Longest delay of a redelivery, unless the first delay is longer."
    "thalweg.share.redelivery.delay.jitter": Double = Is("0.2"), Fraction(0.0, 1.0), Low, ClusterWide, Used;
        "Largest fraction by which a delay is lengthened, so that records that failed together return apart."
};

/// The row of a group's key.
pub fn group_key(name: &str) -> Option<&'static ConfigKey> {
    GROUP_KEYS.iter().find(|key| key.name == name)
}

/// The broker keys that give a group setting its default and its bounds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct GroupSynonyms {
    pub default: Option<&'static str>,
    pub min: Option<&'static str>,
    pub max: Option<&'static str>,
}

/// `consumer.x` maps to `group.consumer.x`, and to `group.consumer.min.x` and `group.consumer.max.x` if they exist. The
/// bound of `streams.num.x` is `group.streams.max.x`.
pub fn group_synonyms(name: &str) -> GroupSynonyms {
    let (kind, rest) = name.split_once('.').unwrap_or((name, ""));
    let broker = |rest: &str| super::broker_key(&format!("{BROKER_PREFIX}{kind}.{rest}")).map(|key| key.name);
    let bounded = rest.strip_prefix("num.").unwrap_or(rest);
    let bound = |which: &str| broker(&format!("{which}.{bounded}"));
    GroupSynonyms { default: broker(rest), min: bound("min"), max: bound("max") }
}
