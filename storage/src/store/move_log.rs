//! Moves a replica to another data directory while it stays in service (KIP-113).
//!
//! The files are copied while appends continue, into a directory whose name ends in `-future`, as in Kafka. Flushes
//! then pause while the remainder is copied, the copy is renamed to the replica's name, and the log switches to it. A
//! checkpoint makes the move final. Until that is durable, recovery uses the old directory, which has everything it
//! needs. The directory that the checkpoint does not name is removed, at the next start at the latest.
//!
//! The `-future` directory is also the only record of a pending move. Startup removes it and restarts the move.

use std::io;
use std::path::{Path, PathBuf};

use super::space::reserve_bytes;
use super::{Inner, Store};
use crate::error::StorageError;
use crate::log::{LogCopy, LogRef, Moving, remove_dir};
use crate::types::GroupId;

/// The suffix of unfinished copies (`UnifiedLog.FUTURE_DIR_SUFFIX`).
pub(super) const FUTURE_SUFFIX: &str = "-future";

/// Once a pass copies at most this much, flushes pause and the remainder is copied.
const REST_SIZE_MAX_BYTES: u64 = 4 << 20;
/// After this many passes flushes pause anyway, because the log may grow faster than it is copied.
const PASSES_MAX: usize = 16;

/// An interrupted move, parsed from its directory's name: the replica and its destination.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct UnfinishedMove {
    /// Orders the moves. If a replica has two, the one with the higher token wins.
    token: u64,
    pub(super) group: GroupId,
    log_dir: PathBuf,
}

impl UnfinishedMove {
    /// Parses a name that [`future_dir`] produced.
    pub(super) fn parse(log_dir: &Path, name: &str) -> Option<Self> {
        let (_, unique) = name.strip_suffix(FUTURE_SUFFIX)?.rsplit_once('.')?;
        let (group, token) = unique.split_at_checked(16).filter(|(_, token)| token.len() == 16)?;
        let number = |text| u64::from_str_radix(text, 16).ok();
        Some(Self { token: number(token)?, group: GroupId(number(group)?), log_dir: log_dir.to_path_buf() })
    }
}

/// The result of [`Store::ask_move`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MoveAsked {
    /// The caller must run [`Store::execute_move`] with this token.
    Begun(u64),
    /// The replica is already in that directory, or is being moved there.
    Nothing,
    /// There is no such replica on this core.
    UnknownGroup,
}

impl Store {
    /// Sets the rate limit for all moves on this node. It takes effect with the next chunk.
    pub fn set_move_rate(&self, bytes_per_second: f64) {
        self.inner.shared.move_rate.set(bytes_per_second);
    }

    /// Requests that a replica be moved to `log_dir`. Cancels a running move to another directory.
    pub fn ask_move(&self, group: GroupId, log_dir: &Path) -> MoveAsked {
        let Some(log) = self.log(group) else { return MoveAsked::UnknownGroup };
        let mut log = log.borrow_mut();
        let Some(name) = log.descriptor.dir.file_name() else { return MoveAsked::UnknownGroup };
        let dir = log_dir.join(name);
        if log.disk_state.moving.as_ref().is_some_and(|moving| moving.dir == dir) {
            return MoveAsked::Nothing;
        }
        log.disk_state.moving = None;
        if log.descriptor.dir == dir {
            return MoveAsked::Nothing;
        }
        let token = self.inner.moves.get() + 1;
        self.inner.moves.set(token);
        let copied_offset = log.log_start_offset();
        log.disk_state.moving = Some(Moving { dir, copied_bytes: 0, copied_offset, token });
        MoveAsked::Begun(token)
    }

    /// Copies the replica and switches to the copy. Returns true if the replica has moved. If the move is cancelled or
    /// the copy fails, the replica stays in place. A move that a shutdown interrupts restarts at the next start.
    ///
    /// # Errors
    /// As [`Store::run`]: when the checkpoint fails.
    pub async fn execute_move(&self, group: GroupId, token: u64) -> Result<bool, StorageError> {
        let inner = &self.inner;
        let Some(log) = self.log(group) else { return Ok(false) };
        let asked = |log: &LogRef| log.borrow().disk_state.moving.clone().filter(|moving| moving.token == token);
        let Some(Moving { dir, .. }) = asked(&log) else { return Ok(false) };
        let future = future_dir(&dir, group, token);
        if let Err(error) = inner.note_move(&future).await {
            inner.give_up_move(&log, &future, token, &error).await;
            return Ok(false);
        }
        let _guard = inner.moving.pass().await;
        if inner.closing.get() {
            return Ok(false);
        }
        if asked(&log).is_none() {
            inner.drop_copy(group, &future).await;
            return Ok(false);
        }
        if inner.shared.is_disk_full() {
            // The replica may be returning to a directory that the last checkpoint still names.
            match inner.checkpoint().await {
                Err(error) if error.is_disk_full() => {
                    inner.give_up_move(&log, &future, token, &error).await;
                    return Ok(false);
                }
                taken => taken?,
            }
        }
        let old = log.borrow().descriptor.dir.clone();
        let share = inner.shared.pools.borrow().moves.take(1);
        let copied = inner.copy_and_switch(&log, &dir, &future, token).await;
        drop(share);
        match copied {
            Ok(false) => return Ok(false),
            Ok(true) => {}
            Err(error) => {
                inner.give_up_move(&log, &future, token, &error).await;
                return Ok(false);
            }
        }
        tracing::info!(%group, from = %old.display(), to = %dir.display(), "a replica moved to another directory");
        inner.deleter.note_vacated(group, old);
        if inner.closing.get() {
            // The shutdown's checkpoint records the new directory, and the next start removes the old one.
            return Ok(true);
        }
        if inner.try_checkpoint().await? {
            inner.deleter.remove_vacated(inner, &log).await?;
        }
        Ok(true)
    }

