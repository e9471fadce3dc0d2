//! Record payloads: random bytes with a configurable compressibility, or JSON.

use super::random::Random;
use crate::load::moment;

/// The size of the pool from which all values are sliced.
const POOL_BYTES: usize = 1 << 20;

/// Generates values: different slices of one pool, each with its own header.
pub(crate) struct Payload {
    pool: Vec<u8>,
    at: usize,
    /// The pool bytes that the last value's header overwrote.
    covered: Option<[u8; moment::LEN]>,
}

impl Payload {
    /// Values have up to `size_max` bytes. Compression should remove `compressible` per cent of them.
    pub(crate) fn new(size_max: usize, compressible: u8, seed: u64) -> Self {
        let mut random = Random::new(seed);
        let mut pool = Vec::with_capacity(POOL_BYTES + size_max);
        // Runs of 64 equal bytes are long enough for every codec to compress.
        while pool.len() < POOL_BYTES + size_max {
            if random.below(100) < u64::from(compressible) {
                pool.extend_from_slice(&[b' '; 64]);
            } else {
                (0..8).for_each(|_| pool.extend_from_slice(&random.next().to_le_bytes()));
            }
        }
        Self { pool, at: 0, covered: None }
    }

    /// Values are slices of a stream of events, so they compress like JSON and are no documents.
    pub(crate) fn of_json(size_max: usize, seed: u64) -> Self {
        let mut random = Random::new(seed);
        let mut pool = Vec::new();
        while pool.len() < POOL_BYTES + size_max {
            pool.extend_from_slice(event(&mut random).to_string().as_bytes());
        }
        Self { pool, at: 0, covered: None }
    }

    /// The next value. It begins with `head` if it is long enough.
    pub(crate) fn next(&mut self, size: usize, head: &[u8; moment::LEN]) -> &[u8] {
        // The header is written into the pool and later restored, so that a value is copied only into its batch.
        let head_before = self.pool.get_mut(self.at..).and_then(|cut| cut.first_chunk_mut());
        if let (Some(place), Some(covered)) = (head_before, self.covered.take()) {
            *place = covered;
        }
        // The step is coprime to the pool's size, so that slices repeat rarely.
        self.at = (self.at + 4099) % POOL_BYTES;
        let cut = self.pool.get_mut(self.at..self.at + size).unwrap_or_default();
        self.covered = cut.first_chunk_mut().map(|place| std::mem::replace(place, *head));
        cut
    }
}

/// A click in a shop: fixed names, a few frequent values, numbers, and ids that do not compress.
fn event(random: &mut Random) -> serde_json::Value {
    let mut pick = |choices: [&'static str; 4]| choices.into_iter().nth(random.below(4) as usize);
    let kind = pick(["page_view", "add_to_cart", "search", "checkout"]);
    let country = pick(["DE", "US", "BR", "IN"]);
    let device = pick(["phone", "desktop", "tablet", "television"]);
    serde_json::json!({
        "event_id": uuid::Uuid::from_u64_pair(random.next(), random.next()).to_string(),
        "type": kind,
        "occurred_at_ms": 1_800_000_000_000 + random.below(3_600_000),
        "user": { "id": random.below(1_000_000), "country": country, "device": device },
        "page": format!("/catalog/products/{}", random.below(20_000)),
        "item": { "quantity": 1 + random.below(5), "price_cents": random.below(50_000), "currency": "EUR" },
    })
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use thalweg_protocol::TimestampMs;
    use thalweg_protocol::records::{BatchBuilder, Compression};

    use super::*;

    const HEAD: [u8; moment::LEN] = *b"TWB1 and moments";

    #[test]
    fn values_are_as_compressible_as_asked() {
        for (percent, least, most) in [(0, 98, 102), (50, 45, 60), (90, 8, 20)] {
            let mut payload = Payload::new(1000, percent, 7);
            let mut batch = BatchBuilder::new().with_compression(Compression::Zstd);
            for _ in 0..200 {
                batch.push(TimestampMs(0), None, Some(payload.next(1000, &HEAD)), &[]).unwrap();
            }
            let size = batch.size_bytes();
            let share = batch.build().unwrap().len() * 100 / size;
            assert!((least..=most).contains(&share), "{percent} %: {share} % were left");
        }
    }

    #[test]
    fn json_compresses_to_about_a_quarter() {
        let mut payload = Payload::of_json(1000, 7);
        let mut batch = BatchBuilder::new().with_compression(Compression::Zstd);
        for _ in 0..64 {
            batch.push(TimestampMs(0), None, Some(payload.next(1000, &HEAD)), &[]).unwrap();
        }
        let size = batch.size_bytes();
        let share = batch.build().unwrap().len() * 100 / size;
        assert!((15..=35).contains(&share), "{share} % were left");
    }

    #[test]
    fn every_value_has_its_size_and_head_and_differs_from_the_one_before() {
        let mut payload = Payload::new(100, 0, 1);
        let first = payload.next(100, &HEAD).to_vec();
        assert_eq!((first.len(), &first[..16]), (100, &HEAD[..]));
        assert!((0..1000).all(|_| payload.next(100, &HEAD) != first.as_slice()));
        assert_eq!(payload.next(15, &HEAD).len(), 15);
    }

    #[test]
    fn heads_leave_no_traces_in_the_pool() {
        let mut payload = Payload::new(100, 0, 1);
        let before = payload.pool.clone();
        for size in [100, 15, 16, 100, 1, 100, 1] {
            payload.next(size, &HEAD);
        }
        assert!(payload.pool == before);
    }
}
