//! [`ShareStateShard`]: all share-partitions of one partition of `__share_group_state`.

use std::collections::BTreeMap;
use std::sync::Arc;

use thalweg_model::metadata::ForkNumber;
use thalweg_model::state_memory::{Full, Kind, StateCharge, StateMemory};
use thalweg_protocol::records::BatchBuilder;
use thalweg_protocol::{KafkaOffset, ProducerEpoch, ProducerId, TimestampMs};

use super::codec::{self, Record, Update};
use super::forks::Following;
use super::states::{States, size_of_key};
use super::upkeep::{Snapshots, Upkeep};
use super::{AppendToken, Effect, ErrorCode, Response, StateKey, replies};
use crate::share::partition::{KeptState, StateChange};
use crate::{Phase, ReplyKind, ReplyTo, Writer, append_error, batch};

/// The maximum number of share-partitions per shard.
const STATES_MAX: usize = 1_000_000;

/// The maximum number of state batches per share-partition, so that a snapshot fits one record batch. A leader has up
/// to `share.partition.max.record.locks` records in flight, which is at most 10 000.
const BATCHES_MAX: usize = 20_000;

/// Skips the epoch check, for a caller that does not know the epoch.
const ANY_EPOCH: i32 = -1;

/// The start offset and delivery-complete count of a share-partition whose start is not set yet.
pub(super) const UNINITIALIZED: i64 = -1;

/// The leader epoch of a state that no leader has read yet (Kafka's `UNINITIALIZED_EPOCH`).
pub(super) const UNINITIALIZED_EPOCH: i32 = 0;

/// Kafka's settings of the share coordinator, with its defaults.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShareStateConfig {
    /// `share.coordinator.snapshot.update.records.per.snapshot`
    pub updates_per_snapshot: u32,
    /// `share.coordinator.cold.partition.snapshot.interval.ms`
    pub cold_snapshot_interval_ms: i32,
    /// `share.coordinator.state.topic.prune.interval.ms`
    pub prune_interval_ms: i32,
    /// `max.message.bytes` of `__share_group_state`
    pub batch_size_max_bytes: usize,
}

impl Default for ShareStateConfig {
    fn default() -> Self {
        Self {
            updates_per_snapshot: 500,
            cold_snapshot_interval_ms: 300_000,
            prune_interval_ms: 300_000,
            batch_size_max_bytes: 1_048_588,
        }
    }
}

/// The stored state of a share-partition, with its epochs and timestamps.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct State {
    pub kept: KeptState,
    pub snapshot_epoch: i32,
    /// The leader epoch of the topic partition at the last write.
    pub leader_epoch: i32,
    /// The number of updates after the last snapshot.
    pub updates: u32,
    pub created_at: TimestampMs,
    pub written_at: TimestampMs,
    /// The last fork of the topic partition that the state has followed.
    pub fork: ForkNumber,
    pub writer: Writer,
}

/// An append in flight, and the requests that wait for it.
#[derive(Debug)]
struct Pending {
    records: Vec<Record>,
    /// The offset of the first record.
    first: Option<KafkaOffset>,
    /// A request that spans several batches waits only for the last.
    replies: Vec<ReplyTo<replies::Written>>,
    /// Reads that wait for the result of this append.
    reads: Vec<(ReplyTo<replies::Read>, StateKey)>,
}

/// See the [module](super). Owned by the core that owns the partition.
#[derive(Debug)]
pub struct ShareStateShard {
    pub(super) phase: Phase,
    pub(super) config: ShareStateConfig,
    /// The committed state, which a restart would load.
    pub(super) durable: States,
    /// `durable` plus the appends in flight.
    pub(super) current: States,
    /// The offset of each share-partition's latest snapshot. The log before the lowest one can be deleted.
    pub(super) snapshots: Snapshots,
    pub(super) upkeep: Upkeep,
    pub(super) following: Following,
    token_next: u64,
    pending: BTreeMap<AppendToken, Pending>,
    /// The budget that the state counts against.
    memory: Arc<StateMemory>,
    charge: StateCharge,
    effects: Vec<Effect>,
}

impl ShareStateShard {
    /// An empty shard that is loading.
    #[must_use]
    pub fn new(config: ShareStateConfig) -> Self {
        Self {
            phase: Phase::Loading,
            config,
            durable: States::default(),
            current: States::default(),
            snapshots: Snapshots::default(),
            upkeep: Upkeep::default(),
            following: Following::default(),
            token_next: 0,
            pending: BTreeMap::new(),
            memory: StateMemory::new(usize::MAX),
            charge: StateCharge::default(),
            effects: Vec::new(),
        }
    }

