//! The periodic work of a core.

use std::rc::Rc;
use std::time::{Duration, Instant};

use thalweg_model::CoreId;
use thalweg_model::limits::HOUSEKEEPING_INTERVAL;
use thalweg_model::state_memory::StateMemory;

use super::Core;

/// How often operators are told that clients are refused for want of memory.
const REFUSALS_TOLD_INTERVAL: Duration = Duration::from_secs(60);

/// Requests that were refused as there is no memory to remember more, as far as the log tells.
#[derive(Default)]
struct Refusals {
    told: u64,
    last: Option<Instant>,
}

impl Refusals {
    fn tell(&mut self, memory: &StateMemory, now: Instant) {
        let count = memory.refusals();
        let is_soon = self.last.is_some_and(|last| now.duration_since(last) < REFUSALS_TOLD_INTERVAL);
        if count == self.told || is_soon {
            return;
        }
        tracing::warn!(
            refused = count - self.told,
            "clients were refused, as what they have this node remember takes all the memory that there is for it: see \
             thalweg_state_memory_bytes in /metrics, and thalweg.state.memory.bytes"
        );
        (self.told, self.last) = (count, Some(now));
    }
}

impl Core {
    pub(super) async fn run_housekeeping(self: Rc<Self>) {
        self.watch_deadlines();
        let mut refusals = Refusals::default();
        loop {
            thalweg_reactor::sleep(HOUSEKEEPING_INTERVAL).await;
            let idle_max = self.shared.config.connections_max_idle;
            let frame_max = self.shared.config.request_receive_max;
            // Kafka leaves those who do not read as long as those who do not speak. Here they may have what others need.
            let unread_max = if self.fetch_memory.is_short() { frame_max.min(idle_max) } else { idle_max };
            self.connections.reap(Instant::now(), idle_max, frame_max, unread_max);
            self.peers.reap(Instant::now());
            self.drop_idle_shipments();
            if self.id == CoreId::FIRST {
                self.shared.quotas.forget_idle(self.shared.quotas.now());
            }
            self.try_for_room();
            self.count_state();
            if self.id == CoreId::FIRST {
                refusals.tell(&self.shared.state_memory, Instant::now());
            }
            self.tell_groups_the_date();
            self.stock_producer_ids();
            self.refresh_all_in_sync();
            // Kept by the controller, on the group's leader, for whoever asks.
            let _ = self.look_at_quorum();
            self.report();
        }
    }

    /// Copies this core's figures to where the admin thread reads them.
    fn report(&self) {
        let Some(gauges) = self.shared.metrics.per_core.get(self.id.0) else { return };
        gauges.connections.set(self.connections.count() as u64);
        gauges.partitions.set(self.partitions.borrow().len() as u64);
        let led = self.count_led();
        gauges.leaders.set(led.partitions);
        gauges.under_replicated.set(led.under_replicated);
        gauges.refusing.set(led.refusing);
        gauges.under_min_isr.set(led.under_min_isr);
        gauges.leaderless.set(self.count_leaderless());
        let tells_of_drives = self.id == CoreId::FIRST;
        gauges.dead_drives.set(if tells_of_drives { self.shared.config.lost_dirs.len() as u64 } else { 0 });
        gauges.disk_full.set(u64::from(self.store.is_disk_full()));
        gauges.damaged.set(self.store.damaged().len() as u64);
        let request_memory = [
            &self.strangers_memory,
            &self.small_request_memory,
            &self.request_memory,
            &self.large_request_memory,
            &self.decoded_memory,
            &self.waiting_memory,
        ];
        let request_memory_bytes: usize = request_memory.iter().map(|budget| budget.used_bytes()).sum();
        gauges.request_memory_bytes.set(request_memory_bytes as u64);
        gauges.wal_used_bytes.set(self.store.wal().used_bytes());
        gauges.awake_groups.set(self.raft.borrow().awake() as u64);
        gauges.wal_gathered_bytes.set(self.store.wal().gathered_bytes() as u64);
        gauges.direct_append_bytes.set(self.store.direct_bytes());
        gauges.scrub_read_bytes.set(self.store.scrubbed_bytes());
        let compaction = self.store.compaction_stats();
        gauges.compaction_passes.set(compaction.passes);
        gauges.compaction_read_bytes.set(compaction.read_bytes);
        gauges.compaction_written_bytes.set(compaction.written_bytes);
        gauges.compaction_time_ms.set(u64::try_from(compaction.time.as_millis()).unwrap_or(u64::MAX));
        // Gauges are whole numbers.
        #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a percentage")]
        gauges.max_dirty_percent.set((compaction.max_dirty_ratio * 100.0) as u64);
        gauges.uncleanable_partitions.set(compaction.uncleanable_logs);
    }
}
