//! Finds each recovered replica inside `log.dirs`. No log keeps a path outside them, so no later read, flush, move or
//! deletion can reach another node's files.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

use super::Renames;
use crate::error::StorageError;
use crate::io::{Disk, PlantedBug};
use crate::log::PartitionLog;
use crate::store::StoreConfig;

/// Stands for a data directory that `log.dirs` lacks. It is below the first one, and holds nothing.
const ABSENT: &str = "thalweg/absent";

/// Checks the paths of one core, after [`Renames::apply`]. Each log must pass before any of its files is used.
pub(crate) struct Locator<'a> {
    pub(crate) disk: &'a dyn Disk,
    pub(crate) config: &'a StoreConfig,
    pub(crate) renames: &'a Renames,
}

impl Locator<'_> {
    /// Gives a log its present directory. If no working directory has it, it counts as on a dead drive.
    pub(crate) async fn locate(&self, log: &mut PartitionLog) -> Result<(), StorageError> {
        let stored = log.descriptor.dir.clone();
        let Some((expected, name)) = stored.parent().zip(stored.file_name()) else { return Ok(()) };
        let Some(first) = self.config.log_dirs.first() else { return Ok(()) };
        if self.disk.has_planted(PlantedBug::TrustedPaths) {
            log.disk_state.lost = self.is_dead(expected);
            return Ok(());
        }

        if log.disk_state.lost || self.is_dead(expected) || self.works(expected) && !self.renames.is_incomplete {
            self.settle(log, expected);
            return Ok(());
        }

        match self.dirs_with(name).await?.as_slice() {
            [only] => self.settle(log, only),
            _ if self.works(expected) => self.settle(log, expected),
            [] if !log.needs_files() => self.settle(log, first),
            found_in => {
                tracing::error!(
                    replica = %stored.display(),
                    ?found_in,
                    "this replica is offline, because log.dirs lacks its directory: add that directory, or other nodes \
                     rebuild the replica if they have it"
                );
                self.settle(log, &first.join(ABSENT));
            }
        }
        Ok(())
    }

    /// The same for a log whose directory is to be deleted. That directory is never chosen by its name alone.
    pub(crate) fn locate_removed(&self, log: &mut PartitionLog) {
        let stored = log.descriptor.dir.clone();
        let Some((expected, first)) = stored.parent().zip(self.config.log_dirs.first()) else { return };

        if self.works(expected) || self.is_dead(expected) {
            self.settle(log, expected);
        } else {
            self.settle(log, &first.join(ABSENT));
        }
    }

    fn settle(&self, log: &mut PartitionLog, log_dir: &Path) {
        log.relocate(log_dir);
        log.disk_state.lost = !self.works(log_dir);
    }

    fn works(&self, dir: &Path) -> bool {
        self.config.log_dirs.iter().any(|log_dir| log_dir == dir)
    }

    fn is_dead(&self, dir: &Path) -> bool {
        self.config.lost_dirs.iter().any(|lost| lost == dir)
    }

    async fn dirs_with(&self, replica: &OsStr) -> Result<Vec<PathBuf>, StorageError> {
        let mut found = Vec::new();
        for log_dir in &self.config.log_dirs {
            let dir = log_dir.join(replica);
            match self.disk.read_dir(&dir).await {
                Ok(_) => found.push(log_dir.clone()),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(StorageError::io("list", &dir)(error)),
            }
        }
        Ok(found)
    }
}
