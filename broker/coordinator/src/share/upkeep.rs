//! The periodic work of a shard, as in Kafka's `ShareCoordinatorService`. It snapshots cold share-partitions, and
//! prunes the records that newer snapshots supersede.

use std::collections::BTreeMap;

use thalweg_model::limits::Limit;
use thalweg_protocol::{KafkaOffset, TimestampMs};

use super::codec::Record;
use super::shard::{ShareStateShard, State};
use super::{Effect, Errand, StateKey};
use crate::{MonotonicMs, Now};

/// The maximum number of cold snapshots per round. The rest wait for the next round.
const COLD_PER_ROUND_MAX: usize = 1_000;

/// The log offset of each share-partition's latest snapshot.
#[derive(Debug, Default)]
pub(super) struct Snapshots(BTreeMap<StateKey, KafkaOffset>);

impl Snapshots {
    /// Tracks a record that has become durable.
    pub(super) fn note(&mut self, record: &Record, offset: KafkaOffset) {
        match record {
            Record::Snapshot(key, Some(_)) => drop(self.0.insert(key.owned(), offset)),
            Record::Snapshot(key, None) => drop(self.0.remove(key)),
            Record::Update(..) | Record::Other(_) => {}
        }
    }

    /// The offset before which all records are superseded. `None` if there is no share-partition.
    fn first(&self) -> Option<KafkaOffset> {
        self.0.values().min().copied()
    }
}

/// The deadlines of the periodic work.
#[derive(Debug, Default)]
pub(super) struct Upkeep {
    cold_at: Option<MonotonicMs>,
    prune_at: Option<MonotonicMs>,
    pruned: Option<KafkaOffset>,
}

impl ShareStateShard {
    pub(super) fn begin_upkeep(&mut self, now: MonotonicMs) {
        self.upkeep.cold_at = Some(now.plus(self.config.cold_snapshot_interval_ms.into()));
        self.upkeep.prune_at = Some(now.plus(self.config.prune_interval_ms.into()));
    }

    pub(super) fn next_upkeep(&self) -> Option<MonotonicMs> {
        self.upkeep.cold_at.min(self.upkeep.prune_at).filter(|_| self.check_serving().is_ok())
    }

    pub(super) fn keep_up(&mut self, now: Now) -> Vec<Effect> {
        if self.check_serving().is_err() {
            return Vec::new();
        }
        if self.upkeep.cold_at.is_some_and(|at| at <= now.monotonic) {
            self.upkeep.cold_at = Some(now.monotonic.plus(self.config.cold_snapshot_interval_ms.into()));
            self.snapshot_cold(now.date);
        }
        let mut effects = self.finish();
        if self.upkeep.prune_at.is_some_and(|at| at <= now.monotonic) {
            self.upkeep.prune_at = Some(now.monotonic.plus(self.config.prune_interval_ms.into()));
            effects.extend(self.prune());
        }
        effects
    }

    fn prune(&mut self) -> Option<Effect> {
        let first = self.snapshots.first().filter(|first| self.upkeep.pruned != Some(*first))?;
        self.upkeep.pruned = Some(first);
        Some(Effect::Errand(Errand::DeleteBefore(first)))
    }

    /// Does nothing if the latest snapshot of every share-partition is already a cold one.
    fn snapshot_cold(&mut self, now: TimestampMs) {
        let was_cold = |state: &State| state.created_at != state.written_at;
        if self.current.values().all(was_cold) {
            return;
        }
        let interval_ms = i64::from(self.config.cold_snapshot_interval_ms);
        // A date from a clock that was ahead must not block pruning.
        let is_cold =
            |(_, state): &(_, &State)| now.0.saturating_sub(state.written_at.0).saturating_abs() >= interval_ms;
        let mut cold: Vec<(&StateKey, &State)> = self.current.iter().filter(is_cold).collect();
        // The oldest snapshots block pruning, so they go first.
        cold.sort_by_key(|(_, state)| state.written_at);
        cold.truncate(Limit::ColdSnapshots.for_demand(cold.len(), COLD_PER_ROUND_MAX));
        let snapshots = cold.into_iter().map(|(key, state)| {
            let snapshot_epoch = state.snapshot_epoch.saturating_add(1);
            let state = State { snapshot_epoch, updates: 0, written_at: now, ..state.clone() };
            Record::Snapshot(key.clone(), Some(state))
        });
        // One append each, because a snapshot can fill a batch.
        for snapshot in snapshots.collect::<Vec<_>>() {
            self.append(vec![snapshot], None, now);
        }
    }
}
