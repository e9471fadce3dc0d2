//! File system calls that may block: creation, removal and whole small files. They run on worker threads, so that a
//! directory with ten thousand entries does not stall a core.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::DiskSpace;
use super::descriptors::with_retries;

/// Smaller parts of a file are gathered into writes of this size.
const WRITE_BUFFER_BYTES: usize = 64 << 10;

pub(super) fn read_dir(path: &Path) -> io::Result<Vec<PathBuf>> {
    let mut names = fs::read_dir(path)?
        .map(|entry| entry.map(|entry| PathBuf::from(entry.file_name())))
        .collect::<io::Result<Vec<_>>>()?;
    // The order of paths, without parsing them for each comparison.
    names.sort_unstable_by(|one, other| one.as_os_str().cmp(other.as_os_str()));
    Ok(names)
}

pub(super) fn sync_dir(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

pub(super) fn read_file(path: &Path) -> io::Result<Bytes> {
    fs::read(path).map(Bytes::from)
}

/// After a crash the file has either the old content or the new one, whole.
pub(super) fn replace_file(path: &Path, parts: Vec<Bytes>) -> io::Result<()> {
    let (directory, temporary) = (parent(path), temporary_name(path)?);
    let written = write_synced(&temporary, parts).and_then(|()| fs::rename(&temporary, path));
    if let Err(error) = written {
        // Remove the partial file, as the drive may be full. Only the first error is reported.
        let _ = fs::remove_file(&temporary);
        return Err(error);
    }
    with_retries(|| sync_dir(directory))
}

/// Overwrites in place: emptying a file first makes ext4 write it out at once.
pub(super) fn write_file(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = File::options().write(true).create(true).truncate(false).open(path)?;
    file.write_all(content)?;
    file.set_len(content.len() as u64)
}

/// Each part is dropped as soon as it is written.
fn write_synced(path: &Path, parts: Vec<Bytes>) -> io::Result<()> {
    let mut file = BufWriter::with_capacity(WRITE_BUFFER_BYTES, with_retries(|| File::create(path))?);
    parts.into_iter().try_for_each(|part| file.write_all(&part))?;
    file.into_inner()?.sync_all()
}

/// The directory that holds `path`; a bare name is in the current one.
pub(super) fn parent(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}

pub(super) fn temporary_name(path: &Path) -> io::Result<PathBuf> {
    let Some(name) = path.file_name() else {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, format!("{} names no file", path.display())));
    };
    let mut name = name.to_os_string();
    name.push(".tmp");
    Ok(path.with_file_name(name))
}

/// More than any drive has, and safe to add up.
const UNLIMITED_BYTES: u64 = 1 << 56;

pub(super) fn space(path: &Path) -> io::Result<DiskSpace> {
    let stat = rustix::fs::statvfs(path)?;
    // ramfs and some FUSE file systems tell no size. A failed write still shows that they are full.
    if stat.f_blocks == 0 {
        return Ok(DiskSpace { free_bytes: UNLIMITED_BYTES, total_bytes: UNLIMITED_BYTES });
    }
    Ok(DiskSpace { free_bytes: stat.f_bavail * stat.f_frsize, total_bytes: stat.f_blocks * stat.f_frsize })
}
