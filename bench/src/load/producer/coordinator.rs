//! A producer's coordinator requests: obtaining its id, and beginning and ending transactions.
//!
//! These calls block. Kafka's producer also sends nothing during them.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use thalweg_client::coordinator::{self, Key};
use thalweg_client::{Connection, check};
use thalweg_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use thalweg_protocol::messages::{
    AddPartitionsToTxnRequest, ApiKey, EndTxnRequest, InitProducerIdRequest, ProducerId, TransactionalId,
};
use thalweg_protocol::{ErrorCode, Request, StrBytes};

use super::backlog::Identity;
use crate::load::shared::Shared;

const TIMEOUT: Duration = Duration::from_secs(30);
/// The time limit for retries of transient errors.
const RETRY_LIMIT: Duration = Duration::from_secs(30);
/// The pause between attempts, as in Kafka's client (`retry.backoff.ms`). It is shorter while a transaction is ending.
const BACKOFF: Duration = Duration::from_millis(100);
const BACKOFF_CONCURRENT: Duration = Duration::from_millis(20);
const TRANSACTION_TIMEOUT_MS: i32 = 60_000;

pub(super) struct Coordinator {
    shared: Arc<Shared>,
    transactional_id: Option<TransactionalId>,
    connection: Option<Connection>,
    /// Produce requests add their partitions, and each transaction has its own epoch (KIP-890).
    v2: bool,
}

impl Coordinator {
    pub(super) fn new(shared: &Arc<Shared>, transactional_id: Option<String>) -> Self {
        let transactional_id = transactional_id.map(|id| TransactionalId(StrBytes::from_string(id)));
        Self { shared: Arc::clone(shared), transactional_id, connection: None, v2: false }
    }

    pub(super) const fn is_v2(&self) -> bool {
        self.v2
    }

    pub(super) fn init(&mut self) -> Result<Identity> {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(self.transactional_id.clone())
            .with_transaction_timeout_ms(TRANSACTION_TIMEOUT_MS)
            .with_producer_id(ProducerId(-1))
            .with_producer_epoch(-1);
        let answer = self.call(&request, ApiKey::InitProducerId, 0..=5, |answer| answer.error_code)?;
        let transactional = self.transactional_id.is_some();
        Ok(Identity { id: answer.producer_id.0, epoch: answer.producer_epoch, transactional })
    }

    /// Needed only without [`is_v2`](Self::is_v2).
    pub(super) fn add_partitions(&mut self, identity: Identity, topics: Vec<AddPartitionsToTxnTopic>) -> Result<()> {
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(self.transactional_id.clone().unwrap_or_default())
            .with_v3_and_below_producer_id(ProducerId(identity.id))
            .with_v3_and_below_producer_epoch(identity.epoch)
            .with_v3_and_below_topics(topics);
        self.call(&request, ApiKey::AddPartitionsToTxn, 0..=3, |answer| {
            let topics = answer.results_by_topic_v3_and_below.iter();
            let codes = topics.flat_map(|topic| &topic.results_by_partition).map(|result| result.partition_error_code);
            codes.into_iter().find(|code| *code != 0 && *code != ErrorCode::OperationNotAttempted.code()).unwrap_or(0)
        })?;
        Ok(())
    }

    /// Ends the transaction. Returns the producer's identity for the next one.
    pub(super) fn end(&mut self, identity: Identity, commit: bool) -> Result<Identity> {
        let request = EndTxnRequest::default()
            .with_transactional_id(self.transactional_id.clone().unwrap_or_default())
            .with_producer_id(ProducerId(identity.id))
            .with_producer_epoch(identity.epoch)
            .with_committed(commit);
        let versions = if self.v2 { 5..=5 } else { 0..=4 };
        let answer = self.call(&request, ApiKey::EndTxn, versions, |answer| answer.error_code)?;
        if self.v2 {
            return Ok(Identity { id: answer.producer_id.0, epoch: answer.producer_epoch, ..identity });
        }
        Ok(identity)
    }

    /// Retries the request until its response is final.
    fn call<Q: Request>(
        &mut self,
        request: &Q,
        api: ApiKey,
        ours: RangeInclusive<i16>,
        code: impl Fn(&Q::Response) -> i16,
    ) -> Result<Q::Response> {
        let began = Instant::now();
        loop {
            let outcome = self.attempt(request, api, ours.clone());
            let lost = outcome.is_err();
            let wait = match outcome {
                Ok(answer) => match ErrorCode::from_code(code(&answer)) {
                    Some(error) if !error.is_error() => return Ok(answer),
                    Some(ErrorCode::ConcurrentTransactions) if began.elapsed() < RETRY_LIMIT => BACKOFF_CONCURRENT,
                    Some(error) if error.is_retriable() && began.elapsed() < RETRY_LIMIT => BACKOFF,
                    _ => {
                        check(&format!("{api:?}"), code(&answer))?;
                        bail!("{api:?} failed");
                    }
                },
                Err(error) if error.is::<NotServed>() || began.elapsed() >= RETRY_LIMIT => return Err(error),
                Err(_) => BACKOFF,
            };
            if self.shared.has_failed() {
                bail!("{api:?} was abandoned: the run has failed");
            }
            if lost || wait == BACKOFF {
                self.connection = None;
            }
            std::thread::sleep(wait);
        }
    }

    fn attempt<Q: Request>(&mut self, request: &Q, api: ApiKey, ours: RangeInclusive<i16>) -> Result<Q::Response> {
        if self.connection.is_none() {
            self.connection = Some(self.find()?);
        }
        let connection = self.connection.as_mut().context("there is no connection")?;
        let version = connection.versions()?.pick(api, ours).context(NotServed)?;
        Ok(connection.call_in(request, version)?)
    }

    /// Connects to the transaction coordinator, or to any broker without transactions.
    fn find(&mut self) -> Result<Connection> {
        let scenario = &self.shared.scenario;
        let mut connection = scenario.access.open(&scenario.bootstrap, TIMEOUT)?;
        let versions = connection.versions()?;
        let Some(id) = &self.transactional_id else { return Ok(connection) };
        versions.pick(ApiKey::FindCoordinator, 1..=6).context(NotServed)?;
        // This check comes first, because FindCoordinator creates a topic, and its error would not name the missing
        // API.
        versions.pick(ApiKey::EndTxn, 0..=5).context(NotServed)?;
        let found = coordinator::find(&mut connection, Key::Transaction(id))?;
        let mut connection = scenario.access.open(&found.address, TIMEOUT)?;
        self.v2 = connection.versions()?.transactions_v2();
        Ok(connection)
    }
}

/// A permanent error: the broker lacks an API.
#[derive(Debug)]
struct NotServed;

impl std::fmt::Display for NotServed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the scenario needs idempotent or transactional producers, which the broker does not support")
    }
}
