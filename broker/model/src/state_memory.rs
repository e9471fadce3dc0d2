//! Memory for what clients have this node remember: members of groups, offsets, transactional ids, producers, sessions.
//!
//! All cores count against one limit, as most of it may belong to a single partition of an internal topic, and so to one core.
//! No kind gets all of it. What the log says is taken in whatever it needs, since a coordinator must know its partition; who
//! asks for more than there is gets an error, and operators a line in the log.

use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

/// What is remembered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// Members of groups of all kinds, and committed offsets.
    Groups,
    /// Transactional ids.
    Transactions,
    /// What share groups have done with their partitions.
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

    /// The most that it gets, in eighths of the whole. Clients do without sessions.
    const fn share(self) -> usize {
        match self {
            Self::Groups => 6,
            Self::Transactions | Self::ShareGroups | Self::Producers => 4,
            Self::Sessions => 1,
        }
    }
}

/// There is no room for more.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Full;

/// See the module. Shared by all cores.
#[derive(Debug)]
pub struct StateMemory {
    limit_bytes: usize,
    /// By kind, in the order of [`Kind::ALL`].
    used: [AtomicUsize; 5],
    /// How many things that is, likewise.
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

    /// Prometheus text of what it is used for.
    pub fn render(&self) -> String {
        let limit_bytes = self.limit_bytes;
        let mut text = format!(
            "# HELP thalweg_state_memory_limit_bytes Memory budget for client state.\n\
             # TYPE thalweg_state_memory_limit_bytes gauge\nthalweg_state_memory_limit_bytes {limit_bytes}\n\
             # HELP thalweg_state_memory_refusals_total Requests refused because the budget was exhausted.\n\
             # TYPE thalweg_state_memory_refusals_total counter\nthalweg_state_memory_refusals_total {}\n\
             # HELP thalweg_state_memory_bytes Memory used by client state.\n\
             # TYPE thalweg_state_memory_bytes gauge\n",
            self.refusals()
        );
        for kind in Kind::ALL {
            let (name, bytes) = (kind.name(), self.used_bytes(kind));
            let _ = writeln!(text, "thalweg_state_memory_bytes{{kind=\"{name}\"}} {bytes}");
        }
        text
    }

    fn limit_of(&self, kind: Kind) -> usize {
        self.limit_bytes / 8 * kind.share()
    }

    /// What each thing of a kind would have, and one more, if all had the same.
    pub fn fair_bytes(&self, kind: Kind) -> usize {
        let holders = self.holders.get(kind as usize).map_or(0, |holders| holders.load(Ordering::Relaxed));
        self.limit_of(kind) / (holders + 1)
    }

    /// Whether there is room for so much more.
    pub fn has_room(&self, kind: Kind, more_bytes: usize) -> bool {
        let all: usize = Kind::ALL.iter().map(|kind| self.used_bytes(*kind)).sum();
        let left_of_kind = self.limit_of(kind).saturating_sub(self.used_bytes(kind));
        more_bytes <= left_of_kind.min(self.limit_bytes.saturating_sub(all))
    }

    /// The same for somebody who is refused otherwise.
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

    /// Somebody is refused for want of memory.
    pub fn note_refusal(&self) {
        self.refusals.fetch_add(1, Ordering::Relaxed);
    }
}

/// What one thing takes of the memory, until it is dropped.
#[derive(Debug, Default)]
pub struct Held {
    of: Option<(Arc<StateMemory>, Kind)>,
    bytes: usize,
}

impl Held {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// It takes so much from now on, whatever was before.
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

impl Drop for Held {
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
        let (mut groups, mut ids) = (Held::default(), Held::default());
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
