//! The task that writes blocks.

use std::future::poll_fn;
use std::io;
use std::rc::Rc;
use std::task::Poll;

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;

use super::Shared;
use super::state::BlockWrite;
use crate::StorageError;

/// A block's number, and the result of its write.
type Done = (u64, io::Result<()>);
/// They are few, so all are polled each time.
type Writes = Vec<LocalBoxFuture<'static, Done>>;

/// The pause after the start of a write. Records gather during it, and share the next write.
type Pause<'a> = Option<LocalBoxFuture<'a, ()>>;

pub(super) async fn run(shared: &Shared) -> Result<(), StorageError> {
    let (mut writes, mut pause) = (Writes::new(), None);
    loop {
        start_writes(shared, &mut writes, &mut pause);
        if writes.is_empty() && finished(shared, &mut writes) {
            shared.filler.ring();
            return Ok(());
        }
        if let Some((block, result)) = next_event(shared, &mut writes, &mut pause).await {
            acknowledge(shared, block, result)?;
        }
    }
}

fn start_writes<'a>(shared: &'a Shared, writes: &mut Writes, pause: &mut Pause<'a>) {
    let interval = shared.config.write_interval;
    let mut state = shared.state.borrow_mut();
    let before = state.current.file.number;
    while (pause.is_none() || state.closed || state.fills_a_block(&shared.config))
        && let Some(write) = state.next_write(&*shared.disk, &shared.config)
    {
        writes.push(Box::pin(write_block(write)));
        *pause = (!interval.is_zero()).then(|| shared.disk.sleep(interval));
    }
    // On a full disk only flush and trim wake the filler. It would fail at once and wake the writer again.
    let needs_file = !state.disk_full && (state.current.file.number != before || state.wants_spare(&shared.config));
    drop(state);
    if needs_file {
        shared.filler.ring();
    }
}

/// Whether the log is closed and completely written. Starts the closing mark if one is needed.
fn finished(shared: &Shared, writes: &mut Writes) -> bool {
    let mut state = shared.state.borrow_mut();
    if !state.is_drained() {
        return false;
    }
    match state.closing_mark(&*shared.disk, &shared.config) {
        Some(mark) => writes.push(Box::pin(write_block(mark))),
        None => return true,
    }
    false
}

async fn write_block(write: BlockWrite) -> Done {
    let BlockWrite { block, file, position, buffer } = write;
    let handle = Rc::clone(&file.handle);
    (block, handle.write_at(position, buffer).await)
}

/// Waits for a finished write. Returns `None` when another write may be ready to start.
async fn next_event(shared: &Shared, writes: &mut Writes, pause: &mut Pause<'_>) -> Option<Done> {
    poll_fn(|context| {
        if pause.as_mut().is_some_and(|rest| rest.poll_unpin(context).is_ready()) {
            *pause = None;
            return Poll::Ready(None);
        }
        for (at, write) in writes.iter_mut().enumerate() {
            if let Poll::Ready(done) = write.poll_unpin(context) {
                drop(writes.remove(at));
                return Poll::Ready(Some(done));
            }
        }
        shared.writer.poll_rung(context).map(|()| None)
    })
    .await
}

fn acknowledge(shared: &Shared, block: u64, result: io::Result<()>) -> Result<(), StorageError> {
    let mut state = shared.state.borrow_mut();
    if let Err(error) = result {
        let path = state.current.file.path.clone();
        tracing::error!(%error, block, file = %path.display(), "a durable write failed; stopping this write-ahead log");
        return Err(StorageError::WalPoisoned { source: std::sync::Arc::new(error) });
    }
    let waiting = state.written(block);
    drop(state);
    waiting.into_iter().for_each(std::task::Waker::wake);
    Ok(())
}
