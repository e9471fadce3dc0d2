//! The record of how far a core's write-ahead log and checkpoint have reached. Format:
//! `docs/internals/formats/reach.md`.
//!
//! It lies outside the core's directory, with a copy on the next drive, so that it outlives the loss of either.
//!
//! **Invariant:** a record claims only what is durable. An outdated record is therefore still true.

use std::path::{Path, PathBuf};

use bytes::{BufMut as _, Bytes, BytesMut};

use super::{CHECKPOINT, Slots, WalId};
use crate::codec::{CodecError, Reader, WriteExt as _};
use crate::error::StorageError;
use crate::io::Disk;
use crate::store::Store;
use crate::store::cores::names_in;
use crate::types::WalSequence;
use crate::wal::extent::{EXTENT_FILES_MAX, Extent, FileExtent, Spare};

const FIXED_BYTES: usize = 9 * 8 + 2 + 4;
const FILE_BYTES: usize = 3 * 8;
const _: () = assert!(FIXED_BYTES + EXTENT_FILES_MAX * FILE_BYTES <= Slots::VALUE_MAX_BYTES);

/// Files are numbered from 1.
const NO_SPARE: Spare = Spare { number: 0, len_bytes: 0 };

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Reach {
    pub(super) id: WalId,
    pub(super) has_checkpoint: bool,
    /// The core had a replica whose group has no other voter.
    pub(super) has_sole_copies: bool,
    /// Of a list of owners that every drive had.
    pub(super) owners_generation: u64,
    pub(super) extent: Extent,
}

fn path_in(log_dir: &Path, core: usize) -> PathBuf {
    log_dir.join("thalweg").join(format!("reach-{core}"))
}

impl Reach {
    /// `None` for a missing or torn record, which proves nothing.
    pub(super) async fn read(disk: &dyn Disk, log_dir: &Path, core: usize) -> Result<Option<Self>, StorageError> {
        let values = Slots::read(disk, &path_in(log_dir, core)).await?;
        Ok(values.into_iter().find_map(|value| Self::decode(value).ok()))
    }

    fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u64_le(self.id.run);
        out.put_u64_le(self.id.random);
        out.put_u8(self.has_checkpoint.into());
        out.put_u8(self.has_sole_copies.into());
        out.put_u64_le(self.extent.durable.0);
        out.put_u64_le(self.extent.covered.0);
        out.put_u64_le(self.extent.next_file_number);

        out.put_count(self.extent.files.len());
        for file in &self.extent.files {
            out.put_u64_le(file.number);
            out.put_u64_le(file.len_bytes);
            out.put_u64_le(file.last_sequence.0);
        }
        out.put_u64_le(self.owners_generation);
        out.put_u64_le(self.extent.files_min);

        let spare = self.extent.spare.unwrap_or(NO_SPARE);
        out.put_u64_le(spare.number);
        out.put_u64_le(spare.len_bytes);
        out.freeze()
    }

    fn decode(bytes: Bytes) -> Result<Self, CodecError> {
        let mut reader = Reader::new(bytes);
        let id = WalId { run: reader.u64("run")?, random: reader.u64("identity")? };
        let has_checkpoint = reader.u8("checkpoint")? != 0;
        let has_sole_copies = reader.u8("sole copies")? != 0;
        let mut extent = Extent {
            durable: WalSequence(reader.u64("durable sequence")?),
            covered: WalSequence(reader.u64("covered sequence")?),
            next_file_number: reader.u64("next file")?,
            ..Extent::default()
        };

        for _ in 0..reader.count(FILE_BYTES, "files")? {
            extent.files.push(FileExtent {
                number: reader.u64("file")?,
                len_bytes: reader.u64("length")?,
                last_sequence: WalSequence(reader.u64("sequence")?),
            });
        }
        let owners_generation = reader.u64("generation of the owners")?;
        extent.files_min = reader.u64("least number of files")?;

        let spare = Spare { number: reader.u64("spare")?, len_bytes: reader.u64("length of the spare")? };
        extent.spare = (spare != NO_SPARE).then_some(spare);
        Ok(Self { id, has_checkpoint, has_sole_copies, owners_generation, extent })
    }
}

