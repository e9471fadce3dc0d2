//! Finds the leader and the first offset of each partition that is not being fetched.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Instant;

use thalweg_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use thalweg_protocol::messages::{BrokerId, OffsetForLeaderEpochRequest};

use super::{Leader, Lookups, Notice, Outcome, PartitionKey, Reader};
use crate::error::unless_retriable;
use crate::fetch::Position;
use crate::metadata::known;
use crate::{Brokers, Error, Result, To, check};

/// From version 3 on, a consumer's right to describe the topic suffices.
const EPOCH_END_VERSIONS: RangeInclusive<i16> = 3..=4;

impl<C> Reader<C> {
    pub(crate) async fn route(&mut self, brokers: &mut impl Brokers) -> Result<()> {
        let unrouted = self.cursors.iter().filter(|(_, cursor)| cursor.needs_routing());
        let topics: BTreeSet<usize> = unrouted.map(|((topic, _), _)| *topic).collect();
        if Instant::now() < self.next_routing || topics.is_empty() {
            return Ok(());
        }
        let mut by_leader: BTreeMap<i32, Vec<PartitionKey>> = BTreeMap::new();
        for (number, topic) in self.look_up_topics(brokers, &topics).await? {
            for partition in topic.partitions {
                if let Some(cursor) = self.cursors.get_mut(&(number, partition.index))
                    && let Some(leader) = partition.leader
                    && cursor.needs_routing()
                    && cursor.accept_leader_epoch(partition.leader_epoch)
                {
                    by_leader.entry(leader).or_default().push((number, partition.index));
                }
            }
        }
        for (leader, keys) in by_leader {
            unless_retriable(self.route_to(brokers, leader, keys).await)?;
        }
        self.next_routing = Instant::now() + self.config.retry_backoff;
        Ok(())
    }

    async fn route_to(&mut self, brokers: &mut impl Brokers, id: i32, mut keys: Vec<PartitionKey>) -> Result<()> {
        self.look_up_offsets(brokers, id, &keys).await?;
        let unchecked = self.check_for_truncation(brokers, id, &keys).await?;
        keys.retain(|key| !unchecked.contains(key));
        let leader = self.leaders.entry(id).or_insert_with(|| Leader::new(Arc::clone(&self.topics.all), &self.config));
        for key in keys {
            if let Some(cursor) = self.cursors.get_mut(&key).filter(|cursor| !cursor.is_finished())
                && let Some(position) = cursor.position()
            {
                leader.add(key, position.offset, cursor.leader_epoch);
                cursor.leader = Some(id);
            }
        }
        Ok(())
    }

    async fn look_up_offsets(&mut self, brokers: &mut impl Brokers, leader: i32, keys: &[PartitionKey]) -> Result<()> {
        let wanted: BTreeSet<PartitionKey> = keys.iter().copied().collect();
        let mut lookups = Lookups::new(&self.topics.all, &self.config);
        for (key, cursor) in &mut self.cursors {
            if wanted.contains(key) {
                lookups.add(*key, cursor);
            }
        }

        while !lookups.is_done() {
            for Outcome { key, reset } in lookups.step(brokers, leader).await? {
                if let Some(moved) = unless_retriable(reset)?.flatten() {
                    let partition = self.topics.origin(key).to_string();
                    self.notices.push(Notice::OutOfRange { partition, from: moved.start, to: moved.end });
                }
            }
        }
        Ok(())
    }

    /// Asks a new leader where the epoch of each partition's last record ends, and goes back to there (KIP-320).
    /// Returns the partitions for which it could not tell yet.
    async fn check_for_truncation(
        &mut self,
        brokers: &mut impl Brokers,
        leader: i32,
        keys: &[PartitionKey],
    ) -> Result<BTreeSet<PartitionKey>> {
        let mut asked: BTreeMap<usize, Vec<OffsetForLeaderPartition>> = BTreeMap::new();
        let mut unchecked = BTreeSet::new();
        for (key, cursor) in keys.iter().filter_map(|key| self.cursors.get_key_value(key)) {
            if let Some((last, current)) = cursor.epoch_to_validate().zip(cursor.leader_epoch) {
                let partition = OffsetForLeaderPartition::default().with_partition(key.1);
                asked
                    .entry(key.0)
                    .or_default()
                    .push(partition.with_leader_epoch(last).with_current_leader_epoch(current));
                unchecked.insert(*key);
            }
        }
        if unchecked.is_empty() {
            return Ok(unchecked);
        }
        let topics = asked.into_iter().filter_map(|(number, partitions)| {
            let name = self.topics.all.get(number)?.name.clone();
            Some(OffsetForLeaderTopic::default().with_topic(name).with_partitions(partitions))
        });
        let request =
            OffsetForLeaderEpochRequest::default().with_replica_id(BrokerId(-1)).with_topics(topics.collect());
        let response = match brokers.call_within(To::Node(leader), &request, EPOCH_END_VERSIONS).await {
            Err(Error::Unsupported { .. }) => return Ok(BTreeSet::new()),
            response => response?,
        };
        for (topic, end) in
            response.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |end| (topic, end)))
        {
            let Some(key) = self.topics.number_of(&topic.topic).map(|number| (number, end.partition)) else {
                continue;
            };
            let partition = self.topics.origin(key).to_string();
            if unless_retriable(check(&partition, end.error_code))?.is_some() && unchecked.remove(&key) {
                let to = Position { offset: end.end_offset, epoch: known(end.leader_epoch) };
                let from = self.cursors.get_mut(&key).and_then(|cursor| cursor.handle_epoch_end(to));
                self.notices.extend(from.map(|from| Notice::Truncated { partition, from, to: to.offset }));
            }
        }
        Ok(unchecked)
    }
}
