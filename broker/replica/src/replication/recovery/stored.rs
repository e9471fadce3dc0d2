//! Gives a kept replica the records that the remote store has (ADR 0060).
//!
//! The replica is closed, and the only voter of its incarnation. So its entries need no proposal, and commit when it
//! opens.

use bytes::{Bytes, BytesMut};
use thalweg_messages::link::Stage;
use thalweg_model::metadata::Topic;
use thalweg_protocol::records::{Marker, control, stamp};
use thalweg_protocol::{KafkaOffset, LeaderEpoch};
use thalweg_raft::{Membership, raft_id};
use thalweg_raft_types::remote::RemoteChange;
use thalweg_raft_types::{EntryKind, GroupId, HardState, LogEntry, RaftIndex, Term};
use thalweg_storage::log::{LogPoint, LogRef, ProducerState, RemoteList};

use crate::orders::recovery::{LogState, Order, Unfinished};
use crate::orders::{OrderError, Result};
use crate::replication::ReplicaHost;
use crate::replication::remote::uncommitted_at;

/// As after a restore, the indexes below are left for the segments that a compacted log downloads.
const RESTART_INDEX_MIN: RaftIndex = RaftIndex(1 << 32);
/// Clients may have seen this many elections after the store's last record.
const EPOCH_MARGIN: i32 = 1000;
const EXTENTS_PER_ENTRY_MAX: usize = 4096;
/// Every coordinator's epoch is at least this, so the markers fence none.
const COORDINATOR_EPOCH: i32 = 0;

/// Returns once the change is durable.
pub(in crate::replication) async fn execute(
    host: &impl ReplicaHost,
    group: GroupId,
    term: Term,
    order: Order,
) -> Result<LogState> {
    let log = match order {
        Order::LookAtLeader => return leaders_state(host, group, term).await,
        Order::LookAtKept => kept_log(host, group, term)?,
        Order::Relist(stored) => {
            let old = kept_log(host, group, term)?;
            // The store's log start belongs to the later history.
            quarantine(host, &old, first_given_up(host, &old).filter(|from| *from < stored.start)).await?;

            let log = kept_log(host, group, term)?;
            relist(host, &log, &stored);
            log
        }
        Order::Restart { stored, unfinished } => {
            let old = kept_log(host, group, term)?;
            let unstored = first_unstored(&state_of(&old), &stored);
            quarantine(host, &old, unstored.into_iter().chain(first_given_up(host, &old)).min()).await?;
            restart(host, &kept_log(host, group, term)?, *stored, &unfinished)?
        }
    };

    host.store().sync().await.map_err(|error| OrderError::Unavailable(error.to_string()))?;
    Ok(state_of(&log))
}

/// Lets a restored partition continue empty. Its seed needs the store, and may name objects that are deleted by now.
pub(in crate::replication) fn forgo_seed(host: &impl ReplicaHost, log: &LogRef) {
    let change = RemoteChange::Restored { log_start: log.borrow().log_start_offset(), epochs: Vec::new() };
    append(host, log, EntryKind::Remote, change.encode());
}

async fn leaders_state(host: &impl ReplicaHost, group: GroupId, term: Term) -> Result<LogState> {
    let log = led_log(host, group, term)?;
    let mut state = state_of(&log);
    if state.list.ends_stable() {
        return Ok(state);
    }

    let end = state.list.end();
    state.open = uncommitted_at(host, &log, end).await?;

    // Retention and compaction remove abort markers, also during that read.
    let log = led_log(host, group, term)?;
    let log = log.borrow();
    state.names_the_uncommitted = log.log_start_offset() <= end && log.rewritten_up_to() <= Some(end);
    Ok(state)
}

fn led_log(host: &impl ReplicaHost, group: GroupId, term: Term) -> Result<LogRef> {
    let partition = host.replicas().get(group).ok_or(OrderError::Moved)?;
    let partition = partition.borrow();
    if partition.uploads_in() != Some(term) {
        return Err(OrderError::Moved);
    }
    Ok(LogRef::clone(&partition.log))
}

/// The log from which the recovery with this term has begun, for as long as it waits for the store.
fn kept_log(host: &impl ReplicaHost, group: GroupId, term: Term) -> Result<LogRef> {
    let recovery = host.metadata().partition_of_group(group).ok_or(OrderError::Moved)?.recovery;
    let log = host.store().log(group).ok_or(OrderError::Moved)?;

    let is_awaited = recovery.awaits_store && recovery.term == term;
    let has_begun = log.borrow().descriptor().incarnation == recovery.incarnation;
    let is_at_rest = host.replicas().get(group).is_none() && !log.borrow().is_rewinding() && !host.is_stopping();
    if is_awaited && has_begun && is_at_rest { Ok(log) } else { Err(OrderError::Moved) }
}

fn state_of(log: &LogRef) -> LogState {
    let log = log.borrow();
    LogState {
        start: log.log_start_offset(),
        local_start: log.local_start_offset(),
        end: log.next_offset(),
        epochs: log.epochs(),
        list: log.remote().segments().clone(),
        list_index: log.remote().applied(),
        open: Vec::new(),
        names_the_uncommitted: false,
        starts_with_copy: log.starts_with_copy(),
    }
}

