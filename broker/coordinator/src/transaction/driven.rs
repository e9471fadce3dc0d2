//! The [`Shard`] implementation of the transaction coordinator.

use super::effect::{Effect, Marking, Response};
use super::shard::TransactionShard;
use super::{AppendToken, ErrorCode};
use crate::load::LoadError;
use crate::{MonotonicMs, Now, Shard};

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

    fn needs_proof(response: &Response) -> bool {
        !response.asks_to_wait()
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
