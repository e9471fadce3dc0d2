//! The identity of a write-ahead log: the name of an empty file in its directory, and of another beside its checkpoint.
//!
//! Older releases ignore both files, and remove both when they start another log. So they need no cluster level.

use std::path::{Path, PathBuf};

use bytes::Bytes;

use crate::error::StorageError;
use crate::io::Disk;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WalId {
    /// The node's run in which the log got its identity. It orders the logs that one core has had.
    pub run: u64,
    pub random: u64,
}

impl WalId {
    pub(super) fn parse(name: &Path) -> Option<Self> {
        let (run, random) = name.to_str()?.strip_suffix(".id")?.split_once('-')?;
        Some(Self { run: run.parse().ok()?, random: u64::from_str_radix(random, 16).ok()? })
    }

    pub(super) fn among(names: &[PathBuf]) -> Option<Self> {
        names.iter().find_map(|name| Self::parse(name))
    }

    pub(super) async fn write(self, disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
        let path = dir.join(format!("{}-{:016x}.id", self.run, self.random));
        disk.replace_file(&path, Bytes::new()).await.map_err(StorageError::io("write", &path))
    }
}
