//! The group shard's interface to its driver.

use std::sync::Arc;

use thalweg_model::metadata::ClusterImage;

use super::ErrorCode;
use super::effect::{AppendToken, Effect, Errand, Response};
use super::shard::GroupShard;
use crate::load::LoadError;
use crate::{MonotonicMs, Now, Shard};

impl Shard for GroupShard {
    type Response = Response;
    type Errand = Errand;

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
        !response.is_routine_heartbeat()
    }

    fn notice_forks(&mut self, image: &Arc<ClusterImage>) {
        self.notice_forks(image);
    }

    fn is_catching_up(&self) -> bool {
        self.is_catching_up()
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