    /// Restarts the moves that the last shutdown or crash interrupted, one at a time.
    ///
    /// # Errors
    /// As [`Self::execute_move`].
    pub(super) async fn resume_moves(&self) -> Result<(), StorageError> {
        let mut unfinished = self.inner.unfinished_moves.take();
        unfinished.sort();
        // New tokens must be higher, so that no new copy gets the name of one that is being removed.
        let last = unfinished.last().map_or(0, |last| last.token);
        self.inner.moves.set(self.inner.moves.get().max(last));
        let asked = unfinished.iter().map(|it| (it.group, self.ask_move(it.group, &it.log_dir)));
        for (group, asked) in asked.collect::<Vec<_>>() {
            if let MoveAsked::Begun(token) = asked {
                tracing::info!(%group, "restarting the move of a replica to another directory");
                self.execute_move(group, token).await?;
            }
        }
        Ok(())
    }
}

impl Inner {
    /// Creates the copy's directory durably before the move waits for its turn, so that a restart finds the move.
    async fn note_move(&self, future: &Path) -> Result<(), StorageError> {
        let (disk, log_dir) = (self.shared.disk.as_ref(), future.parent().unwrap_or(future));
        disk.create_dir_all(future).await.map_err(StorageError::io("create", future))?;
        disk.sync_dir(log_dir).await.map_err(StorageError::sync(log_dir))
    }

    async fn copy_and_switch(&self, log: &LogRef, dir: &Path, future: &Path, token: u64) -> Result<bool, StorageError> {
        // Direct appends have stopped. The checkpoint that names the new directory must cover their references to the
        // old one.
        self.wait_durable(self.wal.last_required()).await?;
        let size_bytes = log.borrow().size_bytes();
        self.check_room(future, size_bytes).await?;
        let mut copy = LogCopy::begin(LogRef::clone(log), future.to_path_buf(), token).await?;
        for _ in 0..PASSES_MAX {
            let copied_bytes = copy.pass().await?;
            if self.closing.get() {
                return Ok(false);
            }
            if copy.is_cancelled() {
                copy.abandon().await?;
                return Ok(false);
            }
            // Appends and other cores' moves use the same drive.
            self.check_room(future, 0).await?;
            if copied_bytes <= REST_SIZE_MAX_BYTES {
                break;
            }
        }
        // Compaction and checkpoints take these gates in the same order.
        let _compaction = self.compactor.pause().await;
        let _checkpoints = self.checkpointing.pass().await;
        // An interrupted move or a deleted topic may have left a directory at the destination. Remove it before taking
        // the log's gate, because the deleter takes its own gate first and a log's gate second.
        self.deleter.remove_twin(self, dir, log).await?;
        let writing = log.borrow().writing.clone();
        let _writing = writing.pass().await;
        if self.closing.get() {
            return Ok(false);
        }
        if copy.is_cancelled() {
            copy.abandon().await?;
            return Ok(false);
        }
        copy.finish(dir).await
    }

    /// A copy that fills its drive would stop the writes of the whole node.
    async fn check_room(&self, future: &Path, size_bytes: u64) -> Result<(), StorageError> {
        let log_dir = future.parent().unwrap_or(future);
        let space = self.shared.disk.space(log_dir).await.map_err(StorageError::io("inspect", log_dir))?;
        if space.free_bytes < size_bytes + 2 * reserve_bytes(space) {
            return Err(StorageError::io("fit the replica into", log_dir)(io::ErrorKind::StorageFull.into()));
        }
        Ok(())
    }

    async fn give_up_move(&self, log: &LogRef, future: &Path, token: u64, error: &StorageError) {
        let group = log.borrow().group();
        tracing::error!(%group, %error, "cannot copy a replica; it stays in its current directory");
        {
            let mut log = log.borrow_mut();
            if log.disk_state.moving.as_ref().is_some_and(|moving| moving.token == token) {
                log.disk_state.moving = None;
            }
        }
        self.drop_copy(group, future).await;
    }

    async fn drop_copy(&self, group: GroupId, future: &Path) {
        if let Err(error) = remove_dir(self.shared.disk.as_ref(), future).await {
            tracing::warn!(%group, %error, "cannot remove an unfinished copy; the move restarts at the next broker start");
        }
    }
}

/// `<topic>-<partition>.<unique>-future` in the same directory.
fn future_dir(dir: &Path, group: GroupId, token: u64) -> PathBuf {
    let name = dir.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    dir.with_file_name(format!("{name}.{:016x}{token:016x}{FUTURE_SUFFIX}", group.0))
}
