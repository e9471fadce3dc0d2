//! The write-ahead log of one core: a single stream of durable writes for all of the core's Raft groups.
//!
//! Records gather while writes are in flight, and each write takes all gathered records (group commit). A single record
//! is written at once, but a hint waits for the next required record. Several writes may be in flight, and they are
//! acknowledged in order. Files have a fixed size, are zeroed before use, and are recycled.
//!
//! `append` and `flush` never wait; [`Wal::run`] does the I/O. Owned by one core.
//!
//! **Invariant:** `durable <= last taken into a block <= last appended`, and durable never moves back.
//! **Invariant:** a file number is used once; blocks carry it, so a block left over from before is never replayed.

use std::cell::{RefCell, RefMut};
use std::future::poll_fn;
use std::io;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use crate::StorageError;
use crate::io::{BLOCK_SIZE_BYTES, Disk};
use crate::types::WalSequence;

pub mod block;
pub(crate) mod extent;
mod file;
mod filler;
mod frame;
mod gather;
pub mod inspect;
mod open;
pub mod pace;
mod record;
pub mod recovery;
mod reference;
mod replay;
mod reread;
mod scan;
mod state;
#[cfg(test)]
mod tests;
mod unconfirmed;
mod wait;
mod writer;

pub use gather::RECORD_LEN_MAX;
pub use record::WalRecord;
pub use reference::BatchReference;

use state::State;
use wait::Bell;

/// Sizes of one core's log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WalConfig {
    pub dir: PathBuf,
    pub file_size_bytes: u64,
    /// The limit on used and spare files together. At the limit, records gather until [`Wal::trim`] frees a file. Only
    /// a record that needs more files by itself exceeds it.
    pub files_max: usize,
    pub writes_in_flight_max: usize,
    /// The minimum time between the starts of two writes. Without it, the drive's budget of flushes decides.
    pub write_interval: Option<Duration>,
    pub block_size_max_bytes: usize,
}

impl WalConfig {
    pub fn new(dir: PathBuf) -> Self {
        Self {
            dir,
            file_size_bytes: 64 << 20,
            files_max: 8,
            writes_in_flight_max: 4,
            write_interval: None,
            block_size_max_bytes: 1 << 20,
        }
    }

    /// # Panics
    /// When the sizes are inconsistent. The broker's settings rule that out.
    fn check(&self) {
        let page = BLOCK_SIZE_BYTES as u64;
        assert!(self.file_size_bytes.is_multiple_of(page) && self.file_size_bytes >= page, "{self:?}");
        assert!(self.block_size_max_bytes.is_multiple_of(BLOCK_SIZE_BYTES), "{self:?}");
        assert!((BLOCK_SIZE_BYTES..=block::BLOCK_LEN_MAX).contains(&self.block_size_max_bytes), "{self:?}");
        assert!(self.file_size_bytes.div_ceil(page) <= u64::from(u32::MAX), "{self:?}");
        assert!(self.files_max >= 2 && self.writes_in_flight_max >= 1, "{self:?}");
    }
}

/// A handle to the log; clones are the same log.
#[derive(Clone)]
pub struct Wal {
    shared: Rc<Shared>,
}

pub(crate) struct Shared {
    disk: Rc<dyn Disk>,
    config: WalConfig,
    state: RefCell<State>,
    /// Wakes the writer for records, for a usable file, or to stop.
    writer: Bell,
    /// Wakes the filler to zero or recycle a file.
    filler: Bell,
}

impl Wal {
    /// Opens the log for appending, after passing each record later than `from` to `replay`, in order.
    ///
    /// # Errors
    /// When durable blocks are damaged, records after `from` are missing, or the disk fails.
    pub async fn open(
        disk: Rc<dyn Disk>,
        config: WalConfig,
        from: WalSequence,
        replay: &mut dyn FnMut(WalSequence, WalRecord),
    ) -> Result<Self, StorageError> {
        config.check();
        let mut state = open::open(&*disk, &config, from, replay).await?;
        state.covered = from;
        let shared =
            Shared { disk, config, state: RefCell::new(state), writer: Bell::default(), filler: Bell::default() };
        Ok(Self { shared: Rc::new(shared) })
    }

    /// Queues a record for the next block, and returns its sequence. Never waits.
    ///
    /// # Panics
    /// When the record is larger than [`RECORD_LEN_MAX`], or the log was closed.
    pub fn append(&self, record: &WalRecord) -> WalSequence {
        self.push(record).require_all()
    }

