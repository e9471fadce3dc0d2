//! The windows that are being read from the drive. Readers of the same offset take turns, so only the first one reads.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use super::cache::Key;
use crate::event::{Gate, GateGuard};

/// Owned by one core. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Loads(Rc<State>);

#[derive(Default)]
struct State {
    /// Each gate with the number of its readers.
    gates: RefCell<BTreeMap<Key, (Gate, usize)>>,
    /// The memory of the read-aheads in flight.
    ahead_bytes: Cell<usize>,
}

/// One reader's part in a load.
pub(super) struct Loading {
    state: Rc<State>,
    key: Key,
    gate: Gate,
    ahead_bytes: usize,
}

impl Loads {
    pub(super) fn begin(&self, key: Key) -> Loading {
        let mut gates = self.0.gates.borrow_mut();
        let (gate, readers) = gates.entry(key).or_default();
        *readers += 1;
        Loading { state: Rc::clone(&self.0), key, gate: gate.clone(), ahead_bytes: 0 }
    }

    /// `None` if the window is being read already, or if the read-aheads in flight would exceed `room_bytes`.
    pub(super) fn begin_ahead(&self, key: Key, bytes: usize, room_bytes: usize) -> Option<Loading> {
        let ahead_bytes = self.0.ahead_bytes.get() + bytes;
        if ahead_bytes > room_bytes || self.0.gates.borrow().contains_key(&key) {
            return None;
        }
        self.0.ahead_bytes.set(ahead_bytes);
        let mut loading = self.begin(key);
        loading.ahead_bytes = bytes;
        Some(loading)
    }

    pub(super) fn ahead_bytes(&self) -> usize {
        self.0.ahead_bytes.get()
    }
}

impl Loading {
    pub(super) async fn turn(&self) -> GateGuard {
        self.gate.pass().await
    }
}

impl Drop for Loading {
    fn drop(&mut self) {
        self.state.ahead_bytes.update(|bytes| bytes - self.ahead_bytes);
        let mut gates = self.state.gates.borrow_mut();
        if let Some((_, readers)) = gates.get_mut(&self.key) {
            *readers -= 1;
            if *readers == 0 {
                gates.remove(&self.key);
            }
        }
    }
}
