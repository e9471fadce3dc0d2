//! Builds requests from ready batches.

use anyhow::{Context as _, Result};
use thalweg_client::topic_name;
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use thalweg_protocol::messages::{ApiKey, ProduceRequest, TransactionalId};

use super::Producer;
use super::backlog::Batch;
use crate::client::frame;

/// Kafka's `max.request.size`.
const REQUEST_BYTES_MAX: usize = 1 << 20;
const TIMEOUT_MS: i32 = 30_000;
/// The first version in which topics have ids instead of names (KIP-516).
const TOPIC_IDS: i16 = 13;

impl Producer {
    /// Sends the ready batches, up to each leader's limit on requests in flight.
    pub(super) fn send_ready(&mut self) -> Result<()> {
        for channel in 0..self.channels.len() {
            if let Some(Err(error)) = self.channels.get_mut(channel).map(super::LeaderChannel::renew_session) {
                self.lost(channel, error)?;
            }
            while self.may_send(channel) {
                let batches = self.backlog.gather(channel, REQUEST_BYTES_MAX)?;
                if !batches.is_empty() {
                    self.send(channel, batches)?;
                }
            }
        }
        Ok(())
    }

    fn may_send(&self, channel: usize) -> bool {
        let free = |channel: &super::LeaderChannel| {
            channel.takes_requests() && channel.in_flight() < self.produce.in_flight as usize
        };
        self.backlog.is_ready(channel) && self.channels.get(channel).is_some_and(free)
    }

    fn send(&mut self, channel: usize, mut batches: Vec<Batch>) -> Result<()> {
        // Responses are matched by this order.
        batches.sort_unstable_by_key(|batch| batch.partition);
        if let Some(session) = &mut self.session {
            let (partitions, cluster) = (&self.partitions, &self.cluster);
            session.add(&batches, |index| {
                let (topic, partition) = partitions.get(index)?;
                Some((cluster.topics.get(*topic)?.name.clone(), *partition))
            })?;
        }
        let version = self.produce_version(channel)?;
        let request = self.request(&batches, version);
        self.requests = self.requests.wrapping_add(1);
        let frame = frame(&request, version, self.requests)?;
        let sent_ns = self.shared.now_ns();
        if let Some(channel) = self.channels.get_mut(channel) {
            channel.send(frame, self.requests, sent_ns, batches);
        }
        self.flush(channel)?;
        self.settle_written(channel)
    }

    pub(super) fn produce_version(&self, channel: usize) -> Result<i16> {
        let (least, most) = self.session.as_ref().map_or((3, 13), super::Session::produce_versions);
        // Topics are named if the broker reported no topic id.
        let most = if self.topics_by_id.contains_key(&uuid::Uuid::nil()) { most.min(TOPIC_IDS - 1) } else { most };
        let channel = self.channels.get(channel).context("there is no such connection")?;
        Ok(channel.versions.pick(ApiKey::Produce, least..=most)?)
    }

    fn request(&self, batches: &[Batch], version: i16) -> ProduceRequest {
        let mut topics: Vec<TopicProduceData> = Vec::new();
        let mut last = None;
        for batch in batches {
            let Some((topic, partition)) = self.partitions.get(batch.partition) else { continue };
            if last != Some(topic) {
                last = Some(topic);
                let Some(topic) = self.cluster.topics.get(*topic) else { continue };
                topics.push(match version {
                    TOPIC_IDS.. => TopicProduceData::default().with_topic_id(topic.id),
                    _ => TopicProduceData::default().with_name(topic_name(&topic.name)),
                });
            }
            if let Some(topic) = topics.last_mut() {
                let data = PartitionProduceData::default().with_index(*partition);
                topic.partition_data.push(data.with_records(Some(batch.bytes.clone())));
            }
        }
        let id = self.session.as_ref().and_then(super::Session::transactional_id);
        ProduceRequest::default()
            .with_transactional_id(id.map(|id| TransactionalId(StrBytes::from_string(id))))
            .with_acks(self.produce.acks.code())
            .with_timeout_ms(TIMEOUT_MS)
            .with_topic_data(topics)
    }
}
