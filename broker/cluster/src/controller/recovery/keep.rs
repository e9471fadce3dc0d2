//! The side of the node whose metadata is kept.

use std::collections::BTreeSet;

use thalweg_messages::admin::MetadataReport;
use thalweg_model::limits::{ELECTION_TIME_MAX, ELECTIONS_SETTLE_INTERVAL, ELECTIONS_TIME_MAX, FOLLOWER_READ_BYTES};
use thalweg_model::metadata::{Command, Generation};
use thalweg_protocol::NodeId;
use thalweg_raft::{node_id, raft_id};
use thalweg_raft_types::{EntryKind, RaftIndex, Term};
use thalweg_reactor::join_all;
use thalweg_replica::replication::forgetting::has_forgotten;
use thalweg_replica::replication::recovery::forced;
use thalweg_storage::log::read_entries;

use super::survey::{self, Answers, CHANGES_MAX};
use super::{Lineage, MetadataHost};
use crate::controller::told::changes_in;
use crate::controller::{Controller, GROUP, snapshot};
use crate::generations::PROMISE_TIME;
use crate::requests::metadata::{Change, MetadataHere};

/// The limit on the log entries scanned for recent changes.
const ENTRIES_READ_MAX: u64 = 1000;

/// The state of this node's copy.
pub async fn describe(host: &impl MetadataHost) -> MetadataHere {
    let leader = host.replicas().with(GROUP, |partition| partition.leader().node).flatten();
    let members = host.replicas().raft.borrow().membership(GROUP).unwrap_or_default();
    let nodes = |ids: &[u64]| ids.iter().filter_map(|id| Some(node_id(*id)?.0)).collect::<Vec<i32>>();
    let (last, term) = host.store().log(GROUP).map_or((RaftIndex::ZERO, Term::ZERO), |log| {
        let log = log.borrow();
        (log.last_index(), log.last_term())
    });
    MetadataHere {
        generation: host.generations().own(),
        term: term.0,
        index: last.0,
        leader: leader.filter(|node| host.is_node_up(*node)).map(|node| node.0),
        voters: [members.voters, members.voters_outgoing].iter().map(|ids| nodes(ids)).collect(),
        changes: last_changes(host, last).await,
        has_forgotten: has_forgotten(host, GROUP),
    }
}

async fn last_changes(host: &impl MetadataHost, last: RaftIndex) -> Vec<Change> {
    let (Some(log), Some(controller)) = (host.store().log(GROUP), host.metadata_controller()) else {
        return Vec::new();
    };
    let (image, high) = (controller.image(), last.next());
    let mut next = RaftIndex(last.0.saturating_sub(ENTRIES_READ_MAX)).max(log.borrow().first_index());
    let mut changes = Vec::new();
    while next < high {
        let entries = match read_entries(&log, next, high, FOLLOWER_READ_BYTES).await {
            Ok(entries) => entries,
            Err(error) => {
                tracing::error!(%error, "cannot read the latest metadata changes");
                break;
            }
        };
        let Some(end) = entries.last() else { break };
        next = end.index.next();
        let batches = entries.iter().filter(|entry| entry.kind == EntryKind::Batch);
        changes.extend(batches.filter_map(|entry| {
            let (at, what) = changes_in(&entry.data, &image)?;
            Some(Change { index: entry.index.0, term: entry.term.0, at_ms: at.0, what })
        }));
    }
    changes.split_off(changes.len().saturating_sub(CHANGES_MAX))
}

/// The copies of the live nodes, and the ids of all known nodes.
async fn ask_all(host: &impl MetadataHost) -> (Answers, BTreeSet<i32>) {
    let (here, me) = (describe(host).await, host.replicas().node.0);
    // Cores may have no image yet.
    let image = host.metadata_controller().map(Controller::image).unwrap_or_default();
    let mut all: BTreeSet<i32> = image.brokers.keys().copied().chain(here.voters.iter().flatten().copied()).collect();
    // A node that joined after the end of the local log has newer metadata.
    all.extend(host.live_peers().into_iter().map(|node| node.0));
    let live = all.iter().copied().filter(|node| *node != me && host.is_node_up(NodeId(*node)));
    let asked = live.map(async |node| (node, host.ask_metadata(NodeId(node)).await));
    let mut answers: Answers = join_all(asked).await.into_iter().collect();
    answers.insert(me, Some(here));
    (answers, all)
}

