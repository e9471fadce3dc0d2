//! A limited number of connections. At the limit, a silent connection gives way to a new one.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use thalweg_model::limits::FileShares;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

/// The time between two searches for a connection that can give way.
const SEARCH_INTERVAL: Duration = Duration::from_millis(20);

/// The connections of a node that no core serves.
pub struct Sockets {
    pub admin: Arc<ConnectionSlots>,
    pub registry: Arc<ConnectionSlots>,
    pub console: Arc<ConnectionSlots>,
    pub proxy: Arc<ConnectionSlots>,
    pub tables: Arc<ConnectionSlots>,
    pub links: Arc<ConnectionSlots>,
}

impl Sockets {
    pub fn new(shares: &FileShares) -> Self {
        Self {
            admin: ConnectionSlots::new(shares.admin),
            registry: ConnectionSlots::new(shares.registry),
            console: ConnectionSlots::new(shares.console),
            proxy: ConnectionSlots::new(shares.proxy),
            tables: ConnectionSlots::new(shares.tables),
            links: ConnectionSlots::new(shares.links),
        }
    }
}

/// The silence after which a connection gives way.
#[derive(Clone, Copy)]
pub struct Patience {
    /// After it was accepted, or was last written to.
    pub idle: Duration,
    /// After the first bytes of a request, whose response may be in the making.
    pub asking: Duration,
}

pub struct ConnectionSlots {
    total: usize,
    free: Arc<Semaphore>,
    taken: Mutex<BTreeMap<u64, Arc<Occupant>>>,
    next_id: AtomicU64,
    evictions: AtomicU64,
}

/// The handle by which other tasks close a connection.
pub struct Occupant(Mutex<Activity>);

struct Activity {
    last: Instant,
    is_asking: bool,
    is_evicted: bool,
    /// The task that last waited for the stream.
    waker: Option<Waker>,
}

/// Counts a connection until it is dropped.
pub struct ConnectionSlot {
    slots: Arc<ConnectionSlots>,
    id: u64,
    occupant: Arc<Occupant>,
    _permit: OwnedSemaphorePermit,
}

/// A stream with its slot. It fails after its eviction.
pub struct CountedStream<S> {
    stream: S,
    slot: ConnectionSlot,
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl ConnectionSlots {
    fn new(total: usize) -> Arc<Self> {
        let free = Arc::new(Semaphore::new(total));
        Arc::new(Self { total, free, taken: Mutex::default(), next_id: 0.into(), evictions: 0.into() })
    }

    pub const fn total(&self) -> usize {
        self.total
    }

    pub fn used(&self) -> usize {
        self.total - self.free.available_permits()
    }

    pub fn evictions(&self) -> u64 {
        self.evictions.load(Ordering::Relaxed)
    }

    pub fn try_take(self: &Arc<Self>) -> Option<ConnectionSlot> {
        Arc::clone(&self.free).try_acquire_owned().ok().map(|permit| self.occupy(permit))
    }

    /// Waits until a connection ends, or has been silent for long enough to be closed.
    pub async fn take(self: &Arc<Self>, patience: Patience) -> ConnectionSlot {
        loop {
            if self.free.available_permits() == 0 {
                self.evict_one(patience);
            }
            if let Ok(Ok(permit)) = timeout(SEARCH_INTERVAL, Arc::clone(&self.free).acquire_owned()).await {
                return self.occupy(permit);
            }
        }
    }

    fn evict_one(&self, patience: Patience) {
        let taken = lock(&self.taken);
        let candidates = taken.values().filter_map(|occupant| Some((occupant.gives_way_at(patience)?, occupant)));
        if let Some((due, occupant)) = candidates.min_by_key(|(due, _)| *due)
            && due <= Instant::now()
        {
            occupant.evict();
            self.evictions.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn occupy(self: &Arc<Self>, permit: OwnedSemaphorePermit) -> ConnectionSlot {
        let activity = Activity { last: Instant::now(), is_asking: false, is_evicted: false, waker: None };
        let occupant = Arc::new(Occupant(Mutex::new(activity)));
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        lock(&self.taken).insert(id, Arc::clone(&occupant));
        ConnectionSlot { slots: Arc::clone(self), id, occupant, _permit: permit }
    }
}

impl Occupant {
    pub(crate) fn evict(&self) {
        let mut activity = lock(&self.0);
        activity.is_evicted = true;
        if let Some(waker) = activity.waker.take() {
            waker.wake();
        }
    }

    /// `None` if it is already evicted.
    fn gives_way_at(&self, patience: Patience) -> Option<Instant> {
        let activity = lock(&self.0);
        let silence = if activity.is_asking { patience.asking } else { patience.idle };
        (!activity.is_evicted).then(|| activity.last + silence)
    }

    /// Records the outcome of a read or a write.
    fn observe<T>(&self, context: &Context<'_>, is_read: bool, polled: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        let mut activity = lock(&self.0);
        if activity.is_evicted {
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "closed to make room for other clients")));
        }
        if polled.is_ready() {
            // A request's time runs from its first bytes, so that a client cannot keep its slot by trickling.
            let continues_request = is_read && activity.is_asking;
            if !continues_request {
                activity.last = Instant::now();
            }
            activity.is_asking = is_read;
        } else {
            activity.waker = Some(context.waker().clone());
        }
        polled
    }
}

impl ConnectionSlot {
    pub const fn with<S>(self, stream: S) -> CountedStream<S> {
        CountedStream { stream, slot: self }
    }

    pub(crate) fn occupant(&self) -> Arc<Occupant> {
        Arc::clone(&self.occupant)
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        lock(&self.slots.taken).remove(&self.id);
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for CountedStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.stream).poll_read(context, to);
        self.slot.occupant.observe(context, true, polled)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for CountedStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.slot.occupant.observe(context, false, polled)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.slot.occupant.observe(context, false, polled)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn further_bytes_of_a_request_do_not_renew_its_place() {
        let patience = Patience { idle: Duration::ZERO, asking: Duration::from_secs(5) };
        let slot = ConnectionSlots::new(1).try_take().unwrap();
        let due_after_a_read = || {
            std::thread::sleep(Duration::from_millis(2));
            let read = slot.occupant.observe(&Context::from_waker(Waker::noop()), true, Poll::Ready(Ok(())));
            assert!(read.is_ready());
            slot.occupant.gives_way_at(patience)
        };

        let first = due_after_a_read();
        assert_eq!(due_after_a_read(), first);
    }
}
