//! Derives the settings of the storage and Raft crates from the broker's configuration.

use std::time::Duration;

use thalweg_model::config::{Config, Listener, TopicConfig};
use thalweg_model::limits::{
    BATCH_MAX_BYTES, COMMAND_MAX_BYTES, PEER_MESSAGE_ENTRIES_MAX, PEER_SNAPSHOT_OFFER_MAX_BYTES,
};
use thalweg_model::metadata::Endpoint;
use thalweg_raft::{MessageLimits, RaftConfig};
use thalweg_storage::log::LocalRetention;
use thalweg_storage::log::{CacheShare, CompactionBudget, LogConfig};
use thalweg_storage::store::{ScrubBudget, StoreConfig};
use thalweg_storage::wal::WalConfig;

/// The least size of a direct append on a drive without headroom.
const DIRECT_MIN_BYTES: usize = 30_000;

/// Ticks of Raft's clock without a leader before a follower stands for election.
const ELECTION_TICKS: usize = 10;
/// Ticks between a leader's heartbeats.
const HEARTBEAT_TICKS: usize = 2;

/// The tail cache, which keeps written records for readers, gets the memory budget divided by this.
const TAIL_CACHE_SHARE: usize = 4;

/// The pause after every few logs of a checkpoint, in which the drive serves the write-ahead log alone.
const CHECKPOINT_PAUSE: Duration = Duration::from_millis(3);

fn milliseconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// The memory of all cores for flushed entries and read windows.
pub const fn caches_bytes(config: &Config) -> usize {
    config.read_cache_bytes.saturating_add(config.memory_bytes / TAIL_CACHE_SHARE)
}

pub fn store_config(config: &Config, core: usize, cores: usize, cache_share: CacheShare) -> StoreConfig {
    StoreConfig {
        core,
        log_dirs: config.log_dirs.clone(),
        lost_dirs: config.lost_dirs.clone(),
        wal: WalConfig {
            dir: config.core_dir(core).join("wal"),
            file_size_bytes: config.wal_file_bytes,
            files_max: config.wal_files_max,
            writes_in_flight_max: config.wal_writes_in_flight,
            write_interval: config.wal_write_interval,
            block_size_max_bytes: config.wal_block_bytes,
        },
        has_wal_drive: config.wal_dir.is_some(),
        tail_cache_bytes: config.memory_bytes / TAIL_CACHE_SHARE / cores.max(1),
        read_cache_bytes: config.read_cache_bytes / cores.max(1),
        cache_share,
        open_files_max: config.file_shares().segments / cores.max(1),
        transfer_files_max: config.file_shares().segment_transfers / cores.max(1),
        log_config: log_config_unattached(config),
        flush_bytes: config.segment_flush_bytes,
        unflushed_bytes: config.unwritten_bytes_max_per_core(),
        checkpoint_pause: CHECKPOINT_PAUSE,
        direct_min_bytes: Some(config.segment_direct_min_bytes.unwrap_or(DIRECT_MIN_BYTES)).filter(|bytes| *bytes > 0),
        direct_follows_drive: config.segment_direct_min_bytes.is_none(),
        read_ahead_bytes: config.read_ahead_bytes,
        producer_id_expiration_ms: config.producer_id_expiration_ms(),
        producer_id_expiration_check_interval_ms: milliseconds(config.producer_id_expiration_check_interval),
        initial_task_delay_ms: milliseconds(config.log_initial_task_delay),
        retention_check_interval_ms: milliseconds(config.log_retention_check_interval),
        compaction: compaction_budget(config, cores),
        cores,
        ..StoreConfig::default()
    }
}

pub const fn scrub_budget(config: &Config) -> ScrubBudget {
    ScrubBudget { interval: config.scrub_interval, bytes_per_second_max: config.scrub_bytes_per_second_max }
}

