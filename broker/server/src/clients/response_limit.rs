//! The limit on the size of a connection's fetch responses, by the rate at which its socket has taken them.

use std::cell::Cell;

const LIMIT_MIN_BYTES: usize = 256 << 10;
/// Each response in time adds the limit divided by this.
const GROWTH_SHARE: usize = 8;

/// Unlimited until a response has to give its memory back.
pub(crate) struct ResponseLimit {
    bytes: Cell<usize>,
}

impl Default for ResponseLimit {
    fn default() -> Self {
        Self { bytes: Cell::new(usize::MAX) }
    }
}

impl ResponseLimit {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.get()
    }

    /// The socket took only `taken_bytes` within a lease. Half of that leaves room to grow before the next overstay.
    pub(crate) fn shrink(&self, taken_bytes: usize) {
        self.bytes.set((taken_bytes / 2).max(LIMIT_MIN_BYTES));
    }

    pub(crate) fn grow(&self) {
        self.bytes.set(self.bytes().saturating_add(self.bytes() / GROWTH_SHARE));
    }
}
