//! A leader follows forks (ADR 0077): it reaches its fork's first epoch, and ends the transactions that a fork of its
//! partition or of a transaction coordinator has left open.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use thalweg_coordinator::transaction::{OpenTransaction, STATE_TOPIC, TransactionStatus};
use thalweg_model::metadata::{ClusterImage, ForkNumber, PartitionInfo};
use thalweg_protocol::LeaderEpoch;
use thalweg_protocol::records::Marker;
use thalweg_raft_types::{GroupId, Term};
use thalweg_reactor::{Signal, join_all};
use thalweg_storage::Stride;

use super::{ReplicaHost, walk};
use crate::partition::Doubt;

const RETRY_INTERVAL: Duration = Duration::from_millis(250);
const ANSWER_TIME_MAX: Duration = Duration::from_secs(2);
/// An inherited transaction waits this long for a coordinator that could prove its commit.
const PROOF_WAIT_MAX: Duration = Duration::from_secs(10);
const TRANSACTIONS_PER_REQUEST_MAX: usize = 1000;

/// A core's leaders that may have to follow a fork.
#[derive(Default)]
pub(super) struct ForkChecks {
    /// With the time since which each is due.
    due: RefCell<BTreeMap<GroupId, Instant>>,
    added: Signal,
    /// The last fork of any partition of `__transaction_state`.
    coordinators_fork: Cell<ForkNumber>,
}

