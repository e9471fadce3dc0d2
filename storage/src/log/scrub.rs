//! Verifies a whole segment: its batches, and its indexes against their checksums or the batches.
//!
//! Damaged batches become findings of the log. A damaged index is rebuilt, and is no damage of the log. A segment
//! without checksums gets them once it has passed.

use bytes::Bytes;
use thalweg_protocol::KafkaOffset;

use super::damage::Findings;
use super::index::OffsetIndex;
use super::index::rebuild::replace_indexes;
use super::read::piece::SegmentView;
use super::repair::Survey;
use super::segment::Content;
use super::transactions::rebuild::{Locking, check_transaction_index};
use super::{FileKind, LogRef, Pace, PartitionLog, Segment};
use crate::error::StorageError;
use crate::io::{OpenMode, yield_now};
use crate::time::after;

/// The bytes that an unthrottled survey checks between two yields.
const BYTES_PER_TURN: usize = 256 << 10;
/// The minimum time between two surveys of one damaged segment that failed reads cause.
const SURVEY_INTERVAL_MS: i64 = 60_000;

/// The result of a segment's verification.
pub(super) enum Verdict {
    /// The batches are intact, and these indexes are valid.
    Intact {
        offsets: Bytes,
        times: Bytes,
    },
    Damaged(Findings),
    /// The segment was deleted, replaced or repaired meanwhile.
    Gone,
}

impl PartitionLog {
    /// Base offsets and sizes of all segments, in order.
    pub(crate) fn segment_sizes(&self) -> impl Iterator<Item = (KafkaOffset, u64)> + '_ {
        self.segments.iter().map(|segment| (segment.base_offset, segment.content.size_bytes))
    }

    fn record(&self, base: KafkaOffset, verdict: &Verdict, was_suspect: bool) {
        match verdict {
            Verdict::Damaged(findings) => {
                findings.extents.iter().for_each(|extent| self.note_damage(&extent.error));
                self.set_findings(base, Some(findings.clone()));
                self.shared.windows.forget(self.group, |other| other == base);
            }
            // A suspicion that arose during the survey may concern bytes that it had already passed.
            Verdict::Intact { .. } if was_suspect => self.forget_findings(base),
            Verdict::Intact { .. } | Verdict::Gone => {}
        }
    }
}

/// Verifies all files of a segment.
///
/// # Errors
/// When the disk fails or is full, or `pace` ends the work. Damaged batches of this segment are no error.
pub(crate) async fn scrub(log: &LogRef, base: KafkaOffset, pace: Option<&mut Pace<'_>>) -> Result<(), StorageError> {
    match scrub_segment(log, base, pace).await? {
        Verdict::Intact { .. } => check_transaction_index(log, base, Locking::TakeGate).await,
        Verdict::Damaged(_) | Verdict::Gone => Ok(()),
    }
}

/// Verifies the batches and the offset and time indexes, and records the result in the log.
pub(super) async fn scrub_segment(
    log: &LogRef,
    base: KafkaOffset,
    pace: Option<&mut Pace<'_>>,
) -> Result<Verdict, StorageError> {
    let was_suspect = log.borrow().is_suspect(base);
    let verdict = examine(log, base, pace, Locking::TakeGate).await?;
    log.borrow().record(base, &verdict, was_suspect);
    Ok(verdict)
}

/// Like [`scrub_segment`], for a caller that holds the log's gate.
pub(super) async fn scrub_with_gate(log: &LogRef, base: KafkaOffset) -> Result<Verdict, StorageError> {
    let verdict = examine(log, base, None, Locking::HoldsGate).await?;
    log.borrow().record(base, &verdict, false);
    Ok(verdict)
}

/// Surveys the segment in which a read of `offset` has failed with `error`, unless its findings explain the failure.
pub(super) async fn survey_after_failure(
    log: &LogRef,
    view: &SegmentView,
    offset: Option<KafkaOffset>,
    error: StorageError,
) -> Result<(), StorageError> {
    let gate = log.borrow().damage.surveying.clone();
    let _guard = gate.pass().await;
    view.check()?;
    let is_known = {
        let log = log.borrow();
        let is_explained = offset.is_none_or(|offset| log.extent_at(offset).is_some());
        let is_recent = |at| log.shared.instant() < after(at, SURVEY_INTERVAL_MS);
        log.findings(view.base_offset).is_some_and(|findings| is_explained || is_recent(findings.surveyed_at))
    };
    if !is_known && let Err(failure) = scrub_segment(log, view.base_offset, None).await {
        view.check()?;
        log.borrow().note_damage(&failure);
        return Err(error);
    }
    Ok(())
}

/// Like [`scrub_segment`], but records no damage. The survey runs before the gate is taken, so flushes continue.
pub(super) async fn examine(
    log: &LogRef,
    base: KafkaOffset,
    pace: Option<&mut Pace<'_>>,
    locking: Locking,
) -> Result<Verdict, StorageError> {
    match try_examine(log, base, pace, locking).await {
        Err(StorageError::SegmentReplaced { .. }) => Ok(Verdict::Gone),
        verdict => verdict,
    }
}

