//! InitProducerId for a transactional id: assigns the producer id and epoch, and fences earlier producers.

use thalweg_model::state_memory::{Full, Kind};
use thalweg_protocol::{ProducerEpoch, ProducerId};

use super::ErrorCode;
use super::append::{Completion, DecidedBy};
use super::effect::{Effect, NO_EPOCH, Producer, replies};
use super::limits::{ID_LENGTH_MAX, TRANSACTIONS_MAX};
use super::metadata::{Metadata, Transaction, bumped, is_exhausted, size_of_id};
use super::shard::TransactionShard;
use super::state::State;
use crate::codec::own;
use crate::{Now, ReplyTo};

/// The outcome of a valid InitProducerId.
enum Step {
    /// Assign this producer id and epoch.
    Become(Producer),
    /// Abort the ongoing transaction first, and fence its producer.
    Fence,
}

impl TransactionShard {
    /// `expected` is the id and epoch of a producer that recovers from an error (KIP-360).
    pub fn init_producer_id(
        &mut self,
        id: &str,
        timeout_ms: i32,
        expected: Option<Producer>,
        token: ReplyTo<replies::Init>,
        now: Now,
    ) -> Vec<Effect> {
        self.begin(now);
        if let Err(code) = self.try_init(id, timeout_ms, expected, token) {
            self.reply(token, Err(code));
        }
        self.finish()
    }

    fn try_init(
        &mut self,
        id: &str,
        timeout_ms: i32,
        expected: Option<Producer>,
        token: ReplyTo<replies::Init>,
    ) -> Result<(), ErrorCode> {
        if id.is_empty() || id.len() > ID_LENGTH_MAX {
            return Err(ErrorCode::InvalidRequest);
        }
        if timeout_ms <= 0 || timeout_ms > self.config.timeout_ms_max {
            return Err(ErrorCode::InvalidTransactionTimeout);
        }
        self.check_serving()?;
        let id = own(id);
        if !self.transactions.contains_key(&id) {
            if self.transactions.len() >= TRANSACTIONS_MAX {
                return Err(ErrorCode::CoordinatorNotAvailable);
            }
            self.check_memory(size_of_id(&id))?;
            let created = Metadata::new(self.take_producer_id()?, timeout_ms, self.now.date);
            let created = created.checked_against(self.forks.last);
            let mut transaction = Transaction::new(id.clone(), created);
            transaction.weigh(&self.memory);
            self.transactions.insert(id.clone(), transaction);
        }
        match self.step(&id, expected)? {
            Step::Become(producer) => {
                let Some(transaction) = self.transactions.get(&id) else { return Err(ErrorCode::NotCoordinator) };
                let unnamed = Producer { id: transaction.current.producer.id, epoch: NO_EPOCH };
                let previous = expected.unwrap_or(unnamed);
                let next = transaction.current.initialised(producer, previous, timeout_ms, self.now.date);
                self.write(&id, next.checked_against(self.forks.last), Completion::Init(token));
                Ok(())
            }
            Step::Fence => self.fence(&id, DecidedBy::NewProducer(token)),
        }
    }

    fn step(&mut self, id: &str, expected: Option<Producer>) -> Result<Step, ErrorCode> {
        let transaction = self.transaction(id).ok_or(ErrorCode::NotCoordinator)?;
        if transaction.pending.is_some() {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        let current = &transaction.current;
        let is_outdated = self.forks.has_outdated(current);
        if !is_outdated && expected.is_some_and(|expected| !is_known(current, expected)) {
            return Err(ErrorCode::ProducerFenced);
        }
        match current.state {
            State::PrepareCommit | State::PrepareAbort | State::Dead => Err(ErrorCode::ConcurrentTransactions),
            State::Ongoing => Ok(Step::Fence),
            State::Empty | State::CompleteCommit | State::CompleteAbort => {
                let is_current = expected.is_none_or(|expected| expected == current.producer);
                if is_outdated || current.is_epoch_exhausted() && is_current {
                    let id = self.take_producer_id()?;
                    return Ok(Step::Become(Producer { id, epoch: ProducerEpoch(0) }));
                }
                next_epoch(current, expected)
            }
        }
    }

    /// Checks that the state memory has space for `more_bytes`.
    pub(super) fn check_memory(&self, more_bytes: usize) -> Result<(), ErrorCode> {
        self.memory.check(Kind::Transactions, more_bytes).map_err(|Full| ErrorCode::CoordinatorNotAvailable)
    }

    /// Takes an unused producer id. The driver supplies them in advance.
    pub(super) fn take_producer_id(&mut self) -> Result<ProducerId, ErrorCode> {
        self.producer_ids.pop().ok_or(ErrorCode::CoordinatorNotAvailable)
    }
}

/// Whether a producer that sends its id may continue. It may if it has the current id, if no epoch is assigned yet, or
/// if it retries a request that rotated its id.
fn is_known(current: &Metadata, expected: Producer) -> bool {
    current.producer.epoch == NO_EPOCH
        || expected.id == current.producer.id
        || (expected.id == current.previous_id && expected.epoch == current.last_epoch)
}

/// The next epoch of the same id.
fn next_epoch(current: &Metadata, expected: Option<Producer>) -> Result<Step, ErrorCode> {
    let Producer { id, epoch } = current.producer;
    let next = Producer { id, epoch: bumped(epoch) };
    match expected {
        None => Ok(Step::Become(next)),
        Some(expected) if epoch == NO_EPOCH || (expected == current.producer && !is_exhausted(epoch)) => {
            Ok(Step::Become(next))
        }
        // A retry after a lost response. A request from another producer would have cleared `last_epoch`.
        Some(expected) if expected.epoch == current.last_epoch => Ok(Step::Become(current.producer)),
        Some(_) => Err(ErrorCode::ProducerFenced),
    }
}
