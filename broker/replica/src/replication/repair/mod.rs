//! Repairs replicas with missing or corrupt files. A damaged replica keeps its Raft state and all its intact batches,
//! and fetches the missing ranges from whichever peers have them. Leadership passes to an in-sync replica meanwhile.

mod schedule;
mod search;

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use thalweg_protocol::NodeId;
use thalweg_raft::node_id;
use thalweg_raft_types::{GroupId, Incarnation};
use thalweg_storage::StorageError;
use thalweg_storage::log::{RepairAnswer, RepairRequest, Repaired};

pub(super) use self::schedule::Schedule;
use self::schedule::{Action, Damaged, Files};
use self::search::{Search, Step};
use super::peer_reads::{self, Receiver};
use super::{ReplicaHost, Request, Transfer, in_sync, lifecycle};

/// The interval between checks for damaged logs.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The size of one answer, unless its first batch is larger.
const ANSWER_BYTES: usize = 1 << 20;

/// A request for a range of committed batches.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RangeRequest {
    pub group: GroupId,
    /// Equal offsets hold different records in different incarnations.
    pub incarnation: Incarnation,
    /// An encoded [`RepairRequest`].
    pub range: Bytes,
}

/// Repairs the damaged replicas of a core.
pub async fn run(host: impl ReplicaHost) {
    let mut reported = BTreeSet::new();
    loop {
        host.sleep(CHECK_INTERVAL).await;
        let damaged = host.store().damaged();
        reported.retain(|group| host.store().is_damaged(*group));
        for (group, damage) in &damaged {
            if !reported.contains(group) && report(&host, *group, damage) {
                reported.insert(*group);
            }
            let dir = host.store().log(*group).map(|log| log.borrow().descriptor().dir.clone());
            if let Some(dir) = dir.filter(|_| damage.is_drive_error()) {
                host.probe_drive(dir).await;
            }
        }
        // Until then the replicas have default settings.
        if host.replicas().is_reconciled() {
            start_due_repairs(&host, damaged.iter().filter_map(|(group, _)| describe(&host, *group)).collect());
        }
    }
}

/// Returns false if the replica is not known well enough yet.
fn report(host: &impl ReplicaHost, group: GroupId, damage: &StorageError) -> bool {
    let image = host.metadata();
    if group == GroupId::CONTROLLER {
        tracing::error!(%damage, "the log of the cluster's metadata is damaged; if no other node repairs it, keep the data directories and see \"Rebuilding a node\" in docs/operations/recovery.md");
        return true;
    }
    let (Some((topic, index)), Some(info)) = (image.groups.get(&group), image.partition_of_group(group)) else {
        return false;
    };
    let what = match info.replicas.len() {
        1 => "this replica is damaged, and there is no other: its intact records remain readable",
        _ => "this replica is damaged; it will be repaired from the others",
    };
    tracing::error!(%topic, partition = index.0, %damage, "{what}");
    true
}

fn describe(host: &impl ReplicaHost, group: GroupId) -> Option<Damaged> {
    let me = host.replicas().node.0;
    host.replicas().with(group, |partition| {
        let log = partition.log.borrow();
        let files = match (log.is_on_dead_drive(), log.is_unwritable()) {
            (true, _) => Files::OnDeadDrive,
            (false, true) => Files::Unwritable,
            (false, false) => Files::Writable,
        };
        let has_intact_peer = partition.in_sync().into_iter().any(|node| node != me && host.is_node_up(NodeId(node)));
        Damaged { group, files, leads: partition.leads(), has_intact_peer }
    })
}

fn start_due_repairs(host: &impl ReplicaHost, damaged: Vec<Damaged>) {
    let actions = host.replicas().repairs.borrow_mut().tick(&damaged, host.instant());
    for (group, action) in actions {
        match action {
            Action::Announce => announce(host, group),
            Action::HandOver => hand_over(host, group),
            Action::Search => host.spawn(repair(host.clone(), group, false)),
            Action::ResumeAndSearch => host.spawn(repair(host.clone(), group, true)),
        }
    }
}

/// A follower's responses carry the damage, but a quiescent group sends none.
fn announce(host: &impl ReplicaHost, group: GroupId) {
    host.replicas().raft.borrow_mut().wake(group);
    host.replicas().turn.raise();
}

fn hand_over(host: &impl ReplicaHost, group: GroupId) {
    let is_in_sync = |node: &NodeId| host.replicas().with(group, |it| it.in_sync().contains(&node.0)) == Some(true);
    if let Some(successor) = in_sync::successor(host, group).filter(is_in_sync) {
        in_sync::transfer(host, group, successor);
    }
}

async fn repair(host: impl ReplicaHost, group: GroupId, resumes: bool) {
    let outcome = async {
        if resumes {
            resume(&host, group).await?;
        }
        search(&host, group).await
    };
    let is_repaired = match outcome.await {
        Ok(is_repaired) => is_repaired && !host.store().is_damaged(group),
        Err(error @ StorageError::SyncFailed { .. }) => return host.fail_storage(error),
        Err(error) => {
            tracing::warn!(%group, %error, "cannot repair a damaged replica; retrying");
            false
        }
    };
    host.replicas().repairs.borrow_mut().finished(group, is_repaired, host.instant());
    if is_repaired {
        tracing::info!(%group, "a damaged replica is repaired");
        announce(&host, group);
    }
}

