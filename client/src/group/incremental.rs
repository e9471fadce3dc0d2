//! The consumer protocol of KIP-848: heartbeats carry the assignment and its acknowledgement.

use std::time::{Duration, Instant};

use thalweg_protocol::messages::ConsumerGroupHeartbeatRequest;
use thalweg_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use thalweg_protocol::uuid_text;

use super::Protocol;
use super::membership::Membership;
use crate::{Result, millis, text};

const EPOCH_JOIN: i32 = 0;
const EPOCH_LEAVE: i32 = -1;
const EPOCH_LEAVE_STATIC: i32 = -2;

impl Membership {
    /// Every heartbeat is a full one, so a lost response needs no special case.
    pub(super) fn heartbeat_incremental(&mut self) -> Result<()> {
        let Protocol::Consumer { assignor } = &self.config.protocol else { return Ok(()) };
        if self.member_id.is_empty() {
            self.member_id = text(&uuid_text(uuid::Uuid::new_v4().as_bytes()));
        }
        let owned = self.by_topic(self.owned.iter().map(|key| (*key, key.1)));
        let owned =
            owned.map(|(topic, indexes)| TopicPartitions::default().with_topic_id(topic.id).with_partitions(indexes));
        let request = self
            .heartbeat_request(self.epoch.unwrap_or(EPOCH_JOIN))
            .with_rebalance_timeout_ms(millis(self.config.poll_interval_max))
            .with_subscribed_topic_names(Some(self.topic_names()))
            .with_server_assignor(assignor.as_deref().map(text))
            .with_topic_partitions(Some(owned.collect()));
        let response = self.coordinator()?.call(&request)?;
        self.check(response.error_code, response.error_message.as_deref())?;
        self.epoch = Some(response.member_epoch);
        self.next_heartbeat =
            Instant::now() + Duration::from_millis(response.heartbeat_interval_ms.unsigned_abs().into());
        if let Some(assignment) = response.assignment {
            let number_of = |id| self.topics.iter().position(|topic| topic.id == id);
            let known =
                assignment.topic_partitions.into_iter().filter_map(|it| Some((number_of(it.topic_id)?, it.partitions)));
            self.assigned =
                known.flat_map(|(topic, indexes)| indexes.into_iter().map(move |index| (topic, index))).collect();
            self.assigned.sort();
        }
        if self.assigned != self.owned {
            self.request_rebalance();
        }
        Ok(())
    }

    pub(super) fn leave_incremental(&mut self) -> Result<()> {
        let epoch = if self.config.instance_id.is_some() { EPOCH_LEAVE_STATIC } else { EPOCH_LEAVE };
        let request = self.heartbeat_request(epoch);
        self.coordinator()?.call(&request).map(drop)
    }

    fn heartbeat_request(&self, epoch: i32) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest::default()
            .with_group_id(self.group_id())
            .with_member_id(self.member_id.clone())
            .with_instance_id(self.instance_id())
            .with_member_epoch(epoch)
    }
}
