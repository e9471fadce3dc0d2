//! Probes that detect write outages, one per partition. Each sends one record with acks=all every 2 ms. After an error
//! it looks up the leader and retries at the same interval.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use thalweg_client::Connection;

use super::replicas;
use crate::client::Access;
use crate::compare::admin::write_to;
use crate::compare::interrupt::Interrupt;

const PAUSE: Duration = Duration::from_millis(2);
/// The response timeout, longer than any live broker takes.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Probes {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

struct Shared {
    began: Instant,
    ends: AtomicBool,
    gaps: Vec<Gap>,
}

/// One partition's acknowledgement times, in microseconds since the probes began.
#[derive(Default)]
struct Gap {
    /// The time of the last acknowledgement.
    last: AtomicU64,
    /// The longest time between two acknowledgements.
    longest: AtomicU64,
}

impl Gap {
    fn acknowledged(&self, now_us: u64) {
        let before = self.last.swap(now_us, Ordering::AcqRel);
        self.longest.fetch_max(now_us.saturating_sub(before), Ordering::AcqRel);
    }
}

impl Shared {
    fn now_us(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_micros()).unwrap_or(u64::MAX)
    }
}

impl Probes {
    pub(super) fn start(brokers: &[String], topic: &str, partitions: u16) -> Self {
        let gaps = (0..partitions).map(|_| Gap::default()).collect();
        let shared = Arc::new(Shared { began: Instant::now(), ends: AtomicBool::new(false), gaps });
        let probe = |partition: u16| {
            let (shared, brokers, topic) = (Arc::clone(&shared), brokers.to_vec(), topic.to_owned());
            std::thread::spawn(move || probe(&shared, brokers, &topic, partition))
        };
        let threads = (0..partitions).map(probe).collect();
        Self { shared, threads }
    }

    pub(super) fn now(&self) -> Duration {
        self.shared.began.elapsed()
    }

    /// Resets the longest gaps.
    pub(super) fn begin(&self) {
        self.shared.gaps.iter().for_each(|gap| gap.longest.store(0, Ordering::Release));
    }

    /// Waits until each partition has acknowledged a record after `moment`, which ends all earlier gaps.
    pub(super) fn await_all_since(&self, moment: Duration, limit: Duration, interrupt: &Interrupt) -> Result<()> {
        let (moment_us, deadline) = (moment.as_micros(), Instant::now() + limit);
        let waits = |gap: &Gap| u128::from(gap.last.load(Ordering::Acquire)) <= moment_us;
        while let Some(partition) = self.shared.gaps.iter().position(waits) {
            interrupt.check()?;
            if Instant::now() > deadline {
                bail!("partition {partition} accepted no record within {} s", limit.as_secs());
            }
            std::thread::sleep(PAUSE);
        }
        Ok(())
    }

    /// The longest gap of any partition since [`Self::begin`].
    pub(super) fn longest(&self) -> Duration {
        let longest = self.shared.gaps.iter().map(|gap| gap.longest.load(Ordering::Acquire)).max();
        Duration::from_micros(longest.unwrap_or_default())
    }
}

impl Drop for Probes {
    fn drop(&mut self) {
        self.shared.ends.store(true, Ordering::Release);
        for thread in self.threads.drain(..) {
            if thread.join().is_err() {
                eprintln!("thalweg-bench: a probe panicked");
            }
        }
    }
}

fn probe(shared: &Shared, mut brokers: Vec<String>, topic: &str, partition: u16) {
    let mut leader: Option<Connection> = None;
    let Some(gap) = shared.gaps.get(usize::from(partition)) else { return };
    while !shared.ends.load(Ordering::Acquire) {
        match write(&mut leader, &brokers, topic, partition.into()) {
            Ok(()) => gap.acknowledged(shared.now_us()),
            Err(_) => {
                leader = None;
                // The next lookup goes to another broker.
                brokers.rotate_left(1);
            }
        }
        std::thread::sleep(PAUSE);
    }
}

fn write(leader: &mut Option<Connection>, brokers: &[String], topic: &str, partition: i32) -> Result<()> {
    if leader.is_none() {
        *leader = Some(Access::default().open(&replicas::leader(brokers, topic, partition)?, RESPONSE_TIMEOUT)?);
    }
    match leader {
        Some(connection) => write_to(connection, topic, partition),
        None => bail!("no leader"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_time_between_two_acknowledgements_counts() {
        let gap = Gap::default();
        for now in [10, 20, 500, 510] {
            gap.acknowledged(now);
        }
        assert_eq!(gap.longest.load(Ordering::Acquire), 480);
        gap.longest.store(0, Ordering::Release);
        gap.acknowledged(600);
        assert_eq!(gap.longest.load(Ordering::Acquire), 90, "also one that began before");
    }
}
