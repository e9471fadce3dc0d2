//! Follows data directories to their present paths.
//!
//! Checkpoints and write-ahead logs name a replica's directory by its path. Each data directory therefore records the
//! path under which they know it. If that differs from `log.dirs`, a rehoming replaces both in one step.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use super::path_file;
use crate::error::StorageError;
use crate::io::Disk;
use crate::log::LogDescriptor;

const RECORDED: &str = "thalweg/path";
const STAGED: &str = "thalweg/path.next";

/// The data directories whose paths have changed.
#[derive(Clone, Default, Debug)]
pub(crate) struct Renames {
    present_by_former: BTreeMap<PathBuf, PathBuf>,
    /// The stored paths may have changed in further ways.
    pub(crate) is_incomplete: bool,
}

impl Renames {
    pub(crate) async fn read(disk: &dyn Disk, log_dirs: &[PathBuf]) -> Result<Self, StorageError> {
        let mut former_by_present = BTreeMap::new();
        for log_dir in log_dirs {
            if let Some(former) = path_file::read(disk, &log_dir.join(RECORDED)).await? {
                former_by_present.insert(log_dir.clone(), former);
            }
        }
        Ok(Self::new(&former_by_present))
    }

    pub(super) fn new(former_by_present: &BTreeMap<PathBuf, PathBuf>) -> Self {
        let mut renames = Self { is_incomplete: former_by_present.is_empty(), ..Self::default() };
        for (present, former) in former_by_present.iter().filter(|(present, former)| present != former) {
            // A drive that returns may find that another has taken over its path.
            let is_contested = former_by_present.values().filter(|other| *other == former).count() > 1;
            if is_contested {
                renames.is_incomplete = true;
            } else {
                renames.present_by_former.insert(former.clone(), present.clone());
            }
        }
        renames
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.present_by_former.is_empty()
    }

    /// Translates a descriptor that was just decoded. A second call would undo a swap.
    pub(crate) fn apply(&self, descriptor: &mut LogDescriptor) {
        if let Some((stored_in, name)) = descriptor.dir.parent().zip(descriptor.dir.file_name()) {
            descriptor.dir = self.follow(stored_in).join(name);
        }
    }

    /// Undoes [`Self::apply`], for a descriptor that is stored before the rehoming.
    pub(crate) fn revert(&self, descriptor: &mut LogDescriptor) {
        let reversed = self.present_by_former.iter().map(|(former, present)| (present.clone(), former.clone()));
        Self { present_by_former: reversed.collect(), is_incomplete: false }.apply(descriptor);
    }

    /// The present path of the directory that was at `stored`. Different directories keep different paths.
    pub(super) fn follow<'a>(&'a self, stored: &'a Path) -> &'a Path {
        if let Some(present) = self.present_by_former.get(stored) {
            return present;
        }

        // An absent directory whose path was taken gets the one that became free. The walk ends, because each path is
        // taken once and none leads back to `stored`.
        let mut free = stored;
        while let Some((former, _)) = self.present_by_former.iter().find(|(_, present)| *present == free) {
            free = former;
        }
        free
    }
}

/// Records the present paths, when the cores' state uses no others.
pub(crate) async fn record_paths(disk: &dyn Disk, log_dirs: &[PathBuf]) -> Result<(), StorageError> {
    for log_dir in log_dirs {
        path_file::refresh(disk, &log_dir.join(RECORDED), log_dir).await?;
    }
    Ok(())
}

/// Writes the present paths beside the recorded ones, before a rehoming becomes final.
pub(crate) async fn stage_paths(disk: &dyn Disk, log_dirs: &[PathBuf]) -> Result<(), StorageError> {
    for log_dir in log_dirs {
        let dir = log_dir.join("thalweg");
        disk.create_dir_all(&dir).await.map_err(StorageError::io("create", &dir))?;
        path_file::write(disk, &log_dir.join(STAGED), log_dir).await?;
    }
    Ok(())
}

/// Makes the staged paths the recorded ones. May be repeated, also after the paths have changed again.
pub(crate) async fn commit_paths(disk: &dyn Disk, log_dirs: &[PathBuf]) -> Result<(), StorageError> {
    for log_dir in log_dirs {
        let staged = log_dir.join(STAGED);
        match disk.rename(&staged, &log_dir.join(RECORDED)).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            renamed => renamed.map_err(StorageError::io("rename", &staged))?,
        }

        let dir = log_dir.join("thalweg");
        disk.sync_dir(&dir).await.map_err(StorageError::sync(&dir))?;
    }
    Ok(())
}
