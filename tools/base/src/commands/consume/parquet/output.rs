//! A Parquet file that gets its name only when it is whole.

use std::fs::{File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use tempfile::TempPath;
use thalweg_columns::{Layout, Writer};

/// The mode of any new file, before the user's mask.
const MODE: u32 = 0o666;

pub(super) struct Output {
    pub(super) writer: Writer<File>,
    pub(super) rows: u64,
    temporary: TempPath,
    path: PathBuf,
}

impl Output {
    pub(super) fn create(path: &Path, layout: Layout) -> io::Result<Self> {
        let file = tempfile::Builder::new().permissions(Permissions::from_mode(MODE)).tempfile_in(dir_of(path))?;
        let (file, temporary) = file.into_parts();
        let writer = Writer::new(file, layout).map_err(io::Error::other)?;
        Ok(Self { writer, rows: 0, temporary, path: path.to_owned() })
    }

    /// It replaces no file.
    pub(super) fn finish(self) -> io::Result<()> {
        self.writer.finish().map_err(io::Error::other)?.sync_all()?;
        self.temporary.persist_noclobber(&self.path)?;
        File::open(dir_of(&self.path))?.sync_all()
    }
}

pub(super) fn dir_of(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
