//! The space on the drive of `thalweg.wal.dir`.

use std::fs::{self, DirEntry};
use std::io;
use std::path::{Path, PathBuf};

use crate::{Finding, Host};

/// A log frees a file only while it writes another.
const FILES_MIN: u64 = 2;

/// The settings that decide the space of a node's write-ahead logs.
#[derive(Clone, Debug)]
pub struct WalDrive {
    pub dir: PathBuf,
    pub data_dirs: Vec<PathBuf>,
    pub cores: u64,
    pub file_bytes: u64,
    pub files_max: u64,
}

#[derive(Clone, Copy, Debug)]
pub struct WalSpace {
    pub free_bytes: u64,
    /// The size of this node's logs on the drive.
    pub held_bytes: u64,
}

impl WalDrive {
    /// The defaults of `thalweg.wal.file.bytes` and `thalweg.wal.files.max`.
    pub const FILE_BYTES: u64 = 64 << 20;
    pub const FILES_MAX: u64 = 8;

    /// Blocks. A directory that does not exist yet counts as its nearest parent.
    pub fn measure(&self) -> io::Result<WalSpace> {
        let dir = std::path::absolute(&self.dir)?;
        let existing = dir.ancestors().find(|parent| parent.exists()).unwrap_or(&dir);
        let stat = rustix::fs::statvfs(existing)?;

        // A file system that tells no size, such as ramfs, counts as large enough.
        let free_bytes =
            if stat.f_blocks == 0 { self.bytes_with(self.files_max) } else { stat.f_bavail * stat.f_frsize };
        Ok(WalSpace { free_bytes, held_bytes: self.held_bytes()? })
    }

    /// Other nodes may share the directory, so only the logs that this one links to count.
    fn held_bytes(&self) -> io::Result<u64> {
        let mut bytes = 0;
        for data_dir in &self.data_dirs {
            for core in entries(&data_dir.join("thalweg"))? {
                let Ok(target) = fs::read_link(core.path().join("wal")) else { continue };
                for file in entries(&self.dir.join(target.file_name().unwrap_or_default()))? {
                    // Only a whole file is renamed meanwhile.
                    bytes += file.metadata().map_or(self.file_bytes, |metadata| metadata.len());
                }
            }
        }
        Ok(bytes)
    }

    /// The space that the logs lack to reach their full size.
    pub const fn missing_bytes(&self, space: WalSpace) -> u64 {
        self.bytes_with(self.files_max).saturating_sub(space.free_bytes + space.held_bytes)
    }

    /// Fails only before the logs move to the drive, so a node that has run there keeps starting.
    pub fn judge(&self, space: WalSpace) -> Finding {
        let found = format!(
            "{}: room for {} MiB of write-ahead logs, which grow to {} MiB",
            self.dir.display(),
            (space.free_bytes + space.held_bytes) >> 20,
            self.bytes_with(self.files_max) >> 20
        );
        let how = "give thalweg.wal.dir more space, or lower thalweg.wal.file.bytes or thalweg.wal.files.max";

        if self.missing_bytes(space) == 0 {
            Finding::ok(found)
        } else if space.held_bytes == 0 && space.free_bytes < self.bytes_with(FILES_MIN) {
            Finding::failed(found, how)
        } else {
            Finding::warning(found, how)
        }
    }

    const fn bytes_with(&self, files: u64) -> u64 {
        self.cores.saturating_mul(self.file_bytes).saturating_mul(files)
    }
}

pub(crate) fn space(host: &Host) -> Vec<Finding> {
    let finding = |drive: &WalDrive| match drive.measure() {
        Ok(space) => drive.judge(space),
        Err(error) => Finding::unknown(format!("{}: cannot be inspected: {error}", drive.dir.display())),
    };
    host.wal_drive.iter().map(finding).collect()
}

fn entries(dir: &Path) -> io::Result<Vec<DirEntry>> {
    match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?.collect(),
    }
}
