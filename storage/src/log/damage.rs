//! Records that a log's files are missing, unreadable or corrupt. Damage affects only its own log, and lasts until
//! [`super::repair`] has restored the batches or another log replaces this one.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashSet};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Instant;

use thalweg_protocol::KafkaOffset;

use super::read::rules::Cursor;
use super::repair::Splice;
use super::segment::FileKind;
use super::segment::file_names::parse_log_path;
use super::{LogRef, PartitionLog};
use crate::error::StorageError;
use crate::event::Gate;
use crate::types::GroupId;

/// The damaged logs of one core, each with its first error.
#[derive(Default)]
pub(crate) struct Damages {
    by_group: RefCell<BTreeMap<GroupId, StorageError>>,
}

impl Damages {
    pub(crate) fn note(&self, group: GroupId, error: &StorageError) {
        self.by_group.borrow_mut().entry(group).or_insert_with(|| error.clone());
    }

    /// Called when the log is repaired, removed or replaced.
    pub(crate) fn forget(&self, group: GroupId) {
        self.by_group.borrow_mut().remove(&group);
    }

    pub(crate) fn has(&self, group: GroupId) -> bool {
        self.by_group.borrow().contains_key(&group)
    }

    pub(crate) fn all(&self) -> Vec<(GroupId, StorageError)> {
        self.by_group.borrow().iter().map(|(group, error)| (*group, error.clone())).collect()
    }
}

/// The damage of one log, and the state of its repair.
#[derive(Default)]
pub(crate) struct Damage {
    /// Segments that may be damaged, by base offset. Each has the findings of its survey, or awaits one.
    pub(super) suspects: RefCell<BTreeMap<KafkaOffset, Option<Rc<Findings>>>>,
    /// A suspect may be absent from the last checkpoint.
    pub(crate) is_unrecorded: Cell<bool>,
    /// Lets concurrent readers share one survey. It is passed before the log's gate.
    pub(super) surveying: Gate,
    /// One repair step at a time. It is passed before all other gates.
    pub(crate) repairing: Gate,
    /// Counts the changes that repairs made to the segments.
    pub(super) repairs: u64,
    pub(super) splices: Vec<Splice>,
    /// Counts the splices, whose files need distinct names.
    pub(super) splices_begun: u32,
    pub(super) has_replayed_journal: bool,
    /// Compaction waits until this time, because a peer is reading the segments in pieces.
    pub(super) served_until: Option<Instant>,
}

/// The result of a survey that found damage.
#[derive(Clone, Debug)]
pub(super) struct Findings {
    /// In order, and never empty.
    pub(super) extents: Vec<Extent>,
    /// The sum of the headers of the damaged batches, if the segment has checksums.
    pub(super) missing_sum: Option<u32>,
    pub(super) surveyed_at: Instant,
}

/// Consecutive damaged batches of a segment.
#[derive(Clone, Debug)]
pub(super) struct Extent {
    pub(super) bytes: Range<u64>,
    /// From the end of the previous intact batch to the start of the next one.
    pub(super) offsets: Range<KafkaOffset>,
    pub(super) error: StorageError,
}

impl Extent {
    /// Fails for a corrupt offset of this extent. A read that failed with an I/O error may be tried again.
    fn check(&self, offset: KafkaOffset) -> Result<(), StorageError> {
        let is_corrupt = matches!(self.error, StorageError::SegmentDamaged { .. });
        if is_corrupt && self.offsets.contains(&offset) { Err(self.error.clone()) } else { Ok(()) }
    }
}

impl PartitionLog {
    /// # Errors
    /// When the log's drive is dead.
    pub(crate) fn check_drive(&self) -> Result<(), StorageError> {
        if !self.disk_state.lost {
            return Ok(());
        }
        let problem = "its drive is dead".to_owned();
        Err(StorageError::SegmentDamaged { file: self.descriptor.dir.clone(), position: 0, problem })
    }

    pub const fn is_on_dead_drive(&self) -> bool {
        self.disk_state.lost
    }

    /// Whether committed entries cannot be flushed. The log must then accept no more, because they would stay in
    /// memory.
    pub const fn is_unwritable(&self) -> bool {
        self.disk_state.unwritable
    }

    /// Marks the log as damaged if the error indicates damage, and the segment that it names as a suspect.
    pub(crate) fn note_damage(&self, error: &StorageError) {
        if !error.is_damage() || self.disk_state.removed {
            return;
        }
        self.shared.damages.note(self.group, error);
        let file = match error {
            StorageError::SegmentDamaged { file, .. } => Some(file.as_path()),
            _ => error.path(),
        };
        if let Some(base) = file.and_then(parse_log_path).filter(|base| !self.is_suspect(*base)) {
            self.suspect(base);
        }
    }

    /// Schedules a survey of the segment, and drops the findings of the previous one.
    pub(super) fn suspect(&self, base: KafkaOffset) {
        self.set_findings(base, None);
    }

