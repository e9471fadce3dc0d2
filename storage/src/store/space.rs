//! Checks the free space on the drives. Writes are refused before a drive is full, because freeing space also needs
//! writes. A full drive hands replicas to the node's drives that have room.

use std::path::Path;

use thalweg_protocol::TimestampMs;

use super::move_log::UnfinishedMove;
use super::{Inner, MoveAsked, Store};
use crate::error::StorageError;
use crate::io::DiskSpace;
use crate::log::PartitionLog;
use crate::time::{Moment, after};
use crate::types::GroupId;

/// One part in this many of a drive is reserved for the store: flushes of accepted entries, checkpoints, and the log
/// starts that retention records.
const RESERVE_SHARE: u64 = 20;
const RESERVE_MAX_BYTES: u64 = 256 << 20;

/// Between two checks, all cores together append about one part in this many of the reserve. Each byte may be written
/// twice: to the write-ahead log and to a segment.
const CHECKS_PER_RESERVE: u64 = 8;

/// A drive that takes replicas from a full one keeps this many times its reserve.
const RELIEF_RESERVES: u64 = 4;
/// The pause after a move that failed.
const RELIEF_PAUSE_MS: i64 = 10_000;
/// The cores take turns of this length, in which one of them may fill all of a drive's room.
const RELIEF_TURN_MS: u64 = 2_000;

pub(super) fn reserve_bytes(space: DiskSpace) -> u64 {
    (space.total_bytes / RESERVE_SHARE).min(RESERVE_MAX_BYTES)
}

impl Store {
    /// Takes room for appends from the upper half of a full drive's reserve. Returns false if too little is left.
    pub fn claim_reserve(&self, bytes: u64) -> bool {
        let Some(left_bytes) = self.inner.claimable_bytes.get().checked_sub(bytes) else { return false };
        self.inner.claimable_bytes.set(left_bytes);
        true
    }

    /// Moves one replica from a full drive to the drive with the most room: the largest that fits.
    /// One full drive would otherwise stop the writes of a node whose other drives are empty.
    ///
    /// # Errors
    /// As [`Store::run`].
    pub(super) async fn relieve_full_drive(&self, now: Moment) -> Result<(), StorageError> {
        let inner = &self.inner;
        if !inner.is_low_on_space.get() || inner.config.log_dirs.len() < 2 || now.instant < inner.relief_due.get() {
            return Ok(());
        }
        if let Some((group, to)) = inner.choose_relief(now.date).await?
            && let MoveAsked::Begun(token) = self.ask_move(group, to)
        {
            tracing::warn!(%group, to = %to.display(), "a drive is full: moving a replica to another one");
            if !self.execute_move(group, token).await? {
                inner.relief_due.set(after(now.instant, RELIEF_PAUSE_MS));
            }
        }
        Ok(())
    }
}

impl Inner {
    async fn choose_relief(&self, now: TimestampMs) -> Result<Option<(GroupId, &Path)>, StorageError> {
        let (mut full, mut roomiest) = (Vec::new(), (0, Path::new("")));
        for dir in &self.config.log_dirs {
            let space = self.shared.disk.space(dir).await.map_err(StorageError::io("inspect", dir))?;
            // Half of the target's margin, so that no replica moves back.
            if space.free_bytes < RELIEF_RESERVES / 2 * reserve_bytes(space) + self.owed_bytes() {
                full.push(dir.as_path());
            }
            let room = space.free_bytes.saturating_sub(RELIEF_RESERVES * reserve_bytes(space) + self.owed_bytes());
            roomiest = roomiest.max((room, dir.as_path()));
        }
        let (room, target) = roomiest;
        if room == 0 {
            return Ok(None);
        }
        let cores = self.config.cores.max(1) as u64;
        let has_turn = now.0.unsigned_abs() / RELIEF_TURN_MS % cores == self.config.core as u64;
        let share = if has_turn && !self.receives_a_replica(target).await? { room } else { room / cores };
        let may_move = |log: &PartitionLog| {
            let is_on_full_drive = log.descriptor().dir.parent().is_some_and(|dir| full.contains(&dir));
            is_on_full_drive && log.moving().is_none() && log.group() != GroupId::CONTROLLER
        };
        let logs = self.logs.borrow();
        let movable = logs.values().map(|log| log.borrow()).filter(|log| may_move(log));
        let fitting = movable.map(|log| (log.size_bytes(), log.group())).filter(|(size, _)| (1..share).contains(size));
        Ok(fitting.max().map(|(_, group)| (group, target)))
    }

