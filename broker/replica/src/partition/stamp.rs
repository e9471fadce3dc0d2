//! Records when writes complete. A request may look only later, because responses leave in order.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Instant;

/// The time at which the last of its [`Stamp`]s was dropped.
#[derive(Default)]
pub struct Completion(Rc<Cell<Option<Instant>>>);

/// Held for as long as a write is pending.
pub struct Stamp(Rc<Cell<Option<Instant>>>);

impl Completion {
    #[inline]
    pub fn stamp(&self) -> Stamp {
        Stamp(Rc::clone(&self.0))
    }

    /// `None` while a write is pending, or if there was none.
    #[inline]
    pub fn time(&self) -> Option<Instant> {
        self.0.get().filter(|_| Rc::strong_count(&self.0) == 1)
    }
}

impl Drop for Stamp {
    fn drop(&mut self) {
        // The other reference is the completion's.
        if Rc::strong_count(&self.0) == 2 {
            self.0.set(Some(Instant::now()));
        }
    }
}
