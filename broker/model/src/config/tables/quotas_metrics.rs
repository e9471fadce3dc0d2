//! Quotas, metrics and telemetry.

use super::reasons;
use crate::config::schema::Check::{Any, AtLeast};
use crate::config::schema::DefaultValue::{Is, Unset};
use crate::config::schema::Use::{NoEffect, Used};
use crate::config::schema::{ConfigKey, keys};

pub(super) const KEYS: &[ConfigKey] = keys! {
    "quota.window.num": Int = Is("11"), AtLeast(1), Low, ReadOnly, Used;
        "Samples kept for client quotas."
    "quota.window.size.seconds": Int = Is("1"), AtLeast(1), Low, ReadOnly, Used;
        "Length of one client quota sample."
    "client.quota.callback.class": Class = Unset, Any, Low, ReadOnly, NoEffect(reasons::PLUGIN);
        "Class that computes client quotas."
    "metric.reporters": List = Is("org.apache.kafka.common.metrics.JmxReporter"), Any, Low, ClusterWide, NoEffect(reasons::METRICS);
        "Classes that metrics are reported to."
    "metrics.num.samples": Int = Is("2"), AtLeast(1), Low, ReadOnly, NoEffect(reasons::METRICS);
        "Samples kept for each metric."
    "metrics.recording.level": String = Is("INFO"), Any, Low, ReadOnly, NoEffect(reasons::METRICS);
        "Level of detail of metrics."
    "metrics.sample.window.ms": Long = Is("30000"), AtLeast(1), Low, ReadOnly, NoEffect(reasons::METRICS);
        "Length of one metrics sample."
    "kafka.metrics.polling.interval.secs": Int = Is("10"), AtLeast(1), Low, ReadOnly, NoEffect(reasons::METRICS);
        "How often Kafka's own metrics reporters are polled."
    "kafka.metrics.reporters": List = Is(""), Any, Low, ReadOnly, NoEffect(reasons::METRICS);
        "Classes of Kafka's older metrics reporters."
    "telemetry.max.bytes": Int = Is("1048576"), AtLeast(1), Low, ReadOnly, Used;
        "Maximum size of one client telemetry push (KIP-714)."
};
