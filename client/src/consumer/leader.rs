//! A consumer's fetch session with one leader. It does no I/O.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use thalweg_protocol::messages::FetchRequest;
use thalweg_protocol::records::Record;
use thalweg_protocol::{ErrorCode, FetchView, FetchedPartition, Request as _};

use super::cursor::Ends;
use super::lookup::check_partition;
use super::reader::Cursors;
use super::{Config, Origin, PartitionKey, no_offset};
use crate::error::unless_retriable;
use crate::fetch::{FetchLimits, FetchedTopic, Reading, Session, Visit};
use crate::metadata::known;
use crate::{Error, Result, check};

pub(crate) struct Leader<C> {
    /// `None` until the driver has opened it.
    pub(crate) connection: Option<C>,
    config: Config,
    topics: Arc<[FetchedTopic]>,
    session: Session,
    reading: Reading,
    /// The end of the last throttle time (KIP-219).
    next_fetch: Instant,
    has_new_partitions: bool,
}

impl<C> Leader<C> {
    pub(super) fn new(topics: Arc<[FetchedTopic]>, config: &Config) -> Self {
        Self {
            connection: None,
            config: config.clone(),
            session: Session::new(Arc::clone(&topics)),
            topics,
            reading: Reading::new(config.limits.read_committed).with_crc_checks(config.checks_crcs),
            next_fetch: Instant::now(),
            has_new_partitions: false,
        }
    }

    pub(crate) fn has_topic_ids(&self) -> bool {
        self.topics.iter().all(|topic| !topic.id.is_nil())
    }

    pub(super) const fn limits(&self) -> &FetchLimits {
        &self.config.limits
    }

    pub(super) fn throttled_until(&self) -> Option<Instant> {
        Some(self.next_fetch).filter(|until| *until > Instant::now())
    }

    pub(super) fn add(&mut self, (topic, partition): PartitionKey, offset: i64, leader_epoch: Option<i32>) {
        let slot = self.session.add(topic, partition, offset);
        self.session.expect_leader_epoch(slot, leader_epoch);
        self.has_new_partitions = true;
    }

    /// The next request, unless there is nothing to fetch or the client is throttled. Its response must be handled
    /// before there is another.
    pub(crate) fn request(&mut self, version: i16) -> Option<FetchRequest> {
        if self.session.is_empty() || self.throttled_until().is_some() {
            return None;
        }
        let mut limits = self.config.limits;
        if std::mem::take(&mut self.has_new_partitions) {
            // The end of an idle partition is then known at once.
            limits.wait_ms = 0;
        }
        Some(self.session.request(version, &limits))
    }

    pub(super) fn handle(
        &mut self,
        response: &FetchView<'_>,
        cursors: &mut Cursors,
        visit: &mut impl FnMut(Origin<'_>, &Record) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>> {
        let mut flow = ControlFlow::Continue(());
        self.next_fetch = Instant::now() + Duration::from_millis(response.throttle_time_ms.try_into().unwrap_or(0));
        check("fetching", response.error_code)?;
        self.session.answered(response.error_code, response.session_id);
        for partition in response.partitions() {
            let partition = partition.map_err(|error| Error::decode(FetchRequest::KEY, error))?;
            // After a break, records stay unread and are fetched again. A session reports each new end only once.
            let records = if flow.is_break() { &[] } else { partition.records };
            if self.handle_partition(&FetchedPartition { records, ..partition }, cursors, visit)?.is_break() {
                flow = ControlFlow::Break(());
            }
        }
        Ok(flow)
    }

    fn handle_partition(
        &mut self,
        fetched: &FetchedPartition<'_>,
        cursors: &mut Cursors,
        visit: &mut impl FnMut(Origin<'_>, &Record) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>> {
        let slot = self.session.find(fetched.topic, fetched.index).filter(|slot| self.session.is_live(*slot));
        let Some(slot) = slot else { return Ok(ControlFlow::Continue(())) };
        let (topic, partition) = (self.session.topic(slot), fetched.index.0);
        let origin = Origin { topic: self.topics.get(topic).map_or("", |topic| topic.name.as_str()), partition };
        let Some(cursor) = cursors.get_mut(&(topic, partition)) else { return Ok(ControlFlow::Continue(())) };
        let Some(mut position) = cursor.position().filter(|_| fetched.error_code == 0) else {
            self.session.remove(slot);
            cursor.leader = None;
            if fetched.error_code == ErrorCode::OffsetOutOfRange.code() {
                cursor.handle_out_of_range(&self.config).map_err(|_| no_offset(origin))?;
            } else {
                unless_retriable(check_partition(origin, fetched.error_code))?;
            }
            return Ok(ControlFlow::Continue(()));
        };
        let until_ms = self.config.until.unix_ms;
        let last = self.reading.records(fetched, &mut position, |record| {
            if cursor.stops_before(record.offset.0) || until_ms.is_some_and(|until| record.timestamp.0 >= until) {
                return Visit::Leave;
            }
            if visit(origin, record).is_break() { Visit::Last } else { Visit::Next }
        });
        let end = if self.config.limits.read_committed { fetched.last_stable_offset } else { fetched.high_watermark };
        let ends = Ends { readable: known(end.0), high_watermark: known(fetched.high_watermark.0) };
        cursor.handle_fetch(position, ends);
        cursor.confirm_offset();
        if matches!(last, Ok(Visit::Leave)) {
            cursor.stop_at(position.offset);
        }
        if cursor.is_finished() {
            self.session.remove(slot);
        } else {
            self.session.seek(slot, position.offset);
        }
        Ok(if last? == Visit::Last { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    }
}
