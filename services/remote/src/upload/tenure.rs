//! A leader's findings about its partition's objects. They end with its term, so a successor finds its own. Sans-IO.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use thalweg_raft_types::{GroupId, Incarnation, Term};
use thalweg_replica::orders::remote::Standing;

use super::audit::Losses;
use super::plan::Freshness;
use super::save::Piece;

/// A compacted log without `max.compaction.lag.ms` is refreshed this often, if compaction has changed it.
const REFRESH_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// A cut waits for a leader's first pass of compaction until the tenure has this age.
const FIRST_PASS_PATIENCE: Duration = Duration::from_secs(60);

pub(super) struct Tenure {
    incarnation: Incarnation,
    term: Term,
    /// Oldest first.
    pub(super) pieces: Vec<Piece>,
    /// The [`Standing::rewrites`] with which the remote segments last equalled the log.
    refreshed_rewrites: Option<u64>,
    /// The [`Standing::compaction_passes`] at the tenure's beginning.
    first_passes: u64,
    /// A pass has ended in this tenure, or none was due.
    has_compacted: bool,
    began: Instant,
    /// The time of the last refresh, or the tenure's beginning.
    refreshed_at: Instant,
    /// The objects of the local records have been checked.
    pub(super) is_checked: bool,
    /// The number of the last audit that has covered the partition.
    pub(super) audit: Option<u64>,
    pub(super) losses: Losses,
}

impl Tenure {
    fn new(leader: &Standing, now: Instant) -> Self {
        Self {
            incarnation: leader.incarnation,
            term: leader.term,
            pieces: Vec::new(),
            refreshed_rewrites: None,
            first_passes: leader.compaction_passes,
            has_compacted: !leader.is_compaction_due,
            began: now,
            refreshed_at: now,
            is_checked: false,
            audit: None,
            losses: Losses::default(),
        }
    }

    pub(super) fn note_refresh(&mut self, leader: &Standing, now: Instant) {
        self.refreshed_rewrites = Some(leader.rewrites);
        self.refreshed_at = now;
    }

    const fn note_compaction(&mut self, leader: &Standing) {
        self.has_compacted |= !leader.is_compaction_due || leader.compaction_passes > self.first_passes;
    }

    /// The previous leader may have compacted further. An upload before the own pass would bring its erasures back.
    pub(super) fn awaits_first_pass(&self, now: Instant) -> bool {
        !self.has_compacted && now - self.began < FIRST_PASS_PATIENCE
    }

    pub(super) fn freshness(&self, leader: &Standing, now: Instant) -> Freshness {
        if self.awaits_first_pass(now) || self.refreshed_rewrites == Some(leader.rewrites) {
            Freshness::Fresh
        } else if now - self.refreshed_at < REFRESH_INTERVAL {
            Freshness::Behind
        } else {
            Freshness::Overdue
        }
    }
}

#[derive(Default)]
pub(super) struct Tenures(RefCell<BTreeMap<GroupId, Tenure>>);

impl Tenures {
    pub(super) fn keep_only(&self, led: &BTreeSet<GroupId>) {
        self.0.borrow_mut().retain(|group, _| led.contains(group));
    }

    /// A task of an earlier term gets an empty tenure, and its changes are dropped.
    pub(super) fn with<T>(&self, leader: &Standing, now: Instant, visit: impl FnOnce(&mut Tenure) -> T) -> T {
        let mut all = self.0.borrow_mut();
        let tenure = all.entry(leader.group).or_insert_with(|| Tenure::new(leader, now));
        let order = leader.incarnation.cmp(&tenure.incarnation).then(leader.term.cmp(&tenure.term));
        if order.is_lt() {
            return visit(&mut Tenure::new(leader, now));
        }
        if order.is_gt() {
            *tenure = Tenure::new(leader, now);
        }
        tenure.note_compaction(leader);
        visit(tenure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn standing(compaction_passes: u64, is_compaction_due: bool) -> Standing {
        Standing { compaction_passes, is_compaction_due, ..Standing::default() }
    }

    /// The freshness at each of these standings, within one tenure.
    fn freshness<const N: usize>(standings: [Standing; N]) -> [Freshness; N] {
        let tenures = Tenures::default();
        let now = Instant::now();
        standings.map(|leader| tenures.with(&leader, now, |tenure| tenure.freshness(&leader, now)))
    }

    #[test]
    fn a_successor_ends_a_pass_before_it_refreshes() {
        let during_pass = Standing { rewrites: 1, ..standing(3, true) };
        let seen = freshness([standing(3, true), during_pass, standing(4, true)]);
        assert_eq!(seen, [Freshness::Fresh, Freshness::Fresh, Freshness::Behind]);
    }

    #[test]
    fn a_pass_that_becomes_due_later_is_not_awaited() {
        let seen = freshness([standing(3, true), standing(3, false), standing(3, true)]);
        assert_eq!(seen, [Freshness::Fresh, Freshness::Behind, Freshness::Behind]);
    }

    #[test]
    fn the_first_pass_is_not_awaited_for_ever() {
        let now = Instant::now();
        let tenure = Tenure::new(&standing(3, true), now);

        assert!(tenure.awaits_first_pass(now));
        assert!(!tenure.awaits_first_pass(now + FIRST_PASS_PATIENCE));
    }

    #[test]
    fn findings_hold_for_one_term_of_one_incarnation() {
        let tenures = Tenures::default();
        let check = |incarnation, term| {
            let leader = Standing { incarnation: Incarnation(incarnation), term: Term(term), ..Standing::default() };
            tenures.with(&leader, Instant::now(), |tenure| std::mem::replace(&mut tenure.is_checked, true))
        };
        assert!(!check(0, 5));
        assert!(check(0, 5));
        assert!(!check(1, 5), "a recovery may repeat a term");
        assert!(!check(0, 9));
        assert!(check(1, 5), "a late task has changed nothing");
    }
}
