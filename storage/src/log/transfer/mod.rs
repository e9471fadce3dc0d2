//! Transfers segment files to a replica that needs entries which Raft cannot read after compaction.
//!
//! The leader keeps the files open up to a limit ([`handle`]), so a transfer survives retention, a move or a removal.
//! No compaction pass begins during a transfer, so the entries after the transfer stay readable for Raft.
//!
//! | the replica crashes | state at its next start |
//! |---|---|
//! | while files arrive | the old log; the `.log` files are kept for the next attempt ([`resume`]) |
//! | after the install record is durable | the new log, with its files under their `.cleaned` names |
//! | after the next checkpoint | the new log, with some or all files under their final names ([`super::compact`]) |

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::rc::{Rc, Weak};

use bytes::{BufMut as _, Bytes, BytesMut};
use thalweg_protocol::KafkaOffset;

use super::flush::{roll, write_committed};
use super::read::piece::SegmentView;
use super::read::stream::StreamCheck;
use super::scrub::{Verdict, scrub_with_gate};
use super::transactions::rebuild::{Locking, rebuild_transaction_index};
use super::{FileKind, LogPoint, LogRef, PartitionLog, Segment, file_name, file_path, parse_file_name};
use crate::codec::WriteExt as _;
use crate::error::StorageError;
use crate::io::{DiskFile, OpenMode, PlantedBug};
use crate::types::RaftIndex;

mod contents;
mod delivery;
mod handle;
mod resume;

pub use self::contents::TransferFile;
use self::contents::encode_contents;
pub(crate) use self::delivery::encode_installed;
pub use self::delivery::{Delivery, FileReceiver};
use self::handle::Handle;
pub(super) use self::resume::Delivered;
pub(crate) use self::resume::drop_stale_delivery;

/// A point-in-time set of a log's segments, readable until this value is dropped.
pub struct SegmentTransfer {
    /// The last included entry and the next offset.
    pub end: LogPoint,
    /// The group's membership at `end` and the entry that set it. `None` if no membership was recorded.
    pub members: Option<(RaftIndex, Bytes)>,
    /// The table of contents, which [`Delivery`] decodes before the replica requests files.
    pub contents: Bytes,
    files: Vec<(TransferFile, Handle)>,
    verifier: Verifier,
    _hold: Rc<()>,
}

/// Verifies the `.log` files while receivers read them.
#[derive(Default)]
struct Verifier {
    log: Weak<RefCell<PartitionLog>>,
    views: BTreeMap<KafkaOffset, SegmentView>,
    checks: RefCell<BTreeMap<KafkaOffset, StreamCheck>>,
    /// The first damage. It fails all later reads.
    failure: RefCell<Option<StorageError>>,
}

impl Verifier {
    fn of(log: &LogRef) -> Self {
        let held = log.borrow();
        let checked = held.segments.iter().filter(|_| !held.shared.disk.has_planted(PlantedBug::UncheckedShipments));
        let views = checked.map(|segment| (segment.base_offset, held.view(segment))).collect();
        Self { log: Rc::downgrade(log), views, ..Self::default() }
    }

    /// Checks the result of a read of `len` bytes, and notes any damage on the log.
    fn check(
        &self,
        view: &SegmentView,
        position: u64,
        len: usize,
        read: io::Result<Bytes>,
    ) -> Result<Bytes, StorageError> {
        let checked = read.map_err(StorageError::io("read", &view.place.path)).and_then(|bytes| {
            if bytes.len() < len {
                return Err(view.damaged(position + bytes.len() as u64, "the file is truncated".to_owned()));
            }
            let mut checks = self.checks.borrow_mut();
            // Each attempt of a receiver is verified, because the file may have changed after the previous one.
            let running = checks.remove(&view.base_offset).filter(|check| position > 0 || !check.has_begun());
            let mut check = running.unwrap_or_else(|| StreamCheck::new(view.clone()));
            check.feed(position, bytes.clone())?;
            if !check.is_complete() {
                checks.insert(view.base_offset, check);
            }
            Ok(bytes)
        });
        if let Some(error) = checked.as_ref().err().filter(|error| error.is_damage()) {
            self.failure.replace(Some(error.clone()));
            self.log.upgrade().filter(|_| !view.is_replaced()).inspect(|log| log.borrow().note_damage(error));
        }
        checked
    }
}

impl SegmentTransfer {
    pub fn size_bytes(&self) -> u64 {
        self.files.iter().map(|(file, _)| file.size_bytes).sum()
    }

    /// Reads a range of one file. Returns `None` for an unknown file or a range past its end.
    ///
    /// # Errors
    /// When the disk fails or a segment is damaged. Damage is noted on the log, and ends the transfer.
    pub async fn read(&self, name: &str, position: u64, len: usize) -> Result<Option<Bytes>, StorageError> {
        self.verifier.failure.borrow().clone().map_or(Ok(()), Err)?;
        let Some(wanted) = parse_file_name(name.as_ref()) else { return Ok(None) };
        let found = self.files.binary_search_by_key(&wanted, |(file, _)| (file.base_offset, file.kind));
        let Some((listed, file)) = found.ok().and_then(|at| self.files.get(at)) else { return Ok(None) };
        let is_within = position.checked_add(len as u64).is_some_and(|end| end <= listed.size_bytes);
        if !is_within {
            return Ok(None);
        }
        let read = file.open(listed).await?.read_in_background(position, len).await;
        if let Some(view) = self.verifier.views.get(&listed.base_offset).filter(|_| listed.kind == FileKind::Log) {
            return self.verifier.check(view, position, len, read).map(Some);
        }
        let read = read.map_err(StorageError::io("read", name.as_ref()))?;
        Ok((read.len() == len).then_some(read))
    }
}

