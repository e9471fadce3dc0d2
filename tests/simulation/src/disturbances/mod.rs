//! The faults of hosts and drives. Each is injected only where the cluster promises to survive it.

mod clocks;
mod copies;
mod corruption;
mod deposed;
mod forgetting;
mod late_rewinds;
mod losses;
mod quarantine;
mod room;
pub(super) mod slow_drives;
mod snapshots;
mod split;

use thalweg_replica::partition::Partition;
use thalweg_storage::StorageError;
use thalweg_storage::io::sim::SimRandom;

pub(super) use self::clocks::WrongClocks;
pub(super) use self::corruption::Corruption;
pub(super) use self::deposed::EndRead;
pub(super) use self::forgetting::Past;
pub(super) use self::snapshots::SnapshotFaults;
use super::model::Verdict;
use super::process::Tear;
use super::run::{HOSTS, Run};
use super::seen::Count;

const CACHED_CRASH_ONE_IN: u64 = 15;
/// Enough to write the entries of a [`Tear`].
const TEAR_POLLS: u64 = 20;

/// The faults of one run that destroy data. Together they could destroy every copy of a record.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent switches")]
pub(super) struct Hazards {
    /// Hosts lose all their data. Partitions then have three replicas.
    pub(super) loses_disks: bool,
    pub(super) loses_drives: bool,
    pub(super) corrupts: bool,
    /// Partitions are recovered from a single replica.
    pub(super) loses_majorities: bool,
    /// The metadata is recovered too.
    pub(super) loses_controller: bool,
}

impl Hazards {
    pub(super) fn choose(random: &mut SimRandom) -> Self {
        let (loses_majorities, corrupts) = (random.one_in(3), !random.one_in(3));
        let spares_controller = random.one_in(5);
        Self {
            loses_disks: !loses_majorities,
            loses_drives: !loses_majorities && !corrupts,
            corrupts: !loses_majorities && corrupts,
            loses_majorities,
            loses_controller: loses_majorities && random.one_in(2) && !spares_controller,
        }
    }
}

impl Run {
    pub(super) fn crash(&mut self, at: usize) -> Verdict {
        let (power_cut, polls) = (self.random.one_in(2), self.random.below(6));
        let Some(process) = &mut self.machines[at].live else { return self.end_process(at, power_cut) };
        if polls == 0 && process.first().tear.get() == Tear::None {
            process.first().tear.set(Tear::Planned);
            return Ok(());
        }
        // A few polls leave writes in flight.
        process.go_on(Some(polls));
        self.model.seen.note(Count::Crashes);
        self.model.seen.add(Count::DirectCrashes, process.cores.iter().any(|core| core.store.direct_bytes() > 0));
        self.end_process(at, power_cut)
    }

    pub(super) fn end_processes(&mut self, power_cut: bool) -> Verdict {
        (0..self.machines.len()).try_for_each(|at| self.end_process(at, power_cut))
    }

    pub(super) fn end_process(&mut self, at: usize, power_cut: bool) -> Verdict {
        for core in self.machines[at].live.iter().flat_map(|process| &process.cores) {
            core.observe_dropped();
            core.observe_unapplied();
        }
        self.machines[at].live.iter().try_for_each(|process| process.report(&mut self.model))?;
        tracing::info!(node = %self.machines[at].node, power_cut, "a process ends");
        self.model.seen.add(Count::LateWrites, self.machines[at].crash(power_cut));
        Ok(())
    }

    /// All hosts at once.
    pub(super) fn lose_power(&mut self) -> Verdict {
        if self.random.one_in(4) {
            (0..HOSTS.len()).try_for_each(|at| self.end_process(at, true))?;
        }
        Ok(())
    }

    /// Cuts the power of one host, or of all, while a leader with followers serves uncommitted batches. Random crashes
    /// seldom meet that short time.
    pub(super) fn crash_while_cached(&mut self, at: usize) -> Verdict {
        let is_exposed = |it: &Partition| it.replicas().len() > 1 && it.high_watermark() > it.committed_offset();
        if !self.random.one_in(CACHED_CRASH_ONE_IN)
            || self.cores().all(|core| core.replicas.groups_where(is_exposed).is_empty())
        {
            return Ok(());
        }
        let victims = if self.random.one_in(2) { at..at + 1 } else { 0..HOSTS.len() };
        victims.into_iter().try_for_each(|at| self.end_process(at, true))
    }

    /// One of the next syncs fails.
    pub(super) fn fail_sync(&mut self, at: usize) -> Verdict {
        let syncs = self.random.below(4);
        self.machines[at].disk.change_faults(|faults| faults.syncs_until_loss = Some(syncs));
        Ok(())
    }

    /// Ends a process that has met a fatal error or its planned crash.
    pub(super) fn end_failed(&mut self, at: usize) -> Verdict {
        if let Some(process) =
            self.machines[at].live.as_mut().filter(|process| process.first().tear.get() == Tear::Done)
        {
            process.go_on(Some(TEAR_POLLS));
            self.model.seen.note(Count::TornTerms);
            return self.end_process(at, false);
        }
        let failure = self.machines[at].live.as_ref().and_then(|process| process.first().failure.borrow().clone());
        let Some(failure) = failure else { return Ok(()) };
        tracing::warn!(node = %self.machines[at].node, error = %failure, "a process fails");
        self.model.seen.add(Count::FailedSyncs, matches!(failure, StorageError::SyncFailed { .. }));
        self.end_process(at, false)
    }
}
