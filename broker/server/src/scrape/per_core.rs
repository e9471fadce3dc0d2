//! The sample of one core: its counters, storage, memory and connections.

use std::sync::Arc;

use thalweg_cluster::controller::GROUP;
use thalweg_model::CoreId;
use thalweg_model::config::Config;
use thalweg_model::config::monitoring::Detail;
use thalweg_protocol::NodeId;
use thalweg_reactor::yield_now;
use thalweg_storage::store::Store;

use super::replicas::ReplicasSample;
use crate::cores::Core;
use crate::metrics::samples::{CoreSample, Sample};
use crate::metrics::series::Label;
use crate::metrics::{Metric, Series};

/// The number of replicas or connections that a core samples before it yields to other tasks.
pub(super) const ITEMS_PER_STEP: usize = 128;

struct Figures {
    config: Arc<Config>,
    core: [Label; 1],
    series: Series,
    replicas: ReplicasSample,
}

pub(super) async fn take(core: &Core) -> CoreSample {
    let (mut series, id) = (Series::default(), [Label::Number(core.id.0 as i64)]);
    core.recorder.report(&mut series);
    report_load(&mut series, core, &id);
    report_store(&mut series, &core.store, &id);
    report_memory(&mut series, core, &id);
    let is_first = core.id == CoreId::FIRST;
    series.add(Metric::dead_drives, &id, if is_first { core.shared.config.lost_dirs.len() } else { 0 });
    if is_first {
        report_cluster(&mut series, core);
    }
    report_connections(&mut series, core).await;

    let config = core.config();
    let replicas = ReplicasSample::take(core).await;
    let figures = Box::new(Figures { config: Arc::clone(&config), core: id, series, replicas });
    CoreSample { config, figures }
}

impl Sample for Figures {
    fn report(&self, series: &mut Series, detail: Detail) {
        series.merge(&self.series);
        self.replicas.report(series, &self.core, &self.config, detail);
    }
}

fn report_load(series: &mut Series, core: &Core, id: &[Label]) {
    let load = thalweg_reactor::load();
    series.add(Metric::core_busy_seconds_total, id, load.busy);
    series.add(Metric::core_allocations_total, id, load.allocations);
    series.add(Metric::core_longest_turn_seconds, id, load.longest_turn);
    for (task, stalls) in thalweg_reactor::stalls() {
        series.add(Metric::core_stalls_total, &[task.into()], stalls.count);
        series.add(Metric::core_longest_stall_seconds, &[task.into()], stalls.longest);
    }
    series.add(Metric::core_hops_total, id, core.hops());
    series.add(Metric::raft_awake_groups, id, core.replicas.raft.borrow().ticking_count());
    series.add(Metric::connections, id, core.clients.connections.count());
    series.add(Metric::requests_in_flight, &[], core.clients.connections.requests_in_flight());
}

fn report_store(series: &mut Series, store: &Store, id: &[Label]) {
    let (wal, upkeep, compaction) = (store.wal(), store.upkeep_stats(), store.compaction_stats());
    series.add(Metric::disk_full, id, store.is_disk_full());
    series.add(Metric::damaged_partitions, id, store.damaged().len());
    series.add(Metric::wal_used_bytes, id, wal.used_bytes());
    series.add(Metric::wal_limit_bytes, id, wal.capacity_bytes());
    series.add(Metric::wal_gathered_bytes, id, wal.gathered_bytes());
    series.add(Metric::direct_append_bytes_total, id, store.direct_bytes());
    series.add(Metric::checkpoints_total, id, upkeep.checkpoints);
    series.add(Metric::checkpoint_seconds_total, id, upkeep.checkpoint_time);
    series.add(Metric::retention_deleted_bytes_total, id, upkeep.deleted_bytes);
    series.add(Metric::open_files, &["segments".into()], store.open_files());
    series.add(Metric::scrub_read_bytes_total, id, store.scrubbed_bytes());
    series.add(Metric::compaction_passes_total, id, compaction.passes);
    series.add(Metric::compaction_read_bytes_total, id, compaction.read_bytes);
    series.add(Metric::compaction_written_bytes_total, id, compaction.written_bytes);
    series.add(Metric::compaction_seconds_total, id, compaction.time);
    series.add(Metric::compaction_max_dirty_ratio, id, compaction.max_dirty_ratio);
    series.add(Metric::compaction_uncleanable_partitions, id, compaction.uncleanable_logs);
}

fn report_memory(series: &mut Series, core: &Core, id: &[Label; 1]) {
    let (budgets, store) = (&core.budgets, &core.store);
    let of_requests = budgets.of_requests().map(|(name, budget)| (name, budget.used_bytes(), budget.total_bytes()));
    series.add(Metric::request_memory_bytes, id, of_requests.iter().map(|(_, used, _)| used).sum::<usize>());
    // Tails borrow from the read cache's budget.
    let lent_bytes = store.cached_bytes().saturating_sub(store.limits().tail_cache_bytes);
    let others = [
        ("fetches", budgets.fetches.held_bytes(), budgets.fetches.total_bytes()),
        ("lookups", budgets.reads.used_bytes(), budgets.reads.total_bytes()),
        ("unwritten", store.unflushed_bytes(), core.shared.config.unwritten_bytes_max_per_core()),
        ("peer_reads", core.replicas.peer_reads.used_bytes(), core.replicas.peer_reads.total_bytes()),
        ("peer_sends", core.peers.send_memory().used_bytes(), core.peers.send_memory().total_bytes()),
        ("tail_cache", store.cached_bytes() - lent_bytes, store.limits().tail_cache_bytes),
        (
            "read_cache",
            store.read_cache_bytes() + lent_bytes,
            store.caches_limit_bytes() - store.limits().tail_cache_bytes,
        ),
    ];
    // The first core reports the budgets that all cores share.
    let shared = core.shared.large_memory.named().into_iter().filter(|_| core.id == CoreId::FIRST);
    let shared = shared.map(|(name, budget)| (name, budget.used_bytes(), budget.total_bytes()));
    for (name, used_bytes, limit_bytes) in of_requests.into_iter().chain(others).chain(shared) {
        let labels = &[id[0].clone(), name.into()];
        series.add(Metric::memory_used_bytes, labels, used_bytes);
        series.add(Metric::memory_limit_bytes, labels, limit_bytes);
    }
}

fn report_cluster(series: &mut Series, core: &Core) {
    let image = core.image();
    series.add(Metric::cluster_topics, &[], image.topics.len());
    series.add(Metric::cluster_partitions, &[], image.partition_count());
    series.add(Metric::metadata_leader, &[], core.with_partition(GROUP, |partition| partition.leads()) == Some(true));
    for node in image.brokers.keys().filter(|node| **node != core.shared.config.node_id.0) {
        series.add(Metric::peer_up, &[(*node).into()], core.is_up(NodeId(*node)));
        series.add(Metric::raft_follower_lag_entries, &[(*node).into()], 0);
    }
}

async fn report_connections(series: &mut Series, core: &Core) {
    let clients = core.clients.connections.all();
    for (index, listener) in core.shared.config.listeners.iter().enumerate() {
        let count = clients.iter().filter(|client| client.origin.listener() == Some(index)).count();
        series.add(Metric::listener_connections, &[listener.name.as_str().into()], count);
    }
    for step in clients.chunks(ITEMS_PER_STEP) {
        yield_now().await;
        for software in step.iter().map(|client| client.software()) {
            series.add(Metric::software_connections, &[&*software.name, &software.version].map(Into::into), 1);
        }
    }
}
