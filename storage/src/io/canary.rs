//! A block that is written and read only to test and time its drive.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use rustix::fs::{OFlags, fcntl_setfl};
use thalweg_reactor::unblock;

use super::BLOCK_SIZE_BYTES;

#[repr(align(4096))]
struct Block([u8; BLOCK_SIZE_BYTES]);

const _: () = assert!(align_of::<Block>() == BLOCK_SIZE_BYTES);

/// The file has no name, so it appears in no listing or backup, and ends with the process.
pub struct Canary {
    dir: PathBuf,
    file: OnceLock<File>,
}

impl Canary {
    pub fn new(dir: PathBuf) -> Arc<Self> {
        Arc::new(Self { dir, file: OnceLock::new() })
    }

    /// Writes the block durably and reads it, on a worker thread.
    ///
    /// # Errors
    /// When the drive fails or is full.
    pub async fn touch(self: Arc<Self>) -> io::Result<()> {
        unblock(move || write_and_read(self.file()?)).await
    }

    /// Whether the directory takes O_DIRECT, but only in larger units than a block. Blocks.
    ///
    /// Any other failure counts as no: full and dead drives have their own handling.
    pub fn needs_larger_blocks(&self) -> bool {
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
    // Some volumes skip the write of zeros.
    let mut block = Box::new(Block([0xa5; BLOCK_SIZE_BYTES]));
    file.write_all_at(&block.0, 0)?;
    file.read_exact_at(&mut block.0, 0)
}
