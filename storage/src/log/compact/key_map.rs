//! Maps each key to its newest offset. It stores hashes instead of keys to bound memory (Kafka's `SkimpyOffsetMap`).
//!
//! A hash collision would lose the older key's record. Hashes have 128 bits and each map uses new random hash keys, so
//! a collision is infeasible both by chance and by a producer's design.

use std::hash::{BuildHasher as _, RandomState};

use thalweg_protocol::KafkaOffset;
use thalweg_raft_types::Limit;

use crate::io::yield_now;

/// The map uses linear probing, whose probe sequences grow long above this load factor.
const LOAD_FACTOR_MAX: f64 = 0.9;
/// Slots that are cleared between two yields. Each page of them is a page fault.
const SLOTS_PER_TURN: usize = 8 << 10;

#[derive(Clone, Copy, PartialEq, Eq, Default)]
struct Slot {
    hash: (u64, u64),
    /// The offset plus one, or 0 for a free slot.
    offset_plus_one: u64,
}

/// The key map of one compaction pass.
pub(super) struct KeyMap {
    slots: Vec<Slot>,
    used: usize,
    used_max: usize,
    hashers: (RandomState, RandomState),
    /// The map covers every dirty record before this offset.
    up_to: KafkaOffset,
}

/// There is no room for another key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Full;

impl KeyMap {
    /// The memory of a map with room for this many keys.
    pub(super) fn bytes_for(keys: u64, load_factor: f64) -> usize {
        let slots = (keys.max(1) as f64 / load_factor.clamp(0.01, LOAD_FACTOR_MAX)) as usize + 2;
        slots.saturating_mul(size_of::<Slot>())
    }

    /// It always has room for one key.
    pub(super) async fn new(memory_bytes: usize, load_factor: f64) -> Self {
        let count = (memory_bytes / size_of::<Slot>()).max(2);
        let used_max = ((count as f64 * load_factor.clamp(0.01, LOAD_FACTOR_MAX)) as usize).clamp(1, count - 1);

        let mut slots = Vec::with_capacity(count);
        while slots.len() + SLOTS_PER_TURN < count {
            slots.resize(slots.len() + SLOTS_PER_TURN, Slot::default());
            yield_now().await;
        }
        slots.resize(count, Slot::default());
        Self { slots, used: 0, used_max, hashers: Default::default(), up_to: KafkaOffset::ZERO }
    }

    /// Records the newest offset of a key. Offsets must arrive in increasing order.
    pub(super) fn put(&mut self, key: &[u8], offset: KafkaOffset) -> Result<(), Full> {
        let hash = self.hash(key);
        let at = self.find(hash);
        let Some(slot) = self.slots.get_mut(at) else { return Err(Full) };
        if slot.offset_plus_one == 0 {
            if Limit::CompactionKeys.is_reached(self.used, self.used_max) {
                return Err(Full);
            }
            slot.hash = hash;
            self.used += 1;
        }
        slot.offset_plus_one = offset.0.cast_unsigned() + 1;
        Ok(())
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<KafkaOffset> {
        let slot = self.slots.get(self.find(self.hash(key)))?;
        slot.offset_plus_one.checked_sub(1).map(|offset| KafkaOffset(offset.cast_signed()))
    }

    pub(super) fn set_up_to(&mut self, offset: KafkaOffset) {
        self.up_to = offset;
    }

    /// The end of the map. It covers no record from this offset on.
    pub(super) fn up_to(&self) -> KafkaOffset {
        self.up_to
    }

    fn hash(&self, key: &[u8]) -> (u64, u64) {
        (self.hashers.0.hash_one(key), self.hashers.1.hash_one(key))
    }

    /// The slot that holds this hash, or the free slot in which it belongs. The map always has a free slot.
    fn find(&self, hash: (u64, u64)) -> usize {
        let count = self.slots.len();
        let mut at = (hash.0 % count as u64) as usize;
        while let Some(slot) = self.slots.get(at) {
            if slot.offset_plus_one == 0 || slot.hash == hash {
                break;
            }
            at = if at + 1 == count { 0 } else { at + 1 };
        }
        at
    }
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;

    use super::*;

    #[test]
    fn keeps_the_newest_offset_of_each_key() {
        let mut map = block_on(KeyMap::new(KeyMap::bytes_for(1000, 0.9), 0.9));
        for offset in 0..5000_i64 {
            assert_eq!(map.put(&(offset % 1000).to_be_bytes(), KafkaOffset(offset)), Ok(()));
        }
        for key in 0..1000_i64 {
            assert_eq!(map.get(&key.to_be_bytes()), Some(KafkaOffset(4000 + key)));
        }
        assert_eq!(map.get(b"another"), None);
    }

    #[test]
    fn is_full_at_its_budget_and_still_takes_known_keys() {
        let mut map = block_on(KeyMap::new(24 * 100, 0.9));
        let taken = (0..1000_i64).take_while(|key| map.put(&key.to_be_bytes(), KafkaOffset(*key)).is_ok()).count();
        assert_eq!(taken, 90);
        assert_eq!(map.put(&7_i64.to_be_bytes(), KafkaOffset(2000)), Ok(()));
        assert_eq!(map.get(&7_i64.to_be_bytes()), Some(KafkaOffset(2000)));
        assert_eq!(block_on(KeyMap::new(0, 0.9)).put(b"one", KafkaOffset(0)), Ok(()), "room for one key in any case");
    }
}