    fn push(&self, record: &WalRecord) -> RefMut<'_, State> {
        let mut state = self.shared.state.borrow_mut();
        assert!(!state.closed, "append to a closed write-ahead log");
        state.gather.push(record);
        state
    }

    /// Queues a hint: a record that recovery does not need. It is written with the next required record, or by
    /// [`Wal::flush_all`].
    ///
    /// # Panics
    /// As [`Wal::append`].
    pub fn append_hint(&self, record: &WalRecord) {
        self.push(record);
    }

    /// Requests a write of the gathered records, unless all are hints. It is cheap, and called once per turn.
    pub fn flush(&self) {
        let mut state = self.shared.state.borrow_mut();
        if !state.has_required() {
            return;
        }
        state.flush_wanted = true;
        let retry = state.disk_full;
        drop(state);
        self.shared.writer.ring();
        if retry {
            self.shared.filler.ring();
        }
    }

    /// Exempts the next write from the drive's budget of flushes.
    pub(crate) fn hurry(&self) {
        self.shared.state.borrow_mut().is_hurried = true;
    }

    /// The sequence up to which all records are durable.
    ///
    /// It says nothing about entries that are not logged yet. `Store::await_durable` and `Store::sync` cover those too.
    pub fn durable(&self) -> WalSequence {
        self.shared.state.borrow().durable
    }

    pub fn last_appended(&self) -> WalSequence {
        self.shared.state.borrow().gather.last_sequence()
    }

    /// The last record that is not a hint. [`Wal::flush`] makes all records up to it durable.
    pub fn last_required(&self) -> WalSequence {
        self.shared.state.borrow().last_required
    }

    /// Requests a write of all gathered records, including hints.
    pub fn flush_all(&self) {
        self.shared.state.borrow_mut().require_all();
        self.flush();
    }

    /// Resolves once `durable() > after`.
    ///
    /// # Errors
    /// When the log was closed, or a durable write failed. After a failed write the process must stop.
    pub async fn wait_durable(&self, after: WalSequence) -> Result<WalSequence, StorageError> {
        let id = self.shared.state.borrow_mut().waiters.new_id();
        let registration = Registration { shared: &self.shared, after, id };
        poll_fn(|context| {
            let mut state = registration.shared.state.borrow_mut();
            if state.durable > after {
                return Poll::Ready(Ok(state.durable));
            }
            if let Some(source) = &state.poison {
                return Poll::Ready(Err(StorageError::WalPoisoned { source: Arc::clone(source) }));
            }
            if state.ended {
                return Poll::Ready(Err(StorageError::WalClosed));
            }
            state.waiters.register(after, id, context.waker());
            Poll::Pending
        })
        .await
    }

    /// The space that the needed records occupy, with sealed files counted in full. It triggers checkpoints.
    pub fn used_bytes(&self) -> u64 {
        self.shared.state.borrow().used_bytes(&self.shared.config)
    }

    /// The size of the log with the maximum number of files.
    pub fn capacity_bytes(&self) -> u64 {
        let config = &self.shared.config;
        config.file_size_bytes * self.shared.state.borrow().files_allowed(config) as u64
    }

    /// Whether writes are stalled until [`Wal::trim`] frees a file or the disk has space. Records still gather.
    pub fn is_full(&self) -> bool {
        self.shared.state.borrow().is_full(&self.shared.config)
    }

    /// With `saves`, the log creates no more files.
    pub fn save_space(&self, saves: bool) {
        self.shared.state.borrow_mut().saves_space = saves;
    }

    /// The disk space that zeroing the existing files will still take.
    pub fn claimed_bytes(&self) -> u64 {
        self.shared.state.borrow().claimed_bytes(&self.shared.config)
    }

    /// The disk space without which the log stalls. It can free its first file only after it has begun a second.
    pub fn bytes_until_recycling(&self) -> u64 {
        let file_bytes = self.shared.config.file_size_bytes;
        let files = self.shared.state.borrow().files_total as u64;
        let held_bytes = (files * file_bytes).saturating_sub(self.claimed_bytes());
        (file_bytes + filler::ZERO_PIECE_BYTES.min(file_bytes)).saturating_sub(held_bytes)
    }

    /// Reports that a durable checkpoint covers the records up to `sequence`. Files with only such records are
    /// recycled.
    pub fn trim(&self, sequence: WalSequence) {
        self.shared.state.borrow_mut().trim(sequence);
        self.shared.filler.ring();
    }

    /// The bytes that cost its drive as much as a direct append's sync, once that is measured.
    pub(crate) fn break_even_bytes(&self) -> Option<usize> {
        self.shared.state.borrow().current.file.handle.break_even_bytes()
    }

    /// The bytes that are gathered or in flight.
    pub fn gathered_bytes(&self) -> usize {
        self.shared.state.borrow().gathered_bytes()
    }

    /// The I/O loop, spawned once. It writes blocks, and zeroes and recycles files. It ends after [`Wal::close`], when
    /// all records are durable.
    ///
    /// # Errors
    /// When a durable write fails. All callers of [`Wal::wait_durable`] receive the error too.
    pub async fn run(&self) -> Result<(), StorageError> {
        let result = futures::future::try_join(writer::run(&self.shared), filler::run(&self.shared)).await;
        let mut state = self.shared.state.borrow_mut();
        state.ended = true;
        if let Err(error) = &result {
            state.poison.get_or_insert_with(|| cause(error));
        }
        let waiting = state.waiters.all();
        drop(state);
        waiting.into_iter().for_each(std::task::Waker::wake);
        result.map(|_| ())
    }

    /// Ends appending. [`Wal::run`] writes the gathered records and returns.
    pub fn close(&self) {
        let mut state = self.shared.state.borrow_mut();
        state.closed = true;
        state.flush_wanted = true;
        drop(state);
        self.shared.writer.ring();
        self.shared.filler.ring();
    }
}

fn cause(error: &StorageError) -> Arc<io::Error> {
    match error {
        StorageError::Io { source, .. } | StorageError::WalPoisoned { source } => Arc::clone(source),
        other => Arc::new(io::Error::other(other.to_string())),
    }
}

/// A waiter's registration, removed when its future is dropped.
struct Registration<'a> {
    shared: &'a Shared,
    after: WalSequence,
    id: u64,
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        self.shared.state.borrow_mut().waiters.forget(self.after, self.id);
    }
}
