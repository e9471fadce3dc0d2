//! A file of small values that are overwritten in place. Format: `docs/internals/formats/reach.md`.
//!
//! A write needs no free space and no commit of the file system's journal. A torn write loses only its own slot.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use bytes::{BufMut as _, Bytes, BytesMut};

use crate::codec::{Reader, WriteExt as _, append_checksum};
use crate::error::StorageError;
use crate::io::{BLOCK_SIZE_BYTES, Disk, DiskFile, OpenMode, Priority};

const MAGIC: u64 = u64::from_le_bytes(*b"THALWEGS");
const VERSION: u16 = 1;
const MODE: OpenMode = OpenMode { write: true, create_new: false, durable_writes: true };

/// An open file with one block for each slot.
pub struct Slots {
    path: PathBuf,
    file: Rc<dyn DiskFile>,
}

impl Slots {
    /// A block without magic, version, length and checksum.
    pub const VALUE_MAX_BYTES: usize = BLOCK_SIZE_BYTES - (8 + 2 + 4 + 4);

    /// The values of the intact slots. A missing file has none.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn read(disk: &dyn Disk, path: &Path) -> Result<Vec<Bytes>, StorageError> {
        let content = match disk.read_file(path).await {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            read => read.map_err(StorageError::io("read", path))?,
        };
        Ok(content.chunks(BLOCK_SIZE_BYTES).filter_map(decode).collect())
    }

    /// Opens the file, or creates it with `count` empty slots.
    ///
    /// # Errors
    /// When the disk fails or is full.
    pub async fn open(disk: &dyn Disk, path: &Path, count: usize) -> Result<Self, StorageError> {
        let mut opened = disk.open(path, MODE).await;
        if opened.as_ref().is_err_and(|error| error.kind() == ErrorKind::NotFound) {
            let zeros = Bytes::from(vec![0; count * BLOCK_SIZE_BYTES]);
            disk.replace_file(path, zeros).await.map_err(StorageError::io("create", path))?;
            opened = disk.open(path, MODE).await;
        }

        let file = opened.map_err(StorageError::io("open", path))?;
        file.await_earlier_writes().await.map_err(StorageError::io("take over", path))?;

        // A write to a file that ends within a sector would change its length twice.
        if file.sector_bytes() > BLOCK_SIZE_BYTES {
            let len = (count * BLOCK_SIZE_BYTES).next_multiple_of(file.sector_bytes());
            file.truncate(len as u64).await.map_err(StorageError::io("extend", path))?;
        }
        Ok(Self { path: path.to_path_buf(), file })
    }

    /// Returns once the value is durable.
    ///
    /// # Errors
    /// When the disk fails.
    ///
    /// # Panics
    /// When the value exceeds [`Self::VALUE_MAX_BYTES`].
    pub async fn write(&self, slot: usize, value: &[u8]) -> Result<(), StorageError> {
        assert!(value.len() <= Self::VALUE_MAX_BYTES, "a slot cannot hold {} bytes", value.len());
        let position = (slot * BLOCK_SIZE_BYTES) as u64;
        let written = self.file.write_parts(position, vec![encode(value)], Priority::Urgent).await;
        written.map_err(StorageError::io("write", &self.path))
    }
}

fn encode(value: &[u8]) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u64_le(MAGIC);
    out.put_u16_le(VERSION);
    out.put_prefixed(value);
    append_checksum(out)
}

fn decode(block: &[u8]) -> Option<Bytes> {
    let mut reader = Reader::new(Bytes::copy_from_slice(block));
    reader.u64("magic").ok()?;
    reader.u16("version").ok()?;
    let value = reader.bytes("value").ok()?;
    block.starts_with(&encode(&value)).then_some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_frozen_and_every_byte_is_checked() {
        let covered = b"THALWEGS\x01\0\x02\0\0\0ab";
        let slot = [covered.as_slice(), &crc32c::crc32c(covered).to_le_bytes()].concat();
        assert_eq!(decode(&slot), Some(Bytes::from_static(b"ab")));

        for at in 0..slot.len() {
            let changed: Vec<u8> = slot.iter().enumerate().map(|(place, byte)| byte ^ u8::from(place == at)).collect();
            assert_eq!(decode(&changed), None, "byte {at}");
        }
    }
}
