//! Checks the free space on the drives. Writes are refused before a drive is full, because freeing space also needs
//! writes.

use super::Inner;
use crate::error::StorageError;
use crate::io::DiskSpace;

/// One part in this many of a drive is reserved for the store: flushes of accepted entries, checkpoints, and the log
/// starts that retention records.
const RESERVE_SHARE: u64 = 20;
const RESERVE_MAX_BYTES: u64 = 256 << 20;

/// Between two checks, all cores together append about one part in this many of the reserve. Each byte may be written
/// twice: to the write-ahead log and to a segment.
const CHECKS_PER_RESERVE: u64 = 8;

pub(super) fn reserve_bytes(space: DiskSpace) -> u64 {
    (space.total_bytes / RESERVE_SHARE).min(RESERVE_MAX_BYTES)
}

impl Inner {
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
        // The space still needed to zero the write-ahead log's files and to flush the accepted entries.
        let owed_bytes = self.wal.claimed_bytes() + self.shared.memory.unflushed_bytes.get() as u64;
        // Each core may start one more write-ahead log file before the next check.
        let wal_files = cores * self.config.wal.file_size_bytes;
        let (mut is_low, mut has_room_for_wal, mut look_after, mut room) = (false, true, u64::MAX, u64::MAX);
        for dir in &self.config.log_dirs {
            let space = self.shared.disk.space(dir).await.map_err(StorageError::io("inspect", dir))?;
            let free_bytes = space.free_bytes.saturating_sub(owed_bytes);
            let reserve = reserve_bytes(space);
            is_low |= free_bytes < if was_full { 2 * reserve } else { reserve };
            has_room_for_wal &= free_bytes >= 2 * reserve + wal_files;
            look_after = look_after.min(reserve / CHECKS_PER_RESERVE / cores);
            room = room.min(free_bytes.saturating_sub(reserve) / cores);
        }
        self.space_check_interval_bytes.set(look_after);
        self.room_bytes.set(room);
        self.is_low_on_space.set(is_low);
        self.wal.save_space(!has_room_for_wal);
        if is_low {
            self.shared.set_disk_full(true);
        }
        if !was_full {
            return Ok(());
        }
        // The task that normally deletes files may be waiting for room in the write-ahead log.
        self.deleter.sweep(self, self.shared.disk.wall_clock()).await?;
        if is_low {
            return Ok(());
        }
        // A successful checkpoint clears the disk-full state.
        self.tolerate_full_disk(self.checkpoint().await)
    }
}