    pub(super) fn set_findings(&self, base: KafkaOffset, findings: Option<Findings>) {
        if self.damage.suspects.borrow_mut().insert(base, findings.map(Rc::new)).is_none() {
            self.damage.is_unrecorded.set(true);
        }
    }

    pub(super) fn is_suspect(&self, base: KafkaOffset) -> bool {
        self.damage.suspects.borrow().contains_key(&base)
    }

    pub(super) fn findings(&self, base: KafkaOffset) -> Option<Rc<Findings>> {
        self.damage.suspects.borrow().get(&base)?.clone()
    }

    pub(super) fn forget_findings(&self, base: KafkaOffset) {
        self.damage.suspects.borrow_mut().remove(&base);
    }

    /// The known extent that contains `offset`.
    pub(super) fn extent_at(&self, offset: KafkaOffset) -> Option<Extent> {
        let suspects = self.damage.suspects.borrow();
        let findings = suspects.range(..=offset).next_back()?.1.as_ref()?;
        findings.extents.iter().find(|extent| extent.offsets.contains(&offset)).cloned()
    }

    /// # Errors
    /// When a survey has found `offset` corrupt.
    pub(super) fn check_findings(&self, offset: KafkaOffset) -> Result<(), StorageError> {
        self.extent_at(offset).map_or(Ok(()), |extent| extent.check(offset))
    }

    /// Moves the start of a scan for `offset` past the known damage before that offset.
    pub(super) fn past_damage(
        &self,
        base: KafkaOffset,
        offset: KafkaOffset,
        cursor: Cursor,
    ) -> Result<Cursor, StorageError> {
        let Some(findings) = self.findings(base) else { return Ok(cursor) };
        self.check_findings(offset)?;
        let last = findings.extents.iter().take_while(|extent| extent.offsets.end <= offset).last();
        let last = last.filter(|extent| extent.bytes.end > cursor.position);
        Ok(last.map_or(cursor, |extent| Cursor::at(extent.bytes.end, extent.offsets.end)))
    }

    /// The position of the first known damage after `position`.
    pub(super) fn next_damage(&self, base: KafkaOffset, position: u64) -> u64 {
        let next = |found: Rc<Findings>| found.extents.iter().map(|it| it.bytes.start).find(|start| *start > position);
        self.findings(base).and_then(next).unwrap_or(u64::MAX)
    }

    /// Whether compaction must wait for a repair of this log, or of a peer that reads from it.
    pub(crate) fn is_held_for_repair(&self, now: Instant) -> bool {
        self.shared.damages.has(self.group) || self.damage.served_until.is_some_and(|until| now < until)
    }
}

/// Runs a write on one log. Damage makes that log unwritable, and is no error for the caller.
pub(crate) async fn contain(
    log: &LogRef,
    work: impl Future<Output = Result<(), StorageError>>,
) -> Result<(), StorageError> {
    match work.await {
        Err(error) if error.is_damage() => {
            let mut log = log.borrow_mut();
            log.note_damage(&error);
            log.disk_state.unwritable = true;
            Ok(())
        }
        result => result,
    }
}

/// Notes the segments whose files are missing, and those that were suspects at the last checkpoint. It reads no file.
/// Returns the names in the log's directory.
///
/// # Errors
/// When the drive is dead or the directory cannot be listed.
pub(crate) async fn check_files(log: &LogRef) -> Result<HashSet<PathBuf>, StorageError> {
    log.borrow().check_drive()?;
    let (shared, descriptor, segments) = {
        let log = log.borrow();
        let dir = &log.descriptor.dir;
        let written = log.segments.iter().filter(|it| it.file_bytes() > 0 || log.is_suspect(it.base_offset));
        let segments: Vec<_> =
            written.map(|it| (it.base_offset, it.place(dir, FileKind::Log), it.identity.clone())).collect();
        (Rc::clone(&log.shared), Rc::clone(&log.descriptor), segments)
    };
    if segments.is_empty() && log.borrow().flushed.next_offset == KafkaOffset::ZERO {
        return Ok(HashSet::new());
    }
    let names: HashSet<PathBuf> = match shared.disk.read_dir(&descriptor.dir).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => HashSet::new(),
        names => names.map_err(StorageError::io("list", &descriptor.dir))?.into_iter().collect(),
    };
    let log = log.borrow();
    // Retention or compaction may have removed a segment meanwhile.
    for (base, place, _) in segments.into_iter().filter(|(_, _, identity)| !identity.is_retired()) {
        let is_there =
            place.candidates().filter_map(|path| path.file_name()).any(|name| names.contains(Path::new(name)));
        if !is_there || log.is_suspect(base) {
            let problem = if is_there { "its repair is incomplete" } else { "the file is missing" }.to_owned();
            log.note_damage(&StorageError::SegmentDamaged { file: place.path, position: 0, problem });
        }
    }
    Ok(names)
}