async fn resume(host: &impl ReplicaHost, group: GroupId) -> Result<(), StorageError> {
    let Some(log) = host.store().log(group) else { return Ok(()) };
    let dir = {
        let log = log.borrow();
        log.is_on_dead_drive().then(|| host.place(&log.descriptor().topic, log.descriptor().partition))
    };
    host.store().continue_log(group, dir).await
}

/// Returns whether nothing is missing any more.
async fn search(host: &impl ReplicaHost, group: GroupId) -> Result<bool, StorageError> {
    let incarnation = || host.replicas().with(group, |partition| partition.incarnation());
    let Some(own) = incarnation() else { return Ok(false) };
    let (mut search, mut step) = (Search::new(peers(host, group)), Step::Survey);
    while !host.is_stopping() {
        step = match step {
            Step::Survey => search.surveyed(host.store().damaged_ranges(group).await?),
            Step::Fetch(peer, range) => match fetch(host, peer, group, own, &range).await {
                _ if incarnation() != Some(own) => break,
                Some(answer) => search.fetched(apply(host, peer, group, &answer).await?),
                None => search.fetched(false),
            },
            Step::Repaired => return Ok(true),
            Step::Exhausted => {
                if host.store().repair_from_uploads(group).await? == Repaired::Useless {
                    break;
                }
                search = Search::new(peers(host, group));
                Step::Survey
            }
        };
    }
    Ok(false)
}

/// The live members, and first this node, whose memory may still have the batches.
fn peers(host: &impl ReplicaHost, group: GroupId) -> Vec<NodeId> {
    let me = host.replicas().node;
    let members = host.replicas().raft.borrow().membership(group).unwrap_or_default();
    let ids = [members.voters, members.voters_outgoing, members.learners].concat();
    // A replica that cannot append may not know the latest members.
    let assigned = host.metadata().partition_of_group(group).map(|info| info.replicas.clone()).unwrap_or_default();
    let mut others = BTreeSet::new();
    others.extend(ids.into_iter().filter_map(node_id));
    others.extend(assigned.into_iter().map(NodeId));
    std::iter::once(me).chain(others.into_iter().filter(|node| *node != me && host.is_node_up(*node))).collect()
}

async fn fetch(
    host: &impl ReplicaHost,
    peer: NodeId,
    group: GroupId,
    incarnation: Incarnation,
    range: &RepairRequest,
) -> Option<RepairAnswer> {
    if peer == host.replicas().node {
        return host.store().read_for_repair(group, range, ANSWER_BYTES).await.ok();
    }
    let answer = host.request(peer, Request::Range(RangeRequest { group, incarnation, range: range.encode() })).await;
    let answer =
        answer.inspect_err(|error| tracing::debug!(%group, node = peer.0, %error, "a peer sent no range")).ok()?;
    host.throttle(Transfer::Receiving, group, answer.len()).await;
    RepairAnswer::decode(answer)
        .inspect_err(|error| tracing::warn!(%group, node = peer.0, %error, "a peer sent an invalid range"))
        .ok()
}

/// Returns whether the answer repaired anything.
async fn apply(
    host: &impl ReplicaHost,
    peer: NodeId,
    group: GroupId,
    answer: &RepairAnswer,
) -> Result<bool, StorageError> {
    match host.store().repair(group, answer).await {
        Err(error @ StorageError::FileDamaged { .. }) => {
            tracing::warn!(%group, node = peer.0, %error, "a peer sent an invalid range");
            Ok(false)
        }
        repaired => Ok(repaired? == Repaired::Progress),
    }
}

/// Empties a replica, in another directory if its drive is dead. It keeps its term and its vote.
pub fn discard_log(host: &impl ReplicaHost, group: GroupId) {
    let Some(log) = host.store().log(group) else { return };
    let descriptor = log.borrow().descriptor().clone();
    tracing::info!(topic = %descriptor.topic, %group, "rebuilding a damaged replica");
    lifecycle::close(host, group);
    let dir = log.borrow().is_on_dead_drive().then(|| host.place(&descriptor.topic, descriptor.partition));
    host.store().reset_log(group, dir);
    host.replicas().restarts.borrow_mut().insert(group);
}

/// Serves a peer's request for a range.
pub(super) async fn read_range(host: &impl ReplicaHost, request: RangeRequest) -> Result<Bytes, String> {
    let RangeRequest { group, incarnation, range } = request;
    let check_incarnation = || match host.replicas().with(group, |partition| partition.incarnation()) {
        Some(own) if own == incarnation => Ok(()),
        _ => Err("this node has no replica of that incarnation".to_owned()),
    };
    let range = RepairRequest::decode(range).map_err(|error| error.to_string())?;
    check_incarnation()?;
    let read = host.store().read_for_repair(group, &range, ANSWER_BYTES);
    let (answer, _permit) = peer_reads::reserved(host, group, Receiver::Lagging, ANSWER_BYTES, read).await;
    let answer = answer.map_err(|error| error.to_string())?;
    check_incarnation()?;
    host.throttle(Transfer::Sending, group, answer.size_bytes()).await;
    Ok(answer.encode())
}