/// Keeps the record of one core current. Owned by that core.
pub struct ReachWriter {
    store: Store,
    files: Vec<Slots>,
    written: Reach,
}

impl ReachWriter {
    /// Writes the first record of this process, which must precede the first vote. A log without an identity gets
    /// `unused`.
    ///
    /// # Errors
    /// When the disk fails or is full.
    pub async fn begin(store: &Store, unused: WalId) -> Result<Self, StorageError> {
        let config = &store.inner.config;
        let disk = store.inner.shared.disk.as_ref();
        let core_dir = config.wal.dir.parent().unwrap_or(&config.wal.dir);

        // A killed process may have renamed a checkpoint into place without a sync.
        disk.sync_dir(core_dir).await.map_err(StorageError::sync(core_dir))?;
        let names = names_in(disk, core_dir).await?;
        let has_checkpoint = names.iter().any(|name| name == Path::new(CHECKPOINT));

        let known = WalId::among(&names_in(disk, &config.wal.dir).await?);
        let id = known.unwrap_or(unused);
        if known.is_none() {
            id.write(disk, &config.wal.dir).await?;
        }

        let home = config.log_dirs.iter().position(|log_dir| core_dir.starts_with(log_dir)).unwrap_or(0);
        let mut files = Vec::new();
        let mut has_sole_copies = false;
        for log_dir in config.log_dirs.iter().cycle().skip(home).take(config.log_dirs.len().min(2)) {
            has_sole_copies |= Reach::read(disk, log_dir, config.core).await?.is_some_and(|last| last.has_sole_copies);
            files.push(Slots::open(disk, &path_in(log_dir, config.core), 1).await?);
        }

        let written = Reach { id, has_checkpoint, has_sole_copies, owners_generation: 0, extent: Extent::default() };
        let mut writer = Self { store: store.clone(), files, written };
        writer.update(None).await?;

        // Last: from here on, a record with another identity is a finding.
        if WalId::among(&names).is_none() {
            id.write(disk, core_dir).await?;
        }
        Ok(writer)
    }

    /// Writes the record if it has changed. `None` keeps the last answer to whether the core has sole copies.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn update(&mut self, has_sole_copies: Option<bool>) -> Result<(), StorageError> {
        let extent = self.store.wal().extent(&self.written.extent).await?;
        let reach = Reach {
            id: self.written.id,
            has_checkpoint: self.written.has_checkpoint || extent.covered > WalSequence::ZERO,
            has_sole_copies: has_sole_copies.unwrap_or(self.written.has_sole_copies),
            owners_generation: self.store.inner.owners_generation.get(),
            extent,
        };
        if reach == self.written {
            return Ok(());
        }

        let encoded = reach.encode();
        for file in &self.files {
            file.write(0, &encoded).await?;
        }
        self.written = reach;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_frozen() {
        let files = vec![FileExtent { number: 6, len_bytes: 7, last_sequence: WalSequence(8) }];
        let extent = Extent {
            durable: WalSequence(3),
            covered: WalSequence(4),
            next_file_number: 5,
            files,
            files_min: 10,
            spare: Some(Spare { number: 11, len_bytes: 12 }),
        };
        let reach = Reach {
            id: WalId { run: 1, random: 2 },
            has_checkpoint: true,
            has_sole_copies: false,
            owners_generation: 9,
            extent,
        };
        let golden = Bytes::from_static(
            b"\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x01\0\x03\0\0\0\0\0\0\0\x04\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0\
              \x01\0\0\0\x06\0\0\0\0\0\0\0\x07\0\0\0\0\0\0\0\x08\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0\
              \x0a\0\0\0\0\0\0\0\x0b\0\0\0\0\0\0\0\x0c\0\0\0\0\0\0\0",
        );

        assert_eq!(reach.encode(), golden);
        assert_eq!(Reach::decode(golden), Ok(reach));
    }
}