    /// Counts the shard's state against the node's state memory.
    #[must_use]
    pub fn with_memory(mut self, memory: Arc<StateMemory>) -> Self {
        self.memory = memory;
        self
    }

    /// Reads the stored state of a share-partition, after its appends in flight have finished.
    pub fn read(&mut self, key: &StateKey, token: ReplyTo<replies::Read>) -> Vec<Effect> {
        if let Err(error) = self.check_serving() {
            self.reply(token, Err(error));
        } else if let Some(pending) = self.pending.values_mut().rfind(|pending| pending.concerns(key)) {
            pending.reads.push((token, key.clone()));
        } else {
            let kept = self.durable.get(key).cloned();
            self.reply(token, Ok(kept));
        }
        self.finish()
    }

    /// Like [`Self::read`], for a leader. A newer leader epoch is stored first, which fences earlier leaders.
    pub fn read_for(
        &mut self,
        key: &StateKey,
        leader_epoch: i32,
        token: ReplyTo<replies::Read>,
        now: TimestampMs,
    ) -> Vec<Effect> {
        let state = self.current.get(key).filter(|state| state.leader_epoch < leader_epoch);
        let record = state.and_then(|state| {
            let KeptState { state_epoch, start_offset, delivery_complete_count, .. } = state.kept;
            let change = StateChange { start_offset, delivery_complete_count, batches: Vec::new() };
            self.record_of(key, state_epoch, leader_epoch, &change, now).ok()
        });
        let mut effects = Vec::new();
        if let Some(record) = record {
            self.append(vec![record], None, now);
            effects = self.finish();
        }
        effects.extend(self.read(key, token));
        effects
    }

    /// Creates or resets a share-partition, with no complete records from `start_offset` on. `state_epoch` defaults to
    /// the next epoch. Writes with an older state epoch are fenced.
    pub fn initialize(
        &mut self,
        key: &StateKey,
        state_epoch: Option<i32>,
        start_offset: i64,
        leader_epoch: i32,
        token: ReplyTo<replies::Written>,
        now: TimestampMs,
    ) -> Vec<Effect> {
        let state = self.fresh_state(key, state_epoch, start_offset, leader_epoch, now);
        self.replace(key, state, token, now)
    }

    /// The state that [`Self::initialize`] stores.
    pub(super) fn fresh_state(
        &self,
        key: &StateKey,
        state_epoch: Option<i32>,
        start_offset: i64,
        leader_epoch: i32,
        now: TimestampMs,
    ) -> State {
        let old = self.current.get(key);
        let (next_epoch, snapshot_epoch) =
            old.map_or((0, 0), |old| (old.kept.state_epoch.saturating_add(1), old.snapshot_epoch.saturating_add(1)));
        let state_epoch = state_epoch.unwrap_or(next_epoch);
        let delivery_complete_count = if start_offset == UNINITIALIZED { -1 } else { 0 };
        let kept = KeptState { state_epoch, start_offset, delivery_complete_count, batches: Vec::new() };
        let fork = self.following.last_fork_of(key);
        State { kept, snapshot_epoch, leader_epoch, created_at: now, written_at: now, fork, ..State::default() }
    }

    pub(super) fn replace(
        &mut self,
        key: &StateKey,
        state: State,
        token: ReplyTo<replies::Written>,
        now: TimestampMs,
    ) -> Vec<Effect> {
        let result = match self.check_serving() {
            Ok(()) if !self.current.contains_key(key) => self.check_room(key),
            other => other,
        };
        match result {
            Ok(()) => self.append(vec![Record::Snapshot(key.clone(), Some(state))], Some(token), now),
            Err(error) => self.reply(token, Err(error)),
        }
        self.finish()
    }

    /// Checks the limits for one more share-partition.
    fn check_room(&self, key: &StateKey) -> Result<(), ErrorCode> {
        if self.current.len() >= STATES_MAX {
            return Err(ErrorCode::CoordinatorNotAvailable);
        }
        // `durable` and `current` each hold a copy.
        self.memory.check(Kind::ShareGroups, 2 * size_of_key(key)).map_err(|Full| ErrorCode::CoordinatorNotAvailable)
    }

    /// Stores a change of a share-partition.
    pub fn write(
        &mut self,
        key: &StateKey,
        state_epoch: i32,
        leader_epoch: i32,
        change: &StateChange,
        token: ReplyTo<replies::Written>,
        now: TimestampMs,
    ) -> Vec<Effect> {
        match self.record_of(key, state_epoch, leader_epoch, change, now) {
            Ok(record) => self.append(vec![record], Some(token), now),
            Err(error) => self.reply(token, Err(error)),
        }
        self.finish()
    }

