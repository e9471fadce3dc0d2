//! Admits one core's writes to a drive. Background work (flushes, compaction, copies, segment transfers) shares a
//! window of bytes in flight, which bounds the queue in front of the writes that producers wait for.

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
/// The number of urgent writes over which their size and their distance are averaged.
const MEAN_WRITES: usize = 16;
/// The window also holds this rate's bytes for the time of one urgent write. A distant drive would otherwise idle.
const WINDOW_BYTES_PER_US: usize = 256;
/// The unit on a paced drive.
const PACED_UNIT_BYTES: usize = 64 << 10;
/// A paced drive writes at least one window in this time.
const WINDOW_TIME_MAX: Duration = Duration::from_micros(500);
/// A paced drive's budget of flushes, as the time between two. Its cores share it.
const FLUSH_INTERVAL: Duration = Duration::from_micros(500);
const CORE_FLUSH_INTERVAL_MAX: Duration = Duration::from_millis(4);
/// One core's direct appends in flight. This bounds their copies in memory, and is enough to keep a drive busy.
const CORE_URGENT_BYTES: usize = 4 << 20;

pub(super) struct WriteQueue {
    background: Budget,
    urgent: Budget,
    urgent_count: Cell<usize>,
    urgent_mean_bytes: Cell<usize>,
    urgent_began: Cell<Option<Instant>>,
    urgent_time_min: Cell<Option<Duration>>,
    pub(super) is_paced: Cell<bool>,
    flush_interval: Duration,
    /// The mean time between urgent writes, up to [`WINDOW_TIME_MAX`].
    window_time: Cell<Duration>,
    /// The earliest start of the next background write.
    paced_until: Cell<Option<Instant>>,
}

/// Admits one write, for as long as it is in flight.
pub(super) struct WritePermit<'a> {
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
            urgent_time_min: Cell::new(None),
            is_paced: Cell::new(false),
            flush_interval: (FLUSH_INTERVAL * cores as u32).min(CORE_FLUSH_INTERVAL_MAX),
            window_time: Cell::new(WINDOW_TIME_MAX),
            paced_until: Cell::new(None),
        }
    }

    pub(super) fn flush_interval(&self) -> Option<Duration> {
        self.is_paced.get().then_some(self.flush_interval)
    }

    /// Counts an urgent write that starts at once.
    pub(super) fn begin_urgent(&self, bytes: usize, now: Instant) -> WritePermit<'_> {
        self.urgent_count.update(|count| count + 1);
        self.urgent_mean_bytes.update(|mean| mean - mean / MEAN_WRITES + bytes / MEAN_WRITES);
        if let Some(previous) = self.urgent_began.replace(Some(now))
            && self.is_paced.get()
        {
            let distance = (now - previous).min(WINDOW_TIME_MAX);
            self.window_time.update(|mean| mean - mean / MEAN_WRITES as u32 + distance / MEAN_WRITES as u32);
        }
        WritePermit { counted_in: Some(&self.urgent_count), permit: None }
    }

    /// For a successful urgent write.
    pub(super) fn note_urgent_time(&self, time: Duration) {
        self.urgent_time_min.update(|least| Some(least.map_or(time, |least| least.min(time))));
    }

    fn has_producers(&self, now: Instant) -> bool {
        self.urgent_began.get().is_some_and(|began| now < began + URGENT_RECENT)
    }

    /// For an admitted background write. A flush also waits for the writes that the drive's cache has already
    /// acknowledged, so a paced drive gets one window between two urgent writes.
    pub(super) fn pause_before_write(&self, bytes: usize, now: Instant) -> Option<Duration> {
        if !self.is_paced.get() || !self.has_producers(now) {
            return None;
        }
        let start = self.paced_until.get().map_or(now, |until| until.max(now));
        let windows = bytes as f64 / self.piece_bytes(now) as f64;
        self.paced_until.set(Some(start + self.window_time.get().mul_f64(windows)));
        (start > now).then(|| start - now)
    }

    /// The largest background operation. A larger one takes several turns.
    pub(super) fn piece_bytes(&self, now: Instant) -> usize {
        if !self.has_producers(now) {
            return self.background.total_bytes().next_multiple_of(WINDOW_UNIT_BYTES);
        }
        let least_bytes = self.urgent_time_min.get().unwrap_or_default().as_micros() as usize * WINDOW_BYTES_PER_US;
        let window_bytes = (self.urgent_mean_bytes.get() * WINDOW_IN_URGENT_WRITES).max(least_bytes);
        let unit_bytes = if self.is_paced.get() { PACED_UNIT_BYTES } else { WINDOW_UNIT_BYTES };
        window_bytes.clamp(1, self.background.total_bytes()).next_multiple_of(unit_bytes)
    }

    pub(super) async fn admit(&self, bytes: usize, priority: Priority, now: Instant) -> WritePermit<'_> {
        let (mut turn, permit) = match priority {
            Priority::Urgent => (self.begin_urgent(bytes, now), self.urgent.take(bytes)),
            Priority::Background => {
                let factor_min = if self.urgent_count.get() > 0 { URGENT_FACTOR } else { 1 };
                let factor = factor_min.max(self.background.total_bytes() / self.piece_bytes(now));
                (WritePermit { counted_in: None, permit: None }, self.background.take(bytes * factor))
            }
        };
        turn.permit = Some(permit.await);
        turn
    }
}

impl Drop for WritePermit<'_> {
    fn drop(&mut self) {
        self.counted_in.iter().for_each(|urgent| urgent.update(|count| count - 1));
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn admitted(queue: &WriteQueue, bytes: usize, priority: Priority) -> Vec<WritePermit<'_>> {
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
    fn the_least_window_follows_the_drives_quickest_write() {
        let now = Instant::now();
        let queue = WriteQueue::new(2);
        drop(queue.begin_urgent(100, now));
        for (time_us, window_kib) in [(2000, 512), (9000, 512), (100, 128)] {
            queue.note_urgent_time(Duration::from_micros(time_us));
            assert_eq!(queue.piece_bytes(now), window_kib << 10);
        }
    }

    #[test]
    fn a_paced_drive_gets_a_window_for_each_urgent_write_and_has_a_least_rate() {
        for (is_paced, distance_us, pause_us) in [(true, 200, Some(200)), (true, 5000, Some(500)), (false, 200, None)] {
            let queue = WriteQueue::new(2);
            queue.is_paced.set(is_paced);
            let mut now = Instant::now();
            for _ in 0..500 {
                now += Duration::from_micros(distance_us);
                drop(queue.begin_urgent(100, now));
            }

            let pause_at = |time| queue.pause_before_write(PACED_UNIT_BYTES, time).map(|pause| pause.as_micros());
            assert_eq!([now; 2].map(pause_at), [None, pause_us]);
            assert_eq!([now + URGENT_RECENT; 2].map(pause_at), [None; 2]);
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
