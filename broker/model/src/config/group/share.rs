//! The typed `group.share.`, `share.coordinator.` and `errors.deadletterqueue.` settings.

use crate::config::broker::ReplicationFactor;
use crate::config::layers::Overrides;

/// See `tables/share.rs`. A group's own settings take precedence over the `group.share.` keys.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShareSettings {
    /// `group.share.session.timeout.ms`
    pub session_timeout_ms: i32,
    /// `group.share.heartbeat.interval.ms`
    pub heartbeat_interval_ms: i32,
    /// `group.share.assignment.interval.ms`
    pub assignment_interval_ms: i32,
    /// `group.share.max.size`
    pub max_size: usize,
    /// `group.share.delivery.count.limit`
    pub delivery_count_limit: i32,
    /// `group.share.record.lock.duration.ms`
    pub record_lock_duration_ms: i32,
    /// `group.share.partition.max.record.locks`
    pub max_record_locks: i32,
    /// `group.share.max.share.sessions`
    pub max_share_sessions: usize,
    /// `errors.deadletterqueue.auto.create.topics.enable`
    pub creates_dead_letter_queues: bool,
    /// `errors.deadletterqueue.topic.name.prefix`
    pub dead_letter_queue_prefix: String,
    /// `share.coordinator.snapshot.update.records.per.snapshot`
    pub updates_per_snapshot: u32,
    /// `share.coordinator.cold.partition.snapshot.interval.ms`
    pub cold_snapshot_interval_ms: i32,
    /// `share.coordinator.state.topic.prune.interval.ms`
    pub prune_interval_ms: i32,
    /// `share.coordinator.state.topic.num.partitions`
    pub topic_num_partitions: usize,
    /// `share.coordinator.state.topic.replication.factor`
    pub topic_replication_factor: ReplicationFactor,
    /// `share.coordinator.state.topic.segment.bytes`
    pub topic_segment_bytes: u64,
    /// `share.coordinator.state.topic.min.isr`
    pub topic_min_isr: i64,
}

impl ShareSettings {
    /// The initial settings of `__share_group_state`, as in Kafka's
    /// `ShareCoordinatorService.shareGroupStateTopicConfigs`. Updates are deltas, so the topic must not be compacted.
    pub fn topic_configs(&self) -> Overrides {
        let settings = [
            ("cleanup.policy", "delete".to_owned()),
            ("compression.type", "uncompressed".to_owned()),
            ("min.insync.replicas", self.topic_min_isr.to_string()),
            ("retention.ms", "-1".to_owned()),
            ("segment.bytes", self.topic_segment_bytes.to_string()),
        ];
        settings.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
    }
}