/// What the transaction coordinators have said about one transaction.
#[derive(Clone, Copy, Debug)]
enum Finding {
    Known(TransactionStatus),
    /// All have answered, and none knows the producer.
    Unknown,
    Unanswered,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Decision {
    End(Marker),
    /// Its coordinator will end it.
    Leave,
    AskAgain,
}

/// A commit needs proof. `waited` is the time since the partition's check became due.
fn decide(is_inherited: bool, finding: Finding, waited: Duration) -> Decision {
    match finding {
        Finding::Known(status) if status.is_awaited && !is_inherited => Decision::Leave,
        Finding::Known(status) if status.has_committed => Decision::End(Marker::Commit),
        Finding::Known(_) | Finding::Unknown => Decision::End(Marker::Abort),
        Finding::Unanswered if is_inherited && waited >= PROOF_WAIT_MAX => Decision::End(Marker::Abort),
        Finding::Unanswered => Decision::AskAgain,
    }
}

/// Called when a replica begins to serve, and when it gets another image.
pub(super) fn note(host: &impl ReplicaHost, group: GroupId) {
    let checks = &host.replicas().fork_checks;
    let coordinators_fork = checks.coordinators_fork.get();
    let is_due = host.replicas().with(group, |partition| partition.may_need_check(coordinators_fork));
    if is_due == Some(true) && group != GroupId::CONTROLLER {
        checks.due.borrow_mut().entry(group).or_insert_with(|| host.instant());
        checks.added.raise();
    }
}

/// Schedules a check of every leader if a transaction coordinator has forked, or may be lost with the metadata.
pub(super) async fn note_coordinators(host: &impl ReplicaHost, image: &ClusterImage) {
    let last = coordinators(image).iter().map(|info| info.forks.last_number()).fold(image.last_recovery(), Ord::max);
    if host.replicas().fork_checks.coordinators_fork.replace(last) < last {
        walk(host.replicas().groups(), &mut |group| note(host, group)).await;
    }
}

fn coordinators(image: &ClusterImage) -> &[PartitionInfo] {
    image.topic(STATE_TOPIC).map_or(&[], |topic| &topic.partitions)
}

pub(super) async fn run(host: impl ReplicaHost) {
    let checks = &host.replicas().fork_checks;
    loop {
        let seen = checks.added.count();
        if checks.due.borrow().is_empty() {
            checks.added.wait(seen).await;
        }

        let due = checks.due.take();
        let unfinished = check(&host, &due).await;
        let is_finished = unfinished.is_empty();
        checks.due.borrow_mut().extend(due.into_iter().filter(|(group, _)| unfinished.contains(group)));
        if !is_finished {
            host.sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Returns the groups that need another round.
async fn check(host: &impl ReplicaHost, due: &BTreeMap<GroupId, Instant>) -> BTreeSet<GroupId> {
    let replicas = host.replicas();
    let coordinators_fork = replicas.fork_checks.coordinators_fork.get();
    let mut unfinished = BTreeSet::new();
    let mut checked = Vec::new();
    let mut doubts = Vec::new();

    let mut stride = Stride::default();
    for (group, since) in due {
        stride.advance().await;
        let Some(partition) = replicas.get(*group).filter(|partition| partition.borrow().serves()) else { continue };
        let wanted_epoch = partition.borrow().epoch_to_reach();
        if let Some(epoch) = wanted_epoch {
            campaign_for(host, *group, epoch);
            unfinished.insert(*group);
            continue;
        }

        let found = partition.borrow_mut().begin_check(coordinators_fork);
        doubts.extend(found.into_iter().map(|doubt| Pending { group: *group, since: *since, doubt }));
        checked.push(*group);
    }

    for some in doubts.chunks(TRANSACTIONS_PER_REQUEST_MAX) {
        let findings = ask_coordinators(host, some).await;
        let settled =
            join_all(some.iter().zip(findings).map(|(pending, finding)| settle(host, pending, finding))).await;
        unfinished.extend(some.iter().zip(settled).filter(|(_, is_settled)| !is_settled).map(|(left, _)| left.group));
    }

    for group in checked.into_iter().filter(|group| !unfinished.contains(group)) {
        replicas.with(group, |partition| partition.finish_check(coordinators_fork));
    }
    unfinished
}

struct Pending {
    group: GroupId,
    since: Instant,
    doubt: Doubt,
}

fn campaign_for(host: &impl ReplicaHost, group: GroupId, epoch: LeaderEpoch) {
    let before = Term::from(LeaderEpoch(epoch.0 - 1));
    host.replicas().raft.borrow_mut().campaign_above(group, before);
    // The partition must learn of its term before its next proposal.
    host.take_turn_now();
}

/// Any coordinator may have a producer, because a partition does not know the transactional id.
async fn ask_coordinators(host: &impl ReplicaHost, doubts: &[Pending]) -> Vec<Finding> {
    let image = host.metadata();
    let open: Vec<OpenTransaction> = doubts.iter().map(|pending| pending.doubt.open.clone()).collect();
    let ask = async |info: &PartitionInfo| {
        let leader = info.leadership.leader().node.filter(|node| !host.is_node_down(*node))?;
        let statuses = host.within(ANSWER_TIME_MAX, host.ask_transactions(leader, info.group, open.clone())).await??;
        (statuses.len() == open.len()).then_some(statuses)
    };
    let answers = join_all(coordinators(&image).iter().map(ask)).await;

    let otherwise = if answers.iter().all(Option::is_some) { Finding::Unknown } else { Finding::Unanswered };
    let finding = |slot: usize| {
        let status = answers.iter().flatten().find_map(|statuses| *statuses.get(slot)?);
        status.map_or(otherwise, Finding::Known)
    };
    (0..open.len()).map(finding).collect()
}

/// Returns whether the transaction needs no further check.
async fn settle(host: &impl ReplicaHost, pending: &Pending, finding: Finding) -> bool {
    let Doubt { open, end, is_inherited } = &pending.doubt;
    let marker = match decide(*is_inherited, finding, host.instant().saturating_duration_since(pending.since)) {
        Decision::End(marker) => marker,
        Decision::Leave => return true,
        Decision::AskAgain => return false,
    };

    let written = host.within(ANSWER_TIME_MAX, host.write_own_marker(pending.group, *end, marker)).await;
    if written == Some(true) {
        let OpenTransaction { topic, partition, producer_id, .. } = open;
        tracing::warn!(%topic, partition, producer_id, ?marker, "ended a transaction that a fork had left open");
    }
    written == Some(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_needs_proof_and_only_an_inherited_transaction_is_aborted_unasked() {
        let known = |is_awaited, has_committed| Finding::Known(TransactionStatus { is_awaited, has_committed });
        let (commit, abort) = (Decision::End(Marker::Commit), Decision::End(Marker::Abort));
        let table = [
            (known(true, true), commit, Decision::Leave),
            (known(true, false), abort, Decision::Leave),
            (known(false, true), commit, commit),
            (known(false, false), abort, abort),
            (Finding::Unknown, abort, abort),
            (Finding::Unanswered, abort, Decision::AskAgain),
        ];
        for (finding, inherited, other) in table {
            let decisions = [true, false].map(|is_inherited| decide(is_inherited, finding, PROOF_WAIT_MAX));
            assert_eq!(decisions, [inherited, other], "{finding:?}");
        }
        assert_eq!(decide(true, Finding::Unanswered, Duration::ZERO), Decision::AskAgain);
    }
}
