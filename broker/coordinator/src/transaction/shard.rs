//! [`TransactionShard`]: all transactional ids of one partition of `__transaction_state`.

use std::collections::BTreeSet;
use std::sync::Arc;

use indexmap::IndexMap;
use thalweg_model::state_memory::StateMemory;
use thalweg_protocol::{ProducerId, StrBytes};

use super::ErrorCode;
use super::append::Appends;
use super::effect::{Effect, Response};
use super::metadata::{Metadata, Transaction};
use super::state::State;
use super::version::TransactionVersion;
use crate::{MonotonicMs, Now, Phase, ReplyKind, ReplyTo};

/// Kafka's settings of the transaction coordinator, with its defaults.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TransactionConfig {
    /// The finalized level of the feature `transaction.version`
    pub version: TransactionVersion,
    /// `transaction.max.timeout.ms`
    pub timeout_ms_max: i32,
    /// `transaction.abort.timed.out.transaction.cleanup.interval.ms`
    pub abort_interval_ms: i64,
    /// `transactional.id.expiration.ms`
    pub expiration_ms: i64,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`
    pub expiry_interval_ms: i64,
    /// `max.message.bytes` of `__transaction_state`
    pub batch_size_max_bytes: usize,
}

impl Default for TransactionConfig {
    fn default() -> Self {
        Self {
            version: TransactionVersion::V2,
            timeout_ms_max: 900_000,
            abort_interval_ms: 10_000,
            expiration_ms: 7 * 24 * 60 * 60 * 1000,
            expiry_interval_ms: 60 * 60 * 1000,
            batch_size_max_bytes: 1_048_588,
        }
    }
}

/// See the [module](super). Owned by the core that owns the partition.
#[derive(Debug)]
pub struct TransactionShard {
    pub(super) phase: Phase,
    pub(super) config: TransactionConfig,
    /// The leader epoch of the shard's partition. Markers carry it, so that partitions can fence older coordinators.
    pub(super) coordinator_epoch: i32,
    pub(super) transactions: IndexMap<StrBytes, Transaction>,
    /// Ongoing transactions, ordered by deadline.
    pub(super) ongoing: BTreeSet<(MonotonicMs, StrBytes)>,
    /// Decided transactions with a failed marker or completion record, ordered by retry time.
    pub(super) retries: BTreeSet<(MonotonicMs, StrBytes)>,
    pub(super) hold: Option<super::hold::Hold>,
    pub(super) commits: super::commits::Commits,
    pub(super) forks: super::forks::KnownForks,
    pub(super) appends: Appends,
    /// Unused producer ids.
    pub(super) producer_ids: Vec<ProducerId>,
    /// The next check for timed-out transactions.
    pub(super) abort_at: Option<MonotonicMs>,
    /// The next check for expired ids.
    pub(super) expiry_at: Option<MonotonicMs>,
    /// The number of ids left to check, during an expiry round.
    pub(super) expiry_left: Option<usize>,
    /// The time of the current event.
    pub(super) now: Now,
    /// The budget that the state counts against.
    pub(super) memory: Arc<StateMemory>,
    effects: Vec<Effect>,
}

impl TransactionShard {
    /// An empty shard that is loading.
    #[must_use]
    pub fn new(config: TransactionConfig, coordinator_epoch: i32) -> Self {
        Self {
            phase: Phase::Loading,
            config,
            coordinator_epoch,
            transactions: IndexMap::new(),
            ongoing: BTreeSet::new(),
            retries: BTreeSet::new(),
            hold: None,
            commits: Default::default(),
            forks: super::forks::KnownForks::default(),
            appends: Appends::default(),
            producer_ids: Vec::new(),
            abort_at: None,
            expiry_at: None,
            expiry_left: None,
            now: Now::default(),
            memory: StateMemory::new(usize::MAX),
            effects: Vec::new(),
        }
    }

    /// Counts the shard's state against the node's state memory.
    #[must_use]
    pub fn with_memory(mut self, memory: Arc<StateMemory>) -> Self {
        self.memory = memory;
        self
    }

    /// The settings apply from the next event on.
    pub fn set_config(&mut self, config: TransactionConfig) {
        self.config = config;
    }

    /// Sets the maximum size of a batch in the shard's log.
    pub fn set_batch_size_max(&mut self, bytes: usize) {
        self.config.batch_size_max_bytes = bytes;
    }

    /// Sets the level of `transaction.version`.
    pub fn set_version(&mut self, version: TransactionVersion) {
        self.config.version = version;
    }

    /// Whether the shard has no unused producer id for the next request.
    #[must_use]
    pub fn wants_producer_id(&self) -> bool {
        self.producer_ids.is_empty()
    }

    /// Whether any transaction is decided but not complete.
    pub fn is_marking(&self) -> bool {
        self.transactions.values().any(|transaction| transaction.current.state.decision().is_some())
    }

    /// Whether this id's transaction is decided but not complete. Its producer cannot begin the next one before.
    #[must_use]
    pub fn is_ending(&self, id: &str) -> bool {
        self.transaction(id).is_some_and(|transaction| transaction.current.state.decision().is_some())
    }

    /// Supplies an unused producer id.
    pub fn supply(&mut self, id: ProducerId) {
        self.producer_ids.push(id);
    }

    /// The number of transactional ids.
    #[must_use]
    pub fn transactions_count(&self) -> usize {
        self.transactions.len()
    }

    /// The time of the next [`Self::tick`].
    #[must_use]
    pub fn next_deadline(&self) -> Option<MonotonicMs> {
        let retry = self.retries.first().map(|(at, _)| *at);
        [retry, self.abort_at, self.expiry_at, self.hold.as_ref().map(|hold| hold.until)].into_iter().flatten().min()
    }

    /// Runs the timers that are due. Early calls do nothing.
    pub fn tick(&mut self, now: Now) -> Vec<Effect> {
        self.begin(now);
        if self.hold.as_ref().is_some_and(|hold| hold.until <= now.monotonic) {
            self.end_hold();
        }
        self.retry_markers();
        if self.abort_at.is_some_and(|at| at <= now.monotonic) {
            self.abort_timed_out();
            self.correct_start_dates();
        }
        if self.expiry_at.is_some_and(|at| at <= now.monotonic) {
            self.expire();
        }
        self.finish()
    }

    pub(super) fn begin(&mut self, now: Now) {
        self.now = now;
    }

    /// Ends the handling of an event.
    pub(super) fn finish(&mut self) -> Vec<Effect> {
        self.complete_refused();
        std::mem::take(&mut self.effects)
    }

    pub(super) fn reply<K: ReplyKind<Response = Response>>(&mut self, token: ReplyTo<K>, body: K::Body) {
        self.push(token.with(body).into_effect());
    }

    pub(super) fn push(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    pub(super) fn after(&self, delay_ms: i64) -> MonotonicMs {
        self.now.monotonic.plus(delay_ms.max(1))
    }

    pub(super) fn check_serving(&self) -> Result<(), ErrorCode> {
        self.phase.check_serving()
    }

    pub(super) fn transaction(&self, id: &str) -> Option<&Transaction> {
        self.transactions.get(id.as_bytes())
    }

    #[cfg(test)]
    pub(super) fn transaction_mut(&mut self, id: &str) -> Option<&mut Transaction> {
        self.transactions.get_mut(id.as_bytes())
    }

    /// Replaces the durable metadata of an id.
    pub(super) fn set_current(&mut self, id: &StrBytes, next: Metadata) {
        let Some(transaction) = self.transactions.get_mut(id) else { return };
        self.commits.follow(id, &next);
        transaction.without_aborts.note(&transaction.current, &next);
        transaction.current = next;
        transaction.weigh(&self.memory);

        if transaction.current.state == State::Ongoing {
            let timeout_ms = i64::from(transaction.current.timeout_ms);
            let deadline = *transaction.deadline.get_or_insert(self.now.monotonic.plus(timeout_ms));
            self.ongoing.insert((deadline, id.clone()));
        } else if let Some(deadline) = transaction.deadline.take() {
            self.ongoing.remove(&(deadline, id.clone()));
        }
    }
}
