//! A replica moves to another of the data directories while it serves (KIP-113).
//!
//! Its files are copied beside ever new records, under a name that ends in `-future` as Kafka's does. Then nothing is
//! written for as long as the last few bytes take, the copy gets the replica's name, and the log goes on there. A
//! checkpoint makes that final: until it is durable, recovery finds the old directory, which has all that it needs, and
//! from then on the new one. Whichever the checkpoint does not name is removed, at the latest by the next start.
//!
//! The copy's directory is also what says that a replica is to move: a start that finds one removes it and begins the move anew.

use std::path::{Path, PathBuf};

use super::{Inner, Store};
use crate::error::StorageError;
use crate::log::{LogCopy, LogRef, Moving, remove_dir};
use crate::types::GroupId;

/// How the names of unfinished copies end (`UnifiedLog.FUTURE_DIR_SUFFIX`).
pub(super) const FUTURE_SUFFIX: &str = "-future";

/// A rest so small is copied while nothing is written.
const REST_SIZE_MAX_BYTES: u64 = 4 << 20;
/// A log that grows faster than it is copied is held up at last.
const PASSES_MAX: usize = 16;

/// What the directory of an unfinished copy tells: which replica was on its way, and where to.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct UnfinishedMove {
    /// The later of two counts.
    token: u64,
    pub(super) group: GroupId,
    log_dir: PathBuf,
}

impl UnfinishedMove {
    /// Reads what [`future_dir`] writes.
    pub(super) fn parse(log_dir: &Path, name: &str) -> Option<Self> {
        let (_, unique) = name.strip_suffix(FUTURE_SUFFIX)?.rsplit_once('.')?;
        let (group, token) = unique.split_at_checked(16).filter(|(_, token)| token.len() == 16)?;
        let number = |text| u64::from_str_radix(text, 16).ok();
        Some(Self { token: number(token)?, group: GroupId(number(group)?), log_dir: log_dir.to_path_buf() })
    }
}

/// What asking for a move came to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MoveAsked {
    /// [`Store::carry_out_move`] is to be run, with this token.
    Begun(u64),
    /// It is there, or on its way there.
    Nothing,
    /// There is no such replica on this core.
    UnknownGroup,
}

impl Store {
    /// Bytes per second that moves take on this core, from the next piece on.
    pub fn set_move_rate(&self, bytes_per_second: f64) {
        self.inner.shared.move_rate.set(bytes_per_second);
    }

    /// Asks for a replica to be in `log_dir`. A move to somewhere else that is under way is called off.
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

    /// Copies and changes over, or leaves everything as it was: when the move is called off, when the disk refuses. True if the
    /// replica has moved. What the end of the store cuts short is taken up by the next one.
    ///
    /// # Errors
    /// As [`Store::run`]: when the checkpoint fails.
    pub async fn carry_out_move(&self, group: GroupId, token: u64) -> Result<bool, StorageError> {
        let inner = &self.inner;
        let Some(log) = self.log(group) else { return Ok(false) };
        let asked = |log: &LogRef| log.borrow().disk_state.moving.clone().filter(|moving| moving.token == token);
        let Some(Moving { dir, .. }) = asked(&log) else { return Ok(false) };
        let future = future_dir(&dir, group, token);
        if let Err(error) = inner.note_move(&future).await {
            inner.give_up_move(&log, &future, token, &error).await;
            return Ok(false);
        }
        let _passage = inner.moving.pass().await;
        if inner.closing.get() {
            return Ok(false);
        }
        if asked(&log).is_none() {
            inner.drop_copy(group, &future).await;
            return Ok(false);
        }
        if inner.shared.is_disk_full() {
            // The last checkpoint may still name the directory that this replica left, and is to come back to.
            match inner.checkpoint().await {
                Err(error) if error.is_disk_full() => {
                    inner.give_up_move(&log, &future, token, &error).await;
                    return Ok(false);
                }
                taken => taken?,
            }
        }
        let old = log.borrow().descriptor.dir.clone();
        match inner.copy_and_change_over(&log, &dir, &future, token).await {
            Ok(false) => return Ok(false),
            Ok(true) => {}
            Err(error) => {
                inner.give_up_move(&log, &future, token, &error).await;
                return Ok(false);
            }
        }
        tracing::info!(%group, from = %old.display(), to = %dir.display(), "a replica moved to another directory");
        if inner.closing.get() {
            // The checkpoint of the end says where it is, and the next start removes the old directory.
            return Ok(true);
        }
        inner.tolerate_full_disk(inner.checkpoint().await)?;
        if !inner.shared.is_disk_full() {
            inner.deleter.remove_directory(inner, &old, group).await?;
        }
        Ok(true)
    }

    /// Goes on with what the last stop cut short, one after the other.
    ///
    /// # Errors
    /// As [`Self::carry_out_move`].
    pub(super) async fn take_up_moves(&self) -> Result<(), StorageError> {
        let mut unfinished = self.inner.unfinished_moves.take();
        unfinished.sort();
        // No new copy has the name of one that is being removed.
        let last = unfinished.last().map_or(0, |last| last.token);
        self.inner.moves.set(self.inner.moves.get().max(last));
        let asked = unfinished.iter().map(|it| (it.group, self.ask_move(it.group, &it.log_dir)));
        for (group, asked) in asked.collect::<Vec<_>>() {
            if let MoveAsked::Begun(token) = asked {
                tracing::info!(%group, "restarting the move of a replica to another directory");
                self.carry_out_move(group, token).await?;
            }
        }
        Ok(())
    }
}

impl Inner {
    /// Makes the copy's directory, before its turn has come: the next start will find it.
    async fn note_move(&self, future: &Path) -> Result<(), StorageError> {
        let (disk, log_dir) = (self.shared.disk.as_ref(), future.parent().unwrap_or(future));
        disk.create_dir_all(future).await.map_err(StorageError::io("create", future))?;
        disk.sync_dir(log_dir).await.map_err(StorageError::sync(log_dir))
    }

    async fn copy_and_change_over(
        &self,
        log: &LogRef,
        dir: &Path,
        future: &Path,
        token: u64,
    ) -> Result<bool, StorageError> {
        // Direct appends have stopped. The checkpoint that names the new directory must cover their references to the old one.
        self.wait_durable(self.wal.last_required()).await?;
        let mut copy = LogCopy::begin(LogRef::clone(log), future.to_path_buf(), token).await?;
        for _ in 0..PASSES_MAX {
            let copied_bytes = copy.pass().await?;
            if self.closing.get() {
                return Ok(false);
            }
            if copy.is_called_off() {
                copy.abandon().await?;
                return Ok(false);
            }
            if copied_bytes <= REST_SIZE_MAX_BYTES {
                break;
            }
        }
        // In the order in which compaction and checkpoints pass these gates.
        let _compaction = self.compactor.pause().await;
        let _checkpoints = self.checkpointing.pass().await;
        // Left behind by a move that was cut short, or by a topic of this name that is gone. The deleter passes a log's gate behind its own.
        let group = log.borrow().group();
        self.deleter.remove_directory(self, dir, group).await?;
        let writing = log.borrow().writing.clone();
        let _writing = writing.pass().await;
        if self.closing.get() {
            return Ok(false);
        }
        if copy.is_called_off() {
            copy.abandon().await?;
            return Ok(false);
        }
        copy.finish(dir).await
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
