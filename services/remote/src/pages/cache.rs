//! A cache of a limited size, which drops the least recently used values. Sans-IO.

use std::collections::BTreeMap;

pub(crate) struct Cache<K, V> {
    slots: BTreeMap<K, Slot<V>>,
    by_use: BTreeMap<u64, K>,
    uses: u64,
    size_bytes: usize,
    size_max_bytes: usize,
}

struct Slot<V> {
    value: V,
    last_use: u64,
    size_bytes: usize,
}

impl<K: Copy + Ord, V: Clone> Cache<K, V> {
    pub(crate) fn new(size_max_bytes: usize) -> Self {
        Self { slots: BTreeMap::new(), by_use: BTreeMap::new(), uses: 0, size_bytes: 0, size_max_bytes }
    }

    pub(crate) fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    pub(crate) fn get(&mut self, key: K) -> Option<V> {
        let slot = self.remove(key)?;
        self.insert(key, slot.value.clone(), slot.size_bytes);
        Some(slot.value)
    }

    /// A value above the limit stays alone, until the next one.
    pub(crate) fn insert(&mut self, key: K, value: V, size_bytes: usize) {
        self.remove(key);
        while self.size_bytes + size_bytes > self.size_max_bytes
            && let Some((_, oldest)) = self.by_use.pop_first()
        {
            self.remove(oldest);
        }

        self.uses += 1;
        self.size_bytes += size_bytes;
        self.by_use.insert(self.uses, key);
        self.slots.insert(key, Slot { value, last_use: self.uses, size_bytes });
    }

    fn remove(&mut self, key: K) -> Option<Slot<V>> {
        let slot = self.slots.remove(&key)?;
        self.by_use.remove(&slot.last_use);
        self.size_bytes -= slot.size_bytes;
        Some(slot)
    }
}
