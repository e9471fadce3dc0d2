//! A file that holds one path and its checksum. Format: `docs/internals/formats/directories.md`.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use bytes::Bytes;

use crate::error::StorageError;
use crate::io::Disk;

const MAGIC_AND_VERSION: &str = "thalweg-path 1";

pub(super) fn encode(path: &Path) -> Bytes {
    let path = path.as_os_str().as_bytes();
    let head = format!("{MAGIC_AND_VERSION} {:08x}\n", crc32c::crc32c(path));
    [head.as_bytes(), path, b"\n"].concat().into()
}

pub(super) fn decode(content: &[u8]) -> Option<PathBuf> {
    let after_head = content.splitn(2, |byte| *byte == b'\n').nth(1)?;
    let path = PathBuf::from(OsStr::from_bytes(after_head.strip_suffix(b"\n")?));
    (encode(&path) == content).then_some(path)
}

/// `None` if the file is missing or damaged. Its directory then counts as one of a release that recorded no paths.
pub(super) async fn read(disk: &dyn Disk, file: &Path) -> Result<Option<PathBuf>, StorageError> {
    match disk.read_file(file).await {
        Ok(content) => Ok(decode(&content)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(StorageError::io("read", file)(error)),
    }
}

pub(super) async fn write(disk: &dyn Disk, file: &Path, path: &Path) -> Result<(), StorageError> {
    disk.replace_file(file, encode(path)).await.map_err(StorageError::io("write", file))
}

/// Writes the file if it differs. A full drive is no error, because only a node that starts can free it.
pub(super) async fn refresh(disk: &dyn Disk, file: &Path, path: &Path) -> Result<(), StorageError> {
    if read(disk, file).await?.as_deref() == Some(path) {
        return Ok(());
    }
    match write(disk, file, path).await {
        Err(error) if error.is_disk_full() => {
            tracing::warn!(%error, "the next start records this path");
            Ok(())
        }
        written => written,
    }
}
