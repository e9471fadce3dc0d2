//! Admits one core's writes to a drive. Writes that producers wait for start at once. Background writes (flushes,
//! compaction, copies) share a bound on their bytes in flight, and so bound the queue in front of the others.

use std::cell::Cell;

use thalweg_reactor::{Budget, Permit};

/// The background bytes in flight on one drive, for all cores together.
const BACKGROUND_BYTES: usize = 4 << 20;
/// A core's least share, which one large write fills.
const CORE_BACKGROUND_BYTES_MIN: usize = 1 << 20;
/// The bound shrinks by this factor while urgent writes are in flight. One background write can always start.
const URGENT_FACTOR: usize = 4;

pub(super) struct WriteQueue {
    background: Budget,
    urgent: Cell<usize>,
}

/// An urgent write in flight.
pub(super) struct Urgent<'a>(&'a WriteQueue);

impl WriteQueue {
    pub(super) fn new(cores: usize) -> Self {
        let share = (BACKGROUND_BYTES / cores.max(1)).max(CORE_BACKGROUND_BYTES_MIN);
        Self { background: Budget::new(share), urgent: Cell::new(0) }
    }

    pub(super) fn begin_urgent(&self) -> Urgent<'_> {
        self.urgent.update(|count| count + 1);
        Urgent(self)
    }

    pub(super) async fn admit_background(&self, bytes: usize) -> Permit {
        self.background.take(if self.urgent.get() > 0 { bytes * URGENT_FACTOR } else { bytes }).await
    }
}

impl Drop for Urgent<'_> {
    fn drop(&mut self) {
        self.0.urgent.update(|count| count - 1);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn admitted(queue: &WriteQueue, bytes: usize) -> usize {
        let permits: Vec<_> = (0..100).map_while(|_| queue.admit_background(bytes).now_or_never()).collect();
        permits.len()
    }

    #[test]
    fn urgent_writes_shrink_the_bound_on_background_writes_but_never_stop_them() {
        assert_eq!(admitted(&WriteQueue::new(2), 128 << 10), 16);
        for (bytes, count) in [(128 << 10, 4), (1 << 20, 1)] {
            let queue = WriteQueue::new(2);
            let _urgent = queue.begin_urgent();
            assert_eq!(admitted(&queue, bytes), count);
        }
    }
}
