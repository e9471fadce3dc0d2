//! Moves a partition's log start, for DeleteRecords and for retention.
//!
//! The leader proposes an entry with the offset, and each replica applies it at the commit.

use std::cell::Cell;
use std::time::{Duration, Instant};

use thalweg_protocol::KafkaOffset;
use thalweg_protocol::error::ErrorCode;
use thalweg_raft::ProposeError;
use thalweg_raft_types::{EntryKind, GroupId, LogEntry, RaftIndex};

use super::ReplicaHost;

/// The interval between checks of the followers' commit indexes.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A pause ends by itself after this time, unless its cut renews it.
pub const PAUSE_TIME_MAX: Duration = Duration::from_secs(6);
/// DeleteRecords and mirrors wait this long for the end of a pause.
pub(super) const PAUSE_WAIT_MAX: Duration = Duration::from_secs(10);
const PAUSE_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Keeps a core's log starts in place while a cut is uploaded, after deletions have overtaken its first attempt.
#[derive(Default)]
pub(super) struct Pause {
    until: Cell<Option<Instant>>,
}

impl Pause {
    pub(super) fn set(&self, is_paused: bool, now: Instant) {
        self.until.set(is_paused.then(|| now + PAUSE_TIME_MAX));
    }

    fn lasts(&self, now: Instant) -> bool {
        self.until.get().is_some_and(|until| now < until)
    }
}

/// Waits while a cut pauses the log starts, for at most `time_max`. A deletion during the pause only fails the attempt.
pub async fn yield_to_cut(host: &impl ReplicaHost, time_max: Duration) {
    let deadline = host.instant() + time_max.min(PAUSE_WAIT_MAX);
    while host.replicas().log_start_pause.lasts(host.instant()) && host.instant() < deadline {
        host.sleep(PAUSE_POLL_INTERVAL).await;
    }
}

/// Deletes the records before `offset`, or all committed ones without it. Returns the log start once every in-sync
/// replica has applied it. The caller limits the wait.
///
/// # Errors
/// The error code for the client.
pub async fn delete_records(
    host: &impl ReplicaHost,
    group: GroupId,
    offset: Option<KafkaOffset>,
) -> Result<KafkaOffset, ErrorCode> {
    let partition =
        host.replicas().get(group).filter(|partition| partition.borrow().serves() && !partition.borrow().awaits_seed());
    let partition = partition.ok_or(ErrorCode::NotLeaderOrFollower)?;
    let (log, term, start) = {
        let partition = partition.borrow();
        // As in Kafka, `cleanup.policy` must include `delete`.
        if !partition.config.cleanup_policy.delete || partition.is_mirror() {
            return Err(ErrorCode::PolicyViolation);
        }
        let offset = offset.unwrap_or_else(|| partition.high_watermark());
        if offset < KafkaOffset::ZERO || offset > partition.high_watermark() {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        (partition.log.clone(), partition.term(), offset.max(partition.log_start_offset()))
    };
    let index = if start > log.borrow().replicated_log_start() {
        propose(host, group, start).map_err(|_| ErrorCode::NotLeaderOrFollower)?
    } else {
        log.borrow().commit_index()
    };
    loop {
        if partition.borrow().term() != term {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        if partition.borrow().is_applied_by_in_sync_replicas(index) {
            return Ok(start);
        }
        let progress = &host.replicas().progress;
        host.within(POLL_INTERVAL, progress.wait(progress.count())).await;
    }
}

/// Proposes the log start that retention has found, if this core leads the partition.
pub(super) fn replicate_retention(host: &impl ReplicaHost, group: GroupId) {
    let replicas = host.replicas();
    if !replicas.is_reconciled() {
        return;
    }

    let is_paused = replicas.log_start_pause.lasts(host.instant());
    if let Some(start) = replicas.with(group, |partition| partition.log_start_to_propose(is_paused)).flatten()
        && let Err(error) = propose(host, group, start)
    {
        tracing::debug!(%group, %error, "cannot propose the log start; retrying");
    }
}

/// Like a batch, the entry goes into the log at once. See [`super::ready::propose_members`].
pub(super) fn propose(host: &impl ReplicaHost, group: GroupId, start: KafkaOffset) -> Result<RaftIndex, ProposeError> {
    let replicas = host.replicas();
    if host.store().log(group).is_none_or(|log| log.borrow().is_rewinding()) {
        return Err(ProposeError::UnknownGroup(group));
    }
    let (index, term) = replicas.raft.borrow_mut().propose_log_start(group, start)?;
    let entry = LogEntry { index, term, kind: EntryKind::LogStart, data: LogEntry::log_start_data(start) };
    host.store().persist_entry(group, entry);
    replicas.with(group, |partition| partition.note_proposed_log_start(start, index));
    replicas.turn.raise();
    Ok(index)
}