    /// Whether any core is moving a replica to `log_dir`.
    async fn receives_a_replica(&self, log_dir: &Path) -> Result<bool, StorageError> {
        let names = self.shared.disk.read_dir(log_dir).await.map_err(StorageError::io("list", log_dir))?;
        Ok(names.iter().any(|name| name.to_str().and_then(|name| UnfinishedMove::parse(log_dir, name)).is_some()))
    }

    /// The space still needed to zero the write-ahead log's files and to flush the accepted entries.
    fn owed_bytes(&self) -> u64 {
        self.wal.claimed_bytes() + self.shared.memory.unflushed_bytes.get() as u64
    }

    /// Whether enough was appended since the last check to require another.
    pub(super) fn wants_space_check(&self) -> bool {
        self.bytes_since_space_check.get() >= self.space_check_interval_bytes.get()
    }

    /// Checks whether there is room for more writes. Once writes are refused, they resume only with twice the reserve
    /// free, so that the state does not flap.
    pub(super) async fn check_free_space(&self) -> Result<(), StorageError> {
        self.bytes_since_space_check.set(0);
        let was_full = self.shared.is_disk_full();
        let cores = self.config.cores.max(1) as u64;
        let owed_bytes = self.owed_bytes();
        // Each core may start one more write-ahead log file before the next check.
        let wal_files = cores * self.config.wal.file_size_bytes;
        let (mut is_low, mut has_room_for_wal, mut look_after, mut room) = (false, true, u64::MAX, u64::MAX);
        let mut claimable_bytes = u64::MAX;
        for dir in &self.config.log_dirs {
            let space = self.shared.disk.space(dir).await.map_err(StorageError::io("inspect", dir))?;
            let free_bytes = space.free_bytes.saturating_sub(owed_bytes);
            let reserve = reserve_bytes(space);
            is_low |= free_bytes < if was_full { 2 * reserve } else { reserve };
            has_room_for_wal &= free_bytes >= 2 * reserve + wal_files;
            look_after = look_after.min(reserve / CHECKS_PER_RESERVE / cores);
            room = room.min(free_bytes.saturating_sub(reserve) / cores);
            claimable_bytes = claimable_bytes.min(free_bytes.saturating_sub(reserve / 2) / cores);
        }
        if self.config.has_wal_drive {
            let dir = &self.config.wal.dir;
            let space = self.shared.disk.space(dir).await.map_err(StorageError::io("inspect", dir))?;
            if space.free_bytes < self.wal.bytes_until_recycling() {
                is_low = true;
                claimable_bytes = 0;
            }
            has_room_for_wal &= space.free_bytes >= self.wal.claimed_bytes() + wal_files;
        }
        self.space_check_interval_bytes.set(look_after);
        self.shared.room_bytes.set(room);
        self.claimable_bytes.set(claimable_bytes);
        self.is_low_on_space.set(is_low);
        self.wal.save_space(!has_room_for_wal);
        if is_low {
            self.shared.set_disk_full(true);
        }
        if !was_full {
            return Ok(());
        }
        // The next regular sweep may be a second away.
        self.deleter.sweep(self, self.shared.disk.instant()).await?;
        if is_low {
            return Ok(());
        }
        // A successful checkpoint clears the disk-full state.
        self.tolerate_full_disk(self.checkpoint().await)
    }
}
