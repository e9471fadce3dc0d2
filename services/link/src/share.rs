//! Divides a node's copying among its threads, and holds the budgets that they have in common.
//!
//! A partition has a fixed fetcher, and a fetcher a fixed thread. So no two threads ever copy the same partition, and
//! more threads need no more connections for records.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};

use thalweg_raft_types::{GroupId, Limit};
use tokio::sync::{Semaphore, SemaphorePermit};
use uuid::Uuid;

use crate::limits::{FETCH_WAIT, FETCHERS_PER_BROKER, LARGE_FETCHES_MAX};

/// One thread's part of the links of a node.
#[derive(Clone)]
pub struct Share {
    thread: usize,
    common: Arc<Common>,
}

struct Common {
    threads: usize,
    large_fetches: Semaphore,
    meters: Mutex<BTreeMap<MeterKey, Weak<Meter>>>,
}

/// A debt from a lower bandwidth must not outlast it.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct MeterKey {
    link: Uuid,
    bandwidth: Option<u64>,
}

/// The records that all threads of a node have fetched for one link.
pub(crate) struct Meter {
    received_bytes: AtomicU64,
    /// The time by which the bytes so far are within the rate.
    paid_at: Mutex<Instant>,
}

/// Neighbours get different fetchers. The fetchers also rotate, because a node may lead only every eighth partition.
pub(crate) fn fetcher_of(group: GroupId) -> u64 {
    let fetchers = Limit::Lanes.of(FETCHERS_PER_BROKER) as u64;
    (group.0 + group.0 / (fetchers * fetchers)) % fetchers
}

impl Share {
    /// The share of the first of a node's threads, which also leads the links.
    pub fn first_of(threads: usize) -> Self {
        let large_fetches = Semaphore::new(LARGE_FETCHES_MAX);
        Self {
            thread: 0,
            common: Arc::new(Common { threads: threads.max(1), large_fetches, meters: Mutex::default() }),
        }
    }

    /// The shares of all threads of this node, in order.
    pub fn all(&self) -> impl Iterator<Item = Self> {
        (0..self.common.threads).map(|thread| Self { thread, common: Arc::clone(&self.common) })
    }

    pub(crate) const fn is_first(&self) -> bool {
        self.thread == 0
    }

    pub(crate) fn works_for(&self, link: Uuid) -> bool {
        self.is_first() || (0..FETCHERS_PER_BROKER as u64).any(|fetcher| self.has_fetcher(link, fetcher))
    }

    pub(crate) fn copies(&self, link: Uuid, group: GroupId) -> bool {
        self.has_fetcher(link, fetcher_of(group))
    }

    /// The fetchers of each link begin at another thread.
    fn has_fetcher(&self, link: Uuid, fetcher: u64) -> bool {
        link.as_u128().wrapping_add(fetcher.into()) % self.common.threads as u128 == self.thread as u128
    }

    /// The right to large fetches.
    pub(crate) fn large(&self) -> Option<SemaphorePermit<'_>> {
        self.common.large_fetches.try_acquire().ok()
    }

    pub(crate) fn meter(&self, link: Uuid, bandwidth: Option<u64>, now: Instant) -> Arc<Meter> {
        let mut meters = self.common.meters.lock().unwrap_or_else(PoisonError::into_inner);
        meters.retain(|_, meter| meter.strong_count() > 0);

        let known = meters.entry(MeterKey { link, bandwidth }).or_default();
        let fresh = || Arc::new(Meter { received_bytes: AtomicU64::new(0), paid_at: Mutex::new(now) });
        let meter = known.upgrade().unwrap_or_else(fresh);
        *known = Arc::downgrade(&meter);
        meter
    }
}

impl Meter {
    pub(crate) fn count(&self, bytes: usize) {
        self.received_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn received_bytes(&self) -> u64 {
        self.received_bytes.load(Ordering::Relaxed)
    }

    /// Returns the time to wait before the next fetch.
    pub(crate) fn spend(&self, bytes: usize, bytes_per_second: u64, now: Instant) -> Duration {
        let unused_since = now.checked_sub(FETCH_WAIT).unwrap_or(now);
        let mut paid_at = self.paid_at.lock().unwrap_or_else(PoisonError::into_inner);
        *paid_at = (*paid_at).max(unused_since) + Duration::from_secs_f64(bytes as f64 / bytes_per_second as f64);
        paid_at.saturating_duration_since(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINK: Uuid = Uuid::from_u128(29);

    #[test]
    fn each_partition_has_one_thread_and_the_threads_have_equal_parts() {
        for (threads, nodes) in [(1, 1), (2, 1), (4, 4), (8, 8), (32, 1)] {
            let first = Share::first_of(threads);
            let working: Vec<Share> = first.all().filter(|share| share.works_for(LINK)).collect();
            let led: Vec<GroupId> = (0..512).map(|number| GroupId(number * nodes)).collect();
            for group in &led {
                assert_eq!(working.iter().filter(|share| share.copies(LINK, *group)).count(), 1);
            }

            let parts = working.iter().map(|share| led.iter().filter(|group| share.copies(LINK, **group)).count());
            assert_eq!(parts.max(), Some(led.len() / threads.min(FETCHERS_PER_BROKER)), "{threads} threads");
        }
    }

    #[test]
    fn the_threads_draw_on_the_same_budgets() {
        let shares: Vec<Share> = Share::first_of(2 * LARGE_FETCHES_MAX).all().collect();
        let large: Vec<_> = shares.iter().filter_map(Share::large).collect();
        assert_eq!(large.len(), LARGE_FETCHES_MAX);

        let now = Instant::now();
        let rates = [1000, 1000, 1000, 2000];
        let meters: Vec<_> = shares.iter().zip(rates).map(|(share, rate)| share.meter(LINK, Some(rate), now)).collect();
        let waits = meters.iter().zip(rates).map(|(meter, rate)| meter.spend(2000, rate, now).as_secs());
        assert_eq!(waits.collect::<Vec<_>>(), [2, 4, 6, 1]);
    }
}
