//! Hashes group ids so that neighbours stay neighbours. A walk over the groups in their order then misses the CPU's
//! cache once for each block of ids, and not for each id.

use std::hash::{BuildHasher as _, Hasher};

use rustc_hash::FxBuildHasher;

/// A table probes so many places at once, so blocks that overlap cost little.
const BLOCK_IDS: u64 = 16;
/// A table finds the place by a hash's low bits, and tells keys apart by its high ones.
const PLACE_BITS: u64 = u32::MAX as u64;

/// For keys that are one `u64`.
#[derive(Default)]
pub struct GroupHasher {
    id: u64,
}

impl Hasher for GroupHasher {
    fn write(&mut self, _: &[u8]) {
        unreachable!("a group id is one u64");
    }

    #[inline]
    fn write_u64(&mut self, id: u64) {
        self.id = id;
    }

    #[inline]
    fn finish(&self) -> u64 {
        let place = FxBuildHasher.hash_one(self.id / BLOCK_IDS).wrapping_add(self.id % BLOCK_IDS);
        (FxBuildHasher.hash_one(self.id) & !PLACE_BITS) | (place & PLACE_BITS)
    }
}