/// Reports the surviving copies.
pub async fn report(host: &impl MetadataHost) -> MetadataReport {
    let (answers, all) = ask_all(host).await;
    survey::report(&answers, &all)
}

/// Recovers from this node's metadata, and returns once it leads.
///
/// # Errors
/// The reason for a refusal, or a timeout after which the recovery continues.
pub async fn keep_here(host: &impl MetadataHost) -> Result<(), String> {
    let (me, generations) = (host.replicas().node, host.generations());
    if !is_recovering(host) {
        let is_loaded = host.metadata_controller().is_some_and(|controller| controller.applied.get().is_some());
        if has_forgotten(host, GROUP) && !is_loaded {
            return Err(format!("node {me} has not read what is left of its metadata: check its log"));
        }
        let is_empty = host.metadata_controller().is_none_or(|controller| controller.image().version == 0);
        if is_empty && !host.replicas().gate.is_loss_accepted() {
            return Err(format!("node {me} has none of the metadata: choose another node"));
        }
        if snapshot::is_ahead_of_log(host) {
            return Err(format!("the metadata log of node {me} ends before its snapshot: choose another node"));
        }
        // Read first, so that a concurrent request cannot start a second generation.
        let known = generations.heard();
        let durable = make_durable(host).await;
        let (answers, _) = ask_all(host).await;
        survey::check_needed(&answers, generations.own())?;
        durable?;
        let heard = answers.values().flatten().map(|there| there.generation).max().unwrap_or_default();
        let level = host.metadata_controller().map(|controller| controller.image().level).unwrap_or_default();
        let before = heard.max(known);
        let generation = before.next(me, level, host.timestamp());
        promise(host, generation)?;
        let others = answers.keys().filter(|node| **node != me.0);
        let promises = join_all(others.map(|node| host.ask_promise(NodeId(*node), generation))).await;
        promises.into_iter().collect::<Result<(), String>>()?;
        begin_generation(host, before, generation).await?;
    }
    let led = async {
        while is_recovering(host) && !host.is_stopping() {
            host.sleep(ELECTIONS_SETTLE_INTERVAL).await;
        }
    };
    host.within(ELECTIONS_TIME_MAX, led).await;
    match is_recovering(host) {
        true => Err(format!("node {me} is not the leader yet and keeps trying: check its log")),
        false => Ok(()),
    }
}

/// A follower's image can be ahead of its drive. After a crash, the recovery would continue from less than was chosen.
async fn make_durable(host: &impl MetadataHost) -> Result<(), String> {
    let problem = match host.within(ELECTIONS_TIME_MAX, host.store().sync()).await {
        Some(Ok(())) => return Ok(()),
        Some(Err(error)) => error.to_string(),
        None => "its drive is full or hangs".to_owned(),
    };
    Err(format!(
        "node {} cannot write its metadata ({problem}): mend that, or choose another node",
        host.replicas().node
    ))
}

/// Agrees to a recovery. This guards against concurrent recoveries from different nodes.
///
/// # Errors
/// When another recovery is in progress.
pub fn promise(host: &impl MetadataHost, generation: Generation) -> Result<(), String> {
    host.generations().promise(generation, host.instant()).map_err(|other| {
        format!(
            "another recovery, from the metadata of node {}, is in progress: check again in {} seconds",
            other.node,
            PROMISE_TIME.as_secs()
        )
    })
}

/// Excludes a rejoin. A node that discarded its metadata would otherwise make all others discard theirs.
async fn begin_generation(host: &impl MetadataHost, before: Generation, generation: Generation) -> Result<(), String> {
    let generations = host.generations();
    let controller = host.metadata_controller().ok_or("this core has no metadata")?;
    let has_metadata = !generations.is_outlived() && controller.applied.get().is_some();
    if !has_metadata || generations.own() != before || controller.is_beginning.replace(true) {
        return Err(format!("another recovery is in progress on node {}: check the state again", generation.node));
    }

    tracing::warn!(%generation, "forced metadata recovery from this node: changes that it lacks are lost");
    let lineage = Lineage { generation, ..generations.lineage() };
    host.store_lineage(lineage).await;
    generations.adopt(lineage);
    host.announce_generation();
    if let Err(error) = host.store().waive_admission(GROUP).await {
        host.fail_storage(error.clone());
        return Err(error.to_string());
    }

    controller.is_beginning.set(false);
    controller.generation.raise();
    Ok(())
}

