//! A number that stays the same in a node's files, and differs in a copy of them. Format:
//! `docs/internals/formats/reach.md`.
//!
//! It combines a file's content with its inode and birth time, which no program that copies files keeps. Each start
//! replaces the file, so an older content also shows if it was written over the node's own files.

use std::fs::{self, File, Metadata};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use thalweg_storage::dirs::LOCK_FILE;

const PLACE: &str = "thalweg/place";
const NEXT: &str = "thalweg/place.tmp";
const PEERS: &str = "thalweg/peers";

/// Until the first renewal, the lock file gives the place.
pub(super) fn read(log_dirs: &[PathBuf]) -> Option<u64> {
    let dir = dir_with_peers(log_dirs)?;
    read_stored(&dir.join(PLACE)).or_else(|| Some(fingerprint(&dir.join(LOCK_FILE).metadata().ok()?)))
}

/// Stores the same place in another inode. A crash leaves either file, and both give that place.
pub(super) fn renew(log_dirs: &[PathBuf]) -> io::Result<()> {
    let Some((dir, place)) = dir_with_peers(log_dirs).zip(read(log_dirs)) else { return Ok(()) };

    let mut file = File::create(dir.join(NEXT))?;
    let content = place ^ fingerprint(&file.metadata()?);
    file.write_all(&content.to_le_bytes())?;
    file.sync_all()?;
    fs::rename(dir.join(NEXT), dir.join(PLACE))
}

/// The memory of the peers records the place, so both must be in one directory.
fn dir_with_peers(log_dirs: &[PathBuf]) -> Option<&PathBuf> {
    log_dirs.iter().find(|dir| dir.join(PEERS).exists()).or_else(|| log_dirs.first())
}

fn read_stored(path: &Path) -> Option<u64> {
    let content = u64::from_le_bytes(fs::read(path).ok()?.try_into().ok()?);
    Some(content ^ fingerprint(&path.metadata().ok()?))
}

fn fingerprint(file: &Metadata) -> u64 {
    let birth = file.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    file.ino().rotate_left(32) ^ birth.as_nanos() as u64
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn a_place_outlasts_starts_and_another_order_but_no_restore_over_it() {
        let root = tempfile::tempdir().unwrap();
        let first = root.path().join("a");
        let mut dirs = [first.clone(), root.path().join("b")];
        fs::create_dir_all(first.join("thalweg")).unwrap();
        fs::write(first.join(LOCK_FILE), "").unwrap();
        fs::write(first.join(PEERS), "").unwrap();
        let original = read(&dirs).unwrap();

        renew(&dirs).unwrap();
        let older = fs::read(first.join(PLACE)).unwrap();
        dirs.reverse();
        renew(&dirs).unwrap();
        assert_eq!(read(&dirs), Some(original));

        fs::write(first.join(PLACE), older).unwrap();
        renew(&dirs).unwrap();
        assert_ne!(read(&dirs).unwrap(), original);
    }
}
