//! Ordered collections that take less code than the usual ones, which shortens the build.

/// Collects into a `BTreeMap` or a `BTreeSet` without a sort.
pub trait InsertAll: Iterator + Sized {
    /// Like `collect`, which compiles a sort of about 7 KB for each type of B-tree. The last value of a key wins.
    fn insert_all<Tree: Default + Extend<Self::Item>>(self) -> Tree {
        let mut tree = Tree::default();
        tree.extend(self);
        tree
    }
}

impl<I: Iterator> InsertAll for I {}

/// Items by key, in the order of the keys. A new key takes linear time, so it suits few keys, such as cores or nodes.
pub struct Grouped<K, T>(Vec<(K, Vec<T>)>);

impl<K, T> Default for Grouped<K, T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<K: Ord, T> Grouped<K, T> {
    /// Adds an item after the others of its key.
    pub fn push(&mut self, key: K, item: T) {
        let place = self.0.partition_point(|(other, _)| *other < key);
        match self.0.get_mut(place) {
            Some((found, items)) if *found == key => items.push(item),
            _ => self.0.insert(place, (key, vec![item])),
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = &(K, Vec<T>)> {
        self.0.iter()
    }
}

impl<K, T> IntoIterator for Grouped<K, T> {
    type Item = (K, Vec<T>);
    type IntoIter = std::vec::IntoIter<Self::Item>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    const PAIRS: [(u8, char); 5] = [(3, 'e'), (1, 'd'), (3, 'c'), (2, 'b'), (1, 'a')];

    #[test]
    fn inserting_gives_the_same_map_as_collecting() {
        assert_eq!(PAIRS.into_iter().insert_all::<BTreeMap<_, _>>(), BTreeMap::from(PAIRS));
    }

    #[test]
    fn keys_are_sorted_and_items_keep_their_order() {
        let mut grouped = Grouped::default();
        for (key, item) in PAIRS {
            grouped.push(key, item);
        }

        assert_eq!(Vec::from_iter(grouped), [(1, vec!['d', 'a']), (2, vec!['b']), (3, vec!['e', 'c'])]);
    }
}
