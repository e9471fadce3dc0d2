//! Recognises the delayed requests of a producer that keeps its epoch (docs/internals/adr/0074-delayed-batches.md).

use std::time::Instant;

use super::ErrorCode;
use super::effect::Producer;
use super::shard::TransactionShard;

#[derive(Clone, Copy, Debug)]
pub(super) struct Connection {
    producer: Producer,
    opened: Instant,
}

impl TransactionShard {
    /// Notes the connection of a request. Returns false if the producer has used a newer one: it has then given this
    /// request up, and may have begun the next transaction.
    pub fn admit_connection(&mut self, id: &str, producer: Producer, opened: Instant) -> Result<bool, ErrorCode> {
        self.check_serving()?;
        let Some(transaction) = self.transactions.get_mut(id.as_bytes()) else { return Ok(true) };
        if transaction.current.producer != producer {
            return Ok(true);
        }
        if transaction.newest_connection.is_some_and(|newest| newest.producer == producer && opened < newest.opened) {
            return Ok(false);
        }
        transaction.newest_connection = Some(Connection { producer, opened });
        Ok(true)
    }
}
