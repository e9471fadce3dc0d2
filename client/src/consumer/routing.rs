//! Finds the leader and the first offset of each partition that is not being fetched.

use std::collections::btree_map::Entry;
use std::slice;
use std::time::Instant;

use thalweg_protocol::ErrorCode;

use super::{Consumer, Cursor, Leader};
use crate::error::unless_retriable;
use crate::metadata::Topic;
use crate::offsets::list_offsets;
use crate::{Error, Result, check};

impl Consumer {
    pub(super) fn route(&mut self) -> Result<()> {
        if Instant::now() < self.next_routing || self.cursors.values().all(|cursor| cursor.leader.is_some()) {
            return Ok(());
        }
        for (leader, mut partitions) in self.look_up_topic()?.iter().flat_map(Topic::by_leader) {
            partitions.retain(|partition| self.cursors.get(partition).is_some_and(|cursor| cursor.leader.is_none()));
            if !partitions.is_empty() {
                unless_retriable(self.route_to(leader, &partitions))?;
            }
        }
        self.next_routing = Instant::now() + self.config.retry_backoff;
        Ok(())
    }

    /// A broker with stale metadata can lack the topic, so the topic counts as deleted only after the timeout.
    fn look_up_topic(&mut self) -> Result<Option<Topic>> {
        let found = self.cluster.topic(&self.topic.name);
        self.is_disconnected = found.as_ref().is_err_and(|error| error.code().is_none());
        let is_missing = match &found {
            Ok(topic) => !self.topic.id.is_nil() && topic.id != self.topic.id,
            Err(error) => error.code() == Some(ErrorCode::UnknownTopicOrPartition),
        };
        if !is_missing {
            self.topic_missing_since = None;
            return unless_retriable(found);
        }
        if self.topic_missing_since.get_or_insert_with(Instant::now).elapsed() < self.cluster.timeout() {
            return Ok(None);
        }
        Err(Error::TopicDeleted { topic: self.topic.name.to_string() })
    }

    fn route_to(&mut self, id: i32, partitions: &[i32]) -> Result<()> {
        for _ in 0..Cursor::LOOKUPS_MAX {
            self.look_up_offsets(id, partitions)?;
        }
        let leader = match self.leaders.entry(id) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(Leader::connect(&self.cluster, id, &self.topic, &self.config)?),
        };
        for partition in partitions {
            if let Some(cursor) = self.cursors.get_mut(partition)
                && let Some(offset) = cursor.offset()
            {
                leader.add(*partition, offset);
                cursor.leader = Some(id);
            }
        }
        Ok(())
    }

    /// Sends one ListOffsets request, for the partitions that need the same lookup as the first.
    fn look_up_offsets(&mut self, leader: i32, partitions: &[i32]) -> Result<()> {
        let lookup = |partition: &i32| self.cursors.get(partition)?.lookup(self.config.limits.read_committed);
        let Some(moment) = partitions.iter().find_map(lookup) else { return Ok(()) };
        let wanted: Vec<_> =
            partitions.iter().filter(|index| lookup(index) == Some(moment)).map(|index| (0, *index)).collect();
        for ((_, partition), found) in
            list_offsets(self.cluster.node(leader)?, slice::from_ref(&self.topic), &wanted, moment)?
        {
            match (self.cursors.get_mut(&partition), found) {
                (Some(cursor), Ok(offset)) => cursor.handle_lookup(offset),
                (_, Err(code)) => drop(unless_retriable(check(&format!("partition {partition}"), code))?),
                (None, Ok(_)) => {}
            }
        }
        Ok(())
    }
}
