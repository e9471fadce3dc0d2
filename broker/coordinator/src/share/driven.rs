//! The [`Shard`] implementation of the share coordinator.

use thalweg_protocol::{KafkaOffset, TimestampMs};

use super::shard::ShareStateShard;
use super::{AppendToken, Effect, Errand, ErrorCode, Response};
use crate::Shard;
use crate::load::LoadError;

impl Shard for ShareStateShard {
    type Response = Response;
    type Errand = Errand;

    fn load(&mut self, batch: &[u8]) -> Result<(), LoadError> {
        self.load(batch)
    }

    fn loaded(&mut self, now: TimestampMs) -> Vec<Effect> {
        self.loaded();
        self.begin_upkeep(now);
        Vec::new()
    }

    fn unload(&mut self) -> Vec<Effect> {
        self.unload()
    }

    fn appended(&mut self, token: AppendToken, result: Result<(), ErrorCode>, _: TimestampMs) -> Vec<Effect> {
        self.appended(token, result)
    }

    fn placed(&mut self, token: AppendToken, first: KafkaOffset) {
        self.placed(token, first);
    }

    fn next_deadline(&self) -> Option<TimestampMs> {
        self.next_upkeep()
    }

    fn tick(&mut self, now: TimestampMs) -> Vec<Effect> {
        self.keep_up(now)
    }

    fn set_batch_size_max(&mut self, bytes: usize) {
        self.config.batch_size_max_bytes = bytes;
    }
}
