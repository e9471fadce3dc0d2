//! The limit on Raft messages that one core relays to another.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use thalweg_model::limits::PEER_RECEIVE_MEMORY_BYTES;
use thalweg_protocol::NodeId;

/// The Raft messages that wait in the mesh for one core. The mesh itself has no limit.
#[derive(Default)]
pub struct Relayed {
    bytes: AtomicUsize,
    /// The senders of dropped messages, until the core has heard of those.
    missed: Mutex<BTreeSet<NodeId>>,
}

impl Relayed {
    /// Each relay can exceed the limit by one message.
    pub(crate) fn admit(&self, bytes: usize) -> bool {
        let has_room = self.bytes.load(Ordering::Relaxed) < PEER_RECEIVE_MEMORY_BYTES;
        if has_room {
            self.bytes.fetch_add(bytes, Ordering::Relaxed);
        }
        has_room
    }

    pub(crate) fn release(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Returns whether the core must be told.
    pub(crate) fn note_missed(&self, sender: NodeId) -> bool {
        self.missed.lock().unwrap_or_else(PoisonError::into_inner).insert(sender)
    }

    pub(crate) fn take_missed(&self) -> BTreeSet<NodeId> {
        std::mem::take(&mut self.missed.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_core_gets_a_limited_backlog_and_one_notice_of_the_rest() {
        let relayed = Relayed::default();
        assert_eq!([PEER_RECEIVE_MEMORY_BYTES, 1].map(|bytes| relayed.admit(bytes)), [true, false]);
        assert_eq!([2, 2].map(|node| relayed.note_missed(NodeId(node))), [true, false]);

        relayed.release(PEER_RECEIVE_MEMORY_BYTES);
        assert_eq!(relayed.take_missed(), [NodeId(2)].into());
        assert!(relayed.admit(1) && relayed.note_missed(NodeId(2)));
    }
}
