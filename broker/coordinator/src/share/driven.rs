//! The [`Shard`] implementation of the share coordinator.

use thalweg_protocol::KafkaOffset;

use super::shard::ShareStateShard;
use super::{AppendToken, Effect, Errand, ErrorCode, Response};
use crate::load::LoadError;
use crate::{MonotonicMs, Now, Shard};

impl Shard for ShareStateShard {
    type Response = Response;
    type Errand = Errand;

    fn load(&mut self, batch: &[u8]) -> Result<(), LoadError> {
        self.load(batch)
    }

    fn loaded(&mut self, now: Now) -> Vec<Effect> {
        self.loaded();
        self.begin_upkeep(now.monotonic);
        Vec::new()
    }

    fn unload(&mut self) -> Vec<Effect> {
        self.unload()
    }

    fn appended(&mut self, token: AppendToken, result: Result<(), ErrorCode>, _: Now) -> Vec<Effect> {
        self.appended(token, result)
    }

    fn placed(&mut self, token: AppendToken, first: KafkaOffset) {
        self.placed(token, first);
    }

    fn next_deadline(&self) -> Option<MonotonicMs> {
        self.next_upkeep()
    }

    fn tick(&mut self, now: Now) -> Vec<Effect> {
        self.keep_up(now)
    }

    fn set_batch_size_max(&mut self, bytes: usize) {
        self.config.batch_size_max_bytes = bytes;
    }
}