/// Seals the active segment and packs all committed entries. Returns `None` while a membership change is being applied
/// or recovery needs bytes past the segment's end, and for a removed replica. Direct appends must be paused.
///
/// # Errors
/// When the disk fails or is full, or a segment is damaged.
pub(crate) async fn pack(log: &LogRef) -> Result<Option<SegmentTransfer>, StorageError> {
    try_pack(log).await.inspect_err(|error| log.borrow().note_damage(error))
}

async fn try_pack(log: &LogRef) -> Result<Option<SegmentTransfer>, StorageError> {
    let gate = log.borrow().writing.clone();
    let _guard = gate.pass().await;
    write_committed(log).await?;
    log.borrow_mut().release_covered_places();
    if log.borrow().disk_state.removed || !log.borrow().may_seal() {
        return Ok(None);
    }
    // Capture the producers before the next await, while all committed entries are in segments.
    let (producers, is_active) = {
        let log = log.borrow();
        (log.committed_producers(), log.segments.back().is_some_and(|segment| segment.active.is_some()))
    };
    if is_active {
        roll(log).await?;
    }
    let hold = Rc::clone(&log.borrow().outgoing_transfers);
    let files = open_files(log).await?;
    let (verifier, log) = (Verifier::of(log), log.borrow());
    if let Some((_, extent)) = log.extents().into_iter().next() {
        return Err(extent.error);
    }
    let members = log.members_at(log.flushed.index);
    let noted = members.as_ref().map_or(RaftIndex::ZERO, |(from, _)| *from);
    if log.disk_state.removed || log.membership_changes(noted, log.flushed.index).next().is_some() {
        return Ok(None);
    }
    let mut state = BytesMut::new();
    state.put_u16_le(log.state_version());
    log.encode_without_tail(&producers, log.flushed.index, &mut state);
    state.put_count(0);
    let contents = encode_contents(files.iter().map(|(file, _)| file), &state);
    Ok(Some(SegmentTransfer { end: log.flushed, members, contents, files, verifier, _hold: hold }))
}

/// The caller holds the log's gate, and all segments are sealed.
async fn open_files(log: &LogRef) -> Result<Vec<(TransferFile, Handle)>, StorageError> {
    let segments: Vec<Segment> = log.borrow().segments.iter().cloned().collect();
    let mut files = Vec::with_capacity(segments.len() * 3);
    for segment in &segments {
        for kind in FileKind::ALL {
            if kind == FileKind::TransactionIndex && segment.content.aborted == 0 {
                continue;
            }
            let (base_offset, file) = (segment.base_offset, open_file(log, segment, kind).await?);
            // A rebuild drops the entries of transactions whose records are gone.
            let has_aborted = log.borrow().segment_at(base_offset).is_some_and(|it| it.content.aborted > 0);
            if kind == FileKind::TransactionIndex && !has_aborted {
                continue;
            }
            let size_bytes = file
                .len()
                .await
                .map_err(StorageError::io("inspect", file_name(base_offset, kind.suffix()).as_ref()))?;
            if kind == FileKind::Log && size_bytes < segment.content.size_bytes {
                let file = file_path(&log.borrow().descriptor.dir, base_offset, kind);
                let problem = format!("the file is truncated: {} bytes were written", segment.content.size_bytes);
                return Err(StorageError::SegmentDamaged { file, position: size_bytes, problem });
            }
            let size_bytes = if kind == FileKind::Log { segment.content.size_bytes } else { size_bytes };
            files.push((TransferFile { base_offset, kind, size_bytes }, Handle::new(log, segment, file)));
        }
    }
    Ok(files)
}

/// A missing or damaged index is rebuilt first.
async fn open_file(log: &LogRef, segment: &Segment, kind: FileKind) -> Result<Rc<dyn DiskFile>, StorageError> {
    let base = segment.base_offset;
    let index = log.borrow().wanted_index(base, kind).filter(|_| kind != FileKind::Log);
    if let Some(index) = index
        && index.read().await?.is_none()
    {
        if kind == FileKind::TransactionIndex {
            rebuild_transaction_index(log, base, Locking::HoldsGate).await?;
        } else if let Verdict::Damaged(findings) = scrub_with_gate(log, base).await? {
            findings.extents.into_iter().try_for_each(|extent| Err(extent.error))?;
        }
    }
    let missing = || {
        let file = file_path(&log.borrow().descriptor.dir, segment.base_offset, kind);
        StorageError::SegmentDamaged { file, position: 0, problem: "the file is missing".to_owned() }
    };
    find_file(log, segment, kind).await?.ok_or_else(missing)
}

async fn find_file(log: &LogRef, segment: &Segment, kind: FileKind) -> Result<Option<Rc<dyn DiskFile>>, StorageError> {
    let (shared, place) = {
        let log = log.borrow();
        (Rc::clone(&log.shared), segment.place(&log.descriptor.dir, kind))
    };
    for path in place.candidates() {
        match shared.disk.open(path, OpenMode::default()).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            opened => return opened.map(Some).map_err(StorageError::io("open", path)),
        }
    }
    Ok(None)
}

impl TransferFile {
    /// The file's name on the leader.
    pub fn name(&self) -> String {
        file_name(self.base_offset, self.kind.suffix())
    }
}

impl PartitionLog {
    /// Whether a transfer of this log is in progress.
    pub(super) fn is_being_transferred(&self) -> bool {
        Rc::strong_count(&self.outgoing_transfers) > 1
    }
}
