//! What a shard does by itself now and then, as Kafka's `ShareCoordinatorService`: it writes share-partitions down whole that
//! have not been for long, and has deleted what newer snapshots made superfluous.

use std::collections::BTreeMap;

use thalweg_protocol::{KafkaOffset, TimestampMs};

use super::codec::Record;
use super::shard::{ShareStateShard, State};
use super::{Effect, Errand, StateKey};

/// Share-partitions that one round writes down whole. The others wait for the next one.
const COLD_PER_ROUND_MAX: usize = 1_000;

/// Where the newest snapshot of each share-partition stands in the log.
#[derive(Debug, Default)]
pub(super) struct Snapshots(BTreeMap<StateKey, KafkaOffset>);

impl Snapshots {
    /// A record is durable.
    pub(super) fn note(&mut self, record: &Record, offset: KafkaOffset) {
        match record {
            Record::Snapshot(key, Some(_)) => drop(self.0.insert(key.clone(), offset)),
            Record::Snapshot(key, None) => drop(self.0.remove(key)),
            Record::Update(..) | Record::Other(_) => {}
        }
    }

    /// Nothing before it says anything that is not said again behind it. `None` while there is no share-partition.
    fn first(&self) -> Option<KafkaOffset> {
        self.0.values().min().copied()
    }
}

/// When what is due next.
#[derive(Debug, Default)]
pub(super) struct Upkeep {
    cold_at: Option<TimestampMs>,
    prune_at: Option<TimestampMs>,
    pruned: Option<KafkaOffset>,
}

impl ShareStateShard {
    pub(super) fn begin_upkeep(&mut self, now: TimestampMs) {
        self.upkeep.cold_at = Some(later(now, self.config.cold_snapshot_interval_ms));
        self.upkeep.prune_at = Some(later(now, self.config.prune_interval_ms));
    }

    pub(super) fn next_upkeep(&self) -> Option<TimestampMs> {
        self.upkeep.cold_at.min(self.upkeep.prune_at).filter(|_| self.check_serving().is_ok())
    }

    pub(super) fn keep_up(&mut self, now: TimestampMs) -> Vec<Effect> {
        if self.check_serving().is_err() {
            return Vec::new();
        }
        if self.upkeep.cold_at.is_some_and(|at| at <= now) {
            self.upkeep.cold_at = Some(later(now, self.config.cold_snapshot_interval_ms));
            self.snapshot_cold(now);
        }
        let mut effects = self.finish();
        if self.upkeep.prune_at.is_some_and(|at| at <= now) {
            self.upkeep.prune_at = Some(later(now, self.config.prune_interval_ms));
            effects.extend(self.prune());
        }
        effects
    }

    fn prune(&mut self) -> Option<Effect> {
        let first = self.snapshots.first().filter(|first| self.upkeep.pruned != Some(*first))?;
        self.upkeep.pruned = Some(first);
        Some(Effect::Errand(Errand::DeleteBefore(first)))
    }

    /// Once all have been written down like this, and none otherwise since, there is nothing to be won.
    fn snapshot_cold(&mut self, now: TimestampMs) {
        let was_cold = |state: &State| state.created_at != state.written_at;
        if self.current.values().all(was_cold) {
            return;
        }
        let interval_ms = i64::from(self.config.cold_snapshot_interval_ms);
        let is_cold = |(_, state): &(_, &State)| now.0.saturating_sub(state.written_at.0) >= interval_ms;
        let mut cold: Vec<(&StateKey, &State)> = self.current.iter().filter(is_cold).collect();
        // Those that hold the log back longest.
        cold.sort_by_key(|(_, state)| state.written_at);
        let snapshots = cold.into_iter().take(COLD_PER_ROUND_MAX).map(|(key, state)| {
            let snapshot_epoch = state.snapshot_epoch.saturating_add(1);
            let state = State { snapshot_epoch, updates: 0, written_at: now, ..state.clone() };
            Record::Snapshot(key.clone(), Some(state))
        });
        // Each may be as large as a batch.
        for snapshot in snapshots.collect::<Vec<_>>() {
            self.append(vec![snapshot], None, now);
        }
    }
}

fn later(now: TimestampMs, interval_ms: i32) -> TimestampMs {
    TimestampMs(now.0.saturating_add(i64::from(interval_ms)))
}
