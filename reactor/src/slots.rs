//! The state of a reactor's operations, from their start until their results are taken.

use std::any::Any;
use std::cell::RefCell;
use std::os::fd::{FromRawFd as _, OwnedFd};
use std::sync::Arc;
use std::task::{Poll, Waker};

use slab::Slab;

use crate::call::{Completion, OpKey};
use crate::wake::Inbox;

#[derive(Default)]
pub(crate) struct Slots {
    ops: RefCell<Slab<Slot>>,
    /// Empty between rounds, and kept to reuse its allocation.
    woken: RefCell<Vec<Waker>>,
}

/// The state of a submitted operation.
enum Slot {
    Waiting(Option<Waker>),
    Done(i32),
    /// The future was dropped. Its resources are kept until the completion, because the kernel may still use them.
    Abandoned(Resources, ResultKind),
    /// A MSG_RING operation that wakes another reactor.
    WakeUp(Arc<Inbox>),
}

type Resources = Box<dyn Any>;

/// The meaning of an operation's result.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ResultKind {
    Count,
    /// A descriptor, which must be closed.
    Descriptor,
}

impl ResultKind {
    /// Disposes of the result of an abandoned operation.
    #[expect(unsafe_code, reason = "the kernel gives a descriptor as a number")]
    fn discard(self, result: i32) {
        if self == Self::Descriptor && result >= 0 {
            // SAFETY: the kernel has just opened this descriptor for an abandoned operation, so it has no other owner.
            drop(unsafe { OwnedFd::from_raw_fd(result) });
        }
    }
}

impl Slots {
    pub(crate) fn insert(&self) -> OpKey {
        OpKey(self.ops.borrow_mut().insert(Slot::Waiting(None)))
    }

    pub(crate) fn insert_wake_up(&self, inbox: Arc<Inbox>) -> OpKey {
        OpKey(self.ops.borrow_mut().insert(Slot::WakeUp(inbox)))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.ops.borrow().is_empty()
    }

    /// Takes an operation's result, which frees its key.
    #[inline]
    pub(crate) fn poll(&self, OpKey(key): OpKey, waker: &Waker) -> Poll<i32> {
        let mut ops = self.ops.borrow_mut();
        match ops.get_mut(key) {
            Some(&mut Slot::Done(result)) => {
                ops.remove(key);
                Poll::Ready(result)
            }
            Some(Slot::Waiting(known)) => {
                if !known.as_ref().is_some_and(|known| known.will_wake(waker)) {
                    *known = Some(waker.clone());
                }
                Poll::Pending
            }
            Some(Slot::Abandoned(..) | Slot::WakeUp(_)) | None => panic!("an operation was polled after completion"),
        }
    }

    /// Keeps the resources of a dropped future until its completion. Returns whether that is still to come.
    pub(crate) fn abandon(&self, OpKey(key): OpKey, resources: Resources, result_kind: ResultKind) -> bool {
        let mut ops = self.ops.borrow_mut();
        if let Some(slot @ Slot::Waiting(_)) = ops.get_mut(key) {
            *slot = Slot::Abandoned(resources, result_kind);
            return true;
        }

        if let Some(Slot::Done(result)) = ops.try_remove(key) {
            result_kind.discard(result);
        }
        false
    }

    /// Records the completions that `reap` reports, and then wakes their tasks.
    #[inline]
    pub(crate) fn complete_all(&self, reap: impl FnOnce(&mut dyn FnMut(Completion))) {
        let mut woken = self.woken.take();
        let mut freed = Vec::new();

        let mut ops = self.ops.borrow_mut();
        reap(&mut |done| complete(&mut ops, done.key.0, done.result, &mut woken, &mut freed));
        drop(ops);

        // Only after all borrows end, because a waker or a dropped resource may use the driver.
        drop(freed);
        woken.drain(..).for_each(Waker::wake);
        self.woken.replace(woken);
    }
}

/// Records an operation's result. Adds its waker to `woken`, or its resources to `freed` if it was abandoned.
fn complete(ops: &mut Slab<Slot>, key: usize, result: i32, woken: &mut Vec<Waker>, freed: &mut Vec<Resources>) {
    match ops.get_mut(key) {
        Some(slot @ Slot::Waiting(_)) => {
            if let Slot::Waiting(waker) = std::mem::replace(slot, Slot::Done(result)) {
                woken.extend(waker);
            }
        }
        Some(Slot::Abandoned(..) | Slot::WakeUp(_)) => match ops.remove(key) {
            Slot::Abandoned(resources, result_kind) => {
                result_kind.discard(result);
                freed.push(resources);
            }
            Slot::WakeUp(inbox) if result < 0 => inbox.signal_eventfd(), // MSG_RING failed
            _ => {}
        },
        Some(Slot::Done(_)) | None => debug_assert!(false, "operation {key} completed twice"),
    }
}

impl Drop for Slots {
    fn drop(&mut self) {
        let ops = self.ops.get_mut();
        if !ops.is_empty() {
            // These operations did not complete in time. Leak their memory, because the kernel may still use it.
            std::mem::forget(std::mem::take(ops));
        }
    }
}
