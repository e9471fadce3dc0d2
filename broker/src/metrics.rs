//! Counters and gauges that every core writes and the admin thread renders. Atomics, never waited for.

use std::fmt::Write as _;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use thalweg_model::quota::Kind;

use crate::peer::Traffic;

/// Threads that count without sharing a cache line.
const STRIPES: usize = 64;

thread_local! {
    static STRIPE: usize = {
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        NEXT.fetch_add(1, Ordering::Relaxed) % STRIPES
    };
}

/// Only grows. Each core adds to a cache line of its own, and a reader sums them.
pub struct Counter(Box<[Stripe]>);

#[derive(Default)]
#[repr(align(64))]
struct Stripe(AtomicU64);

impl Default for Counter {
    fn default() -> Self {
        Self((0..STRIPES).map(|_| Stripe::default()).collect())
    }
}

/// A value as of now.
#[derive(Default)]
pub struct Gauge(AtomicU64);

impl Counter {
    pub fn get(&self) -> u64 {
        self.0.iter().map(|stripe| stripe.0.load(Ordering::Relaxed)).sum()
    }

    pub fn add(&self, count: u64) {
        if let Some(stripe) = STRIPE.with(|stripe| self.0.get(*stripe)) {
            stripe.0.fetch_add(count, Ordering::Relaxed);
        }
    }
}

impl Gauge {
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub fn set(&self, value: u64) {
        self.0.store(value, Ordering::Relaxed);
    }
}

#[derive(Default)]
pub struct CoreGauges {
    pub connections: Gauge,
    pub partitions: Gauge,
    pub leaders: Gauge,
    pub under_replicated: Gauge,
    pub under_min_isr: Gauge,
    pub refusing: Gauge,
    pub leaderless: Gauge,
    pub damaged: Gauge,
    pub disk_full: Gauge,
    pub dead_drives: Gauge,
    pub request_memory_bytes: Gauge,
    pub wal_used_bytes: Gauge,
    pub wal_gathered_bytes: Gauge,
    pub direct_append_bytes: Gauge,
    pub awake_groups: Gauge,
    pub compaction_passes: Gauge,
    pub compaction_read_bytes: Gauge,
    pub scrub_read_bytes: Gauge,
    pub compaction_written_bytes: Gauge,
    pub compaction_time_ms: Gauge,
    pub max_dirty_percent: Gauge,
    pub uncleanable_partitions: Gauge,
}

/// What quotas cost clients, by kind of quota, in the order of [`Kind::ALL`].
#[derive(Default)]
pub struct Throttled {
    requests: [Counter; 4],
    time_ms: [Counter; 4],
}

impl Throttled {
    pub fn add(&self, kind: Kind, time: Duration) {
        if let (Some(requests), Some(time_ms)) = (self.requests.get(kind as usize), self.time_ms.get(kind as usize)) {
            requests.add(1);
            time_ms.add(u64::try_from(time.as_millis()).unwrap_or(0));
        }
    }

    fn render(&self, text: &mut String) {
        let counters = [
            ("throttled_requests_total", "Requests of clients that were over a quota", &self.requests),
            ("throttled_milliseconds_total", "Time for which clients were throttled", &self.time_ms),
        ];
        for (name, help, counters) in counters {
            let _ = writeln!(text, "# HELP thalweg_{name} {help}.\n# TYPE thalweg_{name} counter");
            for (kind, counter) in Kind::ALL.iter().zip(counters) {
                let _ = writeln!(text, "thalweg_{name}{{quota=\"{}\"}} {}", kind.key(), counter.get());
            }
        }
    }
}

