//! Sorting and collecting with little machine code, for callers off the hot paths.
//!
//! The standard library compiles 7 kB of quicksort for each call of `sort_by` or `sort_by_key`, and for each `collect`
//! into a `BTreeMap`. `sort` and a `collect` into a `BTreeSet` cost as much for each type of item. The methods here
//! give the same results, a few times slower.

use std::cmp::Ordering;

/// Stable sorts, which all share one sort of indexes.
pub trait LeanSort<T> {
    fn lean_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);

    fn lean_sort_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        self.lean_sort_by(|a, b| key(a).cmp(&key(b)));
    }

    fn lean_sort(&mut self)
    where
        T: Ord,
    {
        self.lean_sort_by(T::cmp);
    }
}

impl<T> LeanSort<T> for [T] {
    #[expect(clippy::indexing_slicing, reason = "the indexes are below the length")]
    fn lean_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        let sources = sorted_indexes(self.len(), &|a, b| compare(&self[a], &self[b]));
        permute(sources, &mut |a, b| self.swap(a, b));
    }
}

fn sorted_indexes(len: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut indexes: Vec<usize> = (0..len).collect();
    indexes.sort_by(|a, b| compare(*a, *b));
    indexes
}

/// Brings the item at `sources[place]` to each `place`, cycle by cycle. A finished place becomes its own source.
#[expect(clippy::indexing_slicing, reason = "the sources are a permutation of their indexes")]
fn permute(mut sources: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..sources.len() {
        let mut place = start;
        while sources[place] != start {
            let source = std::mem::replace(&mut sources[place], place);
            swap(place, source);
            place = source;
        }
        sources[place] = place;
    }
}

/// Collecting without a sort.
pub trait LeanCollect: Iterator + Sized {
    /// Fills a `BTreeMap` or `BTreeSet` by insertion. A repeated key gets its last value, as with `collect`.
    fn lean_collect<C: Default + Extend<Self::Item> + IntoIterator<Item = Self::Item>>(self) -> C {
        let mut collection = C::default();
        collection.extend(self);
        collection
    }
}

impl<I: Iterator> LeanCollect for I {}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::{LeanCollect as _, LeanSort as _};

    /// All lists of up to five keys out of five, with each key's position as its value.
    fn lists() -> impl Iterator<Item = Vec<(u32, u32)>> {
        let digits = |number: u32, len| (0..len).map(|place| (number / 5_u32.pow(place) % 5, place)).collect();
        (0..=5).flat_map(move |len| (0..5_u32.pow(len)).map(move |number| digits(number, len)))
    }

    #[test]
    fn a_sort_keeps_the_order_of_equal_keys() {
        for mut list in lists() {
            let mut expected = list.clone();
            expected.sort_by_key(|(key, _)| *key);

            list.lean_sort_by_key(|(key, _)| *key);
            assert_eq!(list, expected);
        }
    }

    #[test]
    fn a_repeated_key_gets_its_last_value() {
        for list in lists() {
            let map: BTreeMap<_, _> = list.iter().copied().lean_collect();
            assert_eq!(map, BTreeMap::from_iter(list));
        }
    }
}
