//! Follows the forks in the metadata (ADR 0078).
//!
//! Each state names the last fork of its partition that it has followed, because pruning would remove a mark for the
//! whole shard. After a load, and for each new fork, the shard checks all its states in slices, and serves no request
//! until the new snapshots are durable.

use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use thalweg_model::metadata::{ClusterImage, ForkNumber, Forks};
use thalweg_protocol::PartitionIndex;

use super::StateKey;
use super::codec::Record;
use super::partition::{KeptState, StateBatch};
use super::shard::{ShareStateShard, State};
use crate::{FORK_RETRY_MS, FORK_SLICE_PAUSE_MS, MonotonicMs, Now, Phase};

/// Each of them may need a write.
const STATES_PER_TICK_MAX: usize = if cfg!(test) { 2 } else { 500 };

/// A shard's progress in following forks.
#[derive(Default)]
pub(super) struct Following {
    image: Arc<ClusterImage>,
    /// No state lacks this fork, or an earlier one.
    checked: ForkNumber,
    pass: Option<Pass>,
    /// The earliest time of the next step.
    due_at: MonotonicMs,
    /// The last pass has failed.
    has_failed: bool,
}

#[derive(Debug)]
struct Pass {
    target: ForkNumber,
    /// The states that are left. `None` while the pass waits for its writes.
    from: Option<Bound<StateKey>>,
}

impl fmt::Debug for Following {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Following").field("checked", &self.checked).field("pass", &self.pass).finish_non_exhaustive()
    }
}

impl Following {
    pub(super) fn is_behind(&self) -> bool {
        self.pass.is_some() || self.image.last_fork() > self.checked
    }

    pub(super) fn knows(&self, fork: ForkNumber) -> bool {
        self.image.version >= fork.0
    }

    /// The mark for a state that begins now.
    pub(super) fn last_fork_of(&self, key: &StateKey) -> ForkNumber {
        key.forks(&self.image).map_or(ForkNumber::NONE, Forks::last_number)
    }

    /// A failed write may have been one of the pass, or may have undone one that the pass relied on.
    pub(super) fn note_failure(&mut self) {
        if self.pass.take().is_some() {
            self.has_failed = true;
            self.due_at = self.due_at.plus(FORK_RETRY_MS);
        }
    }
}

impl StateKey {
    /// A copy for the shard's maps. A clone would keep the whole request that the group's id is a slice of.
    pub(super) fn owned(&self) -> Self {
        Self { group: crate::own(&self.group), ..*self }
    }

    /// The forks of the key's partition.
    pub fn forks<'a>(&self, image: &'a ClusterImage) -> Option<&'a Forks> {
        Some(&image.topic_by_id(self.topic)?.partition(PartitionIndex(self.partition))?.forks)
    }
}

impl ShareStateShard {
    /// Applies a cluster image, unless the shard has a later one.
    pub fn set_image(&mut self, image: &Arc<ClusterImage>) {
        if image.version > self.following.image.version {
            self.following.image = Arc::clone(image);
        }
    }

    pub(super) fn is_catching_up(&self) -> bool {
        self.phase == Phase::Serving && self.following.is_behind() && !self.following.has_failed
    }

    /// `None` if there is nothing to do before a write completes.
    pub(super) fn next_fork_step(&self) -> Option<MonotonicMs> {
        if self.phase != Phase::Serving || !self.following.is_behind() {
            return None;
        }
        let is_scanning = self.following.pass.as_ref().is_some_and(|pass| pass.from.is_some());
        (is_scanning || self.is_idle()).then_some(self.following.due_at)
    }

    /// Takes the steps that are due. A pause follows each slice of the scan, so this ends soon.
    pub(super) fn follow_forks(&mut self, now: Now) {
        while self.next_fork_step().is_some_and(|at| at <= now.monotonic) {
            self.following.due_at = now.monotonic;
            let following = &mut self.following;
            match following.pass.as_mut().map(|pass| (pass.target, pass.from.take())) {
                None => {
                    following.pass = Some(Pass { target: following.image.last_fork(), from: Some(Bound::Unbounded) })
                }
                Some((_, Some(from))) => self.scan(from, now),
                Some((target, None)) => {
                    following.checked = target;
                    following.pass = None;
                    following.has_failed = false;
                }
            }
        }
    }

    fn scan(&mut self, from: Bound<StateKey>, now: Now) {
        let slice: Vec<_> = self.current.range((from, Bound::Unbounded)).take(STATES_PER_TICK_MAX).collect();
        let last = slice.get(STATES_PER_TICK_MAX - 1).map(|(key, _)| StateKey::clone(key));

        let mut snapshots = Vec::new();
        for (key, state) in slice {
            let Some(forks) = key.forks(&self.following.image) else { continue };
            let Some(end) = forks.offset_after(state.fork) else { continue };
            let state = State {
                kept: state.kept.limited_to(end.0),
                snapshot_epoch: state.snapshot_epoch.saturating_add(1),
                updates: 0,
                created_at: now.date,
                written_at: now.date,
                fork: forks.last_number(),
                leader_epoch: state.leader_epoch,
                writer: state.writer,
            };
            snapshots.push(Record::Snapshot(key.clone(), Some(state)));
        }

        if let (Some(pass), Some(last)) = (&mut self.following.pass, last) {
            pass.from = Some(Bound::Excluded(last));
            self.following.due_at = now.monotonic.plus(FORK_SLICE_PAUSE_MS);
        }
        // One append each, because a snapshot can fill a batch.
        for snapshot in snapshots {
            self.append(vec![snapshot], None, now.date);
        }
    }
}

impl KeptState {
    /// The state without the offsets from `end` on. Its new epoch fences the leader that has the old one in memory.
    fn limited_to(&self, end: i64) -> Self {
        let earlier = self.batches.iter().filter(|batch| batch.first < end);
        let batches: Vec<_> = earlier.map(|batch| StateBatch { last: batch.last.min(end - 1), ..*batch }).collect();

        let complete = batches.iter().filter(|batch| batch.is_complete()).map(|batch| batch.last - batch.first + 1);
        let complete = i32::try_from(complete.sum::<i64>()).unwrap_or(i32::MAX);
        Self {
            state_epoch: self.state_epoch.saturating_add(1),
            start_offset: self.start_offset.min(end),
            // An unknown count is negative, and stays so.
            delivery_complete_count: self.delivery_complete_count.min(complete),
            batches,
        }
    }
}
