//! Files of a log that are missing, unreadable or not what was written. That is the trouble of this log alone: it is noted, for whoever can
//! have the replica made again, and everything else goes on.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashSet};
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::segment::FileKind;
use super::{LogRef, PartitionLog};
use crate::error::StorageError;
use crate::types::GroupId;

/// The damaged logs of one core, each with what was found first.
#[derive(Default)]
pub(crate) struct Damages {
    by_group: RefCell<BTreeMap<GroupId, StorageError>>,
}

impl Damages {
    pub(crate) fn note(&self, group: GroupId, error: &StorageError) {
        self.by_group.borrow_mut().entry(group).or_insert_with(|| error.clone());
    }

    /// The log is gone, or another one took its place.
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

impl PartitionLog {
    /// # Errors
    /// When the drive that this log lies on is dead.
    pub(crate) fn check_drive(&self) -> Result<(), StorageError> {
        if !self.disk_state.lost {
            return Ok(());
        }
        let problem = "its drive is dead".to_owned();
        Err(StorageError::SegmentDamaged { file: self.descriptor.dir.clone(), position: 0, problem })
    }

    /// Whether what is committed could not be written into segments: more must not be taken, as it would stay in memory.
    pub const fn is_unwritable(&self) -> bool {
        self.disk_state.unwritable
    }

    /// Notes an error that says that this log is damaged; others are nothing of its own.
    pub(crate) fn note_damage(&self, error: &StorageError) {
        if error.is_damage() && !self.disk_state.removed {
            self.shared.damages.note(self.group, error);
        }
    }
}

/// What happened to one log ends nothing but that: the others go on.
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

/// Looks whether the segments' files are there, not what is in them.
///
/// # Errors
/// When one is missing, or the disk fails.
pub(crate) async fn check_files(log: &LogRef) -> Result<(), StorageError> {
    log.borrow().check_drive()?;
    let (shared, descriptor, segments) = {
        let log = log.borrow();
        let dir = &log.descriptor.dir;
        let written = log.segments.iter().filter(|segment| segment.file_bytes() > 0);
        let segments: Vec<_> =
            written.map(|segment| (segment.place(dir, FileKind::Log), segment.identity.clone())).collect();
        (Rc::clone(&log.shared), Rc::clone(&log.descriptor), segments)
    };
    if segments.is_empty() {
        return Ok(());
    }
    let names: HashSet<PathBuf> = match shared.disk.read_dir(&descriptor.dir).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => HashSet::new(),
        names => names.map_err(StorageError::io("list", &descriptor.dir))?.into_iter().collect(),
    };
    for (place, identity) in segments {
        let is_there =
            place.candidates().filter_map(|path| path.file_name()).any(|name| names.contains(Path::new(name)));
        // Retention, compaction or a removal may have taken it meanwhile.
        if !is_there && !identity.is_retired() && !log.borrow().disk_state.removed {
            let problem = "the file is missing".to_owned();
            return Err(StorageError::SegmentDamaged { file: place.path, position: 0, problem });
        }
    }
    Ok(())
}