fn relist(host: &impl ReplicaHost, log: &LogRef, stored: &LogState) {
    let own = state_of(log);
    assert!(stored.end <= own.end, "a list must not pass the end of its log");

    for change in stored.list.changes(EXTENTS_PER_ENTRY_MAX) {
        append(host, log, EntryKind::Remote, change.encode());
    }
    if stored.start < own.start {
        let change = RemoteChange::Restored { log_start: stored.start, epochs: stored.epochs_before(own.start) };
        append(host, log, EntryKind::Remote, change.encode());
    } else if stored.start > own.start {
        append(host, log, EntryKind::LogStart, LogEntry::log_start_data(stored.start));
    }
}

fn restart(host: &impl ReplicaHost, old: &LogRef, stored: LogState, unfinished: &[Unfinished]) -> Result<LogRef> {
    let group = old.borrow().group();
    let image = host.metadata();
    let topic = image.groups.get(&group).and_then(|(name, _)| image.topic(name)).ok_or(OrderError::Moved)?;
    // An order whose answer was lost may have restarted the log already.
    let own_epoch = old.borrow().epoch_at(stored.end.plus(-1));
    let is_superseded = own_epoch.zip(stored.last_epoch()).is_some_and(|(own, stored)| own < stored);
    if old.borrow().next_offset() >= stored.end && !is_superseded {
        return Err(OrderError::Moved);
    }
    assert!(stored.list.covers(stored.start, stored.end), "the store must have the records that the log gives up");

    let mut producers = ProducerState::default();
    for Unfinished { first, .. } in unfinished {
        if is_mirror(topic) {
            producers.record_mirrored(first, None, host.timestamp());
        } else {
            producers.record(first, None, host.timestamp());
        }
    }

    let start = restart_point(old, &stored);
    let members = Membership { voters: vec![raft_id(host.replicas().node)], ..Membership::default() }.encode();
    let epochs = stored.epochs_before(stored.end);
    let list = RemoteList::recovered(stored.list, old.borrow().remote().tiering, epochs, start.index);
    let log = host.store().install_snapshot_with(group, start, members, producers, Some((list, stored.start)));
    host.store().persist_hard_state(group, HardState { term: start.term, vote: 0, commit: start.index });

    // A mirror gets the markers from its source. Any other partition may have lost them.
    if !is_mirror(topic) {
        // After a fork, the leader asks the coordinators about those without a proof in the store.
        let will_fork = image.partition_of_group(group).is_some_and(|info| info.recovery.awaits_fork);
        let decided = unfinished.iter().filter(|transaction| transaction.outcome == Marker::Commit || !will_fork);
        decided.for_each(|transaction| finish(host, &log, transaction));
    }
    Ok(log)
}

async fn quarantine(host: &impl ReplicaHost, log: &LogRef, from: Option<KafkaOffset>) -> Result<()> {
    let Some(from) = from else { return Ok(()) };
    host.store().quarantine_tail(log, from).await.map_err(|error| OrderError::Unavailable(error.to_string()))
}

/// The first local offset that an earlier recovery has given up.
fn first_given_up(host: &impl ReplicaHost, log: &LogRef) -> Option<KafkaOffset> {
    let own = state_of(log);
    let image = host.metadata();
    let fork = image.partition_of_group(log.borrow().group())?.forks.offset_after_epoch(own.last_epoch()?)?;
    Some(fork.max(own.local_start).max(own.start))
}

/// The first local offset at which the store has another leader's record, or none.
fn first_unstored(own: &LogState, stored: &LogState) -> Option<KafkaOffset> {
    let compared = own.local_start.max(stored.start)..own.end;
    let epoch_starts = own.epochs.iter().chain(&stored.epochs).map(|(_, first)| *first);
    let candidates = epoch_starts.chain([compared.start, stored.end]).filter(|offset| compared.contains(offset));
    let differs = |offset: &KafkaOffset| {
        let after = offset.plus(1);
        *offset >= stored.end || own.epoch_before(after) != stored.epoch_before(after)
    };
    candidates.filter(differs).min()
}

fn is_mirror(topic: &Topic) -> bool {
    topic.mirror.as_ref().is_some_and(|mirror| mirror.stage != Stage::Promoted)
}

/// A point after all entries of the log, and of the store's list.
fn restart_point(log: &LogRef, stored: &LogState) -> LogPoint {
    let log = log.borrow();
    let index = log.last_index().max(stored.list_index).max(RESTART_INDEX_MIN).next();

    let stored_epoch = stored.last_epoch().map_or(0, |epoch| epoch.0);
    let term_min = Term::from(LeaderEpoch(stored_epoch.saturating_add(EPOCH_MARGIN)));
    LogPoint { index, term: log.hard_state().term.next().max(term_min), next_offset: stored.end }
}

fn finish(host: &impl ReplicaHost, log: &LogRef, Unfinished { first, outcome }: &Unfinished) {
    let now = host.timestamp();
    let marker = control::marker_batch(*outcome, COORDINATOR_EPOCH, first.producer_id, first.producer_epoch, now);
    let mut marker = BytesMut::from(marker.expect("one small record fits a batch"));
    stamp(&mut marker, log.borrow().next_offset(), log.borrow().hard_state().term.leader_epoch());
    append(host, log, EntryKind::Batch, marker.freeze());
}

fn append(host: &impl ReplicaHost, log: &LogRef, kind: EntryKind, data: Bytes) {
    let group = log.borrow().group();
    let index = log.borrow().last_index().next();
    let term = log.borrow().hard_state().term;
    host.store().persist_entry(group, LogEntry { index, term, kind, data });
}
