//! One thread's measurements, buffered until they are added to the totals.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::Result;

use super::totals::Totals;
use crate::load::plan::{Plan, SECOND_NS, StepPosition};
use crate::result::Role;

/// The most buffered latencies. A meter then takes some tens of KiB.
const SAMPLES_MAX: usize = 2048;

pub(crate) struct Meter(Mutex<Tally>);

/// The measurements since the last flush to the totals. All belong to one second and one position.
pub(crate) struct Tally {
    role: Role,
    plan: Arc<Plan>,
    totals: Arc<Mutex<Totals>>,
    /// The period in which `held.position` applies.
    bounds: (u64, u64),
    buffered: Buffered,
}

#[derive(Default)]
pub(super) struct Buffered {
    pub(super) second: u64,
    pub(super) position: StepPosition,
    pub(super) records: u64,
    pub(super) bytes: u64,
    /// Per latency index: pairs of nanoseconds and count.
    pub(super) samples: [Vec<(u64, u64)>; 3],
    pub(super) refused: BTreeMap<String, u64>,
}

impl Meter {
    pub(super) fn new(role: Role, plan: Arc<Plan>, totals: Arc<Mutex<Totals>>) -> Self {
        Self(Mutex::new(Tally { role, plan, totals, bounds: (0, 0), buffered: Buffered::default() }))
    }

    /// Records measurements. Another thread takes the lock only once per second.
    pub(crate) fn note(&self, note: impl FnOnce(&mut Tally) -> Result<()>) -> Result<()> {
        note(&mut self.lock())
    }

    pub(super) fn empty(&self) -> Result<()> {
        self.lock().empty()
    }

    fn lock(&self) -> MutexGuard<'_, Tally> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Tally {
    /// Sets the time of the following measurements. `now_ns` selects their second, and `counts_ns` their step. That is
    /// the due time in an open loop, and otherwise the arrival.
    pub(crate) fn at(&mut self, now_ns: u64, counts_ns: u64) -> Result<()> {
        let second = now_ns / SECOND_NS;
        let same = (self.bounds.0..self.bounds.1).contains(&counts_ns) && second == self.buffered.second;
        let full = self.buffered.samples.iter().any(|samples| samples.len() >= SAMPLES_MAX);
        if !same || full {
            self.empty()?;
        }
        if !same {
            self.bounds = self.plan.bounds(counts_ns);
            (self.buffered.position, self.buffered.second) = (self.plan.position(counts_ns), second);
        }
        Ok(())
    }

    /// `bytes` counts value bytes.
    pub(crate) fn records(&mut self, records: u64, bytes: u64) {
        self.buffered.records += records;
        self.buffered.bytes += bytes;
    }

    /// Records a latency `count` times. `index` refers to [`latencies`](super::latencies).
    pub(crate) fn latency(&mut self, index: usize, nanoseconds: u64, count: u64) {
        let Some(samples) = self.buffered.samples.get_mut(index) else { return };
        match samples.last_mut() {
            Some((same, so_far)) if *same == nanoseconds => *so_far += count,
            _ => samples.push((nanoseconds, count)),
        }
    }

    /// Counts failed records by error; for consumers, failed requests.
    pub(crate) fn refused(&mut self, error: &str, records: u64) {
        match self.buffered.refused.get_mut(error) {
            Some(so_far) => *so_far += records,
            None => drop(self.buffered.refused.insert(error.to_owned(), records)),
        }
    }

    fn empty(&mut self) -> Result<()> {
        let buffered = &mut self.buffered;
        if buffered.records == 0 && buffered.refused.is_empty() && buffered.samples.iter().all(Vec::is_empty) {
            return Ok(());
        }
        self.totals.lock().unwrap_or_else(PoisonError::into_inner).add(self.role, buffered)?;
        (buffered.records, buffered.bytes) = (0, 0);
        buffered.samples.iter_mut().for_each(Vec::clear);
        buffered.refused.clear();
        Ok(())
    }
}
