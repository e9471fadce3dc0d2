//! Handles produce responses: acknowledgements, rejections and retries.

use anyhow::{Context as _, Result, anyhow, bail};
use bytes::Bytes;
use thalweg_client::error_name;
use thalweg_client::frame::decode;
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::ProduceRequest;
use thalweg_protocol::messages::produce_response::TopicProduceResponse;

use super::Producer;
use super::backlog::Batch;
use super::channel::{InFlight, LeaderChannel};

/// The pause before a retry, as in Kafka's client (`retry.backoff.ms`).
const BACKOFF_NS: u64 = 100_000_000;

impl Producer {
    pub(super) fn flush(&mut self, channel: usize) -> Result<()> {
        match self.channels.get_mut(channel).map_or(Ok(()), LeaderChannel::flush) {
            Err(error) => self.lost(channel, error),
            Ok(()) => Ok(()),
        }
    }

    pub(super) fn receive(&mut self, channel: usize) -> Result<()> {
        let received = self.channels.get_mut(channel).map_or(Ok(()), LeaderChannel::receive);
        let now_ns = self.shared.now_ns();
        // Responses that arrived before a close still count.
        while let Some((request, frame)) =
            self.channels.get_mut(channel).map_or(Ok(None), LeaderChannel::next_answer)?
        {
            self.answered(channel, request, frame, now_ns)?;
        }
        match received {
            Err(error) => self.lost(channel, error),
            Ok(()) => Ok(()),
        }
    }

    /// With acks=0, a request is complete once it is written.
    pub(super) fn settle_written(&mut self, channel: usize) -> Result<()> {
        if self.awaits_answers() {
            return Ok(());
        }
        let now_ns = self.shared.now_ns();
        while let Some(request) = self.channels.get_mut(channel).and_then(LeaderChannel::next_written) {
            for batch in request.batches {
                self.backlog.done(&batch);
                self.acknowledged(batch, request.sent_ns, now_ns)?;
            }
        }
        Ok(())
    }

    fn answered(&mut self, channel: usize, request: InFlight, frame: Bytes, now_ns: u64) -> Result<()> {
        let version = self.produce_version(channel)?;
        let peer = self.channels.get(channel).map_or("", LeaderChannel::peer);
        let answer = decode::<ProduceRequest>(frame, version, request.correlation_id)
            .with_context(|| format!("the connection to {peer}"))?;
        // The batches are in partition order. The response may have any order.
        let mut batches: Vec<(usize, Option<Batch>)> =
            request.batches.into_iter().map(|batch| (batch.partition, Some(batch))).collect();
        for topic in &answer.responses {
            let Some(first) = self.first_partition(topic, version) else { continue };
            for partition in &topic.partition_responses {
                let Ok(index) = usize::try_from(partition.index) else { continue };
                let place = batches.binary_search_by_key(&(first + index), |(partition, _)| *partition).ok();
                let batch = place.and_then(|place| batches.get_mut(place)).and_then(|(_, batch)| batch.take());
                if let Some(batch) = batch {
                    self.conclude(batch, partition.error_code, request.sent_ns, now_ns)?;
                }
            }
        }
        for batch in batches.into_iter().filter_map(|(_, batch)| batch) {
            self.finish(&batch, now_ns);
            self.refused(batch, "no answer for the partition", now_ns)?;
        }
        Ok(())
    }

    /// The index of the topic's first partition in the backlog.
    fn first_partition(&self, topic: &TopicProduceResponse, version: i16) -> Option<usize> {
        let index = if version >= 13 {
            self.topics_by_id.get(&topic.topic_id)
        } else {
            self.topics_by_name.get(topic.name.as_str())
        };
        self.firsts.get(*index?).copied()
    }

