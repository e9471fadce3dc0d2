//! A budget for the bodies of HTTP requests or responses. When it is full, slow transfers lose their connections.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use thalweg_model::limits::SLOW_CLIENT_GRACE;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::limits::SMALL_BODY_BYTES;
use crate::connection_slots::{Occupant, lock};

/// The time for an evicted connection's task to drop its body.
const RELEASE_TIME: Duration = Duration::from_millis(10);

pub struct BodyMemory {
    total_bytes: usize,
    free: Arc<Semaphore>,
    /// The transfers that hold memory, oldest first.
    holders: Mutex<BTreeMap<u64, Holder>>,
    next_id: AtomicU64,
}

struct Holder {
    began: Instant,
    connection: Arc<Occupant>,
}

/// A body on its way from or to a client, with its memory.
pub struct Transfer {
    memory: Arc<BodyMemory>,
    connection: Arc<Occupant>,
    id: u64,
    held: Option<OwnedSemaphorePermit>,
}

/// The memory of a response that is being built. No client decides how long that takes, so none is evicted for it.
pub struct Reservation {
    memory: Arc<BodyMemory>,
    held: Option<OwnedSemaphorePermit>,
}

/// A response's body, which counts against the budget until it is sent.
struct Counted {
    body: Bytes,
    _memory: Transfer,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

impl BodyMemory {
    pub fn new(bytes: usize) -> Arc<Self> {
        Arc::new(Self {
            total_bytes: bytes,
            free: Arc::new(Semaphore::new(bytes)),
            holders: Mutex::default(),
            next_id: 0.into(),
        })
    }

    pub fn transfer(self: &Arc<Self>, connection: &Arc<Occupant>) -> Transfer {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        Transfer { memory: Arc::clone(self), connection: Arc::clone(connection), id, held: None }
    }

    pub fn reservation(self: &Arc<Self>) -> Reservation {
        Reservation { memory: Arc::clone(self), held: None }
    }

    /// Counts a large response's body until it is sent. `None` if there is no room. A body above the whole budget takes
    /// all of it.
    pub async fn hold_response(self: &Arc<Self>, body: Bytes, connection: &Arc<Occupant>) -> Option<Bytes> {
        if body.len() <= SMALL_BODY_BYTES {
            return Some(body);
        }
        self.reservation().hold(body, connection).await
    }

    async fn take(&self, bytes: usize, taker: Option<u64>) -> Option<OwnedSemaphorePermit> {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        if let Ok(permit) = Arc::clone(&self.free).try_acquire_many_owned(bytes) {
            return Some(permit);
        }
        loop {
            self.remove_slow_holder(taker)?.connection.evict();
            if let Ok(permit) = timeout(RELEASE_TIME, Arc::clone(&self.free).acquire_many_owned(bytes)).await {
                return permit.ok();
            }
        }
    }

    /// Chooses the youngest, so that the oldest can finish.
    fn remove_slow_holder(&self, taker: Option<u64>) -> Option<Holder> {
        let mut holders = lock(&self.holders);
        let (&id, _) =
            holders.iter().rfind(|(id, holder)| Some(**id) != taker && holder.began.elapsed() > SLOW_CLIENT_GRACE)?;
        holders.remove(&id)
    }
}

impl Reservation {
    /// Returns false if the budget is full of bodies that are not slow. A size above the whole budget takes all of it,
    /// so that no response is refused for ever.
    #[must_use]
    pub async fn grow_to(&mut self, bytes: usize) -> bool {
        let held_bytes = self.held.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        let missing_bytes = bytes.min(self.memory.total_bytes).saturating_sub(held_bytes);
        if missing_bytes == 0 {
            return true;
        }

        let Some(more) = self.memory.take(missing_bytes, None).await else { return false };
        match &mut self.held {
            Some(held) => held.merge(more),
            None => self.held = Some(more),
        }
        true
    }

    /// Counts the finished body until it is dropped, and frees the rest. `None` if the body is larger than the
    /// reservation, and there is no room for the difference.
    #[must_use]
    pub async fn hold(mut self, body: Bytes, connection: &Arc<Occupant>) -> Option<Bytes> {
        if !self.grow_to(body.len()).await {
            return None;
        }

        let mut transfer = self.memory.transfer(connection);
        if let Some(mut held) = self.held {
            drop(held.split(held.num_permits().saturating_sub(body.len())));
            transfer.add(held);
        }
        Some(Bytes::from_owner(Counted { body, _memory: transfer }))
    }
}

impl Transfer {
    /// Returns false if the budget is full of bodies that are not slow.
    #[must_use]
    pub async fn grow(&mut self, bytes: usize) -> bool {
        let Some(more) = self.memory.take(bytes, Some(self.id)).await else { return false };
        self.add(more);
        true
    }

    fn add(&mut self, more: OwnedSemaphorePermit) {
        if let Some(held) = &mut self.held {
            held.merge(more);
        } else {
            self.held = Some(more);
            let holder = Holder { began: Instant::now(), connection: Arc::clone(&self.connection) };
            lock(&self.memory.holders).insert(self.id, holder);
        }
    }

    /// The memory of a body that has arrived. Its client no longer decides how long it is held.
    pub fn finish(mut self) -> Option<OwnedSemaphorePermit> {
        self.held.take()
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        lock(&self.memory.holders).remove(&self.id);
    }
}
