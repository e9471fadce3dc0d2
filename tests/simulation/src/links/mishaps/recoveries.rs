//! A recovery continues from the store.

use std::time::Duration;

use thalweg_cluster::controller::GROUP;
use thalweg_raft::raft_id;
use thalweg_replica::replication::recovery;

use crate::draw::Feature;
use crate::links::sites::Sites;
use crate::links::{EAST, TOPICS, leader_of};
use crate::model::{Records, Verdict};
use crate::run::HOSTS;

const RECOVERY_TIME_MAX: Duration = Duration::from_secs(1);
/// The operator repeats a refused recovery after this many rounds.
const RETRY_ROUNDS: usize = 20;
/// Enough for a leader to write its list to the store.
const HEAD_ROUNDS: usize = 20;
/// Enough for released and unnamed objects to go.
const COLLECTION_ROUNDS: usize = 80;

/// A partition's only replica loses its disk.
pub(super) fn lost_replica(sites: &mut Sites) -> Verdict {
    let topic = any_stored_topic(sites);
    let [host, others @ ..] = hosts_by_vote(sites);
    // The storm may have left sole replicas there, which this operator would not recover.
    for bystander in sites.runs[EAST].model.image().topics.values() {
        if bystander.partitions[0].replicas == [HOSTS[host].0] {
            sites.reassign(&bystander.name, &others)?;
        }
    }
    sites.reassign(topic, &[host])?;
    let stored = await_stored(sites, topic)?;

    let run = &mut sites.runs[EAST];
    run.end_process(host, true)?;
    run.machines[host].wipe(&mut run.random);
    run.model.forget_replicas(HOSTS[host]);
    sites.until("the wiped host does not return", |sites| {
        let run = &sites.runs[EAST];
        run.model.image().brokers[&HOSTS[host].0].directory_id == run.machines[host].directory
    })?;

    recover(sites, topic, host, &stored)?;
    go_on(sites)
}

/// A replica is away while its partition is written, compacted and uploaded. The partition then continues from it.
pub(super) fn unclean_election(sites: &mut Sites) -> Verdict {
    let topic = any_stored_topic(sites);
    // The controller keeps its majority throughout.
    let [first, second, stale, _] = hosts_by_vote(sites);
    sites.reassign(topic, &[first, second, stale])?;

    sites.take_away(stale)?;
    let rounds = sites.runs[EAST].below(2 * COLLECTION_ROUNDS);
    sites.churn(rounds)?;
    let stored = await_stored(sites, topic)?;

    sites.take_away(first)?;
    sites.take_away(second)?;
    sites.bring_back(stale);
    recover(sites, topic, stale, &stored)?;

    sites.bring_back(first);
    sites.bring_back(second);
    go_on(sites)
}

/// Without cuts, the store lacks a compacted topic.
fn any_stored_topic(sites: &mut Sites) -> &'static str {
    let count = if sites.features.has(Feature::Backups) { TOPICS.len() } else { 1 };
    TOPICS[sites.runs[EAST].below(count)]
}

/// The host without a vote in the controller's group comes first.
fn hosts_by_vote(sites: &Sites) -> [usize; 4] {
    let controller = sites.runs[EAST].leader(GROUP).unwrap();
    let voters = controller.replicas.raft.borrow().membership(GROUP).unwrap().voters;
    let mut hosts = [0, 1, 2, 3];
    hosts.sort_by_key(|at| voters.contains(&raft_id(HOSTS[*at])));
    hosts
}

/// Records that the store certainly has.
fn await_stored(sites: &mut Sites, topic: &str) -> Result<Records, String> {
    let end = sites.await_upload(topic)?;
    if sites.features.has(Feature::Backups) {
        sites.fresh_cut(EAST)?;
    } else {
        sites.churn(HEAD_ROUNDS)?;
    }
    Ok(sites.records(EAST, topic).before(end))
}

/// The clients restart, because their producer state does not outlive a recovery.
fn recover(sites: &mut Sites, topic: &str, kept: usize, stored: &Records) -> Verdict {
    let stopped = sites.workloads[EAST].take().unwrap();
    let lost = sites.partition(topic);
    let mut round = 0_usize;
    sites.until("the recovery does not begin", |sites| {
        round += 1;
        if round.is_multiple_of(RETRY_ROUNDS)
            && let Some(core) = sites.runs[EAST].leader(GROUP)
        {
            let host = core.clone();
            let group = lost.group;
            core.spawn_task(async move {
                let outcome = recovery::recover(&host, group, Some(HOSTS[kept].0), RECOVERY_TIME_MAX).await;
                tracing::debug!(?outcome, "the operator has asked for a recovery");
            });
        }
        sites.partition(topic).recovery.incarnation > lost.recovery.incarnation
    })?;

    if sites.runs[EAST].random.one_in(2) {
        sites.calm(10)?;
        sites.runs[EAST].end_process(kept, true)?;
    }
    sites.until("the recovered partition gets no leader", |sites| {
        // A starting process elects its sole replicas before it has the metadata, and serves no client until then.
        !sites.partition(topic).recovery.is_closed() && leader_of(&sites.runs[EAST], topic).is_some()
    })?;

    let recovered = sites.records(EAST, topic).before(stored.end());
    if !recovered.batches().eq(stored.batches()) {
        return Err(format!(
            "the recovery has lost {topic} from {} to {}, which the store had",
            recovered.end(),
            stored.end()
        ));
    }

    sites.restart_workload(EAST, stopped);
    Ok(())
}

/// The records must outlast the next collections, and be in later cuts. A recovery may split transactions.
fn go_on(sites: &mut Sites) -> Verdict {
    sites.churn(COLLECTION_ROUNDS)?;
    sites.check_served()?;

    if sites.features.has(Feature::Backups) {
        let cut = sites.fresh_cut(EAST)?;
        sites.restore_cut(EAST, cut)?;
    }
    Ok(())
}
