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
        let reports_errors = version_of(&release).is_some_and(|version| version >= KERNEL_MIN);
        Ok((is_known && reports_errors).then_some(Self(file)))
    }

    /// Makes its files and names durable. Some of `dirs` may be links to other drives, or renamed by now.
    pub(super) fn sync(&self, dirs: &[PathBuf]) -> io::Result<()> {
        rustix::fs::syncfs(&self.0)?;
        let own_device = self.0.metadata()?.dev();

        let mut flushed = Vec::new();
        for dir in dirs {
            let Some(device) = unless_missing(fs::metadata(dir))?.map(|found| found.dev()) else { continue };
            if flushed.contains(&device) {
                continue;
            }
            let Some(file) = unless_missing(any_file_in(dir))? else { continue };
            if device != own_device {
                rustix::fs::syncfs(&file)?;
            }
            // `syncfs` can end with writes in the drive's cache. The sync of any file flushes that.
            file.sync_data()?;
            flushed.push(device);
        }
        Ok(())
    }
}

fn any_file_in(dir: &Path) -> io::Result<File> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_file()
            && let Some(file) = unless_missing(File::open(entry.path()))?
        {
            return Ok(file);
        }
    }
    Err(io::ErrorKind::NotFound.into())
}

fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

fn version_of(release: &str) -> Option<(u32, u32)> {
    let mut numbers = release.split(['.', '-']).map_while(|part| part.parse().ok());
    numbers.next().zip(numbers.next())
}
