//! The typed `group.streams.` settings.

/// Kafka's only built-in task assignor.
pub const STICKY_ASSIGNOR: &str = "sticky";

/// See `tables/groups_modern.rs`. A group's own settings take precedence.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StreamsSettings {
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
    pub max_size: usize,
    /// `group.streams.assignors`
    pub assignors: Vec<String>,
    /// `group.streams.rack.aware.assignment.tags`
    pub rack_tags: Vec<String>,
    /// `group.streams.task.offset.interval.ms`
    pub task_offset_interval_ms: i32,
    /// `group.streams.acceptable.recovery.lag`
    pub acceptable_recovery_lag: i64,
}
