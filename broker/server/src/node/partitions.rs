//! The part of a core's start that follows the [gate](super::gate): its partitions, and the tasks that look after them.

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use thalweg_cluster::balance;
use thalweg_cluster::controller::GROUP;
use thalweg_cluster::leadership::{elections, leaders, maintenance, room};
use thalweg_cluster::membership::{more_voters, owed_votes};
use thalweg_model::CoreId;
use thalweg_reactor::{Class, spawn_in, yield_now};
use thalweg_replica::replication::{self, ReplicaHost as _, lifecycle};

use crate::cores::Core;
use crate::{accounting, drives};

/// Their state fits a CPU's cache.
const REPLICAS_PER_WAVE: usize = 64;

/// Opens the replicas in waves. A sole voter goes dormant right after its election, so the next waves reuse its memory.
/// Returns their number.
pub(super) async fn open(core: &Core) -> usize {
    assert!(core.shared.is_past_gate(), "a partition writes formats that older releases cannot read");
    let mut logs = core.store.logs();
    logs.retain(|log| log.borrow().group() != GROUP);

    let mut electing = VecDeque::new();
    for wave in logs.chunks(REPLICAS_PER_WAVE) {
        // The core may have closed its store.
        if core.shared.is_stopping() {
            break;
        }

        core.take_short_turn();
        while let Some(group) = electing.front().copied().filter(|group| core.replicas.serves(*group)) {
            electing.pop_front();
            core.replicas.raft.borrow_mut().rest(group);
        }

        for log in wave {
            let group = log.borrow().group();
            lifecycle::open(core, Rc::clone(log));
            if lifecycle::is_sole_voter(core, group) {
                electing.push_back(group);
            }
        }
        yield_now().await;
    }
    logs.len()
}

/// Starts every task that acts on partitions. Such a task must not start earlier: below cluster level 6, and at a
/// node's first start, the replicas open only after the gate.
pub(super) fn run_tasks(core: &Core) {
    if core.shared.is_stopping() {
        return;
    }

    spawn_in(Class::Background, run_compaction_and_scrub(core.clone())).detach();
    core.in_background(core.clone().run_reconcile());
    core.in_background(leaders::run_leader_news(core.clone()));
    core.in_background(elections::run_rebalance(core.clone()));
    core.in_background(maintenance::run_relief(core.clone()));
    if core.id == CoreId::FIRST {
        core.in_background(room::run_room(core.clone()));
        core.in_class(
            Class::Background,
            drives::quarantine::watch(Arc::clone(&core.shared.node), Arc::clone(&core.shared.metrics.quarantine_bytes)),
        );
        core.in_class(Class::Background, accounting::run_measurements(core.clone()));
        core.in_class(Class::Background, accounting::spaces::run_budgets(core.clone()));
        core.in_background(owed_votes::run_owed_votes(core.clone()));
        core.in_background(more_voters::run_more_voters(core.clone()));
        core.in_class(Class::Background, balance::growth::run_growth(core.clone()));
        core.in_background(replication::recovery::run_unclean_elections(core.clone()));
        core.in_class(Class::Background, balance::run_balancer(core.clone()));
        core.in_background(crate::replicas::migration::run_migrations(core.clone()));
    }
    core.in_background(replication::members::run(core.clone()));
    core.in_background(replication::repair::run(core.clone()));
    core.in_background(replication::rewind::run(core.clone()));
    core.in_background(replication::recovery::run(core.clone()));
    core.in_class(Class::Background, replication::reconcile::quarantine::run(core.clone()));
    core.in_background(crate::reads::watch::run_log_starts(core.clone()));
}

/// Ends when the store closes.
async fn run_compaction_and_scrub(core: Core) {
    if let Err(error) = core.store.run_compaction_and_scrub().await {
        core.fail_storage(error);
    }
}
