//! The names of a listing, in a Bloom filter of a fixed size. Sans-IO.
//!
//! It takes a missing object for a listed one in 1 of 6 000 cases with a million objects, and in 1 of 4 with ten
//! million. Each audit has another salt, so a later one finds that object.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use thalweg_raft_types::remote::ObjectId;

const FILTER_BYTES: usize = 4 << 20;
const BITS_PER_OBJECT: u8 = 4;

pub(super) struct Listed {
    salt: u64,
    bytes: Vec<u8>,
}

impl Listed {
    pub(super) fn new(salt: u64) -> Self {
        Self { salt, bytes: vec![0; FILTER_BYTES] }
    }

    fn bits_of(&self, object: ObjectId) -> impl Iterator<Item = usize> + use<> {
        let mut hasher = DefaultHasher::new();
        hasher.write_u64(self.salt);
        object.hash(&mut hasher);
        (0..BITS_PER_OBJECT).map(move |number| {
            hasher.write_u8(number);
            hasher.finish() as usize % (8 * FILTER_BYTES)
        })
    }

    pub(super) fn insert(&mut self, object: ObjectId) {
        for bit in self.bits_of(object) {
            if let Some(byte) = self.bytes.get_mut(bit / 8) {
                *byte |= 1 << (bit % 8);
            }
        }
    }

    pub(super) fn has(&self, object: ObjectId) -> bool {
        self.bits_of(object).all(|bit| self.bytes.get(bit / 8).is_some_and(|byte| byte & (1 << (bit % 8)) != 0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_tells_listed_objects_from_others() {
        let object = |owner, number: u128| ObjectId { owner, serial: number.to_be_bytes() };
        let mut listed = Listed::new(7);
        (0..10_000).for_each(|number| listed.insert(object(1, number)));
        for number in 0..20_000 {
            assert_eq!(listed.has(object(1, number)), number < 10_000);
            assert!(!listed.has(object(2, number)));
        }
    }
}
