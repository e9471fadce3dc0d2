//! Finds the partitions that committed transactions tie together (ADR 0055).

use std::collections::BTreeSet;

use thalweg_protocol::ProducerId;

use super::effect::TopicPartition;
use super::load::LOG;
use super::record_codec::{self, Record};
use super::state::State;
use crate::LoadError;

/// Calls `each` with the producer and the partitions of every commit that these batches of `__transaction_state` decide.
pub fn each_commit(
    batches: &[u8],
    each: &mut dyn FnMut(ProducerId, &BTreeSet<TopicPartition>),
) -> Result<(), LoadError> {
    LOG.each_record(batches, record_codec::decode, |record| {
        if let Record::Transaction(_, Some(metadata)) = record
            && metadata.state == State::PrepareCommit
        {
            each(metadata.producer.id, &metadata.partitions);
        }
    })
}
