//! Streams group settings: broker defaults and per-group overrides.

use thalweg_protocol::StrBytes;

use crate::Now;
use crate::group::consumer::Cluster;
use crate::group::shard::GroupShard;

/// The names of the assignor's settings in Kafka's records.
pub(crate) const STANDBY_REPLICAS: &str = "num.standby.replicas";
pub(crate) const RACK_TAGS: &str = "rack.aware.assignment.tags";

/// The settings, with Kafka's defaults. A group's own settings override the broker's.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StreamsConfig {
    /// `group.streams.session.timeout.ms`
    pub session_timeout_ms: i32,
    /// `group.streams.heartbeat.interval.ms`
    pub heartbeat_interval_ms: i32,
    /// `group.streams.assignment.interval.ms`
    pub assignment_interval_ms: i32,
    /// `group.streams.initial.rebalance.delay.ms`
    pub initial_rebalance_delay_ms: i32,
    /// `group.streams.num.standby.replicas`
    pub num_standby_replicas: i32,
    /// `group.streams.max.size`
    pub group_size_max: usize,
    /// `group.streams.rack.aware.assignment.tags`: keys of client tags, the most important first
    pub rack_tags: Vec<String>,
    /// `group.streams.task.offset.interval.ms`
    pub task_offset_interval_ms: i32,
    /// `group.streams.acceptable.recovery.lag`
    pub acceptable_recovery_lag: i64,
}

impl Default for StreamsConfig {
    fn default() -> Self {
        Self {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            assignment_interval_ms: 1_000,
            initial_rebalance_delay_ms: 3_000,
            num_standby_replicas: 0,
            group_size_max: i32::MAX as usize,
            rack_tags: Vec::new(),
            task_offset_interval_ms: 60_000,
            acceptable_recovery_lag: 10_000,
        }
    }
}

impl StreamsConfig {
    /// The assignor's settings, as stored in the group's epoch record.
    pub(crate) fn assignment_configs(&self) -> Vec<(StrBytes, StrBytes)> {
        let mut told = vec![(STANDBY_REPLICAS, self.num_standby_replicas.to_string())];
        if !self.rack_tags.is_empty() {
            told.push((RACK_TAGS, self.rack_tags.join(",")));
        }
        told.into_iter().map(|(key, value)| (StrBytes::from_static_str(key), StrBytes::from_string(value))).collect()
    }
}

/// The inputs of a request other than the group.
#[derive(Clone, Debug)]
pub(crate) struct Terms {
    pub(crate) cluster: Cluster,
    pub(crate) now: Now,
    pub(crate) config: StreamsConfig,
}

impl GroupShard {
    pub(crate) fn streams_terms(&self, group: &str) -> Terms {
        let cluster = self.cx.cluster.clone();
        let broker = &self.cx.config.streams;
        let tags = cluster.group_text(group, "streams.rack.aware.assignment.tags").map(tags);
        let own = |key: &str, default: i32| cluster.group_number(group, key).unwrap_or(default);
        let config = StreamsConfig {
            session_timeout_ms: own("streams.session.timeout.ms", broker.session_timeout_ms),
            heartbeat_interval_ms: own("streams.heartbeat.interval.ms", broker.heartbeat_interval_ms),
            assignment_interval_ms: own("streams.assignment.interval.ms", broker.assignment_interval_ms),
            initial_rebalance_delay_ms: own("streams.initial.rebalance.delay.ms", broker.initial_rebalance_delay_ms),
            num_standby_replicas: own("streams.num.standby.replicas", broker.num_standby_replicas),
            group_size_max: broker.group_size_max,
            rack_tags: tags.unwrap_or_else(|| broker.rack_tags.clone()),
            task_offset_interval_ms: own("streams.task.offset.interval.ms", broker.task_offset_interval_ms),
            acceptable_recovery_lag: cluster
                .group_number(group, "streams.acceptable.recovery.lag")
                .unwrap_or(broker.acceptable_recovery_lag),
        };
        Terms { now: self.cx.now, config, cluster }
    }
}

/// Parses a comma-separated list.
fn tags(list: &str) -> Vec<String> {
    list.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect()
}
