//! Follows the forks in the metadata (ADR 0078).
//!
//! A shard whose image has a later fork than its log's mark serves no request. It waits for its writes in flight, and
//! then passes over its groups in slices: it fences the readers of the forked topics, and lowers the offsets beyond the
//! forks. Once all that is durable, it writes the mark. A pass that fails, or loses its leader, is repeated whole.
//!
//! **Invariant:** no client's commit lies in the log between the start of a pass and its mark. So a repeated pass lowers
//! no offset of the new history.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;

use thalweg_model::metadata::{ClusterImage, ForkNumber, Forks};
use thalweg_protocol::{LeaderEpoch, PartitionIndex, StrBytes};

use super::append::{Change, Completion, Transaction};
use super::batch;
use super::classic::state::GroupState;
use super::classic::{CommittedOffset, Group};
use super::context::Context;
use super::limits::FORK_ITEMS_PER_TICK_MAX;
use super::record::OffsetKey;
use super::shard::GroupShard;
use crate::{FORK_RETRY_MS, FORK_SLICE_PAUSE_MS, MonotonicMs, Phase};

/// A shard's progress in following forks.
#[derive(Debug, Default)]
pub(crate) struct Following {
    /// The durable mark: no offset in the shard predates this fork.
    pub(crate) followed: ForkNumber,
    pass: Option<Pass>,
    /// The earliest time of the next step.
    due_at: Option<MonotonicMs>,
    /// The last pass has failed.
    has_failed: bool,
}

#[derive(Clone, Copy, Debug)]
struct Pass {
    target: ForkNumber,
    failures_before: u64,
    stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    /// The groups before this position are left. Removing a group moves the last one into its place, so the pass runs
    /// backwards.
    Scanning(usize),
    /// Waits for the writes of the scan.
    Writing,
    /// Waits for the mark's write.
    Marking,
}

impl GroupShard {
    /// Takes the image if it has a fork that the shard does not know.
    pub fn notice_forks(&mut self, image: &Arc<ClusterImage>) {
        if image.last_fork() > self.cx.cluster.last_fork() || self.lacks_followed_fork() {
            self.set_image(Arc::clone(image));
        }
    }

    /// Whether an earlier coordinator has followed a fork that is newer than this one's image.
    pub(crate) fn lacks_followed_fork(&self) -> bool {
        self.cx.cluster.version() < self.following.followed.0
    }

    /// Whether there are forks to follow.
    pub(crate) fn is_behind(&self) -> bool {
        self.following.pass.is_some() || self.cx.cluster.last_fork() > self.following.followed
    }

    /// Whether the shard follows forks now, and will serve again soon.
    pub(crate) fn is_catching_up(&self) -> bool {
        self.phase == Phase::Serving && self.is_behind() && !self.following.has_failed
    }

    /// `None` if there is nothing to do before a write completes.
    pub(crate) fn next_fork_step(&self) -> Option<MonotonicMs> {
        if self.phase != Phase::Serving || !self.is_behind() {
            return None;
        }
        let is_scanning = matches!(self.following.pass, Some(Pass { stage: Stage::Scanning(_), .. }));
        let may_go_on = is_scanning || self.cx.appends.is_idle();
        may_go_on.then(|| self.following.due_at.unwrap_or(self.cx.now.monotonic))
    }

    /// Takes the steps that are due. A pause follows each slice of the scan, so this ends soon.
    pub(crate) fn follow_forks(&mut self) {
        while self.next_fork_step().is_some_and(|at| at <= self.cx.now.monotonic) {
            self.following.due_at = None;
            self.following.pass = self.step(self.following.pass);
        }
    }

    fn step(&mut self, pass: Option<Pass>) -> Option<Pass> {
        let failures = self.cx.appends.failures();
        let Some(pass) = pass else {
            let stage = Stage::Scanning(self.groups.len());
            return Some(Pass { target: self.cx.cluster.last_fork(), failures_before: failures, stage });
        };
        if failures > pass.failures_before {
            self.following.has_failed = true;
            self.following.due_at = Some(self.cx.now.monotonic.plus(FORK_RETRY_MS));
            return None;
        }

        let stage = match pass.stage {
            Stage::Scanning(left) => self.scan(left),
            Stage::Writing => {
                self.cx.append(vec![Change::Followed(pass.target)], Completion::Nothing);
                Stage::Marking
            }
            Stage::Marking => {
                assert!(pass.target > self.following.followed, "the mark only grows");
                self.following = Following { followed: pass.target, ..Following::default() };
                return None;
            }
        };
        Some(Pass { stage, ..pass })
    }

    /// Handles one slice of the groups before position `left`.
    fn scan(&mut self, mut left: usize) -> Stage {
        let image = self.cx.cluster.image();
        let forks = NewForks { image: &image, followed: self.following.followed, topics: RefCell::default() };

        let mut items = 0;
        while items < FORK_ITEMS_PER_TICK_MAX {
            left = left.min(self.groups.len());
            let Some(position) = left.checked_sub(1) else { return Stage::Writing };
            left = position;
            items += self.follow_in_group(position, &forks);
        }
        self.following.due_at = Some(self.cx.now.monotonic.plus(FORK_SLICE_PAUSE_MS));
        Stage::Scanning(left)
    }

