//! The encryption of the directories that hold records. It is checked before anything else reads them, because a locked
//! directory looks empty, and would be taken for a replaced or a dead drive.

use std::collections::BTreeMap;
use std::path::PathBuf;

use thalweg_host::{Encryption, Finding, Status};
use thalweg_model::config::Config;

use super::mounts::Mounts;

/// A dead drive cannot be inspected, and is left out.
///
/// # Errors
/// If a directory is locked, or `thalweg.encryption.required` is not met.
pub fn check(config: &Config) -> Result<BTreeMap<PathBuf, Encryption>, String> {
    let (mounts, mut found) = (Mounts::read(&config.log_dirs), BTreeMap::new());
    for dir in config.log_dirs.iter().chain(&config.wal_dir) {
        let encryption = match Encryption::of(dir) {
            // A locked LUKS volume is not mounted. Its empty mount point may lie on an encrypted system drive.
            Ok(_) if mounts.missing(dir).is_some() => Encryption::None,
            Ok(encryption) => encryption,
            Err(error) if thalweg_storage::is_drive_error(&error) || !config.encryption_required => continue,
            Err(error) => return Err(format!("cannot tell whether {} is encrypted: {error}", dir.display())),
        };
        if let Finding { status: Status::Failed, found, how, .. } = encryption.judge(config.encryption_required) {
            return Err(format!("{} is {found}; {}", dir.display(), how.unwrap_or_default()));
        }
        found.insert(dir.clone(), encryption);
    }
    Ok(found)
}
