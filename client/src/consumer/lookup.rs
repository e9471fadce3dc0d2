//! Finds the offsets of cursors that start at a partition's beginning, at its end or at a time.

use std::collections::BTreeMap;
use std::ops::Range;

use thalweg_protocol::ErrorCode;

use super::{Config, Cursor, Origin, PartitionKey, no_offset};
use crate::fetch::FetchedTopic;
use crate::offsets::{self, Moment};
use crate::{Brokers, Error, Result, check};

/// The cursors of one leader that still lack their offsets.
pub struct Lookups<'a> {
    topics: &'a [FetchedTopic],
    config: &'a Config,
    pending: BTreeMap<PartitionKey, &'a mut Cursor>,
}

/// One partition's result of a request.
pub struct Outcome {
    pub key: PartitionKey,
    /// From an offset that was out of range to its replacement, which may be lower.
    pub reset: Result<Option<Range<i64>>>,
}

impl<'a> Lookups<'a> {
    pub const fn new(topics: &'a [FetchedTopic], config: &'a Config) -> Self {
        Self { topics, config, pending: BTreeMap::new() }
    }

    pub fn add(&mut self, key: PartitionKey, cursor: &'a mut Cursor) {
        if cursor.position().is_none() {
            self.pending.insert(key, cursor);
        }
    }

    pub fn is_done(&self) -> bool {
        self.pending.is_empty()
    }

    /// Sends one ListOffsets request, for the partitions that need the same lookup as the first. A partition that
    /// fails is not asked for again.
    pub async fn step(&mut self, brokers: &mut impl Brokers, leader: i32) -> Result<Vec<Outcome>> {
        let read_committed = self.config.limits.read_committed;
        let Some(moment) = self.next_moment() else { return Ok(Vec::new()) };
        let mut asked = BTreeMap::new();
        for (key, cursor) in std::mem::take(&mut self.pending) {
            let cursors = if cursor.lookup(read_committed) == Some(moment) { &mut asked } else { &mut self.pending };
            cursors.insert(key, cursor);
        }
        let keys: Vec<PartitionKey> = asked.keys().copied().collect();

        let mut outcomes = Vec::new();
        for (key, found) in offsets::positions_on_leader(brokers, leader, self.topics, &keys, moment).await? {
            let Some(cursor) = asked.remove(&key) else { continue };
            let (topic, partition) = key;
            let origin = Origin { topic: self.topics.get(topic).map_or("", |topic| topic.name.as_str()), partition };
            let reset = match found {
                // Only a search can find nothing.
                Ok(found) if found.offset < 0 && !matches!(moment, Moment::Time { .. }) => continue,
                Ok(found) => cursor.handle_lookup(found, self.config).map_err(|_| no_offset(origin)),
                Err(code) => check_partition(origin, code).map(|()| None),
            };
            if reset.is_ok() {
                self.add(key, cursor);
            }
            outcomes.push(Outcome { key, reset });
        }
        Ok(outcomes)
    }

    fn next_moment(&self) -> Option<Moment> {
        self.pending.values().next()?.lookup(self.config.limits.read_committed)
    }
}

/// CORRUPT_MESSAGE is retriable for producers only: a damaged log stays damaged.
pub(super) fn check_partition(origin: Origin<'_>, code: i16) -> Result<()> {
    if code == ErrorCode::CorruptMessage.code() {
        return Err(Error::CorruptLog { partition: origin.partition });
    }
    check(&origin.to_string(), code)
}
