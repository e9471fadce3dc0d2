//! The names of a listing, as fingerprints of 64 bits. Sans-IO.
//!
//! A store with more objects than fit is compared in *slices* of the fingerprints' range, with a listing for each.
//! With ten million objects, a missing one passes for a listed one in 1 of 10¹² cases.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::RangeInclusive;

use thalweg_raft_types::remote::ObjectId;

/// They take 16 MiB.
pub(super) const FINGERPRINTS_MAX: usize = 1 << 21;

pub(super) struct Listed {
    salt: u64,
    capacity: usize,
    /// Its end falls whenever the fingerprints fill their capacity.
    slice: RangeInclusive<u64>,
    /// Those within the slice. They are ascending after [`Self::sort`].
    fingerprints: Vec<u64>,
}

impl Listed {
    pub(super) const fn new(salt: u64, capacity: usize) -> Self {
        Self { salt, capacity, slice: 0..=u64::MAX, fingerprints: Vec::new() }
    }

    fn fingerprint(&self, object: ObjectId) -> u64 {
        let mut hasher = DefaultHasher::new();
        hasher.write_u64(self.salt);
        object.hash(&mut hasher);
        hasher.finish()
    }

    pub(super) fn insert(&mut self, object: ObjectId) {
        if self.fingerprints.len() == self.capacity {
            self.sort();
            self.narrow();
        }
        let fingerprint = self.fingerprint(object);
        if self.slice.contains(&fingerprint) {
            self.fingerprints.push(fingerprint);
        }
    }

    /// Leaves the highest quarter to the next slice.
    fn narrow(&mut self) {
        let kept = self.capacity / 4 * 3;
        if let Some(first_dropped) = self.fingerprints.get(kept) {
            self.slice = *self.slice.start()..=first_dropped - 1;
            self.fingerprints.truncate(kept);
        }
    }

    /// Must follow the insertions.
    pub(super) fn sort(&mut self) {
        self.fingerprints.sort_unstable();
        self.fingerprints.dedup();
    }

    /// Whether the object belongs to this slice.
    pub(super) fn covers(&self, object: ObjectId) -> bool {
        self.slice.contains(&self.fingerprint(object))
    }

    pub(super) fn has(&self, object: ObjectId) -> bool {
        self.fingerprints.binary_search(&self.fingerprint(object)).is_ok()
    }

    pub(super) const fn is_last_slice(&self) -> bool {
        *self.slice.end() == u64::MAX
    }

    pub(super) fn begin_next_slice(&mut self) {
        self.slice = self.slice.end().saturating_add(1)..=u64::MAX;
        self.fingerprints.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn object(number: u128) -> ObjectId {
        ObjectId { owner: 1, serial: number.to_be_bytes() }
    }

    #[test]
    fn every_missing_object_is_found_once_in_a_store_of_ten_times_the_capacity() {
        let mut listed = Listed::new(7, 200);
        let mut missing = Vec::new();
        loop {
            (0..2000).for_each(|number| listed.insert(object(number)));
            listed.sort();
            assert!(listed.fingerprints.len() <= 200);

            missing.extend((0..3000).filter(|number| listed.covers(object(*number)) && !listed.has(object(*number))));
            if listed.is_last_slice() {
                break;
            }
            listed.begin_next_slice();
        }

        missing.sort_unstable();
        assert_eq!(missing, Vec::from_iter(2000..3000));
    }
}