async fn try_examine(
    log: &LogRef,
    base: KafkaOffset,
    pace: Option<&mut Pace<'_>>,
    locking: Locking,
) -> Result<Verdict, StorageError> {
    let repairs = log.borrow().damage.repairs;
    let Some(mut survey) = begin_survey(log, base).await? else { return Ok(Verdict::Gone) };
    run(&mut survey, pace).await?;
    let gate = log.borrow().writing.clone();
    let _guard = if locking == Locking::TakeGate { Some(gate.pass().await) } else { None };
    survey.view().check()?;
    let (view, is_sealed, now) = {
        let log = log.borrow();
        let is_same = !log.disk_state.removed && log.damage.repairs == repairs;
        let Some(segment) = log.segment_at(base).filter(|_| is_same) else { return Ok(Verdict::Gone) };
        (log.view(segment), segment.active.is_none(), log.shared.instant())
    };
    survey.extend(view.clone());
    run(&mut survey, None).await?;
    let (mut content, mut entries) = match survey.finish(now) {
        Ok(derived) => derived,
        Err(findings) => return Ok(Verdict::Damaged(findings)),
    };
    if is_sealed {
        content.index_time(base, &mut entries);
        restore_length(log, &view).await?;
    }
    let (offsets, times) = (Bytes::from(entries.offsets), Bytes::from(entries.times));
    match settle_indexes(log, base, &content, offsets.clone(), times.clone()).await {
        // Readers use the derived indexes from memory.
        Err(error) if error.is_disk_full() && locking == Locking::TakeGate => Ok(Verdict::Intact { offsets, times }),
        settled => settled,
    }
}

pub(super) async fn begin_survey(log: &LogRef, base: KafkaOffset) -> Result<Option<Survey>, StorageError> {
    log.borrow().check_drive()?;
    let (view, wanted, interval) = {
        let log = log.borrow();
        let segment = log.segment_at(base).filter(|_| !log.disk_state.removed);
        let Some((segment, wanted)) = segment.zip(log.wanted_index(base, FileKind::OffsetIndex)) else {
            return Ok(None);
        };
        (log.view(segment), wanted, log.config.index_interval_bytes)
    };
    let index = wanted.read().await?.map(|bytes| OffsetIndex { base, bytes });
    view.close();
    Ok(Some(Survey::new(view, index, interval)))
}

/// Runs a survey to the end of its view.
pub(super) async fn run(survey: &mut Survey, mut pace: Option<&mut Pace<'_>>) -> Result<(), StorageError> {
    let mut unyielded_bytes = 0;
    while let Some(bytes) = survey.step().await? {
        unyielded_bytes += bytes;
        if let Some(pace) = &mut pace {
            pace.spend(bytes).await?;
        } else if unyielded_bytes >= BYTES_PER_TURN {
            unyielded_bytes = 0;
            yield_now().await;
        }
    }
    Ok(())
}

/// Gives an intact, sealed segment's file its exact length. An interrupted repair leaves padding, and an empty segment
/// is intact without a file.
pub(super) async fn restore_length(log: &LogRef, view: &SegmentView) -> Result<(), StorageError> {
    let (shared, path) = (std::rc::Rc::clone(&log.borrow().shared), &view.place.path);
    let file = match view.open().await {
        Err(_) if view.size_bytes == 0 => {
            let mode = OpenMode { write: true, create_new: true, durable_writes: false };
            shared.disk.open(path, mode).await.map_err(StorageError::io("create", path))?
        }
        opened => opened?,
    };
    let len = file.len().await.map_err(StorageError::io("inspect", path))?;
    if len > view.size_bytes && !log.borrow().direct.pins(view.base_offset) {
        file.truncate(view.size_bytes).await.map_err(StorageError::io("truncate", path))?;
    }
    Ok(())
}

/// Keeps or replaces the offset and time indexes, given those derived from the batches. The caller holds the log's
/// gate.
async fn settle_indexes(
    log: &LogRef,
    base: KafkaOffset,
    derived: &Content,
    offsets: Bytes,
    times: Bytes,
) -> Result<Verdict, StorageError> {
    let wanted = [FileKind::OffsetIndex, FileKind::TimeIndex].map(|kind| log.borrow().wanted_index(base, kind));
    let [Some(offset_index), Some(time_index)] = wanted else { return Ok(Verdict::Gone) };
    let stored = offset_index.read().await?.zip(time_index.read().await?);
    let has_sums = log.borrow().segment_at(base).is_some_and(|segment| segment.content.sums.is_some());
    let update = |segment: &mut Segment| {
        segment.content.sums = derived.sums;
        segment.content.unindexed_bytes = derived.unindexed_bytes;
        segment.content.indexed_timestamp = derived.indexed_timestamp;
    };
    let both = [(FileKind::OffsetIndex, &offsets), (FileKind::TimeIndex, &times)];
    let group = log.borrow().group;
    match stored {
        Some((offsets, times)) if has_sums => return Ok(Verdict::Intact { offsets, times }),
        Some(stored) if stored.0 == offsets && stored.1 == times => replace_indexes(log, base, &[], update).await?,
        Some(_) => {
            // Another index interval, or an earlier release's compaction, gives other valid entries.
            tracing::debug!(%group, %base, "rebuilding indexes that have no checksums");
            replace_indexes(log, base, &both, update).await?;
        }
        None => {
            tracing::warn!(%group, %base, "rebuilding a missing or damaged index");
            replace_indexes(log, base, &both, update).await?;
        }
    }
    Ok(Verdict::Intact { offsets, times })
}