/// Everything `GET /metrics` shows.
pub struct Metrics {
    pub requests: Counter,
    pub request_bytes: Counter,
    pub produced_batches: Counter,
    pub produced_bytes: Counter,
    pub fetched_bytes: Counter,
    pub connections_opened: Counter,
    pub connections_refused: Counter,
    /// What clients asked for that no access rule allows them.
    pub requests_denied: Counter,
    pub connections_moved: Counter,
    pub migrations: Counter,
    /// Clients that proved by SASL who they are, again or for the first time, and those that could not.
    pub authentications: Counter,
    pub authentications_failed: Counter,
    /// Records that share groups gave up, in their dead-letter queues and not.
    pub dead_letters: Counter,
    pub dead_letters_failed: Counter,
    /// Callers on `thalweg.rpc.listener` that were turned away.
    pub peer_refused: Counter,
    pub throttled: Throttled,
    /// Closed because their address had too many of late.
    pub connections_throttled: Counter,
    /// Registered in the cluster, as all cores of this node know it.
    pub brokers: Gauge,
    /// Whether nobody leads the cluster's metadata, and how often they went on without their majority.
    pub metadata_leaderless: Gauge,
    pub metadata_recoveries: Gauge,
    pub metadata_lost_votes: Gauge,
    /// By other node.
    pub peers: Traffic,
    pub per_core: Vec<CoreGauges>,
}

impl Metrics {
    pub fn new(cores: usize) -> Self {
        Self {
            requests: Counter::default(),
            request_bytes: Counter::default(),
            produced_batches: Counter::default(),
            produced_bytes: Counter::default(),
            fetched_bytes: Counter::default(),
            connections_opened: Counter::default(),
            connections_refused: Counter::default(),
            requests_denied: Counter::default(),
            connections_moved: Counter::default(),
            migrations: Counter::default(),
            authentications: Counter::default(),
            authentications_failed: Counter::default(),
            dead_letters: Counter::default(),
            dead_letters_failed: Counter::default(),
            peer_refused: Counter::default(),
            throttled: Throttled::default(),
            connections_throttled: Counter::default(),
            brokers: Gauge::default(),
            metadata_leaderless: Gauge::default(),
            metadata_recoveries: Gauge::default(),
            metadata_lost_votes: Gauge::default(),
            peers: Traffic::default(),
            per_core: (0..cores).map(|_| CoreGauges::default()).collect(),
        }
    }

