//! The core that owns a group: `group % cores`, unless the group has migrated. Format:
//! `docs/internals/formats/owners.md`.
//!
//! Every drive has a copy of the list. A change is staged beside each copy and then renamed into place. The rename
//! makes a migration final (`migrate.rs`), and needs no free space.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use bytes::{BufMut as _, Bytes, BytesMut};

use crate::codec::{CodecError, Reader, WriteExt as _};
use crate::error::StorageError;
use crate::io::Disk;
use crate::types::GroupId;

pub(super) const FILE_NAME: &str = "owners";
const STAGED_NAME: &str = "owners.next";
const MAGIC: [u8; 8] = *b"THALWEGO";
const VERSION: u16 = 1;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Owners {
    /// Incremented with each change, because a crash can leave drives with different lists.
    pub(super) generation: u64,
    /// A group stays listed when it is back on its first core, as another core's checkpoint may still have it.
    pub migrated: BTreeMap<GroupId, usize>,
}

pub(super) fn path_in(log_dir: &Path) -> PathBuf {
    log_dir.join("thalweg").join(FILE_NAME)
}

impl Owners {
    pub fn of(&self, group: GroupId, cores: usize) -> usize {
        self.migrated.get(&group).copied().unwrap_or((group.0 % cores.max(1) as u64) as usize)
    }

    /// Whether a copy of the group on this core is left over from a migration.
    pub(super) fn is_elsewhere(&self, group: GroupId, core: usize) -> bool {
        self.migrated.get(&group).is_some_and(|owner| *owner != core)
    }

    /// The newest list on any drive. One intact copy is enough, as a change takes effect only when all drives have it.
    pub(super) async fn read(disk: &dyn Disk, log_dirs: &[PathBuf]) -> Result<Self, StorageError> {
        let mut newest = Self::default();
        let mut damage = None;
        for log_dir in log_dirs {
            match Self::read_file(disk, &path_in(log_dir)).await {
                Err(error @ StorageError::FileDamaged { .. }) => damage = Some(error),
                found => newest = std::cmp::max_by_key(newest, found?, |owners| owners.generation),
            }
        }

        match damage {
            Some(error) if newest == Self::default() => Err(error),
            _ => Ok(newest),
        }
    }

