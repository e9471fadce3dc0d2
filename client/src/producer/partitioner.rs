//! The partition of a record. Sans-IO.

use std::time::{Duration, Instant};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyHash {
    /// As Kafka's Java client.
    Murmur2,
    /// As librdkafka's `consistent`.
    Crc32,
    /// As Sarama.
    Fnv1a,
}

/// The default places keys as Kafka's Java client does.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Partitioner {
    /// `None` places every record at random.
    pub hash: Option<KeyHash>,
    /// Whether records without a key go to random partitions. Otherwise they count as having the empty key.
    pub spreads_keyless: bool,
    /// Records without a key stay with one partition for this long, to fill batches (KIP-480).
    pub sticky_time: Duration,
}

impl Default for Partitioner {
    fn default() -> Self {
        Self { hash: Some(KeyHash::Murmur2), spreads_keyless: true, sticky_time: Duration::from_millis(10) }
    }
}

/// A partitioner with its state.
pub(super) struct Placement {
    partitioner: Partitioner,
    draws: u32,
    /// The partition for records without a key, and the end of its time.
    sticky: Option<(usize, Instant)>,
}

impl Placement {
    pub(super) const fn new(partitioner: Partitioner, seed: u32) -> Self {
        Self { partitioner, draws: seed, sticky: None }
    }

    pub(super) fn choose(
        &mut self,
        key: Option<&[u8]>,
        partitions: usize,
        has_leader: impl Fn(usize) -> bool,
        now: Instant,
    ) -> usize {
        let Partitioner { hash, spreads_keyless, sticky_time } = self.partitioner;
        // librdkafka's `consistent_random` is the only partitioner that spreads empty keys too.
        let is_keyless = key.is_none_or(|key| key.is_empty() && hash == Some(KeyHash::Crc32));
        if !(is_keyless && spreads_keyless) {
            return match hash {
                Some(hash) => hash.partition(key.unwrap_or_default(), partitions),
                None => self.draw(partitions, has_leader),
            };
        }
        let current = self.sticky.filter(|(partition, until)| now < *until && has_leader(*partition));
        let sticky = current.unwrap_or_else(|| (self.draw(partitions, has_leader), now + sticky_time));
        self.sticky.insert(sticky).0
    }

    /// A random partition, with a leader if possible.
    fn draw(&mut self, partitions: usize, has_leader: impl Fn(usize) -> bool) -> usize {
        self.draws = self.draws.wrapping_add(1);
        let drawn = partition_for_key(&self.draws.to_le_bytes(), partitions);
        (drawn..partitions).chain(0..drawn).find(|partition| has_leader(*partition)).unwrap_or(drawn)
    }
}

impl KeyHash {
    fn partition(self, key: &[u8], partitions: usize) -> usize {
        let hash = match self {
            Self::Murmur2 => return partition_for_key(key, partitions),
            Self::Crc32 => crc32fast::hash(key),
            Self::Fnv1a => fnv1a(key).cast_signed().unsigned_abs(),
        };
        hash as usize % partitions.max(1)
    }
}

fn fnv1a(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}

/// The partition of a key among `partitions`, as `BuiltInPartitioner.partitionForKey` has it.
#[inline]
pub fn partition_for_key(key: &[u8], partitions: usize) -> usize {
    let positive = murmur2(key) & 0x7fff_ffff;
    positive as usize % partitions.max(1)
}

/// MurmurHash2 with the seed that Kafka's clients use (`org.apache.kafka.common.utils.Utils.murmur2`).
#[inline]
fn murmur2(bytes: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_b28c;
    const MULTIPLIER: u32 = 0x5bd1_e995;
    #[expect(clippy::cast_possible_truncation, reason = "a key is smaller than 2 GiB")]
    let mut hash = SEED ^ bytes.len() as u32;
    let (words, rest) = bytes.as_chunks::<4>();
    for word in words {
        let mut word = u32::from_le_bytes(*word).wrapping_mul(MULTIPLIER);
        word ^= word >> 24;
        hash = hash.wrapping_mul(MULTIPLIER) ^ word.wrapping_mul(MULTIPLIER);
    }
    if !rest.is_empty() {
        for (index, byte) in rest.iter().enumerate() {
            hash ^= u32::from(*byte) << (8 * index);
        }
        hash = hash.wrapping_mul(MULTIPLIER);
    }
    hash ^= hash >> 13;
    hash = hash.wrapping_mul(MULTIPLIER);
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What Kafka 4.3.1's `Utils.murmur2` and `BuiltInPartitioner.partitionForKey(key, 1000)` answer.
    const GOLDEN: [(&[u8], i32, usize); 8] = [
        (b"", 275_646_681, 681),
        (b"a", -1_563_381_124, 524),
        (b"21", -973_932_308, 340),
        (b"abc", 479_470_107, 107),
        (b"foobar", -790_332_482, 166),
        (b"a-little-bit-longer-string", -1_486_304_829, 819),
        (b"\xff\x80\xfe", 957_058_525, 525),
        (&[0, 0, 0, 0, 0, 0, 0, 1], 2_100_486_060, 60),
    ];

    #[test]
    fn keys_go_where_kafkas_partitioner_takes_them() {
        for (key, hash, partition) in GOLDEN {
            assert_eq!(murmur2(key).cast_signed(), hash, "{key:?}");
            assert_eq!(partition_for_key(key, 1000), partition, "{key:?}");
        }
    }
}
