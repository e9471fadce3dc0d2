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
    /// Those at the tenure's beginning.
    first_rewrites: u64,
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
            first_rewrites: leader.rewrites,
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

    /// The previous leader may have compacted further. An upload before the own pass would bring its erasures back.
    const fn awaits_first_pass(&self, leader: &Standing) -> bool {
        leader.is_compaction_due && leader.rewrites == self.first_rewrites
    }

    pub(super) fn delays_cut(&self, leader: &Standing, now: Instant) -> bool {
        self.awaits_first_pass(leader) && now - self.began < FIRST_PASS_PATIENCE
    }

    pub(super) fn freshness(&self, leader: &Standing, now: Instant) -> Freshness {
        if self.awaits_first_pass(leader) || self.refreshed_rewrites == Some(leader.rewrites) {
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
        visit(tenure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_successor_compacts_before_it_refreshes() {
        let now = Instant::now();
        let standing = |rewrites, is_compaction_due| Standing { rewrites, is_compaction_due, ..Standing::default() };
        let tenure = Tenure::new(&standing(3, true), now);

        assert_eq!(tenure.freshness(&standing(3, true), now), Freshness::Fresh);
        assert_eq!(tenure.freshness(&standing(4, true), now), Freshness::Behind);
        assert_eq!(tenure.freshness(&standing(3, false), now), Freshness::Behind);
    }

    #[test]
    fn a_cut_waits_for_the_first_pass_but_not_for_ever() {
        let now = Instant::now();
        let standing = |rewrites| Standing { rewrites, is_compaction_due: true, ..Standing::default() };
        let tenure = Tenure::new(&standing(3), now);

        assert!(tenure.delays_cut(&standing(3), now));
        assert!(!tenure.delays_cut(&standing(4), now));
        assert!(!tenure.delays_cut(&standing(3), now + FIRST_PASS_PATIENCE));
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
