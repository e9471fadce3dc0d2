//! The directories that deleted topics have left on a drive that was dead at the time.

use std::path::Path;

use super::{Entry, move_durably, names_in, relocate, report, reserve};
use crate::error::StorageError;
use crate::io::Disk;
use crate::store::name_aside;
use crate::types::GroupId;

/// The directories outside the quarantine that have a partition's name.
pub async fn partition_dirs(disk: &dyn Disk, log_dir: &Path) -> Result<Vec<Entry>, StorageError> {
    let entries = names_in(disk, log_dir).await?.into_iter().map(|name| Entry { dir: log_dir.join(name) });
    Ok(entries.filter(|entry| entry.partition().is_some()).collect())
}

/// Moves a directory that no log uses into the quarantine, if it still belongs to the deleted topic.
pub async fn admit_leftover(disk: &dyn Disk, leftover: &Entry, topic_id: [u8; 16]) -> Result<(), StorageError> {
    let Some((log_dir, name)) = leftover.dir.parent().zip(leftover.dir.file_name()) else { return Ok(()) };
    if leftover.topic_id(disk).await != Some(topic_id) {
        return Ok(());
    }

    // A new topic may take the name at any time, so that is freed first. After a crash, the next start goes on.
    let aside = log_dir.join(name_aside(&leftover.dir, GroupId(0), "stray"));
    move_durably(disk, &leftover.dir, &aside).await?;

    let entry = reserve(disk, log_dir, name).await?;
    relocate(disk, &aside, &entry).await?;
    report(&entry);
    Ok(())
}
