//! Syncs many directories at once, with `syncfs`. All functions may block.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// From this release on, `syncfs` returns the file system's errors.
const KERNEL_MIN: (u32, u32) = (5, 17);

/// A data directory on ext4 or XFS. It stays open, because `syncfs` reports each error once to each open file.
pub(super) struct FileSystem(File);

impl FileSystem {
    /// `None` where `syncfs` is not known to be as safe as a sync of each file.
    pub(super) fn open(dir: &Path) -> io::Result<Option<Self>> {
        let file = File::open(dir)?;
        let kind = i128::from(rustix::fs::fstatfs(&file)?.f_type);
        let is_known = [libc::EXT4_SUPER_MAGIC, libc::XFS_SUPER_MAGIC].map(i128::from).contains(&kind);

        let release = fs::read_to_string("/proc/sys/kernel/osrelease")?;
        let reports_errors = thalweg_reactor::kernel_version(&release).is_some_and(|version| version >= KERNEL_MIN);
        Ok((is_known && reports_errors).then_some(Self(file)))
    }

    /// Makes its files and names durable. Some of `dirs` may be links to other drives, or renamed by now.
    pub(super) fn sync(&self, dirs: &[PathBuf]) -> io::Result<()> {
        rustix::fs::syncfs(&self.0)?;
        let own_device = self.0.metadata()?.dev();

        let mut is_flushed = false;
        for dir in dirs {
            let Some(found) = unless_missing(fs::metadata(dir))? else { continue };
            if found.dev() != own_device {
                sync_files_in(dir, usize::MAX)?;
                unless_missing(File::open(dir))?.map(|dir| dir.sync_all()).transpose()?;
            } else if !is_flushed {
                // `syncfs` can end with writes in the drive's cache. The sync of any file flushes that.
                is_flushed = sync_files_in(dir, 1)? > 0;
            }
        }
        Ok(())
    }
}

/// Returns their number.
fn sync_files_in(dir: &Path, count_max: usize) -> io::Result<usize> {
    let mut count = 0;
    for entry in unless_missing(fs::read_dir(dir))?.into_iter().flatten() {
        let entry = entry?;
        if count == count_max {
            break;
        }
        if entry.file_type()?.is_file()
            && let Some(file) = unless_missing(File::open(entry.path()))?
        {
            file.sync_data()?;
            count += 1;
        }
    }
    Ok(count)
}

fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