/// Whether a generation began on this node, and the log does not have all its entries yet.
pub fn is_recovering(host: &impl MetadataHost) -> bool {
    let (own, me) = (host.generations().own(), host.replicas().node);
    let Some(controller) = host.metadata_controller().filter(|_| began_here(host)) else { return false };
    // After a crash the log can end in the joint configuration, which needs the lost voters.
    let members = host.replicas().raft.borrow().membership(GROUP).unwrap_or_default();
    let needs_lost = members.voters == [raft_id(me)] && !members.is_sole_voter(raft_id(me));
    controller.generation_applied() < own || needs_lost
}

fn began_here(host: &impl MetadataHost) -> bool {
    let own = host.generations().own();
    // The kept node may have forgotten or lost the kept log since.
    let is_kept_log =
        || host.store().log(GROUP).is_some_and(|log| log.borrow().descriptor().votes_from == RaftIndex::ZERO);
    !own.is_first() && own.node == host.replicas().node.0 && is_kept_log()
}

/// Lets Raft apply the committed changes of members after a start. Until then, an unfinished recovery looks finished.
pub(super) async fn await_members(host: &impl MetadataHost) {
    let status = || host.replicas().raft.borrow().status(GROUP);
    let Some(commit) = status().map(|status| status.commit).filter(|_| began_here(host)) else { return };
    while status().is_some_and(|status| status.applied < commit) && !host.is_stopping() {
        host.sleep(ELECTIONS_SETTLE_INTERVAL).await;
    }
}

/// Whether this node may propose these commands. Before a recovery is in the log, other commands could take ids that
/// the lost nodes have used. A controller that is still loading knows neither that nor the cluster level.
pub fn may_propose(host: &impl MetadataHost, commands: &[Command]) -> bool {
    let is_loaded = host.metadata_controller().is_some_and(|controller| controller.applied.get().is_some());
    is_loaded && (!is_recovering(host) || matches!(commands, [Command::GoOnAlone { .. }]))
}

/// Takes leadership and commits the recovery, unless a higher generation appears.
pub(super) async fn lead(host: &impl MetadataHost) {
    let (generation, me) = (host.generations().own(), raft_id(host.replicas().node));
    // A snapshot of the former leader must be installed or removed before this log continues.
    while host.metadata_controller().is_some_and(|controller| controller.receiving.get()) {
        host.sleep(ELECTIONS_SETTLE_INTERVAL).await;
    }
    // The first attempt makes Raft forget the other members, before the log records their removal.
    let members = host.replicas().raft.borrow().membership(GROUP).unwrap_or_default();
    let voters: BTreeSet<u64> =
        members.voters.into_iter().chain(members.voters_outgoing).filter(|id| *id != me).collect();
    let lost: Vec<u64> = voters.iter().copied().chain(members.learners).filter(|id| *id != me).collect();
    let voted = voters.into_iter().filter_map(node_id).map(|node| node.0).collect();
    let committed = host.metadata_controller().map(Controller::image).unwrap_or_default();
    let agreed_group = Some(committed.last_group().0);
    let command = Command::GoOnAlone { generation, voted, agreed_group };
    while !host.generations().is_outlived() && !host.is_stopping() {
        // Both entries go into one write, so a log has both or neither.
        if forced::lead_alone(host, GROUP, Term::ZERO).await.is_some() && forced::remove_members(host, GROUP, &lost) {
            match host.within(ELECTION_TIME_MAX, host.propose_here(command.clone())).await {
                Some(Ok(())) => return,
                Some(Err(error)) => tracing::warn!(%error, "metadata recovery failed; retrying"),
                None => tracing::warn!("metadata recovery timed out; retrying"),
            }
        }
        host.sleep(ELECTIONS_SETTLE_INTERVAL).await;
    }
}