    /// Whether the stored state epoch is newer than `state_epoch`.
    pub(super) fn is_fenced(&self, key: &StateKey, state_epoch: i32) -> bool {
        state_epoch != ANY_EPOCH && self.current.get(key).is_some_and(|state| state_epoch < state.kept.state_epoch)
    }

    /// Whether the start offset is set.
    pub(super) fn has_begun(&self, key: &StateKey) -> bool {
        self.current.get(key).is_some_and(|state| state.kept.start_offset != UNINITIALIZED)
    }

    /// Whether the stored leader epoch is newer than `leader_epoch`.
    pub(super) fn is_led_by_newer(&self, key: &StateKey, leader_epoch: i32) -> bool {
        leader_epoch != ANY_EPOCH && self.current.get(key).is_some_and(|state| leader_epoch < state.leader_epoch)
    }

    pub(super) fn refuse(&mut self, token: ReplyTo<replies::Written>, code: ErrorCode) -> Vec<Effect> {
        self.reply(token, Err(code));
        self.finish()
    }

    pub(super) fn refuse_read(&mut self, token: ReplyTo<replies::Read>, code: ErrorCode) -> Vec<Effect> {
        self.reply(token, Err(code));
        self.finish()
    }

    fn record_of(
        &self,
        key: &StateKey,
        state_epoch: i32,
        leader_epoch: i32,
        change: &StateChange,
        now: TimestampMs,
    ) -> Result<Record, ErrorCode> {
        self.check_serving()?;
        let state = self.current.get(key).ok_or(ErrorCode::InvalidRequest)?;
        let change = state.kept.without_setbacks(change);
        if state.kept.batches.len() + change.batches.len() > BATCHES_MAX {
            return Err(ErrorCode::InvalidRequest);
        }
        if self.is_led_by_newer(key, leader_epoch) {
            return Err(ErrorCode::FencedLeaderEpoch);
        }
        if self.is_fenced(key, state_epoch) {
            return Err(ErrorCode::FencedStateEpoch);
        }
        let leader_epoch = if leader_epoch == ANY_EPOCH { state.leader_epoch } else { leader_epoch };
        if state.updates < self.config.updates_per_snapshot {
            let update = Update { snapshot_epoch: state.snapshot_epoch, leader_epoch, change };
            return Ok(Record::Update(key.clone(), update));
        }
        let snapshot = State {
            kept: state.kept.merged(&change),
            snapshot_epoch: state.snapshot_epoch.saturating_add(1),
            leader_epoch,
            updates: 0,
            created_at: now,
            written_at: now,
            fork: state.fork,
            writer: state.writer,
        };
        Ok(Record::Snapshot(key.clone(), Some(snapshot)))
    }

    /// Deletes share-partitions. Replies to `token`, if given, after the tombstones are durable.
    pub fn delete(
        &mut self,
        wanted: impl Fn(&StateKey) -> bool,
        token: Option<ReplyTo<replies::Written>>,
        now: TimestampMs,
    ) -> Vec<Effect> {
        // A deletion needs no state that has followed the forks.
        if let Err(error) = self.phase.check_serving() {
            self.reply_written(token, Err(error));
            return self.finish();
        }
        let gone: Vec<StateKey> = self.current.keys().filter(|key| wanted(key)).cloned().collect();
        if gone.is_empty() {
            // Their tombstones may still be in flight.
            match self.pending.last_entry() {
                Some(mut newest) => newest.get_mut().replies.extend(token),
                None => self.reply_written(token, Ok(())),
            }
        }
        let names_bytes = gone.iter().map(|key| key.group.len());
        let per_batch = batch::tombstones_per_batch(names_bytes, self.config.batch_size_max_bytes);
        let count = gone.len().div_ceil(per_batch);
        for (index, chunk) in gone.chunks(per_batch).enumerate() {
            let records = chunk.iter().map(|key| Record::Snapshot(key.clone(), None)).collect();
            self.append(records, if index + 1 == count { token } else { None }, now);
        }
        self.finish()
    }

