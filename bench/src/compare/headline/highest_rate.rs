//! The search for the highest rate that keeps a limit on the latency.

use anyhow::Result;

const FIRST_RATE: u64 = 5_000;
/// No broker on one host comes near it, so it only bounds the search.
const RATE_MAX: u64 = 10_000_000;
const HALVINGS: u32 = 3;

/// Doubles the rate until it is not kept, and then halves the interval. Zero if no rate is kept.
/// A rate gets a second try, because one stall of the host would otherwise end the search.
pub(super) fn search(mut try_rate: impl FnMut(u64) -> Result<bool>) -> Result<u64> {
    let mut is_kept = |rate| anyhow::Ok(try_rate(rate)? || try_rate(rate)?);

    let (mut kept, mut missed) = (0, FIRST_RATE);
    while missed < RATE_MAX && is_kept(missed)? {
        (kept, missed) = (missed, 2 * missed);
    }

    for _ in 0..HALVINGS {
        let middle = kept.midpoint(missed);
        if is_kept(middle)? {
            kept = middle;
        } else {
            missed = middle;
        }
    }
    Ok(kept)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn the_result_is_a_rate_that_was_kept() {
        let found = [0, 1_000, 93_000].map(|limit| search(|rate| Ok(rate <= limit)).unwrap());
        assert_eq!(found, [0, 625, 90_000]);
    }

    #[test]
    fn one_stall_does_not_end_the_search() {
        let mut is_stalled = true;
        assert_eq!(search(|rate| Ok(!std::mem::take(&mut is_stalled) && rate <= 93_000)).unwrap(), 90_000);
    }
}
