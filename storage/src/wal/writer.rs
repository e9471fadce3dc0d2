//! The task that writes blocks.

use std::future::poll_fn;
use std::io;
use std::rc::Rc;
use std::task::Poll;

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;

use super::Shared;
use super::pace::Pace;
use super::state::{BlockWrite, State};
use crate::StorageError;
use crate::types::WalSequence;

/// A block's number, and the result of its write.
type Done = (u64, io::Result<()>);
/// They are few, so all are polled each time.
type Writes = Vec<LocalBoxFuture<'static, Done>>;

/// A write of this size is worth its flush, so it does not wait for the drive's budget.
const WORTHWHILE_BYTES: usize = 64 << 10;

/// The pause after the start of a write. Records gather during it, and share the next write.
struct Pause<'a> {
    timer: Option<LocalBoxFuture<'a, ()>>,
    /// Decides unless the operator has set an interval.
    pace: Pace,
    /// The last record whose arrival the pace knows.
    seen: WalSequence,
    /// A record has arrived while a write was in flight.
    has_overlap: bool,
}

impl<'a> Pause<'a> {
    fn note_arrivals(&mut self, shared: &Shared, state: &State, is_writing: bool) {
        if std::mem::replace(&mut self.seen, state.last_required) == state.last_required {
            return;
        }
        self.has_overlap |= is_writing;
        if self.timer.is_some() {
            self.pace.note_arrival(shared.disk.instant());
        }
    }

    fn holds(&self, shared: &Shared, state: &State) -> bool {
        let is_exempt = match shared.config.write_interval {
            Some(_) => state.fills_a_block(&shared.config),
            None => state.is_hurried || state.gather.payload_len() >= WORTHWHILE_BYTES,
        };
        self.timer.is_some() && !state.closed && !is_exempt
    }

    fn begin(&mut self, shared: &'a Shared, state: &mut State, write: &BlockWrite) {
        if std::mem::take(&mut state.is_hurried) {
            self.pace.suspend();
        }
        let is_small = write.buffer.len() < WORTHWHILE_BYTES;
        let overlaps = std::mem::take(&mut self.has_overlap);
        let interval = shared.config.write_interval.or_else(|| {
            let share = write.file.handle.flush_interval().filter(|_| is_small)?;
            self.pace.begin(shared.disk.instant(), share, overlaps).then_some(share)
        });
        self.timer = interval.filter(|interval| !interval.is_zero()).map(|interval| shared.disk.sleep(interval));
    }
}

pub(super) async fn run(shared: &Shared) -> Result<(), StorageError> {
    let mut writes = Writes::new();
    let mut pause = Pause { timer: None, pace: Pace::default(), seen: WalSequence::ZERO, has_overlap: false };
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
    let mut state = shared.state.borrow_mut();
    let before = state.current.file.number;
    pause.note_arrivals(shared, &state, !writes.is_empty());
    while !pause.holds(shared, &state)
        && let Some(write) = state.next_write(&*shared.disk, &shared.config)
    {
        pause.begin(shared, &mut state, &write);
        writes.push(Box::pin(write_block(write)));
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
        if pause.timer.as_mut().is_some_and(|rest| rest.poll_unpin(context).is_ready()) {
            pause.timer = None;
            pause.pace.end();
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
