//! The directories that deleted or moved replicas have left on a drive that was dead at the time.

use std::path::{Path, PathBuf};

use super::{Entry, names_in, relocate, report, reserve};
use crate::error::StorageError;
use crate::io::Disk;
use crate::store::name_aside;
use crate::types::GroupId;

/// The directories outside the quarantine that have a partition's name.
pub async fn partition_dirs(disk: &dyn Disk, log_dir: &Path) -> Result<Vec<Entry>, StorageError> {
    let entries = names_in(disk, log_dir).await?.into_iter().map(|name| Entry { dir: log_dir.join(name) });
    Ok(entries.filter(|entry| entry.partition().is_some()).collect())
}

impl Entry {
    /// Whether the directory has a replica's files. Others may belong to the operator.
    pub async fn is_replica(&self, disk: &dyn Disk) -> bool {
        self.topic_id(disk).await.is_some() || self.segments(disk).await.is_ok_and(|bases| !bases.is_empty())
    }
}

/// The name to which the caller renames such a directory, while no replica can take it. A start goes on from there.
pub fn leftover_aside(leftover: &Entry) -> PathBuf {
    leftover.dir.with_file_name(name_aside(&leftover.dir, GroupId(0), "stray"))
}

/// Moves a directory that has its [`leftover_aside`] name into the quarantine.
pub async fn admit_leftover(disk: &dyn Disk, leftover: &Entry) -> Result<(), StorageError> {
    let Some((log_dir, name)) = leftover.dir.parent().zip(leftover.dir.file_name()) else { return Ok(()) };
    let entry = reserve(disk, log_dir, name).await?;
    relocate(disk, &leftover_aside(leftover), &entry).await?;
    report(&entry);
    Ok(())
}
