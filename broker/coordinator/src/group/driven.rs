//! The group shard's interface to its driver.

use bytes::Bytes;
use thalweg_protocol::{StrBytes, TimestampMs};

use super::effect::{AppendToken, Effect, Errand, Response};
use super::record::{OffsetKey, Record};
use super::shard::GroupShard;
use super::{ErrorCode, batch};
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

    /// A tombstone for an offset of the empty topic name, which no topic can have.
    fn barrier(response: &Response, now: TimestampMs) -> Option<Bytes> {
        let key = || OffsetKey { group: StrBytes::default(), topic: StrBytes::default(), partition: 0 };
        let record = response.is_final().then(|| Record::Offset(key(), None))?;
        batch::build(None, [record].into_iter(), usize::MAX, now).ok()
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
