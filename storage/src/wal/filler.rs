//! The task that prepares space for the writer. It zeroes files, recycles trimmed ones and creates more.

use std::rc::Rc;
use std::time::{Duration, Instant};

use super::Shared;
use super::file::WalFile;
use crate::StorageError;

/// The size of one zeroing write. It is small enough not to delay the writer's durable writes.
pub(super) const ZERO_PIECE_BYTES: u64 = 1 << 20;

/// The interval between warnings about a full disk. Every write retries, and the broker's log may be on the same disk.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The filler's next task, by priority.
enum Task {
    /// Zero a piece of the current file or of a spare.
    Zero(Rc<WalFile>),
    /// Rename a trimmed file to this number.
    Recycle(Rc<WalFile>, u64),
    /// Delete a file above the limit. A start with all files in use creates one.
    Delete(Rc<WalFile>),
    Create(u64),
    Nothing,
    End,
}

pub(super) async fn run(shared: &Shared) -> Result<(), StorageError> {
    let mut warned_at: Option<Instant> = None;
    loop {
        let result = match next_task(shared) {
            Task::End => return Ok(()),
            Task::Nothing => {
                shared.filler.rung().await;
                continue;
            }
            Task::Zero(file) => file.zero_more(&*shared.disk, ZERO_PIECE_BYTES, shared.config.file_size_bytes).await,
            Task::Recycle(file, number) => recycle(shared, &file, number).await,
            Task::Delete(file) => delete(shared, &file).await,
            Task::Create(number) => create(shared, number).await,
        };
        match result {
            Ok(()) => shared.state.borrow_mut().disk_full = false,
            Err(error) if error.is_disk_full() => {
                if warned_at.is_none_or(|warned_at| warned_at.elapsed() >= WARNING_INTERVAL) {
                    tracing::warn!(%error, "no space for the write-ahead log; retrying at the next write");
                    warned_at = Some(Instant::now());
                }
                shared.state.borrow_mut().disk_full = true;
                shared.writer.ring();
                shared.filler.rung().await;
            }
            Err(error) => return Err(error),
        }
        shared.writer.ring();
    }
}

fn next_task(shared: &Shared) -> Task {
    let mut state = shared.state.borrow_mut();
    if state.is_drained() {
        return Task::End;
    }
    let unfinished = |file: &Rc<WalFile>| file.zeroed_bytes.get() < shared.config.file_size_bytes;
    if !state.disk_full && unfinished(&state.current.file) {
        return Task::Zero(Rc::clone(&state.current.file));
    }
    // Oldest first, so that a crash leaves no gap between the blocks.
    if let Some(file) = state.recycled.pop_front() {
        if state.files_total > shared.config.files_max {
            return Task::Delete(file);
        }
        state.next_file_number += 1;
        return Task::Recycle(file, state.next_file_number - 1);
    }
    if unfinished(&state.current.file) {
        return Task::Zero(Rc::clone(&state.current.file));
    }
    if let Some(spare) = state.spares.iter().find(|spare| unfinished(spare)) {
        return Task::Zero(Rc::clone(spare));
    }
    if state.wants_spare(&shared.config) {
        state.next_file_number += 1;
        return Task::Create(state.next_file_number - 1);
    }
    Task::Nothing
}

/// Renames a trimmed file. The name must be durable before the first write, because blocks carry the file's number.
/// After an error the file is recycled again.
async fn recycle(shared: &Shared, file: &Rc<WalFile>, number: u64) -> Result<(), StorageError> {
    let renamed = file.renumber(&*shared.disk, &shared.config.dir, number).await;
    let keep = renamed.as_ref().map_or_else(|_| Rc::clone(file), Rc::clone);
    offer(shared, keep, renamed.map(|_| ())).await
}

async fn create(shared: &Shared, number: u64) -> Result<(), StorageError> {
    let file = WalFile::create(&*shared.disk, &shared.config.dir, number).await?;
    shared.state.borrow_mut().files_total += 1;
    offer(shared, file, Ok(())).await
}

/// Offers a file to the writer, once its name is durable.
async fn offer(shared: &Shared, file: Rc<WalFile>, named: Result<(), StorageError>) -> Result<(), StorageError> {
    let named = match named {
        Ok(()) => sync_dir(shared).await,
        failed => failed,
    };
    let mut state = shared.state.borrow_mut();
    match &named {
        Ok(()) => state.spares.push_back(file),
        Err(_) => state.recycled.push_front(file),
    }
    named
}

async fn delete(shared: &Shared, file: &WalFile) -> Result<(), StorageError> {
    shared.disk.remove_file(&file.path).await.map_err(StorageError::io("remove", &file.path))?;
    shared.state.borrow_mut().files_total -= 1;
    sync_dir(shared).await
}

async fn sync_dir(shared: &Shared) -> Result<(), StorageError> {
    let dir = &shared.config.dir;
    shared.disk.sync_dir(dir).await.map_err(StorageError::sync(dir))
}
