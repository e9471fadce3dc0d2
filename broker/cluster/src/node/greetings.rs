//! The limit on handshakes in flight.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use futures::future::AbortHandle;

/// The inbound handshakes in flight on all cores, oldest first.
#[derive(Default)]
pub struct Greetings {
    under_way: Mutex<VecDeque<(u64, AbortHandle)>>,
    next: AtomicU64,
}

impl Greetings {
    /// Registers a handshake. Returns its id and whether it evicted another.
    pub(crate) fn begin(&self, abort: AbortHandle, limit: usize) -> (u64, bool) {
        let mut under_way = self.under_way.lock().unwrap_or_else(PoisonError::into_inner);
        let oldest = if under_way.len() >= limit { under_way.pop_front() } else { None };
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        under_way.push_back((id, abort));
        (id, oldest.inspect(|(_, abort)| abort.abort()).is_some())
    }

    pub(crate) fn end(&self, id: u64) {
        self.under_way.lock().unwrap_or_else(PoisonError::into_inner).retain(|(other, _)| *other != id);
    }
}

#[cfg(test)]
mod tests {
    use thalweg_model::limits::PEER_HANDSHAKES_MAX;

    use super::*;

    #[test]
    fn the_oldest_introduction_makes_room() {
        let greetings = Greetings::default();
        let handles: Vec<AbortHandle> = (0..=PEER_HANDSHAKES_MAX).map(|_| AbortHandle::new_pair().0).collect();
        let begun: Vec<(u64, bool)> =
            handles.iter().map(|handle| greetings.begin(handle.clone(), PEER_HANDSHAKES_MAX)).collect();
        assert!(begun.iter().take(PEER_HANDSHAKES_MAX).all(|(_, another_went)| !another_went));
        assert_eq!(begun.last(), Some(&(PEER_HANDSHAKES_MAX as u64, true)));
        let aborted: Vec<bool> = handles.iter().map(AbortHandle::is_aborted).collect();
        assert_eq!(aborted.iter().filter(|aborted| **aborted).count(), 1);
        assert_eq!(aborted.first(), Some(&true));
        greetings.end(5);
        assert!(!greetings.begin(AbortHandle::new_pair().0, PEER_HANDSHAKES_MAX).1, "there is room");
    }
}