/// One core's share of the `log.cleaner.*` budgets.
pub fn compaction_budget(config: &Config, cores: usize) -> CompactionBudget {
    let (cleaner, cores) = (&config.log_cleaner, cores.max(1));
    CompactionBudget {
        enabled: cleaner.enable,
        key_map_bytes: cleaner.dedupe_buffer_size / cores,
        node_key_map_bytes: cleaner.dedupe_buffer_size,
        key_map_load_factor: cleaner.io_buffer_load_factor,
        write_size_bytes: cleaner.io_buffer_size,
        bytes_per_second_max: cleaner.io_max_bytes_per_second,
        backoff_ms: u64::try_from(milliseconds(cleaner.backoff)).unwrap_or(0),
    }
}

/// The settings of a log whose topic is not known yet: no deletion and no compaction. The controller's log keeps these
/// settings, because it is truncated at its snapshots.
pub fn log_config_unattached(config: &Config) -> LogConfig {
    LogConfig { delete_enabled: false, compact_enabled: false, ..log_config(&config.topic_config_default()) }
}

const _: () = assert!(BATCH_MAX_BYTES <= thalweg_storage::wal::RECORD_LEN_MAX / 2);

/// Limits on a Raft message from a peer.
pub fn message_limits(config: &Config) -> MessageLimits {
    MessageLimits {
        entries_max: PEER_MESSAGE_ENTRIES_MAX,
        entry_size_max_bytes: config.peer_entry_max_bytes(),
        snapshot_size_max_bytes: PEER_SNAPSHOT_OFFER_MAX_BYTES,
    }
}

pub fn raft_config(config: &Config, core: usize) -> RaftConfig {
    // A random seed per start keeps nodes that start together from always calling elections at the same time.
    let seed = uuid::Uuid::new_v4().as_u64_pair().1 ^ core as u64;
    let entry_max_bytes = config.socket_request_max_bytes.max(COMMAND_MAX_BYTES);
    RaftConfig {
        election_ticks: ELECTION_TICKS,
        heartbeat_ticks: HEARTBEAT_TICKS,
        // Producers wait for the core's budget before they reach this limit, which would refuse them.
        uncommitted_size_max_bytes: config.unwritten_bytes_max_per_core() + entry_max_bytes,
        ..RaftConfig::new(config.node_id, seed)
    }
}

/// The endpoints that this broker registers: the advertised address of each listener.
pub fn endpoints(config: &Config) -> Vec<Endpoint> {
    let told = |listener: &Listener| {
        let advertised = config.advertised_listeners.iter().find(|told| told.name == listener.name);
        let Listener { name, address, .. } = advertised.unwrap_or(listener).clone();
        Endpoint { name, host: address.host, port: address.port }
    };
    config.listeners.iter().map(told).collect()
}

pub fn log_config(topic: &TopicConfig) -> LogConfig {
    let (ms, bytes) = topic.local_retention();
    LogConfig {
        segment_bytes: topic.segment_bytes,
        segment_ms: topic.segment_ms,
        segment_jitter_ms: topic.segment_jitter_ms,
        index_interval_bytes: topic.index_interval_bytes as u64,
        index_size_max_bytes: topic.segment_index_bytes as u64,
        retention_bytes: if topic.retention_paused { -1 } else { topic.retention_bytes },
        retention_ms: if topic.retention_paused { -1 } else { topic.retention_ms },
        local_retention: (topic.remote_storage_enable && !topic.remote_copy_disable)
            .then_some(LocalRetention { ms, bytes }),
        file_delete_delay_ms: topic.file_delete_delay_ms,
        delete_enabled: topic.cleanup_policy.delete,
        compact_enabled: topic.cleanup_policy.compact,
        compact_before: i64::MAX,
        hold: None,
        compacts_newest: false,
        has_bulk_appends: false,
        min_cleanable_dirty_ratio: topic.min_cleanable_dirty_ratio,
        min_compaction_lag_ms: topic.min_compaction_lag_ms,
        max_compaction_lag_ms: topic.max_compaction_lag_ms,
        delete_retention_ms: topic.delete_retention_ms,
        // The other half is for the write itself.
        write_delay_ms: topic.flush_ms / 2,
    }
}
