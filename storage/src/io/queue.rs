//! Admits one core's writes to a drive. Background work (flushes, compaction, copies, shipments) shares a window of bytes
//! in flight, which bounds the queue in front of the writes that producers wait for.

use std::cell::Cell;
use std::time::{Duration, Instant};

use thalweg_reactor::{Budget, Permit};

use super::Priority;

/// The background bytes in flight on one drive, for all cores together.
const BACKGROUND_BYTES: usize = 4 << 20;
/// A core's least share, which one large write fills.
const CORE_BACKGROUND_BYTES_MIN: usize = 1 << 20;
/// The bound shrinks by this factor while urgent writes are in flight. One background write can always start.
const URGENT_FACTOR: usize = 4;
/// Beside producers, the window holds this many of their writes. So it grows with their load, and flushes keep up.
const WINDOW_IN_URGENT_WRITES: usize = 16;
/// The unit of the window, and its least size: a multiple of every sector.
const WINDOW_UNIT_BYTES: usize = 128 << 10;
/// Without an urgent write for this long, the drive has no producers.
const URGENT_RECENT: Duration = Duration::from_millis(20);
/// The number of urgent writes over which their size is averaged.
const MEAN_WRITES: usize = 16;
/// One core's direct appends in flight. This bounds their copies in memory, and is enough to keep a drive busy.
const CORE_URGENT_BYTES: usize = 4 << 20;

pub(super) struct WriteQueue {
    background: Budget,
    urgent: Budget,
    urgent_count: Cell<usize>,
    urgent_mean_bytes: Cell<usize>,
    urgent_began: Cell<Option<Instant>>,
}

/// A write in flight.
pub(super) struct Turn<'a> {
    /// Set for an urgent write.
    counted_in: Option<&'a Cell<usize>>,
    permit: Option<Permit>,
}

impl WriteQueue {
    pub(super) fn new(cores: usize) -> Self {
        let share = (BACKGROUND_BYTES / cores.max(1)).max(CORE_BACKGROUND_BYTES_MIN);
        Self {
            background: Budget::new(share),
            urgent: Budget::new(CORE_URGENT_BYTES),
            urgent_count: Cell::new(0),
            urgent_mean_bytes: Cell::new(0),
            urgent_began: Cell::new(None),
        }
    }

    /// Counts an urgent write that starts at once.
    pub(super) fn begin_urgent(&self, bytes: usize, now: Instant) -> Turn<'_> {
        self.urgent_count.update(|count| count + 1);
        self.urgent_mean_bytes.update(|mean| mean - mean / MEAN_WRITES + bytes / MEAN_WRITES);
        self.urgent_began.set(Some(now));
        Turn { counted_in: Some(&self.urgent_count), permit: None }
    }

    /// The largest background operation. A larger one takes several turns.
    pub(super) fn piece_bytes(&self, now: Instant) -> usize {
        if self.urgent_began.get().is_none_or(|began| now >= began + URGENT_RECENT) {
            return self.background.total_bytes().next_multiple_of(WINDOW_UNIT_BYTES);
        }
        let window_bytes = self.urgent_mean_bytes.get() * WINDOW_IN_URGENT_WRITES;
        window_bytes.clamp(1, self.background.total_bytes()).next_multiple_of(WINDOW_UNIT_BYTES)
    }

    pub(super) async fn admit(&self, bytes: usize, priority: Priority, now: Instant) -> Turn<'_> {
        let (mut turn, permit) = match priority {
            Priority::Urgent => (self.begin_urgent(bytes, now), self.urgent.take(bytes)),
            Priority::Background => {
                let factor_min = if self.urgent_count.get() > 0 { URGENT_FACTOR } else { 1 };
                let factor = factor_min.max(self.background.total_bytes() / self.piece_bytes(now));
                (Turn { counted_in: None, permit: None }, self.background.take(bytes * factor))
            }
        };
        turn.permit = Some(permit.await);
        turn
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.counted_in.iter().for_each(|urgent| urgent.update(|count| count - 1));
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn admitted(queue: &WriteQueue, bytes: usize, priority: Priority) -> Vec<Turn<'_>> {
        (0..100).map_while(|_| queue.admit(bytes, priority, Instant::now()).now_or_never()).collect()
    }

    #[test]
    fn urgent_writes_shrink_the_bound_on_background_writes_but_never_stop_them() {
        assert_eq!(admitted(&WriteQueue::new(2), 128 << 10, Priority::Background).len(), 16);
        for (bytes, count) in [(128 << 10, 4), (1 << 20, 1)] {
            let queue = WriteQueue::new(2);
            let _urgent = queue.begin_urgent(1 << 20, Instant::now());
            assert_eq!(admitted(&queue, bytes, Priority::Background).len(), count);
        }
    }

    #[test]
    fn the_window_follows_the_size_of_the_producers_writes() {
        let now = Instant::now();
        for (write_kib, window_kib) in [(4, 128), (32, 512), (1024, 2048)] {
            let queue = WriteQueue::new(2);
            (0..100).for_each(|_| drop(queue.begin_urgent(write_kib << 10, now)));
            let admit = |_| queue.admit(WINDOW_UNIT_BYTES, Priority::Background, now).now_or_never();
            let turns: Vec<_> = (0..100).map_while(admit).collect();

            assert_eq!(turns.len() * WINDOW_UNIT_BYTES, window_kib << 10);
            assert_eq!(queue.piece_bytes(now), window_kib << 10);
            assert_eq!(queue.piece_bytes(now + URGENT_RECENT), 2 << 20);
        }
    }

    #[test]
    fn direct_appends_have_a_bound_of_their_own() {
        let queue = WriteQueue::new(2);
        let _background = admitted(&queue, 1 << 20, Priority::Background);
        assert_eq!(admitted(&queue, 1 << 20, Priority::Urgent).len(), 4);
        assert_eq!(queue.urgent_count.get(), 0, "a cancelled wait is not counted");
    }
}
