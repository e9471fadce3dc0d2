//! Admits one core's writes to a drive. Background writes (flushes, compaction, copies) share a bound on their bytes in
//! flight, and so bound the queue in front of the writes that producers wait for.

use std::cell::Cell;

use thalweg_reactor::{Budget, Permit};

use super::Priority;

/// The background bytes in flight on one drive, for all cores together.
const BACKGROUND_BYTES: usize = 4 << 20;
/// A core's least share, which one large write fills.
const CORE_BACKGROUND_BYTES_MIN: usize = 1 << 20;
/// The bound shrinks by this factor while urgent writes are in flight. One background write can always start.
const URGENT_FACTOR: usize = 4;
/// One core's direct appends in flight. This bounds their copies in memory, and is enough to keep a drive busy.
const CORE_URGENT_BYTES: usize = 4 << 20;

pub(super) struct WriteQueue {
    background: Budget,
    urgent: Budget,
    urgent_count: Cell<usize>,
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
        Self { background: Budget::new(share), urgent: Budget::new(CORE_URGENT_BYTES), urgent_count: Cell::new(0) }
    }

    /// Counts an urgent write that starts at once.
    pub(super) fn begin_urgent(&self) -> Turn<'_> {
        self.urgent_count.update(|count| count + 1);
        Turn { counted_in: Some(&self.urgent_count), permit: None }
    }

    pub(super) async fn admit(&self, bytes: usize, priority: Priority) -> Turn<'_> {
        let (mut turn, permit) = match priority {
            Priority::Urgent => (self.begin_urgent(), self.urgent.take(bytes)),
            Priority::Background => {
                let factor = if self.urgent_count.get() > 0 { URGENT_FACTOR } else { 1 };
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
        (0..100).map_while(|_| queue.admit(bytes, priority).now_or_never()).collect()
    }

    #[test]
    fn urgent_writes_shrink_the_bound_on_background_writes_but_never_stop_them() {
        assert_eq!(admitted(&WriteQueue::new(2), 128 << 10, Priority::Background).len(), 16);
        for (bytes, count) in [(128 << 10, 4), (1 << 20, 1)] {
            let queue = WriteQueue::new(2);
            let _urgent = queue.begin_urgent();
            assert_eq!(admitted(&queue, bytes, Priority::Background).len(), count);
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