    fn conclude(&mut self, batch: Batch, code: i16, sent_ns: u64, now_ns: u64) -> Result<()> {
        let error = ErrorCode::from_code(code);
        let idempotent = self.session.is_some();
        if matches!(error, Some(ErrorCode::NotLeaderOrFollower | ErrorCode::UnknownTopicOrPartition)) {
            self.lost_ns.get_or_insert(now_ns);
        }
        match error {
            Some(ErrorCode::None) => {}
            // An earlier attempt was written, but its response was lost.
            Some(ErrorCode::DuplicateSequenceNumber) if idempotent => {}
            Some(error) if idempotent && self.is_retriable(&batch, error) => {
                let partition = batch.partition;
                if self.backlog.failed(batch) {
                    self.retries.push_back((now_ns + BACKOFF_NS, partition));
                }
                return Ok(());
            }
            _ => {
                let name = error_name(code).unwrap_or_default();
                self.finish(&batch, now_ns);
                self.refused(batch, &name, now_ns)?;
                if idempotent {
                    bail!("the broker returned {name}, which is fatal for an idempotent producer");
                }
                return Ok(());
            }
        }
        self.finish(&batch, now_ns);
        self.acknowledged(batch, sent_ns, now_ns)
    }

    /// Whether a retry can help: the error is transient, or follows from an earlier batch's.
    fn is_retriable(&self, batch: &Batch, error: ErrorCode) -> bool {
        let follows = matches!(error, ErrorCode::OutOfOrderSequenceNumber) && self.backlog.has_failed(batch.partition);
        error.is_retriable() || follows
    }

    fn finish(&mut self, batch: &Batch, now_ns: u64) {
        if self.backlog.done(batch) {
            self.retries.push_back((now_ns + BACKOFF_NS, batch.partition));
        }
    }

    fn acknowledged(&mut self, batch: Batch, sent_ns: u64, now_ns: u64) -> Result<()> {
        self.shared.arrivals.acknowledge(batch.records.len() as u64);
        let open_loop = self.records.is_open_loop();
        self.meter.note(|tally| {
            let mut count = |due_ns: u64, records: usize, bytes: u64| {
                tally.at(now_ns, if open_loop { due_ns } else { now_ns })?;
                tally.records(records as u64, bytes);
                tally.latency(0, now_ns.saturating_sub(due_ns), records as u64);
                tally.latency(1, now_ns.saturating_sub(sent_ns), records as u64);
                Ok(())
            };
            match batch.queued_ns {
                Some(due_ns) => count(due_ns, batch.records.len(), batch.value_bytes as u64),
                None => batch.records.iter().try_for_each(|record| count(record.due_ns, 1, record.bytes.into())),
            }
        })?;
        self.release(batch, now_ns);
        Ok(())
    }

    fn release(&mut self, batch: Batch, now_ns: u64) {
        if self.produce.replay && now_ns < self.shared.plan.ends_ns() {
            self.backlog.replay(batch, now_ns);
        }
    }

    fn refused(&mut self, batch: Batch, error: &str, now_ns: u64) -> Result<()> {
        let open_loop = self.records.is_open_loop();
        self.meter.note(|tally| {
            for pending in &batch.records {
                tally.at(now_ns, if open_loop { pending.due_ns } else { now_ns })?;
                tally.refused(error, 1);
            }
            Ok(())
        })?;
        self.release(batch, now_ns);
        Ok(())
    }

    /// Handles a lost connection. An idempotent producer retries its batches in flight. With acks=0, a broker closes
    /// the connection when a leader moves, and those batches count as refused. Any other loss ends the run.
    pub(super) fn lost(&mut self, channel: usize, error: anyhow::Error) -> Result<()> {
        if self.session.is_none() && self.awaits_answers() {
            return Err(error);
        }
        let now_ns = self.shared.now_ns();
        self.lost_ns.get_or_insert(now_ns);
        self.last_loss = Some(anyhow!("{error:#}"));
        for batch in self.channels.get_mut(channel).map(LeaderChannel::give_up).unwrap_or_default() {
            let partition = batch.partition;
            if self.session.is_none() {
                self.finish(&batch, now_ns);
                self.refused(batch, "the broker closed the connection", now_ns)?;
            } else if self.backlog.failed(batch) {
                self.retries.push_back((now_ns + BACKOFF_NS, partition));
            }
        }
        Ok(())
    }
}
