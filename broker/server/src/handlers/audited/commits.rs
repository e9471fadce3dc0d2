//! Tells offset resets from the routine commits of consumers that assign their own partitions.
//!
//! Both send OffsetCommit without a member id. A consumer keeps its connection and moves forward, so a commit is
//! routine if the connection recently committed to the same group and topic, no offset moves back, and each replaces the
//! connection's own.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::net::SocketAddr;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use thalweg_model::CoreId;

/// Commits are remembered for two generations. A generation ends at either limit.
const GENERATION_TIME: Duration = Duration::from_secs(300);
const GENERATION_ENTRIES_MAX: usize = 50_000;

/// Further cores share the tables.
const TABLES: usize = 64;

/// By core. A worker records a core's large commits, so each table has a lock, which is held for one entry.
static COMMITS: LazyLock<[Mutex<Commits>; TABLES]> = LazyLock::new(|| std::array::from_fn(|_| Mutex::default()));
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// One core's recently committed offsets, by a hash of connection, group, topic and partition.
#[derive(Default)]
struct Commits {
    current: HashMap<u64, i64>,
    previous: HashMap<u64, i64>,
    began: Option<Instant>,
}

/// The commits of one connection to one group.
pub(super) struct OfClient {
    table: &'static Mutex<Commits>,
    key: u64,
}

impl OfClient {
    pub(super) fn new(core: CoreId, client: SocketAddr, group: &str) -> Self {
        let table = COMMITS.get(core.0 % TABLES).expect("the index is below the length");
        Self { table, key: HASHER.hash_one((client, group)) }
    }

    /// Remembers the stored `offsets` of a topic's partitions, and returns whether their commit is routine.
    pub(super) fn note(&self, topic: &str, offsets: impl Iterator<Item = (i32, i64)>) -> bool {
        self.lock().expire(Instant::now());
        let of_topic = HASHER.hash_one((self.key, topic));
        let mut is_routine = self.lock().replace(of_topic, 0).is_some();
        for (partition, offset) in offsets {
            let before = self.lock().replace(HASHER.hash_one((of_topic, partition)), offset);
            is_routine &= before.is_none_or(|before| before <= offset);
        }
        is_routine
    }

    /// Whether this connection's last commit to the partition is known, and is not the `stored` offset.
    pub(super) fn is_overtaken(&self, topic: &str, partition: i32, stored: i64) -> bool {
        let key = HASHER.hash_one((HASHER.hash_one((self.key, topic)), partition));
        self.lock().get(key).is_some_and(|own| own != stored)
    }

    /// Makes the commit that is being handled count as a reset.
    pub(super) fn forget(&self, topic: &str) {
        self.lock().forget(HASHER.hash_one((self.key, topic)));
    }

    /// A panic ends the process, so a poisoned lock needs no handling.
    fn lock(&self) -> MutexGuard<'static, Commits> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Commits {
    fn replace(&mut self, key: u64, offset: i64) -> Option<i64> {
        self.current.insert(key, offset).or_else(|| self.previous.remove(&key))
    }

    fn get(&self, key: u64) -> Option<i64> {
        self.current.get(&key).or_else(|| self.previous.get(&key)).copied()
    }

    fn forget(&mut self, key: u64) {
        self.current.remove(&key);
        self.previous.remove(&key);
    }

    fn expire(&mut self, now: Instant) {
        let age = now - *self.began.get_or_insert(now);
        if age >= GENERATION_TIME || self.current.len() >= GENERATION_ENTRIES_MAX {
            self.previous = std::mem::take(&mut self.current);
            self.began = Some(now);
        }
        if age >= GENERATION_TIME * 2 {
            self.previous.clear();
        }
    }
}
