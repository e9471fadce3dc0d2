//! The topic settings of a partition's log, named as in Kafka with the unit last.

/// The settings of one topic. `PartitionLog::set_config` can replace them at any time.
#[derive(Clone, PartialEq, Debug)]
pub struct LogConfig {
    /// `segment.bytes`
    pub segment_bytes: u64,
    /// `segment.ms`
    pub segment_ms: i64,
    /// The jitter drawn from `segment.jitter.ms`. The caller draws it, because this crate uses no randomness.
    pub segment_jitter_ms: i64,
    /// `index.interval.bytes`
    pub index_interval_bytes: u64,
    /// `segment.index.bytes`
    pub index_size_max_bytes: u64,
    /// `retention.bytes`; negative for no limit.
    pub retention_bytes: i64,
    /// `retention.ms`; negative for no limit.
    pub retention_ms: i64,
    /// `None` unless the topic is tiered.
    pub local_retention: Option<LocalRetention>,
    /// `file.delete.delay.ms`
    pub file_delete_delay_ms: i64,
    /// `cleanup.policy` contains `delete`.
    pub delete_enabled: bool,
    /// `cleanup.policy` contains `compact`.
    pub compact_enabled: bool,
    /// Compaction leaves the segments alone that end after this offset. A mirror may still be rewound to it.
    pub compact_before: i64,
    /// Records that a reader has yet to get.
    pub hold: Option<ReaderHold>,
    /// The newest segment is sealed and compacted once `max.compaction.lag.ms` has passed for it. Replicas roll at
    /// different offsets, so one of them could otherwise keep a value for ever that the others have erased.
    pub compacts_newest: bool,
    /// Batches arrive many at a time, as a mirror's do. The first of them then already gather for a direct append.
    pub has_bulk_appends: bool,
    /// `min.cleanable.dirty.ratio`
    pub min_cleanable_dirty_ratio: f64,
    /// `min.compaction.lag.ms`
    pub min_compaction_lag_ms: i64,
    /// `max.compaction.lag.ms`
    pub max_compaction_lag_ms: i64,
    /// `delete.retention.ms`
    pub delete_retention_ms: i64,
    /// The longest time for which write caching defers the write of an entry.
    pub write_delay_ms: i64,
}

/// `local.retention.ms` and `local.retention.bytes`; negative for no limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LocalRetention {
    pub ms: i64,
    pub bytes: i64,
}

/// Retention and compaction leave the segments alone that end after an offset, until a date. A full drive overrules it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReaderHold {
    pub offset: i64,
    pub until_ms: i64,
}

impl Default for LogConfig {
    /// Kafka's defaults.
    fn default() -> Self {
        Self {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * 3_600_000,
            segment_jitter_ms: 0,
            index_interval_bytes: 4096,
            index_size_max_bytes: 10 << 20,
            retention_bytes: -1,
            retention_ms: 7 * 24 * 3_600_000,
            local_retention: None,
            file_delete_delay_ms: 60_000,
            delete_enabled: true,
            compact_enabled: false,
            compact_before: i64::MAX,
            hold: None,
            compacts_newest: false,
            has_bulk_appends: false,
            min_cleanable_dirty_ratio: 0.5,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: i64::MAX,
            delete_retention_ms: 24 * 3_600_000,
            write_delay_ms: 0,
        }
    }
}

impl LogConfig {
    /// `segment.ms`, capped by `max.compaction.lag.ms` on compacted topics because only sealed segments are compacted
    /// (`LogConfig.maxSegmentMs`).
    pub(super) fn segment_age_max_ms(&self) -> i64 {
        let lag_ms = if self.compact_enabled { self.max_compaction_lag_ms } else { i64::MAX };
        self.segment_ms.min(lag_ms)
    }

    /// Entries that an offset index may hold (`AbstractIndex.maxEntries`).
    pub(super) fn offset_index_entries_max(&self) -> u64 {
        self.index_size_max_bytes / 8
    }

    /// Entries that a time index may hold: one less than fit, since sealing a segment adds one (`TimeIndex.isFull`).
    pub(super) fn time_index_entries_max(&self) -> u64 {
        (self.index_size_max_bytes / 12).saturating_sub(1)
    }
}
