//! The time limits, rates and concurrency of the store's requests (ADR 0057).
//!
//! `progress`, `rate` and `window` decide, and are sans-IO. This file waits for them.

mod progress;
mod rate;
mod window;

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use thalweg_service::cluster::Cluster as _;
use thalweg_service::figures::{Counters, Operation};
use thalweg_service::tasks::unless;
use tokio::sync::{Mutex, Notify};

pub use self::progress::Progress;
use self::progress::{Flow, Watch};
use self::rate::Rate;
use self::window::Window;
use crate::settings::RemoteSettings;
use crate::{Error, Parts, Result, Site, Store as _};

/// A transfer up to this size needs no slot in a window.
const SMALL_BYTES_MAX: usize = 256 << 10;
/// Send buffers hide the progress of uploads, so they begin with care.
const UPLOADS_AT_FIRST: usize = 2;
/// A changed rate takes effect within this time.
const RATE_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The requests of one node.
pub(crate) struct Transfers<S> {
    site: S,
    counters: Cell<[Counters; 4]>,
    uploads: TransferQueue,
    reads: TransferQueue,
}

/// The transfers of objects in one direction. They begin in the order of their arrival.
struct TransferQueue {
    bytes_per_second: fn(&RemoteSettings) -> usize,
    rate: Mutex<Rate>,
    window: RefCell<Window>,
    /// Held by the transfer that enters the window next.
    queue: Mutex<()>,
    has_left: Notify,
}

/// A transfer's slot in its queue's window.
struct WindowSlot<'a>(&'a TransferQueue);

impl Drop for WindowSlot<'_> {
    fn drop(&mut self) {
        self.0.window.borrow_mut().leave();
        self.0.has_left.notify_one();
    }
}

impl TransferQueue {
    fn new(width: usize, bytes_per_second: fn(&RemoteSettings) -> usize) -> Self {
        Self {
            bytes_per_second,
            rate: Mutex::default(),
            window: RefCell::new(Window::new(width)),
            queue: Mutex::default(),
            has_left: Notify::new(),
        }
    }

    async fn enter(&self) -> WindowSlot<'_> {
        let _first = self.queue.lock().await;
        while !self.window.borrow_mut().try_enter() {
            self.has_left.notified().await;
        }
        WindowSlot(self)
    }
}

/// Whether the path is that of an object, and not of a cut or another file about objects.
pub(crate) fn is_object(path: &str) -> bool {
    path.split('/').nth(1) == Some("objects")
}

impl<S: Site> Transfers<S> {
    pub(crate) fn new(site: S) -> Self {
        Self {
            site,
            counters: Cell::default(),
            uploads: TransferQueue::new(UPLOADS_AT_FIRST, |settings| settings.upload_bytes_per_second),
            reads: TransferQueue::new(Window::WIDTH_MAX, |settings| settings.read_bytes_per_second),
        }
    }

    pub(crate) fn counters(&self) -> [Counters; 4] {
        self.counters.get()
    }

    pub(crate) async fn put(&self, path: &str, pieces: Vec<Bytes>) -> Result<()> {
        let size_bytes: usize = pieces.iter().map(Bytes::len).sum();
        let slot = if is_object(path) { self.await_turn(&self.uploads, size_bytes).await } else { None };

        let progress = Progress::default();
        self.watch(Operation::Put, slot, &progress, self.site.store().put(path, pieces, &progress)).await?;
        self.count(Operation::Put, |counters| counters.bytes += size_bytes as u64);
        Ok(())
    }

    pub(crate) async fn get(&self, path: &str, range: Option<Range<u64>>) -> Result<Bytes> {
        let progress = Progress::default();
        let bytes = self.request(Operation::Get, &progress, self.site.store().get(path, range, &progress)).await?;
        self.count(Operation::Get, |counters| counters.bytes += bytes.len() as u64);
        Ok(bytes)
    }

    pub(crate) async fn get_parts(&self, path: &str, parts: Parts) -> Result<Parts> {
        let size_bytes = parts.range().count();
        let slot = self.await_turn(&self.reads, size_bytes).await;

        let progress = Progress::default();
        let work = self.site.store().get_parts(path, parts, &progress);
        let parts = self.watch(Operation::Get, slot, &progress, work).await?;
        self.count(Operation::Get, |counters| counters.bytes += size_bytes as u64);
        Ok(parts)
    }

    /// Runs a request at once, for as long as it makes progress.
    pub(crate) async fn request<T>(
        &self,
        operation: Operation,
        progress: &Progress,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        self.watch(operation, None, progress, work).await
    }

    async fn await_turn<'a>(&self, queue: &'a TransferQueue, size_bytes: usize) -> Option<WindowSlot<'a>> {
        let slot = if size_bytes > SMALL_BYTES_MAX { Some(queue.enter().await) } else { None };

        let mut rate = queue.rate.lock().await;
        loop {
            let bytes_per_second = (queue.bytes_per_second)(self.site.settings().service());
            match rate.try_spend(size_bytes, bytes_per_second, self.site.now()) {
                Ok(()) => return slot,
                Err(wait) => self.site.sleep(wait.min(RATE_CHECK_INTERVAL)).await,
            }
        }
    }

    async fn watch<T>(
        &self,
        operation: Operation,
        slot: Option<WindowSlot<'_>>,
        progress: &Progress,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let began = self.site.now();
        let mut watch = Watch::new(self.site.settings().service::<RemoteSettings>().timeout);
        let mut work = pin!(work);
        let outcome = loop {
            if let Some(outcome) = unless(self.site.sleep(watch.interval()), &mut work).await {
                break outcome;
            }
            if let Err(idle) = watch.tick(progress) {
                break Err(Error::Stalled { operation: operation.name(), idle });
            }
        };

        let has_failed = outcome.as_ref().is_err_and(Error::is_passing);
        if let Some(WindowSlot(queue)) = &slot {
            queue.window.borrow_mut().adapt(if has_failed { Flow::Congested } else { watch.flow() });
        }
        self.count(operation, |counters| {
            counters.requests += 1;
            counters.failures += u64::from(has_failed);
            counters.time += self.site.now() - began;
        });
        outcome
    }

    fn count(&self, operation: Operation, change: impl FnOnce(&mut Counters)) {
        let mut all = self.counters.get();
        all.get_mut(operation as usize).map(change);
        self.counters.set(all);
    }
}
