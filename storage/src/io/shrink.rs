//! Frees a deleted file's space in steps. A file system with `discard` passes all freed blocks to the drive at once, and
//! durable writes wait behind them. These calls may block.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;

use thalweg_reactor::try_lease;

use super::blocking::parent;

/// A file of this size is freed by its removal.
const REST_BYTES: u64 = 64 << 10;

/// Cuts up to `step_bytes` off a file, and returns whether it did. It destroys only what the name's removal would:
/// a file stays whole if it is open anywhere, has another name, or lies behind a symbolic link.
pub(super) fn shrink_unused(path: &Path, step_bytes: u64) -> io::Result<bool> {
    if !is_longer(path, step_bytes.min(REST_BYTES))? || fs::symlink_metadata(parent(path))?.is_symlink() {
        return Ok(false);
    }

    let file = File::options().write(true).custom_flags(libc::O_NOFOLLOW).open(path)?;
    if !try_lease(&file) {
        return Ok(false);
    }
    let metadata = file.metadata()?;
    if metadata.nlink() != 1 {
        return Ok(false);
    }
    file.set_len(metadata.len().saturating_sub(step_bytes)).map(|()| true)
}

pub(super) fn link_if_longer(path: &Path, alias: &Path, size_bytes: u64) -> io::Result<bool> {
    if is_longer(path, size_bytes)? { fs::hard_link(path, alias).map(|()| true) } else { Ok(false) }
}

fn is_longer(path: &Path, size_bytes: u64) -> io::Result<bool> {
    fs::symlink_metadata(path).map(|metadata| metadata.is_file() && metadata.len() > size_bytes)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_file_shrinks_only_if_nothing_else_can_read_it() {
        let dir = tempfile::tempdir().unwrap();
        let [path, other] = ["0.log.deleted", "other"].map(|name| dir.path().join(name));
        fs::write(&path, [7; 250]).unwrap();
        let len_after = |name: &Path| {
            shrink_unused(name, 100).unwrap();
            fs::metadata(&path).unwrap().len()
        };

        let transfer = File::open(&path).unwrap();
        assert_eq!(len_after(&path), 250);
        drop(transfer);

        assert!(link_if_longer(&path, &other, 100).unwrap());
        assert_eq!(len_after(&path), 250);
        fs::remove_file(&other).unwrap();

        for (target, name) in [(path.as_path(), other.clone()), (dir.path(), other.join("0.log.deleted"))] {
            symlink(target, &other).unwrap();
            assert_eq!(len_after(&name), 250);
            fs::remove_file(&other).unwrap();
        }

        let has_leases = try_lease(&File::open(&path).unwrap());
        assert_eq!([&path; 3].map(|name| len_after(name)), if has_leases { [150, 50, 50] } else { [250; 3] });

        fs::write(&path, vec![7; 1 << 20]).unwrap();
        assert_eq!(shrink_unused(&path, 32 << 20).unwrap(), has_leases, "a file below the step is a step too");
    }
}
