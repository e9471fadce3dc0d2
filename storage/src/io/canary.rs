//! A sector that is written and read only to test and time its drive.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use rustix::fs::{OFlags, fcntl_setfl};
use thalweg_reactor::{AlignedBuffer, sector_bytes, unblock};

/// The file has no name, so it appears in no listing or backup, and ends with the process.
pub struct Canary {
    dir: PathBuf,
    file: OnceLock<File>,
}

impl Canary {
    pub fn new(dir: PathBuf) -> Arc<Self> {
        Arc::new(Self { dir, file: OnceLock::new() })
    }

    /// Writes the sector durably and reads it, on a worker thread.
    ///
    /// # Errors
    /// When the drive fails or is full.
    pub async fn touch(self: Arc<Self>) -> io::Result<()> {
        unblock(move || write_and_read(self.file()?)).await
    }

    /// Whether the directory takes O_DIRECT, but not in the unit that storage would use. Blocks.
    ///
    /// Any other failure counts as no: full and dead drives have their own handling.
    pub fn has_unknown_alignment(&self) -> bool {
        let Ok(file) = self.file() else { return false };
        write_and_read(file).is_err_and(|error| error.raw_os_error() == Some(libc::EINVAL))
    }

    fn file(&self) -> io::Result<&File> {
        if let Some(file) = self.file.get() {
            return Ok(file);
        }
        let file = self.create()?;
        // Without O_DIRECT only the write reaches the drive.
        let _ = fcntl_setfl(&file, OFlags::DIRECT);
        Ok(self.file.get_or_init(|| file))
    }

    fn create(&self) -> io::Result<File> {
        let mut options = File::options();
        options.read(true).write(true);
        match options.custom_flags(libc::O_DSYNC | libc::O_TMPFILE).open(&self.dir) {
            Err(error) if error.raw_os_error() == Some(libc::EOPNOTSUPP) => {}
            opened => return opened,
        }

        let path = self.dir.join(".thalweg-canary");
        let file = options.custom_flags(libc::O_DSYNC).create(true).truncate(false).open(&path)?;
        fs::remove_file(&path)?;
        Ok(file)
    }
}

fn write_and_read(file: &File) -> io::Result<()> {
    let mut sector = AlignedBuffer::for_writing(sector_bytes(file));
    // Some volumes skip the write of zeros.
    sector.as_mut_slice().fill(0xa5);
    file.write_all_at(sector.as_slice(), 0)?;
    file.read_exact_at(sector.as_mut_slice(), 0)
}
