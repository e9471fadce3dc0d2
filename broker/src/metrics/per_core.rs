//! The table of the metrics that housekeeping reads from each core's state: name, type, source and help.

use std::fmt::Write as _;

use thalweg_model::CoreId;

use super::{Counter, Gauge, write_header};
use crate::cores::Core;

macro_rules! core_metrics {
    (|$core:ident| { $($prelude:tt)* } $($name:ident: $kind:ident = $value:expr, $help:literal;)*) => {
        /// The last sample of one core.
        #[derive(Default)]
        pub struct CoreMetrics {
            $(#[doc = $help] pub $name: Gauge,)*
        }

        impl CoreMetrics {
            pub(crate) fn sample(&self, $core: &Core) {
                $($prelude)*
                $(self.$name.set($value as u64);)*
            }

            pub(super) fn render(cores: &[Self], text: &mut String) {$(
                write_header(text, stringify!($name), $help, $kind::TYPE);
                for (core, sample) in cores.iter().enumerate() {
                    let _ = writeln!(text, "thalweg_{}{{core=\"{core}\"}} {}", stringify!($name), sample.$name.get());
                }
            )*}
        }
    };
}

core_metrics! {
    |core| {
        let led = core.count_led();
        let compaction = core.store.compaction_stats();
    }
    direct_append_bytes_total: Counter = core.store.direct_bytes(),
        "Bytes of batches written once, directly to their segments";
    scrub_read_bytes_total: Counter = core.store.scrubbed_bytes(),
        "Bytes of segments that were read only to check them";
    compaction_passes_total: Counter = compaction.passes,
        "Passes over compacted partitions";
    compaction_read_bytes_total: Counter = compaction.read_bytes,
        "Bytes of segments that compaction replaced";
    compaction_written_bytes_total: Counter = compaction.written_bytes,
        "Bytes of segments that compaction wrote";
    compaction_milliseconds_total: Counter = compaction.time.as_millis(),
        "Time in passes, waiting included";
    compaction_max_dirty_percent: Gauge = compaction.max_dirty_ratio * 100.0,
        "Largest dirty share of a compacted partition";
    compaction_uncleanable_partitions: Gauge = compaction.uncleanable_logs,
        "Partitions too damaged to be compacted";
    connections: Gauge = core.clients.connections.count(),
        "Open connections";
    partitions: Gauge = core.replicas.partitions.borrow().len(),
        "Partition replicas hosted";
    leaders: Gauge = led.partitions,
        "Partitions led";
    under_replicated_partitions: Gauge = led.under_replicated,
        "Partitions led with a replica out of sync";
    under_min_isr_partitions: Gauge = led.under_min_isr,
        "Partitions led with fewer replicas in sync than min.insync.replicas";
    refusing_partitions: Gauge = led.refusing,
        "Partitions led that refuse records with acks=all: too few replicas in sync, a full drive, or damage";
    leaderless_partitions: Gauge = core.count_leaderless(),
        "Partitions of the whole cluster for which this node knows no leader";
    disk_full: Gauge = core.store.is_disk_full(),
        "1 if a drive has too little space for more records";
    dead_drives: Gauge = if core.id == CoreId::FIRST { core.shared.config.lost_dirs.len() } else { 0 },
        "Directories of log.dirs that are offline";
    damaged_partitions: Gauge = core.store.damaged().len(),
        "Replicas with missing or corrupt files";
    request_memory_bytes: Gauge = core.budgets.request_bytes(),
        "Bytes of requests in flight";
    wal_used_bytes: Gauge = core.store.wal().used_bytes(),
        "Bytes of the write-ahead log that recovery would read";
    wal_gathered_bytes: Gauge = core.store.wal().gathered_bytes(),
        "Bytes waiting to be written to the write-ahead log";
    raft_awake_groups: Gauge = core.replicas.raft.borrow().awake(),
        "Raft groups that tick because they have work in flight or a missing member";
}
