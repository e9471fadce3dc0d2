//! The periodic work of a core.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use thalweg_cluster::controller::publish;
use thalweg_model::CoreId;
use thalweg_model::limits::HOUSEKEEPING_INTERVAL;
use thalweg_model::state_memory::StateMemory;
use thalweg_reactor::{spawn, unblock};
use thalweg_replica::replication;

use super::open_files::FileShortage;
use crate::cores::Core;
use crate::cores::loans::Loans;

/// The minimum interval between warnings about exhausted state memory.
const REFUSALS_TOLD_INTERVAL: Duration = Duration::from_secs(60);

/// The interval at which a core passes its tallies to the node's accounts.
const HANDOVER_INTERVAL: Duration = Duration::from_secs(4);

/// The number of requests rejected for lack of state memory as of the last warning, and its time.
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
            "requests were rejected because the memory for client state is full: check \
             thalweg_state_memory_bytes in /metrics, or raise thalweg.state.memory.bytes"
        );
        (self.told, self.last) = (count, Some(now));
    }
}

pub(super) async fn run_housekeeping(core: Core) {
    core.watch_deadlines();
    let mut refusals = Refusals::default();
    let mut file_shortage = FileShortage::default();
    let mut loans = Loans::new(&core);
    let mut handed_over_at = Instant::now();
    loop {
        thalweg_reactor::sleep(HOUSEKEEPING_INTERVAL).await;
        let idle_max = core.shared.config.connections_max_idle;
        let frame_max = core.shared.config.request_receive_max;
        core.clients.connections.reap(Instant::now(), idle_max, frame_max);
        core.peers.reap(Instant::now());
        loans.renew(&core);
        core.clients.fetch_sessions.borrow_mut().give_way(Instant::now());
        core.clients.share_sessions.borrow_mut().give_way(Instant::now());
        if core.id == CoreId::FIRST {
            core.shared.quotas.forget_idle(core.shared.quotas.now());
        }
        if replication::reconcile::is_pending(&core) {
            core.view.adopted.raise();
        }
        replication::tick(&core).await;
        core.budgets.counted.borrow_mut().recount(&core);
        if core.id == CoreId::FIRST {
            file_shortage.review(&core.shared, Instant::now());
            refusals.tell(&core.shared.state_memory, Instant::now());
            core.shared.report_ignored_settings(&core.config());
        }
        if handed_over_at.elapsed() >= HANDOVER_INTERVAL {
            handed_over_at = Instant::now();
            core.clients.tallies.hand_over();
            review_clients(&core);
        }
        core.stock_producer_ids();
        // The controller's leader caches the result for later requests.
        let _ = publish::look_at_quorum(&core);
        core.recorder.forget_deleted(&core.image());
        if let Some(health) = core.shared.storage_health.get(core.id.0) {
            health.is_full.store(core.store.is_disk_full(), Ordering::Relaxed);
            health.damaged_replicas.store(core.store.damaged().len(), Ordering::Relaxed);
        }
    }
}

/// Without scrapes, nothing else would let go of closed connections.
fn review_clients(core: &Core) {
    if core.id == CoreId::FIRST && core.shared.metrics.clients.has_arrivals() {
        let shared = Arc::clone(&core.shared);
        let clients_max = core.config().monitoring.clients_max;
        spawn(unblock(move || shared.metrics.clients.review(clients_max))).detach();
    }
}
