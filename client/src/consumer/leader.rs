//! A consumer's fetch session with one leader.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use thalweg_protocol::messages::FetchRequest;
use thalweg_protocol::records::Record;
use thalweg_protocol::{ErrorCode, FetchedPartition, Request as _};

use super::{Config, Cursor, Origin, Place, no_offset};
use crate::error::unless_retriable;
use crate::fetch::{FetchedTopic, Fetcher, Reading, Session, Visit};
use crate::metadata::known;
use crate::{Cluster, Error, Result, check};

pub(super) struct Leader {
    fetcher: Fetcher,
    partitions: Partitions,
    timeout: Duration,
    /// The correlation id and deadline of the request in flight.
    in_flight: Option<(i32, Instant)>,
    /// The end of the last throttle time (KIP-219).
    next_fetch: Instant,
    has_new_partitions: bool,
}

/// The state that a response changes while it borrows the fetcher's buffer.
struct Partitions {
    config: Config,
    topics: Arc<[FetchedTopic]>,
    session: Session,
    reading: Reading,
}

impl Leader {
    pub(super) fn connect(cluster: &Cluster, id: i32, topics: Arc<[FetchedTopic]>, config: &Config) -> Result<Self> {
        let has_ids = topics.iter().all(|topic| !topic.id.is_nil());
        let fetcher = Fetcher::new(cluster.open(cluster.address(id)?)?, has_ids, &config.limits)?;
        let partitions = Partitions {
            config: config.clone(),
            session: Session::new(Arc::clone(&topics)),
            topics,
            reading: Reading::new(config.limits.read_committed).with_crc_checks(config.checks_crcs),
        };
        let timeout = cluster.timeout() + Duration::from_millis(config.limits.wait_ms.unsigned_abs().into());
        Ok(Self {
            fetcher,
            partitions,
            timeout,
            in_flight: None,
            next_fetch: Instant::now(),
            has_new_partitions: false,
        })
    }

    pub(super) const fn fetcher(&self) -> &Fetcher {
        &self.fetcher
    }

    pub(super) const fn is_awaited(&self) -> bool {
        self.in_flight.is_some()
    }

    pub(super) fn is_overdue(&self) -> bool {
        self.in_flight.is_some_and(|(_, deadline)| deadline <= Instant::now())
    }

    pub(super) fn add(&mut self, (topic, partition): Place, offset: i64, leader_epoch: Option<i32>) {
        let slot = self.partitions.session.add(topic, partition, offset);
        self.partitions.session.expect_leader_epoch(slot, leader_epoch);
        self.has_new_partitions = true;
    }

    /// Sends the next request, unless one is in flight or the client is throttled.
    pub(super) fn send(&mut self) -> Result<()> {
        if self.is_awaited() || self.partitions.session.is_empty() || Instant::now() < self.next_fetch {
            return Ok(());
        }
        let mut limits = self.partitions.config.limits;
        if std::mem::take(&mut self.has_new_partitions) {
            // The end of an idle partition is then known at once.
            limits.wait_ms = 0;
        }
        let request = self.partitions.session.request(self.fetcher.version(), &limits);
        self.in_flight = Some((self.fetcher.send(&request)?, Instant::now() + self.timeout));
        Ok(())
    }

    /// Reads the available bytes, and handles the response if it is complete.
    pub(super) fn receive(
        &mut self,
        cursors: &mut BTreeMap<Place, Cursor>,
        visit: &mut impl FnMut(Origin<'_>, &Record) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>> {
        let mut flow = ControlFlow::Continue(());
        let Some(correlation_id) = self.read()? else { return Ok(flow) };
        let response = self.fetcher.view(correlation_id)?;
        self.next_fetch = Instant::now() + Duration::from_millis(response.throttle_time_ms.try_into().unwrap_or(0));
        check("fetching", response.error_code)?;
        self.partitions.session.answered(response.error_code, response.session_id);
        for partition in response.partitions() {
            let partition = partition.map_err(|error| Error::decode(FetchRequest::KEY, error))?;
            // After a break, records stay unread and are fetched again. A session reports each new end only once.
            let records = if flow.is_break() { &[] } else { partition.records };
            if self.partitions.handle(&FetchedPartition { records, ..partition }, cursors, visit)?.is_break() {
                flow = ControlFlow::Break(());
            }
        }
        self.fetcher.clear();
        Ok(flow)
    }

    /// Returns the correlation id once the response is complete. Arriving bytes extend the deadline.
    fn read(&mut self) -> Result<Option<i32>> {
        let Some((correlation_id, _)) = self.in_flight else { return Ok(None) };
        let before = self.fetcher.received_bytes();
        if self.fetcher.receive(|| true)? {
            self.in_flight = None;
            return Ok(Some(correlation_id));
        }
        if self.fetcher.received_bytes() > before {
            self.in_flight = Some((correlation_id, Instant::now() + self.timeout));
        }
        if self.is_overdue() { Err(self.fetcher.no_response(ErrorKind::TimedOut.into())) } else { Ok(None) }
    }
}

impl Partitions {
    fn handle(
        &mut self,
        fetched: &FetchedPartition<'_>,
        cursors: &mut BTreeMap<Place, Cursor>,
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
                check_partition(partition, fetched.error_code)?;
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
        cursor.handle_fetch(position, known(end.0));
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

/// CORRUPT_MESSAGE is retriable for producers only: a damaged log stays damaged.
pub(super) fn check_partition(index: i32, code: i16) -> Result<()> {
    if code == ErrorCode::CorruptMessage.code() {
        return Err(Error::CorruptLog { partition: index });
    }
    unless_retriable(check(&format!("partition {index}"), code)).map(drop)
}
