//! Restores a log's damaged batches from other replicas. The log keeps its Raft state and all intact batches.
//!
//! A [`survey`] finds the damaged extents of each suspect segment. Any peer can [`serve`] their offsets, piece by
//! piece.
//!
//! | the peer's batches | method |
//! |---|---|
//! | provably equal the lost bytes | They are written in place ([`patch`]). |
//! | are a direct append that was unreadable at startup | They replace its placeholder in memory. |
//! | differ, because either replica has compacted the range | The segment is rewritten ([`splice`]). |
//! | are unnecessary, because the damage is below the log start | The segment is rewritten without them. |
//!
//! **Invariant:** a checkpoint lists a segment as a suspect before a repair writes to its file. An interrupted repair
//! therefore continues after a restart.

use thalweg_protocol::KafkaOffset;
use thalweg_raft_types::Limit;

use self::message::Batch;
use self::splice::Advanced;
use super::damage::Extent;
use super::scrub::scrub;
use super::{FlushMode, LogRef, PartitionLog, check_files, contain, flush};
use crate::error::StorageError;

mod message;
mod patch;
mod relocate;
mod serve;
mod splice;
mod survey;
mod uploaded;

pub use self::message::{RepairAnswer, RepairRequest};
pub(crate) use self::relocate::continue_in;
pub(crate) use self::serve::read_for_repair;
pub(super) use self::splice::Splice;
pub(super) use self::survey::Survey;
pub(crate) use self::uploaded::read_uploaded;

/// The limit on a log's unfinished splices, each of which holds a copy of its segments.
const SPLICES_MAX: usize = 4;

/// The effect of an answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Repaired {
    /// The damaged ranges have changed.
    Progress,
    /// The answer has nothing that this log can use.
    Useless,
}

/// See [`crate::store::Store::damaged_ranges`]. `checkpoint` takes a checkpoint that covers all appended records.
pub(crate) async fn damaged_ranges(
    log: &LogRef,
    checkpoint: &impl AsyncFn() -> Result<(), StorageError>,
) -> Result<Vec<RepairRequest>, StorageError> {
    log.borrow().check_drive()?;
    resume_writing(log, checkpoint).await?;
    patch::replay_journal(log).await?;
    survey_suspects(log).await?;
    if drop_damage_below_start(log, checkpoint).await? {
        survey_suspects(log).await?;
    }
    let splices = std::mem::take(&mut log.borrow_mut().damage.splices);
    let (obsolete, current): (Vec<_>, _) = splices.into_iter().partition(|splice| splice.is_obsolete(&log.borrow()));
    log.borrow_mut().damage.splices = current;
    for splice in obsolete {
        splice.discard(log).await;
    }
    if log.borrow().is_whole() {
        // A restart would otherwise find the suspects of the last checkpoint.
        checkpoint().await.or_else(|error| if error.is_disk_full() { Ok(()) } else { Err(error) })?;
    }
    let log = log.borrow();
    if log.is_whole() {
        tracing::info!(group = %log.group, "the replica is intact again");
        log.shared.damages.forget(log.group);
    }
    Ok(log.requests())
}

/// Finds missing files, and lets an unwritable log flush again if they were the cause.
pub(crate) async fn resume_writing(
    log: &LogRef,
    checkpoint: &impl AsyncFn() -> Result<(), StorageError>,
) -> Result<(), StorageError> {
    check_files(log).await?;
    relocate::create_directory(log).await?;
    if log.borrow().disk_state.unwritable {
        record_suspects(log, checkpoint).await?;
        contain(log, relocate::extend_active_file(log)).await?;
        contain(log, flush(log, FlushMode::ForCheckpoint)).await?;
    }
    Ok(())
}

async fn record_suspects(
    log: &LogRef,
    checkpoint: &impl AsyncFn() -> Result<(), StorageError>,
) -> Result<(), StorageError> {
    if !log.borrow().damage.is_unrecorded.replace(false) {
        return Ok(());
    }
    checkpoint().await.inspect_err(|_| log.borrow().damage.is_unrecorded.set(true))
}

