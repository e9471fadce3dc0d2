//! A persistent map that takes little while it is small. Most patterns have rules for a few principals, and most principals for a few patterns,
//! while a map of `imbl` takes two kilobytes from its first entry on.

use std::mem;

use imbl::OrdMap;

/// As many as are looked at one by one.
const FEW_MAX: usize = 16;

/// How many there are says which it is: equal maps are the same.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum SmallMap<K: Ord, V> {
    /// In order.
    Few(Vec<(K, V)>),
    Many(OrdMap<K, V>),
}

impl<K: Ord, V> Default for SmallMap<K, V> {
    fn default() -> Self {
        Self::Few(Vec::new())
    }
}

impl<K: Ord + Clone, V: Clone + Default> SmallMap<K, V> {
    pub(super) fn is_empty(&self) -> bool {
        matches!(self, Self::Few(few) if few.is_empty())
    }

    pub(super) fn get(&self, key: &K) -> Option<&V> {
        match self {
            Self::Few(few) => few.iter().find(|(known, _)| known == key).map(|(_, value)| value),
            Self::Many(many) => many.get(key),
        }
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &K> {
        let (few, many) = match self {
            Self::Few(few) => (Some(few), None),
            Self::Many(many) => (None, Some(many)),
        };
        few.into_iter().flatten().map(|(key, _)| key).chain(many.into_iter().flat_map(OrdMap::keys))
    }

    /// The value of a key, which is made where there is none.
    pub(super) fn entry(&mut self, key: K) -> &mut V {
        if let Self::Few(few) = self
            && few.len() == FEW_MAX
            && few.iter().all(|(known, _)| *known != key)
        {
            *self = Self::Many(mem::take(few).into_iter().collect());
        }
        match self {
            Self::Few(few) => {
                let place = few.binary_search_by(|(known, _)| known.cmp(&key)).unwrap_or_else(|place| {
                    few.reserve_exact(1);
                    few.insert(place, (key, V::default()));
                    place
                });
                #[expect(clippy::indexing_slicing, reason = "it was found there, or put there")]
                &mut few[place].1
            }
            Self::Many(many) => many.entry(key).or_default(),
        }
    }

    pub(super) fn remove(&mut self, key: &K) {
        match self {
            Self::Few(few) => few.retain(|(known, _)| known != key),
            Self::Many(many) => {
                many.remove(key);
                if many.len() <= FEW_MAX {
                    *self = Self::Few(mem::take(many).into_iter().collect());
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_the_same_however_it_came_about() {
        let (mut grown, mut shrunk) = (SmallMap::default(), SmallMap::default());
        for key in 0..FEW_MAX {
            *grown.entry(key) = key;
        }
        for key in (0..2 * FEW_MAX).rev() {
            *shrunk.entry(key) = key;
        }
        assert!(matches!(shrunk, SmallMap::Many(_)) && shrunk.get(&20) == Some(&20));
        (FEW_MAX..2 * FEW_MAX).for_each(|key| shrunk.remove(&key));
        assert_eq!(grown, shrunk);
        assert!(grown.keys().copied().eq(0..FEW_MAX) && grown.get(&FEW_MAX).is_none());
        (0..FEW_MAX).for_each(|key| grown.remove(&key));
        assert!(grown.is_empty());
    }
}
