//! The source's commits whose records may still be on their way. Sans-IO.
//!
//! Each commit comes with ends of its topics that the source had after its markers. It has arrived once this cluster
//! has those ends, and no failover can remove them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};
use thalweg_messages::link::{Commit, CommitCursor, CommitOutcome, CommitReport, Stage};
use thalweg_service::cut::Covers;
use uuid::Uuid;

use crate::life::is_other_topic;
use crate::status::{Seen, View};

/// Beyond this size, the oldest commits wait for the next ends. Those of a single batch are dropped.
const WAITING_BYTES_MAX: usize = 16 << 20;
const BATCHES_MAX: usize = 600;
/// The size of one partition in [`TopicEnds`].
const PARTITION_BYTES: usize = 16;

/// The link's record `commits`.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Waiting {
    /// By the Raft group of each of the source's coordinators.
    pub(super) cursors: BTreeMap<u64, CommitCursor>,
    /// Oldest first.
    batches: VecDeque<Batch>,
    /// The topics that were rewound. Their commits must be withdrawn before any other is stored.
    pub(super) rewound: BTreeSet<String>,
    /// The transactional ids of some open transactions, by their producers.
    pub(crate) open: BTreeMap<i64, String>,
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Batch {
    commits: Vec<Commit>,
    /// By name at the source. A topic that was in trouble gets its ends later.
    ends: BTreeMap<String, Option<TopicEnds>>,
}

/// A topic of the source at one moment.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct TopicEnds {
    pub(super) id: Uuid,
    pub(super) offsets: Vec<i64>,
    /// Of each partition's leader.
    pub(super) epochs: Vec<i32>,
    /// As a cut of that moment is dated.
    pub(super) as_of_ms: i64,
}

/// The source's topics that the link copies or is about to, by their names there.
pub(super) struct SourceTopics {
    pub(super) ends: BTreeMap<String, Option<TopicEnds>>,
    /// The source has no others.
    pub(super) are_all: bool,
}