async fn survey_suspects(log: &LogRef) -> Result<(), StorageError> {
    let unsurveyed: Vec<KafkaOffset> = {
        let mut log = log.borrow_mut();
        log.suspect_flushed_placeholders();
        let mut suspects = log.damage.suspects.borrow_mut();
        suspects.retain(|base, _| log.segment_at(*base).is_some());
        suspects.iter().filter(|(_, findings)| findings.is_none()).map(|(base, _)| *base).collect()
    };
    for base in unsurveyed {
        let gate = log.borrow().damage.surveying.clone();
        let _guard = gate.pass().await;
        match scrub(log, base, None).await {
            // Damage in an earlier segment prevents the rebuild of a transaction index, which its first use repeats.
            Err(error) if error.is_damage() && !log.borrow().is_suspect(base) => log.borrow().note_damage(&error),
            scrubbed => scrubbed?,
        }
    }
    Ok(())
}

/// Rewrites the segments whose damage lies entirely below the log start. Raft would otherwise still read it for a
/// lagging follower. Returns whether any segment was rewritten.
async fn drop_damage_below_start(
    log: &LogRef,
    checkpoint: &impl AsyncFn() -> Result<(), StorageError>,
) -> Result<bool, StorageError> {
    let mut bases: Vec<KafkaOffset> = log.borrow().extents().into_iter().map(|(base, _)| base).collect();
    bases.dedup();
    bases.retain(|base| log.borrow().first_missing(*base).is_none());
    let mut is_changed = false;
    for base in bases {
        let Some(splice) = begin_splice(log, base, KafkaOffset::ZERO, checkpoint).await? else { continue };
        is_changed |= advance(log, splice, checkpoint).await? == Advanced::Installed;
    }
    Ok(is_changed)
}

/// See [`crate::store::Store::repair`].
pub(crate) async fn repair(
    log: &LogRef,
    answer: &RepairAnswer,
    checkpoint: &impl AsyncFn() -> Result<(), StorageError>,
) -> Result<Repaired, StorageError> {
    log.borrow().check_drive()?;
    if answer.is_empty() {
        return Ok(Repaired::Useless);
    }
    let batches = answer.verified_batches().map_err(|problem| invalid_answer(&log.borrow(), &problem))?;
    let is_useful = if answer.request.accepts_uncommitted {
        fill_placeholders(log, &batches, checkpoint).await?
    } else {
        log.borrow().check_epochs(&batches)?;
        record_suspects(log, checkpoint).await?;
        patch::replay_journal(log).await?;
        patch::try_patch(log, answer, &batches).await? || try_splice(log, answer, &batches, checkpoint).await?
    };
    Ok(if is_useful { Repaired::Progress } else { Repaired::Useless })
}

async fn fill_placeholders(
    log: &LogRef,
    batches: &[Batch],
    checkpoint: &impl AsyncFn() -> Result<(), StorageError>,
) -> Result<bool, StorageError> {
    let mut is_filled = false;
    {
        // A running flush has laid out the placeholder.
        let gate = log.borrow().writing.clone();
        let _guard = gate.pass().await;
        for batch in batches {
            is_filled |= log.borrow_mut().restore_unread(&batch.header, &batch.bytes);
        }
    }
    if is_filled {
        // The checkpoint flushes the batch or includes it, and supersedes its reference.
        checkpoint().await?;
    }
    Ok(is_filled)
}

/// Passes the answer to the splice that waits for it, or to a new one for the segment whose first damage it covers.
async fn try_splice(
    log: &LogRef,
    answer: &RepairAnswer,
    batches: &[Batch],
    checkpoint: &impl AsyncFn() -> Result<(), StorageError>,
) -> Result<bool, StorageError> {
    let target = log.borrow().splice_target(answer);
    if let Some(target) = target
        && let Some(splice) = begin_splice(log, target, KafkaOffset::ZERO, checkpoint).await?
        && advance(log, splice, checkpoint).await? == Advanced::Installed
    {
        return Ok(true);
    }
    let waiting = log.borrow().damage.splices.iter().position(|splice| splice.is_waiting_for(answer));
    let Some(mut splice) = waiting.map(|at| log.borrow_mut().damage.splices.remove(at)) else { return Ok(false) };
    if splice.admits_answer(answer) {
        if let Err(error) = splice.take(log, answer, batches).await {
            splice.discard(log).await;
            return Err(error);
        }
        return Ok(advance(log, splice, checkpoint).await? != Advanced::Failed);
    }
    let (target, wide_up_to) = (splice.target, splice.widened(&log.borrow()));
    if answer.first_damaged < wide_up_to {
        log.borrow_mut().damage.splices.push(splice);
        return Ok(false);
    }
    tracing::info!(group = %log.borrow().group, up_to = %wide_up_to, "the replicas are compacted differently; repairing from the log start");
    splice.discard(log).await;
    let Some(wide) = begin_splice(log, target, wide_up_to, checkpoint).await? else { return Ok(false) };
    Ok(advance(log, wide, checkpoint).await? != Advanced::Failed)
}

