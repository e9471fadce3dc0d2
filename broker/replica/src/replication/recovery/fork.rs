//! The last step of a recovery: the kept replica's node records the fork, which opens the replica (ADR 0077).
//! A recovery that the metadata has lost gets its fork here too.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use thalweg_model::limits::MEMBER_COMMANDS_MAX;
use thalweg_model::metadata::{ClusterImage, Command, ForkStep, LostHistory, PartitionInfo};
use thalweg_protocol::{KafkaOffset, LeaderEpoch};
use thalweg_raft_types::GroupId;
use thalweg_reactor::Signal;
use thalweg_storage::log::PartitionLog;

use crate::replication::ReplicaHost;

const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// A core's kept replicas whose forks are not recorded yet.
#[derive(Default)]
pub(in crate::replication) struct UnrecordedForks {
    groups: RefCell<BTreeSet<GroupId>>,
    /// The histories of lost recoveries that this core has yet to report.
    lost: RefCell<BTreeMap<GroupId, LostHistory>>,
    added: Signal,
}

/// Schedules the record of a partition's fork, if that is due here.
pub(in crate::replication) fn note(host: &impl ReplicaHost, info: &PartitionInfo) {
    if is_due(host, info) {
        let unrecorded = &host.replicas().unrecorded_forks;
        unrecorded.groups.borrow_mut().insert(info.group);
        unrecorded.added.raise();
    }
}

/// Schedules the report of a log whose incarnation the image lacks.
pub(in crate::replication) fn note_lost(host: &impl ReplicaHost, image: &ClusterImage, log: &PartitionLog) {
    let Some(info) = image.partition_of_group(log.group()) else { return };
    if let Some(history) = image.lost_history(info, &log.epochs(), log.next_offset(), log.hard_state().term) {
        let unrecorded = &host.replicas().unrecorded_forks;
        unrecorded.lost.borrow_mut().insert(info.group, history);
        unrecorded.added.raise();
    }
}

fn is_due(host: &impl ReplicaHost, info: &PartitionInfo) -> bool {
    is_kept_here(host, info) || info.recovery.lost.is_some() && info.replicas.contains(&host.replicas().node.0)
}

fn is_kept_here(host: &impl ReplicaHost, info: &PartitionInfo) -> bool {
    let recovery = info.recovery;
    recovery.awaits_fork
        && !recovery.awaits_store
        && info.is_recovered_from(host.replicas().node.0, host.directory_id())
}

pub(super) async fn run(host: impl ReplicaHost) {
    let unrecorded = &host.replicas().unrecorded_forks;
    loop {
        let seen = unrecorded.added.count();
        if !report_lost(&host).await {
            host.sleep(RETRY_INTERVAL).await;
            continue;
        }

        let image = host.metadata();
        let is_still_due = |group: &GroupId| image.partition_of_group(*group).is_some_and(|info| is_due(&host, info));
        unrecorded.groups.borrow_mut().retain(is_still_due);

        let groups = unrecorded.groups.borrow().clone();
        let commands = groups.iter().filter_map(|group| command(&host, &image, *group));
        let commands: Vec<Command> = commands.take(MEMBER_COMMANDS_MAX).collect();
        drop(image);

        if groups.is_empty() {
            unrecorded.added.wait(seen).await;
        } else if commands.is_empty() || !record(&host, commands).await {
            host.sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Returns whether all reports are made.
async fn report_lost(host: &impl ReplicaHost) -> bool {
    let unreported = &host.replicas().unrecorded_forks.lost;
    let some: Vec<_> =
        unreported.borrow().iter().take(MEMBER_COMMANDS_MAX).map(|(group, lost)| (*group, *lost)).collect();
    let report = |(group, history): &(GroupId, LostHistory)| {
        let image = host.metadata();
        let (name, index) = image.groups.get(group)?;
        let step = ForkStep::Lost { id: image.topic(name)?.id, partition: index.0, history: *history };
        Some(Command::Fork { step, known_epoch: 0, date_ms: host.timestamp().0 })
    };

    let commands: Vec<Command> = some.iter().filter_map(report).collect();
    if !commands.is_empty() && host.submit(commands).await.is_err() {
        return false;
    }
    let mut unreported = unreported.borrow_mut();
    some.iter().for_each(|(group, _)| _ = unreported.remove(group));
    unreported.is_empty()
}

async fn record(host: &impl ReplicaHost, commands: Vec<Command>) -> bool {
    // A crash must not shorten a log below the offset that the metadata names.
    if host.store().sync().await.is_err() {
        return false;
    }

    let outcome = host.submit(commands).await;
    outcome.inspect_err(|error| tracing::debug!(%error, "cannot record the fork of a recovery; retrying")).is_ok()
}

/// `None` until the kept log has begun the incarnation, and is at rest. After a lost recovery, only the leader has one.
fn command(host: &impl ReplicaHost, image: &ClusterImage, group: GroupId) -> Option<Command> {
    let (name, index) = image.groups.get(&group)?;
    let topic = image.topic(name)?;
    let info = topic.partition(*index)?;
    let recovery = info.recovery;

    let log = host.store().log(group)?;
    let log = log.borrow();
    if let Some(history) = recovery.lost.filter(|_| !recovery.is_closed()) {
        let (shared, end) = (shared_with(&log, history).0, log.next_offset().0);
        let step = ForkStep::AfterLost { id: topic.id, partition: index.0, history, shared, end };
        let known_epoch = log.hard_state().term.leader_epoch().0;
        return host.replicas().serves(group).then(|| Command::Fork { step, known_epoch, date_ms: host.timestamp().0 });
    }
    if log.descriptor().incarnation != recovery.incarnation || log.is_rewinding() || !is_kept_here(host, info) {
        return None;
    }

    let end = kept_end(&log, recovery.term.leader_epoch());
    let known_epoch = log.epoch_at(end.plus(-1)).unwrap_or(LeaderEpoch::NONE);
    let shared = info.forks.shared_with(log.log_start_offset()..end, known_epoch);
    let oldest_open = log.open_transactions().iter().map(|(_, first)| *first).min();
    let step = ForkStep::Recovery {
        id: topic.id,
        partition: index.0,
        incarnation: recovery.incarnation.0,
        offset: end.0,
        shared: (shared < end).then_some(shared.0),
        // The log knows only the transactions that are open at its end.
        stable: (shared == log.next_offset()).then(|| oldest_open.unwrap_or(end).0),
    };
    Some(Command::Fork { step, known_epoch: known_epoch.0, date_ms: host.timestamp().0 })
}

/// The offset up to which a log has the records of a lost history. A reader before the log's start would reset.
fn shared_with(log: &PartitionLog, lost: LostHistory) -> KafkaOffset {
    let own_end = lost.epoch_before.map_or(KafkaOffset::ZERO, |epoch| log.end_offset_for_epoch(LeaderEpoch(epoch)).1);
    own_end.min(KafkaOffset(lost.offset)).min(log.next_offset()).max(log.log_start_offset())
}

/// The end of the records from before the recovery. A log has later ones if it has continued from the remote store, or
/// if a recovery of the metadata has lost the first record of this fork.
fn kept_end(log: &PartitionLog, first_epoch: LeaderEpoch) -> KafkaOffset {
    let later = log.epochs().into_iter().find(|(epoch, _)| *epoch >= first_epoch);
    later.map_or(log.next_offset(), |(_, start)| start.max(log.local_start_offset()))
}
