//! The row of each key in an `upsert` table. Sans-IO.
//!
//! Within a partition, the higher offset wins. A key that has moved to another partition has the record of the later
//! cut, or within one cut that with the later timestamp.

use std::rc::Rc;

use rustc_hash::FxHashMap;

use super::Budgets;
use crate::content::RowNumber;
use crate::jobs::{KeyChange, KeyHash};
use crate::{Error, Result};

/// A map grows by doubling, so many small ones have a lower peak.
const SHARDS: usize = 256;

pub(super) struct KeyIndex {
    shards: Vec<Shard>,
    budgets: Rc<Budgets>,
    /// Its part of the budget.
    paid_bytes: usize,
}

/// Its values have no alignment, which would waste a sixth of the memory.
#[derive(Default)]
struct Shard {
    rows: FxHashMap<KeyHash, [u8; 8]>,
    /// The partition and the timestamp of each key's winner since the last cut. It may be a tombstone.
    recent: FxHashMap<KeyHash, (i32, [u8; 8])>,
}

impl KeyIndex {
    pub(super) fn new(budgets: Rc<Budgets>) -> Self {
        Self { shards: (0..SHARDS).map(|_| Shard::default()).collect(), budgets, paid_bytes: 0 }
    }

    fn shard(&mut self, key: KeyHash) -> &mut Shard {
        self.shards.get_mut(usize::from(key.first_byte())).expect("each byte has a shard")
    }

    /// Returns the key's earlier row.
    pub(super) fn set(&mut self, key: KeyHash, row: RowNumber) -> Option<RowNumber> {
        self.shard(key).rows.insert(key, row.0.to_ne_bytes()).map(number)
    }

    /// `row` is the change's own. Returns the row that dies: the key's earlier one, or that one if the change loses.
    pub(super) fn apply(&mut self, change: &KeyChange, row: Option<RowNumber>) -> Option<RowNumber> {
        let shard = self.shard(change.key);
        let wins = match shard.recent.get(&change.key) {
            Some((partition, _)) if *partition == change.partition => true,
            // A record is repeated only to outrank an earlier one whose transaction has ended since.
            _ if change.is_repeated => false,
            Some((_, timestamp_ms)) => change.timestamp_ms >= i64::from_ne_bytes(*timestamp_ms),
            None => true,
        };
        if !wins {
            return row;
        }

        shard.recent.insert(change.key, (change.partition, change.timestamp_ms.to_ne_bytes()));
        match row {
            Some(row) => self.set(change.key, row),
            None => shard.rows.remove(&change.key).map(number),
        }
    }

    /// The table has all records up to a cut.
    pub(super) fn settle(&mut self) -> Result<()> {
        for shard in &mut self.shards {
            shard.recent = FxHashMap::default();
            if shard.rows.len() * 4 < shard.rows.capacity() {
                shard.rows.shrink_to_fit();
            }
        }
        self.pay()
    }

    /// Brings its part of the budget up to date.
    pub(super) fn pay(&mut self) -> Result<()> {
        let size_bytes = self.shards.iter().map(|shard| size_of_map(&shard.rows) + size_of_map(&shard.recent)).sum();
        let has_grown = size_bytes > self.paid_bytes;
        let Budgets { key_bytes, key_bytes_max, .. } = &*self.budgets;
        key_bytes.set(key_bytes.get() - std::mem::replace(&mut self.paid_bytes, size_bytes) + size_bytes);
        if has_grown && key_bytes.get() > *key_bytes_max { Err(Error::Memory(*key_bytes_max)) } else { Ok(()) }
    }
}

impl Drop for KeyIndex {
    fn drop(&mut self) {
        self.budgets.key_bytes.update(|bytes| bytes - self.paid_bytes);
    }
}

const fn number(bytes: [u8; 8]) -> RowNumber {
    RowNumber(u64::from_ne_bytes(bytes))
}

/// A map has a byte of control for each entry, and keeps an eighth of them free.
fn size_of_map<V>(map: &FxHashMap<KeyHash, V>) -> usize {
    map.capacity() * 8 / 7 * (size_of::<(KeyHash, V)>() + 1)
}
