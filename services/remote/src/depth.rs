//! How far a sequential reader's blocks are fetched ahead, and in how many requests. Sans-IO.

use std::time::Duration;

use crate::limits::{AHEAD_TIME_MAX, BLOCKS_AHEAD_MAX, BLOCKS_AHEAD_MIN, BLOCKS_PER_REQUEST_MIN, REQUESTS_AHEAD};

/// The depth in blocks after a read. `ready_age` is the time since the block's request, or `None` if the reader had to
/// wait for it. A slow reader needs a small depth: its blocks would expire, and be fetched and billed again.
pub(crate) fn next_depth(depth: usize, ready_age: Option<Duration>) -> usize {
    let next = match ready_age {
        None => depth * 2,
        Some(age) if age > AHEAD_TIME_MAX / 4 => depth / 2,
        Some(_) => depth,
    };
    next.clamp(BLOCKS_AHEAD_MIN, BLOCKS_AHEAD_MAX)
}

/// Large requests cost the store less, but a second one must be in flight while the first is read.
pub(crate) fn blocks_per_request(depth: usize) -> usize {
    if depth < 2 * BLOCKS_PER_REQUEST_MIN { 1 } else { (depth / REQUESTS_AHEAD).max(BLOCKS_PER_REQUEST_MIN) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_depth_follows_the_readers_speed() {
        let after = |depth, ready_age| (0..10).fold(depth, |depth, _| next_depth(depth, ready_age));
        assert_eq!(after(0, None), 128);
        assert_eq!(after(16, Some(Duration::from_secs(1))), 16);
        assert_eq!(after(128, Some(Duration::from_secs(3))), 4);
        assert_eq!([0, 4, 8, 32, 128].map(blocks_per_request), [1, 1, 4, 4, 16]);
    }
}
