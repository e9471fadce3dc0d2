//! The group coordinator's part in the cuts and the failbacks of links (ADR 0061).

use std::collections::BTreeSet;

use thalweg_protocol::StrBytes;
use thalweg_protocol::lean::LeanCollect as _;
use thalweg_protocol::records::BatchView;

use super::classic::Group;
use super::effect::Effect;
use super::load::LOG;
use super::record::Record;
use super::record_codec;
use super::shard::GroupShard;
use super::timers::{GroupTimer, TimerKey};
use crate::{LoadError, Now};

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
    /// In the groups that read these topics, removes the members that have been silent since the shard was loaded.
    pub fn end_restored_sessions(&mut self, topics: &[String], now: Now) -> Vec<Effect> {
        let readers = self.groups.values().filter(|group| group.has_readers_of(topics));
        let readers: BTreeSet<&StrBytes> = readers.map(|group| &group.id).lean_collect();

        let is_ended = |key: &&TimerKey| matches!(key.timer, GroupTimer::Session(_)) && readers.contains(&key.group);
        let ended: Vec<TimerKey> = self.cx.timers.restored().filter(is_ended).cloned().collect();
        for key in ended {
            self.cx.timers.schedule(key, now.monotonic);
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
