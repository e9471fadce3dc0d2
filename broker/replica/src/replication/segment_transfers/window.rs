//! The number of pieces that a download requests at once. It follows the round trip. Sans-IO.

use std::time::Duration;

use thalweg_model::limits::{PIECES_AT_ONCE_MAX, PIECES_AT_ONCE_MIN};

/// A piece takes this long at 500 MiB/s.
const PIECE_TIME: Duration = Duration::from_micros(500);
/// Such an answer has waited for a throttle or a drive. More requests would only wait longer, and time out.
const QUEUED_TIME: Duration = Duration::from_millis(500);

#[derive(Clone, Copy)]
pub(super) struct Window {
    pieces: usize,
    round_trip: Duration,
}

impl Window {
    pub(super) const FIRST: Self = Self { pieces: PIECES_AT_ONCE_MIN, round_trip: QUEUED_TIME };

    /// The core's downloads share its memory.
    pub(super) fn pieces(self, downloads: usize) -> usize {
        self.pieces.min(PIECES_AT_ONCE_MAX / downloads.max(1))
    }

    pub(super) fn after_answer(self, time: Duration) -> Self {
        let round_trip = self.round_trip.min(time);
        let on_the_way = (round_trip.as_micros() / PIECE_TIME.as_micros()) as usize;
        let pieces = if time >= QUEUED_TIME { self.pieces / 2 } else { on_the_way.min(self.pieces + 1) };
        Self { pieces: pieces.clamp(PIECES_AT_ONCE_MIN, PIECES_AT_ONCE_MAX), round_trip }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distance_widens_the_window_and_a_queue_does_not() {
        let after = |times_ms: &[u64]| {
            let answers = times_ms.iter().flat_map(|ms| [Duration::from_millis(*ms); 100]);
            answers.fold(Window::FIRST, Window::after_answer)
        };
        for (times_ms, pieces) in [(&[1, 100][..], 4), (&[10], 20), (&[30], 32), (&[30, 2000], 4), (&[2000], 4)] {
            assert_eq!(after(times_ms).pieces(1), pieces, "{times_ms:?}");
        }
        assert_eq!(after(&[30]).pieces(4), 8);
    }
}
