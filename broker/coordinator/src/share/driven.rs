//! The [`Shard`] implementation of the share coordinator.

use std::sync::Arc;

use thalweg_model::metadata::ClusterImage;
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
        self.follow_forks(now);
        self.finish()
    }

    fn unload(&mut self) -> Vec<Effect> {
        self.unload()
    }

    fn appended(&mut self, token: AppendToken, result: Result<(), ErrorCode>, now: Now) -> Vec<Effect> {
        let mut effects = self.appended(token, result);
        self.follow_forks(now);
        effects.extend(self.finish());
        effects
    }

    fn placed(&mut self, token: AppendToken, first: KafkaOffset) {
        self.placed(token, first);
    }

    fn notice_forks(&mut self, image: &Arc<ClusterImage>) {
        self.set_image(image);
    }

    fn is_catching_up(&self) -> bool {
        self.is_catching_up()
    }

    fn next_deadline(&self) -> Option<MonotonicMs> {
        self.next_upkeep().into_iter().chain(self.next_fork_step()).min()
    }

    fn tick(&mut self, now: Now) -> Vec<Effect> {
        self.follow_forks(now);
        let mut effects = self.finish();
        effects.extend(self.keep_up(now));
        effects
    }

    fn set_batch_size_max(&mut self, bytes: usize) {
        self.config.batch_size_max_bytes = bytes;
    }
}
