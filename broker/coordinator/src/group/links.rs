//! The group coordinator's part in the cuts and the failbacks of links (ADR 0061).

use std::collections::BTreeSet;

use thalweg_protocol::StrBytes;
use thalweg_protocol::records::BatchView;

use super::classic::Group;
use super::effect::Effect;
use super::load::LOG;
use super::record::Record;
use super::record_codec;
use super::shard::GroupShard;
use super::timers::{GroupTimer, TimerKey};
use crate::{LoadError, Now};

/// Above the default of `group.consumer.max.heartbeat.interval.ms`. A live member that misses it joins again.
pub const ROLL_CALL_MS: i64 = 20_000;

/// Calls `each` with the group of every offset in a transactional batch of `__consumer_offsets`.
pub fn each_staged(batch: &BatchView<'_>, each: &mut dyn FnMut(&str)) -> Result<(), LoadError> {
    if !batch.header.attributes.is_transactional() {
        return Ok(());
    }
    LOG.each_record(batch.bytes, record_codec::decode, |record| {
        if let Record::Offset(key, _) = record {
            each(&key.group);
        }
    })
}

impl GroupShard {
    /// In the groups that read these topics, removes the members that have been silent since the shard was loaded. The
    /// others stay only if they send a heartbeat within [`ROLL_CALL_MS`].
    pub fn call_roll(&mut self, topics: &[String], now: Now) -> Vec<Effect> {
        let readers = self.groups.values().filter(|group| group.has_readers_of(topics));
        let readers: BTreeSet<&StrBytes> = readers.map(|group| &group.id).collect();

        let is_called = |key: &&TimerKey| matches!(key.timer, GroupTimer::Session(_)) && readers.contains(&key.group);
        let timers = &mut self.cx.timers;
        let ended: Vec<TimerKey> = timers.restored().filter(is_called).cloned().collect();
        for key in ended {
            timers.schedule(key, now.monotonic);
        }

        let deadline = now.monotonic.plus(ROLL_CALL_MS);
        let shortened: Vec<TimerKey> = timers.due_after(deadline).filter(is_called).cloned().collect();
        for key in shortened {
            timers.schedule(key, deadline);
        }
        self.tick(now)
    }
}

impl Group {
    fn has_readers_of(&self, topics: &[String]) -> bool {
        let is_read = |topic: &String| self.is_subscribed_to(topic) || self.offsets.contains_key(topic.as_bytes());
        !self.has_no_members() && topics.iter().any(is_read)
    }
}
