//! Tells offset resets from the routine commits of consumers that assign their own partitions.
//!
//! Both send OffsetCommit without a member id. A consumer keeps its connection and moves forward, so a commit is
//! routine if the connection recently committed to the same group and topic, and no offset moves back.

use std::cell::RefCell;
use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// Commits are remembered for two generations. A generation ends at either limit.
const GENERATION_TIME: Duration = Duration::from_secs(300);
const GENERATION_ENTRIES_MAX: usize = 50_000;

thread_local! {
    static COMMITS: RefCell<Commits> = RefCell::default();
}

/// One core's recently committed offsets, by a hash of connection, group, topic and partition.
#[derive(Default)]
struct Commits {
    hasher: RandomState,
    current: HashMap<u64, i64>,
    previous: HashMap<u64, i64>,
    began: Option<Instant>,
}

/// Remembers the stored `offsets` of a topic's partitions, and returns whether their commit is routine.
pub(super) fn note(client: SocketAddr, group: &str, topic: &str, offsets: impl Iterator<Item = (i32, i64)>) -> bool {
    COMMITS.with_borrow_mut(|commits| {
        commits.expire(Instant::now());
        let of_topic = commits.hasher.hash_one((client, group, topic));
        let mut is_routine = commits.replace(of_topic, 0).is_some();
        for (partition, offset) in offsets {
            let before = commits.replace(commits.hasher.hash_one((of_topic, partition)), offset);
            is_routine &= before.is_none_or(|before| before <= offset);
        }
        is_routine
    })
}

impl Commits {
    fn replace(&mut self, key: u64, offset: i64) -> Option<i64> {
        self.current.insert(key, offset).or_else(|| self.previous.remove(&key))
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