    /// Returns a measure of the work done.
    fn follow_in_group(&mut self, position: usize, forks: &NewForks<'_>) -> usize {
        /// A write costs as much as a look at this many offsets.
        const ITEMS_PER_WRITE: usize = 20;

        let Some((id, _)) = self.groups.get_index(position) else { return 1 };
        let id = id.clone();
        let writes_before = self.cx.appends.count();
        self.fence_readers(&id, &|topic| forks.has_topic(topic));

        let Some(group) = self.groups.get_mut(&id) else { return 1 };
        if !group.is(GroupState::Dead) {
            group.lower_offsets(forks, &mut self.cx);
        }
        let items = 1 + group.offsets.count() + group.weight.member_parts();
        self.take_stock(&id);
        items + ITEMS_PER_WRITE * (self.cx.appends.count() - writes_before)
    }
}

/// The forks that a shard has yet to follow.
struct NewForks<'a> {
    image: &'a ClusterImage,
    followed: ForkNumber,
    /// The answers of [`Self::has_topic`]. Many groups read the same topics, which can have many partitions.
    topics: RefCell<HashMap<String, bool>>,
}

impl NewForks<'_> {
    fn has_topic(&self, name: &str) -> bool {
        if let Some(known) = self.topics.borrow().get(name) {
            return *known;
        }
        let mut partitions = self.image.topic(name).into_iter().flat_map(|topic| &topic.partitions);
        let has_forked = partitions.any(|info| info.forks.last_number() > self.followed);
        self.topics.borrow_mut().insert(name.to_owned(), has_forked);
        has_forked
    }

    /// The offset up to which a partition's earlier positions are still valid.
    fn offset(&self, topic: &str, partition: i32) -> Option<i64> {
        Some(forks_of(self.image, topic, partition)?.offset_after(self.followed)?.0)
    }
}

impl Group {
    fn lower_offsets(&mut self, forks: &NewForks<'_>, cx: &mut Context) {
        // Only tombstones can be in flight, and an offset must not return after its tombstone.
        let end_of = |topic: &StrBytes, partition: i32| {
            let end = forks.offset(topic, partition)?;
            (!self.offsets_in_flight.contains_key(&(topic.clone(), partition))).then_some(end)
        };
        let key_of =
            |topic: &StrBytes, partition| OffsetKey { group: self.id.clone(), topic: topic.clone(), partition };

        let mut stored = Vec::new();
        for (topic, partitions) in self.offsets.iter().filter(|(topic, _)| forks.has_topic(topic)) {
            for (partition, value) in partitions {
                if let Some(end) = end_of(topic, *partition).filter(|end| value.offset > *end) {
                    stored.push(Change::Offset { key: key_of(topic, *partition), value: Some(value.limited_to(end)) });
                }
            }
        }

        // A transaction's offsets are written again within it, so an abort still discards them. That includes those
        // before the fork, which the lowered offsets would otherwise supersede.
        let mut held: Vec<(Transaction, Change)> = Vec::new();
        for pending in self.pending.not_superseded(&self.offsets) {
            let Some(end) = end_of(pending.topic, pending.partition) else { continue };
            let key = key_of(pending.topic, pending.partition);
            let transaction = Transaction { producer: pending.producer, epoch: pending.epoch, guard: None };
            held.push((transaction, Change::HeldOffset { transaction, key, value: pending.value.limited_to(end) }));
        }

        self.write_apart(stored, cx);
        for run in held.chunk_by(|(one, _), (next, _)| one == next) {
            let Some((transaction, _)) = run.first() else { continue };
            let changes = run.iter().map(|(_, change)| change.clone()).collect();
            for part in batch::split(changes, cx.config.batch_size_max_bytes / 2) {
                self.write_in_transaction(part, *transaction, Completion::Nothing, cx);
            }
        }
    }
}

impl CommittedOffset {
    /// A lowered offset loses its epoch and its metadata, which describe records of the other history.
    fn limited_to(&self, end: i64) -> Self {
        if self.offset <= end {
            return self.clone();
        }
        Self { offset: end, leader_epoch: LeaderEpoch::NONE, metadata: StrBytes::default(), ..self.clone() }
    }
}

impl Context {
    /// Lowers an offset that is being committed, if its leader epoch shows that it belongs to another history. This
    /// needs no partition's leader. The request's handler asks that one about the epochs that only the log can tell.
    ///
    /// A member has fetched its positions after the last fence, unless that was recent. Some clients repeat the epoch
    /// that they fetched with every commit, and must not stay at the fork for good.
    pub(crate) fn lower_if_stale(&self, member_epoch: i32, key: &OffsetKey, value: &mut CommittedOffset) {
        if self.cluster.last_fork() == ForkNumber::NONE || value.leader_epoch.0 < 0 {
            return;
        }
        if member_epoch >= 0 && !self.fenced.contains(&key.group) {
            return;
        }

        let image = self.cluster.image();
        let forks = forks_of(&image, &key.topic, key.partition);
        if let Some(end) = forks.and_then(|forks| forks.position_limit(value.leader_epoch)) {
            *value = value.limited_to(end.0);
        }
    }
}

fn forks_of<'a>(image: &'a ClusterImage, topic: &str, partition: i32) -> Option<&'a Forks> {
    Some(&image.topic(topic)?.partition(PartitionIndex(partition))?.forks)
}