/// The commits that need not wait any longer.
#[derive(Default)]
pub(super) struct Settled {
    /// Those whose records are here, with their mirrors' names.
    pub(super) arrived: Vec<Commit>,
    keys: BTreeSet<CommitKey>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct CommitKey {
    producer: i64,
    epoch: i16,
    is_withdrawn: bool,
}

impl CommitKey {
    fn of(commit: &Commit) -> Self {
        let is_withdrawn = commit.outcome == CommitOutcome::Withdrawn;
        Self { producer: commit.producer, epoch: commit.epoch, is_withdrawn }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Arrival {
    Arrived,
    Awaited,
    Never,
}

impl Waiting {
    /// Drops the cursors of a report that continues from others than the stored ones. A rewind has cleared those while
    /// the report was on its way, and the commits before them must come again.
    pub(super) fn drop_outdated_cursors(&self, report: &mut CommitReport, asked: &[(u64, CommitCursor)]) {
        let outdated = asked.iter().filter(|(group, cursor)| self.cursors.get(group) != Some(cursor));
        let outdated: BTreeSet<u64> = outdated.map(|(group, _)| *group).collect();
        report.cursors.retain(|(group, _)| !outdated.contains(group));
    }

    /// `topics` must be read after the report. `ended` names those in which no transaction can follow.
    pub(super) fn add(&mut self, report: CommitReport, topics: &SourceTopics, ended: &BTreeSet<String>) {
        self.cursors.extend(report.cursors);
        self.open = report.open.into_iter().collect();
        for (name, ends) in self.batches.iter_mut().flat_map(|batch| &mut batch.ends) {
            if ends.is_none() {
                *ends = topics.ends.get(name).cloned().flatten();
            }
        }

        let mut batch = Batch::default();
        let mut withdrawn = BTreeSet::new();
        for mut commit in report.commits {
            let names: Vec<&String> = match &commit.topics {
                Some(names) => names.iter().collect(),
                None if topics.are_all => topics.ends.keys().collect(),
                None => continue,
            };
            if names.is_empty() || names.iter().any(|name| !topics.ends.contains_key(*name)) {
                continue;
            }

            if commit.outcome == CommitOutcome::LatestOfEpoch {
                let is_last = names.iter().all(|name| ended.contains(*name));
                commit.outcome = if is_last { CommitOutcome::Committed } else { CommitOutcome::Withdrawn };
            }
            if commit.outcome == CommitOutcome::Withdrawn {
                withdrawn.insert((commit.producer, commit.epoch));
            } else {
                for name in names {
                    batch.ends.entry(name.clone()).or_insert_with(|| topics.ends.get(name).cloned().flatten());
                }
            }
            batch.commits.push(commit);
        }

        for earlier in &mut self.batches {
            earlier.commits.retain(|commit| !withdrawn.contains(&(commit.producer, commit.epoch)));
        }
        self.batches.push_back(batch);
        self.batches.retain(|batch| !batch.commits.is_empty());
        self.shrink();
    }

    fn shrink(&mut self) {
        let size_bytes = |waiting: &Self| waiting.batches.iter().map(Batch::size_bytes).sum::<usize>();
        while self.batches.len() > BATCHES_MAX || size_bytes(self) > WAITING_BYTES_MAX {
            let Some(mut oldest) = self.batches.pop_front() else { return };
            match self.batches.front_mut() {
                Some(next) => next.absorb(oldest),
                None if oldest.commits.len() > 1 => {
                    oldest.commits.drain(..oldest.commits.len() / 2);
                    self.batches.push_front(oldest);
                }
                None => {}
            }
        }
    }

    /// The source sends its commits again, because those before the fork must come back.
    pub(super) fn note_rewound(&mut self, mirrors: BTreeSet<String>, source_names: &BTreeSet<String>) {
        self.cursors.clear();
        self.rewound.extend(mirrors);
        for batch in &mut self.batches {
            batch.commits.retain(|commit| !commit.may_be_in(source_names));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty() && self.rewound.is_empty()
    }

    /// Finds the commits that have arrived or never will.
    pub(super) fn settle(&self, view: &View, covers: Option<&Covers<'_>>) -> Settled {
        let mirrors: BTreeMap<&str, Seen<'_>> = view.mirrors().map(|seen| (seen.source_name, seen)).collect();
        let is_closed = view.mirrors().all(|seen| seen.mirror.stage == Stage::Promoted);
        let judge = |name: &str, ends: Option<&TopicEnds>| match mirrors.get(name) {
            Some(seen) => judge_topic(view, seen, ends, covers),
            None if is_closed || view.status.left_behind.contains_key(name) => Arrival::Never,
            None => Arrival::Awaited,
        };

        let mut settled = Settled::default();
        for batch in &self.batches {
            let topics: BTreeMap<&String, Arrival> =
                batch.ends.iter().map(|(name, ends)| (name, judge(name, ends.as_ref()))).collect();

            for commit in &batch.commits {
                match judge_commit(commit, &topics) {
                    Arrival::Arrived => settled.arrived.push(with_mirror_names(commit, view)),
                    Arrival::Awaited => continue,
                    Arrival::Never => {}
                }
                settled.keys.insert(CommitKey::of(commit));
            }
        }
        settled
    }

    pub(super) fn remove(&mut self, settled: &Settled) {
        for batch in &mut self.batches {
            batch.commits.retain(|commit| !settled.keys.contains(&CommitKey::of(commit)));
        }
        self.batches.retain(|batch| !batch.commits.is_empty());
    }
}

impl Batch {
    fn size_bytes(&self) -> usize {
        let partitions: usize = self.ends.values().flatten().map(|ends| ends.offsets.len()).sum();
        partitions * PARTITION_BYTES + self.commits.iter().map(Commit::size_bytes).sum::<usize>()
    }

    /// Takes the commits of the batch before it, unless it has later ones of their producers.
    fn absorb(&mut self, mut earlier: Self) {
        let producers: BTreeSet<i64> = self.commits.iter().map(|commit| commit.producer).collect();
        earlier.commits.retain(|commit| !producers.contains(&commit.producer));
        self.commits.splice(..0, earlier.commits);

        for (name, ends) in earlier.ends {
            self.ends.entry(name).or_insert(ends);
        }
    }
}

fn judge_commit(commit: &Commit, topics: &BTreeMap<&String, Arrival>) -> Arrival {
    if commit.outcome == CommitOutcome::Withdrawn {
        return Arrival::Arrived;
    }
    let worst = match &commit.topics {
        Some(names) => names.iter().map(|name| topics.get(name).copied().unwrap_or(Arrival::Never)).max(),
        None => topics.values().copied().max(),
    };
    worst.unwrap_or(Arrival::Never)
}

fn judge_topic(view: &View, seen: &Seen<'_>, ends: Option<&TopicEnds>, covers: Option<&Covers<'_>>) -> Arrival {
    match ends {
        Some(ends) if is_other_topic(ends.id, seen.mirror.source_id) => Arrival::Never,
        Some(ends) if has_for_good(view, seen, ends, covers) => Arrival::Arrived,
        _ if seen.mirror.stage == Stage::Promoted => Arrival::Never,
        _ => Arrival::Awaited,
    }
}

/// Whether the mirror has the source's records up to these ends, and would keep them in a failover.
fn has_for_good(view: &View, seen: &Seen<'_>, ends: &TopicEnds, covers: Option<&Covers<'_>>) -> bool {
    let stage = seen.mirror.stage;
    let is_drained = stage == Stage::Sealed || stage == Stage::Promoted && !seen.topic.succession.has_failed_over;
    // An earlier cut may have other records at the same offsets, if the source has lost some since.
    let cover = covers.and_then(|covers| covers.of(seen.topic)).filter(|cover| cover.as_of_ms >= ends.as_of_ms);

    let has_partition = |(index, end): (usize, &i64)| {
        let Some(status) = seen.status.partitions.get(index) else { return false };
        if stage == Stage::Returning || status.end.is_none_or(|own| own.offset < *end) {
            return false;
        }

        if is_drained {
            true
        } else if view.link.has_cuts {
            cover.is_some_and(|cover| cover.bounds(index).end.offset >= *end)
        } else {
            status.stop.is_none() && status.confirmed_epoch >= ends.epochs.get(index).copied()
        }
    };
    ends.offsets.iter().enumerate().filter(|(_, end)| **end > 0).all(has_partition)
}

fn with_mirror_names(commit: &Commit, view: &View) -> Commit {
    let topics = commit.topics.as_ref().map(|names| names.iter().map(|name| view.link.mirror_name(name)).collect());
    Commit { topics, ..commit.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::life::tests::Standby;

    fn commit(id: &str, outcome: CommitOutcome, topics: Option<&[&str]>) -> Commit {
        let topics = topics.map(|names| names.iter().map(ToString::to_string).collect());
        Commit { id: id.to_owned(), producer: id.len() as i64, epoch: 0, outcome, topics }
    }

    fn add(waiting: &mut Waiting, commits: Vec<Commit>, end: i64) {
        let ends = TopicEnds { offsets: vec![end], ..TopicEnds::default() };
        let topics = SourceTopics { ends: [("orders".to_owned(), Some(ends))].into(), are_all: false };
        waiting.add(CommitReport { commits, ..CommitReport::default() }, &topics, &BTreeSet::new());
    }

    /// The mirror ends at offset 5, and its link has no cuts.
    fn arrived(waiting: &mut Waiting) -> Vec<(String, CommitOutcome)> {
        let mut view = Standby::new(&["orders"], 5).view();
        std::sync::Arc::make_mut(&mut view.link).has_cuts = false;
        let settled = waiting.settle(&view, None);
        waiting.remove(&settled);
        settled.arrived.into_iter().map(|commit| (commit.id, commit.outcome)).collect()
    }

    #[test]
    fn a_commit_waits_for_all_its_records() {
        let of = |id, topics| commit(id, CommitOutcome::Committed, topics);
        let mut waiting = Waiting::default();
        add(&mut waiting, vec![of("here", Some(&["orders"])), of("split", Some(&["orders", "other"]))], 5);
        add(&mut waiting, vec![of("unknown", None)], 5);
        add(&mut waiting, vec![of("on its way", Some(&["orders"]))], 6);

        assert_eq!(arrived(&mut waiting), [("here".to_owned(), CommitOutcome::Committed)]);
        assert_eq!(waiting.batches.len(), 1);
    }

    #[test]
    fn a_further_transaction_of_the_same_epoch_withdraws_a_commit_at_once() {
        let mut waiting = Waiting::default();
        add(&mut waiting, vec![commit("app", CommitOutcome::Committed, Some(&["orders"]))], 5);
        add(&mut waiting, vec![commit("app", CommitOutcome::LatestOfEpoch, Some(&["orders"]))], 9);

        assert_eq!(arrived(&mut waiting), [("app".to_owned(), CommitOutcome::Withdrawn)]);
    }

    #[test]
    fn a_report_that_was_asked_before_a_rewind_restores_no_cursor() {
        let at = |change| vec![(7, CommitCursor { change, ..CommitCursor::default() })];
        let answer = |waiting: &mut Waiting, asked: &[(u64, CommitCursor)], change| {
            let mut report = CommitReport { cursors: at(change), ..CommitReport::default() };
            waiting.drop_outdated_cursors(&mut report, asked);
            waiting.add(report, &SourceTopics { ends: BTreeMap::new(), are_all: true }, &BTreeSet::new());
            waiting.cursors.get(&7).map(|cursor| cursor.change)
        };
        let mut waiting = Waiting::default();
        assert_eq!(answer(&mut waiting, &[], 1), Some(1));
        assert_eq!(answer(&mut waiting, &at(1), 2), Some(2));

        let topics = BTreeSet::from(["orders".to_owned()]);
        waiting.note_rewound(topics.clone(), &topics);
        assert_eq!(answer(&mut waiting, &at(2), 3), None);
        assert_eq!(answer(&mut waiting, &[], 3), Some(3));
    }

    #[test]
    fn a_mirror_that_stays_behind_fills_no_memory() {
        let mut waiting = Waiting::default();
        for end in 0..2 * BATCHES_MAX as i64 {
            add(&mut waiting, vec![commit("app", CommitOutcome::Committed, Some(&["orders"]))], 6 + end);
        }
        assert_eq!(waiting.batches.len(), BATCHES_MAX);
    }
}
