//! Maps each key to its newest offset. It stores hashes instead of keys to bound memory (Kafka's `SkimpyOffsetMap`).
//!
//! A hash collision would lose the older key's record. Hashes have 128 bits and each map uses new random hash keys, so
//! a collision is infeasible both by chance and by a producer's design.

use std::hash::{BuildHasher as _, DefaultHasher, Hasher as _, RandomState};

use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{RecordError, RecordOutline, RecordStream};
use thalweg_raft_types::Limit;

use crate::io::yield_now;

/// The map uses linear probing, whose probe sequences grow long above this load factor.
const LOAD_FACTOR_MAX: f64 = 0.9;
/// Slots that are cleared between two yields. Each page of them is a page fault.
const SLOTS_PER_TURN: usize = 8 << 10;

/// A key's hash, which is valid for one map.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct KeyHash(u64, u64);

/// Hashes a key that arrives in pieces. SipHash does not depend on their sizes.
struct KeyHasher(DefaultHasher, DefaultHasher);

impl KeyHasher {
    fn write(&mut self, piece: &[u8]) {
        self.0.write(piece);
        self.1.write(piece);
    }

    fn finish(&self) -> KeyHash {
        KeyHash(self.0.finish(), self.1.finish())
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Default)]
struct Slot {
    hash: KeyHash,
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

    /// The next record of a stream, with the hash of its key if it has one.
    pub(super) fn read(
        &self,
        records: &mut RecordStream<'_>,
    ) -> Result<Option<(RecordOutline, Option<KeyHash>)>, RecordError> {
        let mut hasher = self.hasher();
        let record = records.read(|piece| hasher.write(piece))?;
        Ok(record.map(|record| (record, record.has_key.then(|| hasher.finish()))))
    }

    /// Records the newest offset of a key. Offsets must arrive in increasing order.
    pub(super) fn put(&mut self, hash: KeyHash, offset: KafkaOffset) -> Result<(), Full> {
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

    pub(super) fn get(&self, hash: KeyHash) -> Option<KafkaOffset> {
        let slot = self.slots.get(self.find(hash))?;
        slot.offset_plus_one.checked_sub(1).map(|offset| KafkaOffset(offset.cast_signed()))
    }

    pub(super) fn set_up_to(&mut self, offset: KafkaOffset) {
        self.up_to = offset;
    }

    /// The end of the map. It covers no record from this offset on.
    pub(super) fn up_to(&self) -> KafkaOffset {
        self.up_to
    }

    fn hasher(&self) -> KeyHasher {
        KeyHasher(self.hashers.0.build_hasher(), self.hashers.1.build_hasher())
    }

    /// The slot that holds this hash, or the free slot in which it belongs. The map always has a free slot.
    fn find(&self, hash: KeyHash) -> usize {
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

    fn hash(map: &KeyMap, key: i64) -> KeyHash {
        let mut hasher = map.hasher();
        hasher.write(&key.to_be_bytes());
        hasher.finish()
    }

    fn put(map: &mut KeyMap, key: i64, offset: i64) -> Result<(), Full> {
        map.put(hash(map, key), KafkaOffset(offset))
    }

    #[test]
    fn keeps_the_newest_offset_of_each_key() {
        let mut map = block_on(KeyMap::new(KeyMap::bytes_for(1000, 0.9), 0.9));
        for offset in 0..5000 {
            assert_eq!(put(&mut map, offset % 1000, offset), Ok(()));
        }
        for key in 0..1000 {
            assert_eq!(map.get(hash(&map, key)), Some(KafkaOffset(4000 + key)));
        }
        assert_eq!(map.get(hash(&map, 1000)), None);
    }

    #[test]
    fn is_full_at_its_budget_and_still_takes_known_keys() {
        let mut map = block_on(KeyMap::new(24 * 100, 0.9));
        let taken = (0..1000).take_while(|key| put(&mut map, *key, *key).is_ok()).count();
        assert_eq!(taken, 90);
        assert_eq!(put(&mut map, 7, 2000), Ok(()));
        assert_eq!(map.get(hash(&map, 7)), Some(KafkaOffset(2000)));
        assert_eq!(put(&mut block_on(KeyMap::new(0, 0.9)), 1, 0), Ok(()), "room for one key in any case");
    }

    #[test]
    fn a_hash_does_not_depend_on_the_pieces_of_its_key() {
        let map = block_on(KeyMap::new(0, 0.9));
        let key: Vec<u8> = (0..100).collect();
        let in_pieces = |size_bytes| {
            let mut hasher = map.hasher();
            key.chunks(size_bytes).for_each(|piece| hasher.write(piece));
            hasher.finish()
        };
        assert!((1..100).all(|size_bytes| in_pieces(size_bytes) == in_pieces(100)));
    }
}
