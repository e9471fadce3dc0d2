//! The memory budget for client state: group members, offsets, transactional ids, producers and sessions.
//!
//! All cores share one limit, because most state may belong to one partition of an internal topic, and so to one core.
//! No kind may use the whole budget. State replayed from the log is always accepted, because a coordinator needs its
//! complete partition. A request that exceeds the budget gets an error, and the refusal is logged.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

/// A kind of client state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// Members of groups of all kinds, and committed offsets.
    Groups,
    /// Transactional ids.
    Transactions,
    /// The delivery state of share-partitions.
    ShareGroups,
    /// Idempotent producers.
    Producers,
    /// Fetch sessions and share sessions.
    Sessions,
}

impl Kind {
    pub const ALL: [Self; 5] = [Self::Groups, Self::Transactions, Self::ShareGroups, Self::Producers, Self::Sessions];

    /// The label in `/metrics`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Groups => "groups",
            Self::Transactions => "transactions",
            Self::ShareGroups => "share_groups",
            Self::Producers => "producers",
            Self::Sessions => "sessions",
        }
    }

    /// This kind's limit, in eighths of the budget. Sessions get the least, because clients can work without them.
    const fn share(self) -> usize {
        match self {
            Self::Groups => 6,
            Self::Transactions | Self::ShareGroups | Self::Producers => 4,
            Self::Sessions => 1,
        }
    }
}

/// The budget is exhausted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Full;

/// The budget and its usage, shared by all cores.
#[derive(Debug)]
pub struct StateMemory {
    limit_bytes: usize,
    /// By kind, in the order of [`Kind::ALL`].
    used: [AtomicUsize; 5],
    /// The number of [`StateCharge`] values, by kind.
    holders: [AtomicUsize; 5],
    refusals: AtomicU64,
}

impl StateMemory {
    pub fn new(limit_bytes: usize) -> Arc<Self> {
        Arc::new(Self {
            limit_bytes,
            used: Default::default(),
            holders: Default::default(),
            refusals: AtomicU64::new(0),
        })
    }

    pub fn limit_bytes(&self) -> usize {
        self.limit_bytes
    }

    pub fn used_bytes(&self, kind: Kind) -> usize {
        self.used.get(kind as usize).map_or(0, |used| used.load(Ordering::Relaxed))
    }

    pub fn refusals(&self) -> u64 {
        self.refusals.load(Ordering::Relaxed)
    }

    fn limit_of(&self, kind: Kind) -> usize {
        self.limit_bytes / 8 * kind.share()
    }

    /// An equal share of the kind's limit among its holders plus one.
    pub fn fair_bytes(&self, kind: Kind) -> usize {
        let holders = self.holders.get(kind as usize).map_or(0, |holders| holders.load(Ordering::Relaxed));
        self.limit_of(kind) / (holders + 1)
    }

    /// Whether `more_bytes` fit both the kind's limit and the total.
    pub fn has_room(&self, kind: Kind, more_bytes: usize) -> bool {
        let all: usize = Kind::ALL.iter().map(|kind| self.used_bytes(*kind)).sum();
        let left_of_kind = self.limit_of(kind).saturating_sub(self.used_bytes(kind));
        more_bytes <= left_of_kind.min(self.limit_bytes.saturating_sub(all))
    }

    /// Like [`Self::has_room`], but counts a failure as a refusal.
    pub fn check(&self, kind: Kind, more_bytes: usize) -> Result<(), Full> {
        if self.has_room(kind, more_bytes) {
            return Ok(());
        }
        self.note_refusal();
        Err(Full)
    }

    fn count_holder(&self, kind: Kind, change: isize) {
        if let Some(holders) = self.holders.get(kind as usize) {
            holders.fetch_add(change.cast_unsigned(), Ordering::Relaxed);
        }
    }

    /// Counts a request refused for lack of memory.
    pub fn note_refusal(&self) {
        self.refusals.fetch_add(1, Ordering::Relaxed);
    }
}

/// One object's charge against the budget, released on drop.
#[derive(Debug, Default)]
pub struct StateCharge {
    of: Option<(Arc<StateMemory>, Kind)>,
    bytes: usize,
}

impl StateCharge {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Replaces the charge with `bytes`, without checking the limit.
    pub fn set(&mut self, memory: &Arc<StateMemory>, kind: Kind, bytes: usize) {
        let (memory, kind) = self.of.get_or_insert_with(|| {
            memory.count_holder(kind, 1);
            (Arc::clone(memory), kind)
        });
        let Some(used) = memory.used.get(*kind as usize) else { return };
        if bytes > self.bytes {
            used.fetch_add(bytes - self.bytes, Ordering::Relaxed);
        } else if bytes < self.bytes {
            used.fetch_sub(self.bytes - bytes, Ordering::Relaxed);
        }
        self.bytes = bytes;
    }
}

impl Drop for StateCharge {
    fn drop(&mut self) {
        if let Some((memory, kind)) = &self.of
            && let Some(used) = memory.used.get(*kind as usize)
        {
            used.fetch_sub(self.bytes, Ordering::Relaxed);
            memory.count_holder(*kind, -1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_dropped_makes_room() {
        let memory = StateMemory::new(800);
        let (mut groups, mut ids) = (StateCharge::default(), StateCharge::default());
        groups.set(&memory, Kind::Groups, 500);
        groups.set(&memory, Kind::Groups, 600);
        assert_eq!(memory.check(Kind::Groups, 1), Err(Full), "three quarters are taken");
        assert_eq!(memory.fair_bytes(Kind::Groups), 300);
        assert_eq!(memory.check(Kind::Transactions, 200), Ok(()));
        ids.set(&memory, Kind::Transactions, 200);
        assert_eq!(memory.check(Kind::Producers, 1), Err(Full), "all is taken");
        assert_eq!(memory.refusals(), 2);
        groups.set(&memory, Kind::Groups, 100);
        assert!(memory.has_room(Kind::Groups, 500) && !memory.has_room(Kind::Groups, 501));
        drop(groups);
        assert_eq!(memory.fair_bytes(Kind::Groups), 600);
        assert_eq!((memory.used_bytes(Kind::Groups), memory.used_bytes(Kind::Transactions)), (0, 200));
    }
}
