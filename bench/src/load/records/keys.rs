//! Record keys and their partitions under Kafka's default partitioner.

use super::random::Random;
use super::zipf::Zipf;
use crate::load::scenario::{Keys, Produce};

pub(crate) struct KeySource {
    kind: Kind,
    key: Vec<u8>,
}

enum Kind {
    None,
    Unique,
    Uniform(u64),
    Zipf(Zipf),
}

impl KeySource {
    pub(crate) fn new(produce: &Produce) -> Self {
        let kind = match produce.keys {
            Keys::None => Kind::None,
            Keys::Unique => Kind::Unique,
            Keys::Uniform => Kind::Uniform(produce.key_count),
            Keys::Zipf => Kind::Zipf(Zipf::new(produce.key_count)),
        };
        Self { kind, key: vec![0; produce.key_bytes as usize] }
    }

    /// The key of record `number`. A key is a big-endian number.
    pub(crate) fn next(&mut self, number: u64, random: &mut Random) -> Option<&[u8]> {
        let number = match &self.kind {
            Kind::None => return None,
            Kind::Unique => number,
            Kind::Uniform(count) => random.below(*count),
            Kind::Zipf(zipf) => zipf.next(random),
        };
        for (place, byte) in self.key.iter_mut().rev().zip(number.to_le_bytes()) {
            *place = byte;
        }
        Some(&self.key)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn keys_have_their_length_and_kind() {
        let random = &mut Random::new(1);
        let keys = |keys, key_bytes| KeySource::new(&Produce { keys, key_bytes, key_count: 300, ..Produce::default() });
        assert_eq!(keys(Keys::None, 8).next(7, random), None);
        assert_eq!(keys(Keys::Unique, 8).next(258, random).unwrap(), [0, 0, 0, 0, 0, 0, 1, 2]);
        assert_eq!(keys(Keys::Unique, 1).next(258, random).unwrap(), [2]);
        assert_eq!(keys(Keys::Unique, 20).next(258, random).unwrap(), [[0; 18].as_slice(), &[1, 2]].concat());
        let mut uniform = keys(Keys::Uniform, 2);
        let drawn: std::collections::BTreeSet<_> =
            (0..10_000).map(|number| uniform.next(number, random).unwrap().to_vec()).collect();
        assert_eq!(drawn.len(), 300);
    }
}