    /// The durable state of a group's share-partitions.
    pub fn of_group<'a>(&'a self, group: &'a str) -> impl Iterator<Item = (&'a StateKey, &'a State)> {
        let first = StateKey { group: crate::own(group), topic: uuid::Uuid::nil(), partition: i32::MIN };
        self.durable.range(first..).take_while(move |(key, _)| &*key.group == group)
    }

    /// Returns the error for requests unless the shard is serving.
    ///
    /// The shard also stops serving while it follows a fork. An event that must not be lost then, such as a topic's
    /// deletion, checks only the phase.
    pub fn check_serving(&self) -> Result<(), ErrorCode> {
        self.phase.check_serving()?;
        if self.following.is_behind() { Err(ErrorCode::CoordinatorLoadInProgress) } else { Ok(()) }
    }

    /// Whether no append is in flight.
    pub(super) fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }

    pub(super) fn append(&mut self, records: Vec<Record>, reply: Option<ReplyTo<replies::Written>>, now: TimestampMs) {
        // Kafka writes base sequence 0 here, although there is no producer id.
        let builder = BatchBuilder::new().with_producer(ProducerId::NONE, ProducerEpoch(-1), 0);
        let encoded = records.iter().map(codec::encode);
        match batch::build(builder, encoded, self.config.batch_size_max_bytes, now) {
            Ok(batch) => {
                let token = AppendToken(self.token_next);
                self.token_next += 1;
                records.iter().for_each(|record| self.current.replay(record));
                let replies = reply.into_iter().collect();
                self.pending.insert(token, Pending { records, first: None, replies, reads: Vec::new() });
                self.effects.push(Effect::Append { token, batch });
            }
            Err(error) => {
                self.following.note_failure();
                self.reply_written(reply, Err(append_error(error)));
            }
        }
    }

    /// Reports the first offset that an append will have if it commits.
    pub fn placed(&mut self, token: AppendToken, first: KafkaOffset) {
        if let Some(pending) = self.pending.get_mut(&token) {
            pending.first = Some(first);
        }
    }

    /// Reports the result of an append. Ignores unknown tokens, such as those from before an unload.
    pub fn appended(&mut self, token: AppendToken, result: Result<(), ErrorCode>) -> Vec<Effect> {
        if let Some(pending) = self.pending.remove(&token) {
            self.complete(pending, result.map_err(append_error));
        }
        self.finish()
    }

    fn complete(&mut self, pending: Pending, result: Result<(), ErrorCode>) {
        if result.is_err() {
            self.following.note_failure();
        }
        for (at, record) in (0..).zip(&pending.records) {
            match result {
                Ok(()) => self.durable.replay(record),
                Err(_) => self.rebuild(record),
            }
            if let (Ok(()), Some(first)) = (result, pending.first) {
                self.snapshots.note(record, KafkaOffset(first.0 + at));
            }
        }
        self.reply_written(pending.replies, result);
        for (token, key) in pending.reads {
            // The read fails with the append: a leader must not continue until older leaders are fenced.
            let kept = result.and(self.check_serving()).map(|()| self.durable.get(&key).cloned());
            self.reply(token, kept);
        }
    }

    /// After a failed append, rebuilds the share-partition from its durable state and the appends still in flight.
    fn rebuild(&mut self, failed: &Record) {
        let Some(key) = failed.key() else { return };
        self.current.set(key, self.durable.get(key).cloned());
        let records = self.pending.values().flat_map(|pending| pending.records.iter());
        for record in records.filter(|record| record.key() == Some(key)) {
            self.current.replay(record);
        }
    }

    /// Fails all pending requests and drops the state, after leadership is lost.
    pub fn unload(&mut self) -> Vec<Effect> {
        self.phase = Phase::Unloaded;
        for (_, pending) in std::mem::take(&mut self.pending) {
            self.reply_written(pending.replies, Err(ErrorCode::NotCoordinator));
            for (token, _) in pending.reads {
                self.reply(token, Err(ErrorCode::NotCoordinator));
            }
        }
        self.durable = States::default();
        self.snapshots = Snapshots::default();
        self.current = States::default();
        self.finish()
    }

    fn reply_written(
        &mut self,
        tokens: impl IntoIterator<Item = ReplyTo<replies::Written>>,
        result: Result<(), ErrorCode>,
    ) {
        tokens.into_iter().for_each(|token| self.reply(token, result));
    }

    fn reply<K: ReplyKind<Response = Response>>(&mut self, token: ReplyTo<K>, body: K::Body) {
        self.effects.push(token.with(body).into_effect());
    }

    /// Updates the memory accounting.
    pub(super) fn take_stock(&mut self) {
        let size_bytes = self.durable.size_bytes() + self.current.size_bytes();
        self.charge.set(&self.memory, Kind::ShareGroups, size_bytes);
    }

    pub(super) fn finish(&mut self) -> Vec<Effect> {
        self.take_stock();
        std::mem::take(&mut self.effects)
    }
}

impl Pending {
    fn concerns(&self, key: &StateKey) -> bool {
        self.records.iter().any(|record| record.key() == Some(key))
    }
}

impl Record {
    fn key(&self) -> Option<&StateKey> {
        match self {
            Self::Snapshot(key, _) | Self::Update(key, _) => Some(key),
            Self::Other(_) => None,
        }
    }
}
