//! An ordered collection that takes less code than a `BTreeMap`, which shortens the build.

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
    use super::*;

    const PAIRS: [(u8, char); 5] = [(3, 'e'), (1, 'd'), (3, 'c'), (2, 'b'), (1, 'a')];

    #[test]
    fn keys_are_sorted_and_items_keep_their_order() {
        let mut grouped = Grouped::default();
        for (key, item) in PAIRS {
            grouped.push(key, item);
        }

        assert_eq!(Vec::from_iter(grouped), [(1, vec!['d', 'a']), (2, vec!['b']), (3, vec!['e', 'c'])]);
    }
}
