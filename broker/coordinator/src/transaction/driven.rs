//! The [`Shard`] implementation of the transaction coordinator.

use bytes::Bytes;
use thalweg_protocol::TimestampMs;
use thalweg_protocol::records::BatchBuilder;

use super::effect::{Effect, Marking, Response};
use super::shard::TransactionShard;
use super::{AppendToken, ErrorCode, TransactionVersion, record_codec};
use crate::load::LoadError;
use crate::{MonotonicMs, Now, Shard, batch};

impl Shard for TransactionShard {
    type Response = Response;
    type Errand = Marking;

    fn load(&mut self, batch: &[u8]) -> Result<(), LoadError> {
        self.load(batch)
    }

    fn loaded(&mut self, now: Now) -> Vec<Effect> {
        self.loaded(now)
    }

    fn unload(&mut self) -> Vec<Effect> {
        self.unload()
    }

    fn appended(&mut self, token: AppendToken, result: Result<(), ErrorCode>, now: Now) -> Vec<Effect> {
        self.appended(token, result, now)
    }

    /// A tombstone for the empty transactional id, which no producer can have.
    fn barrier(response: &Response, now: TimestampMs) -> Option<Bytes> {
        let records = response.is_final().then(|| record_codec::encode("", None, TransactionVersion::V0))?;
        batch::build(BatchBuilder::new(), [records].into_iter(), usize::MAX, now).ok()
    }

    fn next_deadline(&self) -> Option<MonotonicMs> {
        self.next_deadline()
    }

    fn tick(&mut self, now: Now) -> Vec<Effect> {
        self.tick(now)
    }

    fn set_batch_size_max(&mut self, bytes: usize) {
        self.set_batch_size_max(bytes);
    }
}
