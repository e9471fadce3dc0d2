//! A set of objects in four bytes for each. Sans-IO.
//!
//! It never misses a member. With a million members it takes one stranger in 4 000 for one, which then stays in the
//! store. Each sweep has another salt, and so errs about other objects.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use thalweg_raft_types::remote::ObjectId;

/// Above this count the fingerprints lose bits, so they never take more than 128 MiB.
const FINGERPRINTS_MAX: usize = 1 << 24;

pub(super) struct MarksBuilder(Marks);

pub(super) struct Marks {
    salt: u64,
    bits_dropped: u32,
    /// Ascending and distinct, except in the builder.
    fingerprints: Vec<u32>,
}

impl MarksBuilder {
    pub(super) const fn new(salt: u64) -> Self {
        Self(Marks { salt, bits_dropped: 0, fingerprints: Vec::new() })
    }

    pub(super) fn insert(&mut self, object: ObjectId) {
        if self.0.fingerprints.len() == self.0.fingerprints.capacity() {
            self.shrink_to(FINGERPRINTS_MAX);
            self.0.fingerprints.reserve_exact(self.0.count() / 2 + 1024);
        }
        self.0.fingerprints.push(self.0.fingerprint(object));
    }

    pub(super) fn finish(mut self) -> Marks {
        self.shrink_to(FINGERPRINTS_MAX);
        self.0
    }

    fn shrink_to(&mut self, count_max: usize) {
        let Marks { fingerprints, bits_dropped, .. } = &mut self.0;
        fingerprints.sort_unstable();
        fingerprints.dedup();

        while fingerprints.len() > count_max {
            *bits_dropped += 1;
            fingerprints.iter_mut().for_each(|fingerprint| *fingerprint >>= 1);
            fingerprints.dedup();
        }
    }
}

impl Marks {
    pub(super) const fn count(&self) -> usize {
        self.fingerprints.len()
    }

    /// A number below [`Self::count`] for a member.
    pub(super) fn position(&self, object: ObjectId) -> Option<usize> {
        self.fingerprints.binary_search(&self.fingerprint(object)).ok()
    }

    pub(super) fn may_contain(&self, object: ObjectId) -> bool {
        self.position(object).is_some()
    }

    fn fingerprint(&self, object: ObjectId) -> u32 {
        let mut hasher = DefaultHasher::new();
        hasher.write_u64(self.salt);
        object.hash(&mut hasher);
        hasher.finish() as u32 >> self.bits_dropped
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn object(number: u128) -> ObjectId {
        ObjectId { owner: 1, serial: number.to_be_bytes() }
    }

    #[test]
    fn a_member_counts_once_and_strangers_are_told_apart() {
        let mut builder = MarksBuilder::new(1);
        (0..9000).for_each(|number| builder.insert(object(number % 3000)));

        let marks = builder.finish();
        assert_eq!(marks.count(), 3000);
        assert!((0..6000).all(|number| marks.may_contain(object(number)) == (number < 3000)));
    }

    #[test]
    fn no_member_is_missed_above_the_limit() {
        let mut builder = MarksBuilder::new(1);
        (0..2000).for_each(|number| builder.insert(object(number)));
        builder.shrink_to(1500);
        (2000..2100).for_each(|number| builder.insert(object(number)));

        let marks = builder.finish();
        assert!(marks.count() <= 1600);
        assert!((0..2100).all(|number| marks.may_contain(object(number))));
    }
}