async fn begin_splice(
    log: &LogRef,
    target: KafkaOffset,
    wide_up_to: KafkaOffset,
    checkpoint: &impl AsyncFn() -> Result<(), StorageError>,
) -> Result<Option<Splice>, StorageError> {
    record_suspects(log, checkpoint).await?;
    if log.borrow().awaits_swaps() {
        checkpoint().await?;
    }
    Ok(Splice::begin(&mut log.borrow_mut(), target, wide_up_to))
}

/// Advances a splice, and then keeps it, makes it final or discards it.
async fn advance(
    log: &LogRef,
    mut splice: Splice,
    checkpoint: &impl AsyncFn() -> Result<(), StorageError>,
) -> Result<Advanced, StorageError> {
    let advanced = splice.advance(log).await;
    match advanced {
        Ok(Advanced::NeedsPeer) => log.borrow_mut().damage.splices.push(splice),
        Ok(Advanced::Installed) => checkpoint().await?,
        Ok(Advanced::Failed) | Err(_) => splice.discard(log).await,
    }
    advanced
}

fn invalid_answer(log: &PartitionLog, problem: &str) -> StorageError {
    let problem = format!("invalid repair answer from a peer: {problem}");
    StorageError::FileDamaged { file: log.descriptor.dir.clone(), problem }
}

impl PartitionLog {
    fn is_whole(&self) -> bool {
        let is_usable = !self.disk_state.unwritable && !self.disk_state.removed;
        is_usable && self.damage.suspects.borrow().is_empty() && self.last_unread().is_none()
    }

    /// All known extents in order, each with its segment's base offset.
    pub(super) fn extents(&self) -> Vec<(KafkaOffset, Extent)> {
        let suspects = self.damage.suspects.borrow();
        let present = suspects.iter().filter(|(base, _)| self.segment_at(**base).is_some());
        let surveyed = present.filter_map(|(base, findings)| Some((*base, findings.as_ref()?)));
        surveyed.flat_map(|(base, found)| found.extents.iter().map(move |extent| (base, extent.clone()))).collect()
    }

    /// The segment's first damaged offset at or after the log start.
    fn first_missing(&self, base: KafkaOffset) -> Option<KafkaOffset> {
        let findings = self.findings(base)?;
        let first = findings.extents.iter().find(|extent| extent.offsets.end > self.log_start)?;
        Some(first.offsets.start.max(self.log_start))
    }

    fn requests(&self) -> Vec<RepairRequest> {
        let mut requests: Vec<_> = self.damage.splices.iter().filter_map(|splice| splice.need).collect();
        let needs = requests.clone();
        let extents = self.extents().into_iter().map(|(_, it)| it.offsets).filter(|it| it.end > self.log_start);
        requests.extend(extents.map(|it| RepairRequest::committed(it.start, it.end)).filter(|it| !needs.contains(it)));
        requests.extend(self.unread_batches().map(|header| RepairRequest {
            from: header.base_offset,
            up_to: header.next_offset(),
            accepts_uncommitted: true,
        }));
        requests
    }

    /// The segment for which this answer can start a splice, unless a running splice can use it.
    fn splice_target(&self, answer: &RepairAnswer) -> Option<KafkaOffset> {
        let splices = &self.damage.splices;
        if Limit::Splices.is_reached(splices.len(), SPLICES_MAX)
            || splices.iter().any(|splice| splice.is_waiting_for(answer))
        {
            return None;
        }
        let mut bases = self.extents().into_iter().map(|(base, _)| base);
        let target = bases.find(|base| self.first_missing(*base).is_some_and(|offset| answer.covers(offset)))?;
        splices.iter().all(|splice| splice.target != target).then_some(target)
    }

    /// Checks a peer's batches against this log's epochs, which differ if the peer's log has diverged.
    fn check_epochs(&self, batches: &[Batch]) -> Result<(), StorageError> {
        let (Some(first), Some(last)) = (batches.first(), batches.last()) else { return Ok(()) };
        let epochs = self.stored_epochs(first.header.base_offset..last.header.next_offset());
        batches.iter().try_for_each(|batch| epochs.check(&batch.header)).map_err(|it| invalid_answer(self, &it))
    }
}