    /// Prometheus text format.
    pub fn render(&self) -> String {
        let mut text = String::new();
        let counters = [
            ("requests_total", "Requests received", &self.requests),
            ("request_bytes_total", "Bytes of requests received", &self.request_bytes),
            ("produced_batches_total", "Record batches accepted", &self.produced_batches),
            ("produced_bytes_total", "Bytes of record batches accepted", &self.produced_bytes),
            ("fetched_bytes_total", "Bytes of record batches sent to consumers", &self.fetched_bytes),
            ("connections_opened_total", "Connections accepted", &self.connections_opened),
            ("connections_refused_total", "Connections refused by a limit", &self.connections_refused),
            ("requests_denied_total", "Times that access rules denied what a client asked for", &self.requests_denied),
            (
                "connections_throttled_total",
                "Connections closed because they came faster than their address may",
                &self.connections_throttled,
            ),
            ("connections_moved_total", "Moves of connections to the core they ask", &self.connections_moved),
            ("migrations_total", "Migrations of replicas from a busy core to an idle one", &self.migrations),
            ("authentications_total", "Clients authenticated by SASL", &self.authentications),
            ("authentications_failed_total", "Clients that failed to authenticate", &self.authentications_failed),
            ("dead_letters_total", "Records written to dead-letter queues of share groups", &self.dead_letters),
            (
                "dead_letters_failed_total",
                "Records that share groups gave up and that could not be written to their dead-letter queues",
                &self.dead_letters_failed,
            ),
            (
                "peer_refused_total",
                "Connections of other nodes, or of strangers, that were refused",
                &self.peer_refused,
            ),
        ];
        for (name, help, counter) in counters {
            let value = counter.get();
            let _ =
                writeln!(text, "# HELP thalweg_{name} {help}.\n# TYPE thalweg_{name} counter\nthalweg_{name} {value}");
        }
        let of_cluster = [
            ("brokers", "Brokers registered in the cluster", &self.brokers),
            (
                "metadata_leaderless",
                "Whether nobody leads the cluster's metadata, as far as this node knows: nothing of them can be changed",
                &self.metadata_leaderless,
            ),
            (
                "metadata_recoveries",
                "Times that the cluster's metadata went on without most of the nodes that vote on them",
                &self.metadata_recoveries,
            ),
            (
                "metadata_lost_votes",
                "Nodes that lost their vote on the metadata with their data, and do not have it again yet",
                &self.metadata_lost_votes,
            ),
        ];
        for (name, help, gauge) in of_cluster {
            let value = gauge.get();
            let _ =
                writeln!(text, "# HELP thalweg_{name} {help}.\n# TYPE thalweg_{name} gauge\nthalweg_{name} {value}");
        }
        self.peers.render(&mut text);
        self.throttled.render(&mut text);
        type Read = fn(&CoreGauges) -> &Gauge;
        let counted: [(&str, &str, Read); 6] = [
            ("direct_append_bytes_total", "Bytes of batches written once, directly to their segments", |core| {
                &core.direct_append_bytes
            }),
            ("compaction_passes_total", "Passes over compacted partitions", |core| &core.compaction_passes),
            ("scrub_read_bytes_total", "Bytes of segments that were read only to check them", |core| {
                &core.scrub_read_bytes
            }),
            ("compaction_read_bytes_total", "Bytes of segments that compaction replaced", |core| {
                &core.compaction_read_bytes
            }),
            ("compaction_written_bytes_total", "Bytes of segments that compaction wrote", |core| {
                &core.compaction_written_bytes
            }),
            ("compaction_milliseconds_total", "Time in passes, waiting included", |core| &core.compaction_time_ms),
        ];
        let gauges: [(&str, &str, Read); 16] = [
            ("compaction_max_dirty_percent", "Largest dirty share of a compacted partition", |core| {
                &core.max_dirty_percent
            }),
            ("compaction_uncleanable_partitions", "Partitions too damaged to be compacted", |core| {
                &core.uncleanable_partitions
            }),
            ("connections", "Open connections", |core| &core.connections),
            ("partitions", "Partition replicas hosted", |core| &core.partitions),
            ("leaders", "Partitions led", |core| &core.leaders),
            ("under_replicated_partitions", "Partitions led of which not all replicas are in sync", |core| {
                &core.under_replicated
            }),
            (
                "under_min_isr_partitions",
                "Partitions led of which too few replicas are in sync for acks=all (min.insync.replicas)",
                |core| &core.under_min_isr,
            ),
            (
                "refusing_partitions",
                "Partitions led that refuse records with acks=all: too few replicas in sync, a full drive, or damage",
                |core| &core.refusing,
            ),
            (
                "leaderless_partitions",
                "Partitions of the whole cluster that nobody leads, as far as this node knows",
                |core| &core.leaderless,
            ),
            ("disk_full", "Whether there is too little room on a drive to take records", |core| &core.disk_full),
            ("dead_drives", "Directories of log.dirs that this node goes on without", |core| &core.dead_drives),
            (
                "damaged_partitions",
                "Replicas on this node with files that are missing or not what was written",
                |core| &core.damaged,
            ),
            ("request_memory_bytes", "Bytes of requests not yet answered", |core| &core.request_memory_bytes),
            ("wal_used_bytes", "Bytes of the write-ahead log that recovery would read", |core| &core.wal_used_bytes),
            ("wal_gathered_bytes", "Bytes waiting to be written to the write-ahead log", |core| {
                &core.wal_gathered_bytes
            }),
            ("raft_awake_groups", "Replicas that tick because something is under way or a member is missing", |core| {
                &core.awake_groups
            }),
        ];
        let kinds = counted.into_iter().map(|row| (row, "counter")).chain(gauges.into_iter().map(|row| (row, "gauge")));
        for ((name, help, read), kind) in kinds {
            let _ = writeln!(text, "# HELP thalweg_{name} {help}.\n# TYPE thalweg_{name} {kind}");
            for (core, values) in self.per_core.iter().enumerate() {
                let value = read(values).get();
                let _ = writeln!(text, "thalweg_{name}{{core=\"{core}\"}} {value}");
            }
        }
        text
    }
}