    pub(super) async fn read_file(disk: &dyn Disk, path: &Path) -> Result<Self, StorageError> {
        match disk.read_file(path).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            read => Self::decode(&read.map_err(StorageError::io("read", path))?).map_err(|error| {
                let problem = format!("{error}; restore this file, or run once with --accept-data-loss");
                StorageError::FileDamaged { file: path.to_path_buf(), problem }
            }),
        }
    }

    /// The list that follows this one, with `group` on `core`.
    #[must_use]
    pub fn with_owner(&self, group: GroupId, core: usize) -> Self {
        let mut next = Self { generation: self.generation + 1, migrated: self.migrated.clone() };
        next.migrated.insert(group, core);
        next
    }

    /// Writes this list beside the current one on every drive. A start ignores staged lists.
    ///
    /// # Errors
    /// When a drive fails or is full.
    pub async fn stage(&self, disk: &dyn Disk, log_dirs: &[PathBuf]) -> Result<(), StorageError> {
        for path in log_dirs.iter().map(|log_dir| path_in(log_dir)) {
            let staged = path.with_file_name(STAGED_NAME);
            // A crash between two renames leaves the list staged on the remaining drives, which may be full.
            let is_staged = disk.read_file(&staged).await.is_ok_and(|found| found == self.encode());
            if !is_staged && !self.is_in(disk, &path).await {
                disk.replace_file(&staged, self.encode()).await.map_err(StorageError::io("write", &staged))?;
            }
        }
        Ok(())
    }

    /// Makes this list, which must be staged, the current one on every drive. May be repeated.
    ///
    /// # Errors
    /// When a drive fails. The next start finds this list or the previous one.
    pub async fn commit(&self, disk: &dyn Disk, log_dirs: &[PathBuf]) -> Result<(), StorageError> {
        for path in log_dirs.iter().map(|log_dir| path_in(log_dir)) {
            let found = Self::read_file(disk, &path).await;
            if matches!(found, Err(StorageError::FileDamaged { .. })) {
                tracing::warn!(file = %path.display(), "this list of owners is damaged, and is replaced");
            }
            if !found.is_ok_and(|found| found == *self) {
                let staged = path.with_file_name(STAGED_NAME);
                disk.rename(&staged, &path).await.map_err(StorageError::io("rename", &staged))?;
            }
            // Also after a rename by a process that was killed before its sync.
            if let Some(dir) = path.parent().filter(|_| self.generation > 0) {
                disk.sync_dir(dir).await.map_err(StorageError::sync(dir))?;
            }
        }
        Ok(())
    }

    async fn is_in(&self, disk: &dyn Disk, path: &Path) -> bool {
        Self::read_file(disk, path).await.is_ok_and(|found| found == *self)
    }

    /// Stages and commits this list.
    ///
    /// # Errors
    /// When a drive fails or is full.
    pub async fn spread(&self, disk: &dyn Disk, log_dirs: &[PathBuf]) -> Result<(), StorageError> {
        self.stage(disk, log_dirs).await?;
        self.commit(disk, log_dirs).await
    }

    /// Returns every group to core `group % cores`.
    pub(super) async fn reset(disk: &dyn Disk, log_dirs: &[PathBuf]) -> Result<(), StorageError> {
        let mut owners = Self::read(disk, log_dirs).await?;
        owners.generation += u64::from(!owners.migrated.is_empty());
        owners.migrated.clear();
        owners.spread(disk, log_dirs).await
    }

    fn encode(&self) -> Bytes {
        let mut out = BytesMut::from(MAGIC.as_slice());
        out.put_u16_le(VERSION);
        out.put_u64_le(self.generation);
        out.put_count(self.migrated.len());
        for (group, core) in &self.migrated {
            out.put_u64_le(group.0);
            out.put_u32_le(*core as u32);
        }
        out.put_u32_le(crc32c::crc32c(&out));
        out.freeze()
    }

    fn decode(file: &Bytes) -> Result<Self, CodecError> {
        let mut reader = Reader::new(file.clone());
        reader.u64("magic")?;
        let found = reader.u16("version")?;
        if found != VERSION {
            return Err(CodecError::BadVersion { found, known: VERSION });
        }
        let mut owners = Self { generation: reader.u64("generation")?, migrated: BTreeMap::new() };
        for _ in 0..reader.count(12, "groups")? {
            owners.migrated.insert(GroupId(reader.u64("group")?), reader.u32("core")? as usize);
        }
        let found = u64::from(reader.u32("checksum")?);
        if owners.encode() == file { Ok(owners) } else { Err(CodecError::BadValue { what: "checksum", found }) }
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use futures::executor::block_on;

    use super::*;
    use crate::io::sim::SimDisk;

    #[test]
    fn a_damaged_copy_counts_only_without_an_intact_one() {
        let sim = SimDisk::new(1);
        let dirs = ["/a", "/b", "/added"].map(PathBuf::from);
        dirs.iter().for_each(|dir| block_on(sim.create_dir_all(&dir.join("thalweg"))).unwrap());
        let owners = Owners::default().with_owner(GroupId(3), 0);
        block_on(owners.spread(&sim, &dirs[..2])).unwrap();
        block_on(sim.replace_file(&path_in(&dirs[1]), Bytes::new())).unwrap();

        assert_eq!(block_on(Owners::read(&sim, &dirs)).unwrap(), owners);
        assert!(matches!(block_on(Owners::read(&sim, &dirs[1..])), Err(StorageError::FileDamaged { .. })));

        block_on(owners.spread(&sim, &dirs)).unwrap();
        assert_eq!(block_on(Owners::read(&sim, &dirs[1..2])).unwrap(), owners);
    }

    #[test]
    fn the_format_is_frozen_and_every_byte_is_checked() {
        let owners = Owners { generation: 2, migrated: [(GroupId(3), 4)].into() };
        let covered = b"THALWEGO\x01\0\x02\0\0\0\0\0\0\0\x01\0\0\0\x03\0\0\0\0\0\0\0\x04\0\0\0";
        let file = Bytes::from([covered.as_slice(), &crc32c::crc32c(covered).to_le_bytes()].concat());
        assert_eq!(Owners::decode(&file), Ok(owners));
        for at in 0..file.len() {
            let changed = file.iter().enumerate().map(|(place, byte)| byte ^ u8::from(place == at));
            assert!(Owners::decode(&changed.collect()).is_err(), "byte {at}");
        }
    }
}
