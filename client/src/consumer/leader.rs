//! A consumer's fetch session with one leader.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use thalweg_protocol::messages::FetchRequest;
use thalweg_protocol::records::Record;
use thalweg_protocol::{ErrorCode, FetchedPartition, Request as _};

use super::{Config, Cursor, Start};
use crate::error::unless_retriable;
use crate::fetch::{FetchedTopic, Fetcher, Reading, Session};
use crate::{Cluster, Error, Result, check};

pub(super) struct Leader {
    fetcher: Fetcher,
    partitions: Partitions,
    timeout: Duration,
    /// The correlation id and deadline of the request in flight.
    in_flight: Option<(i32, Instant)>,
    has_new_partitions: bool,
}

/// The state that a response changes while it borrows the fetcher's buffer.
struct Partitions {
    config: Config,
    session: Session,
    reading: Reading,
}

impl Leader {
    pub(super) fn connect(cluster: &Cluster, id: i32, topic: &FetchedTopic, config: &Config) -> Result<Self> {
        let fetcher = Fetcher::new(cluster.open(cluster.address(id)?)?, !topic.id.is_nil(), &config.limits)?;
        let partitions = Partitions {
            config: config.clone(),
            session: Session::new([topic.clone()].into()),
            reading: Reading::new(config.limits.read_committed).with_crc_checks(config.checks_crcs),
        };
        let timeout = cluster.timeout() + Duration::from_millis(config.limits.wait_ms.unsigned_abs().into());
        Ok(Self { fetcher, partitions, timeout, in_flight: None, has_new_partitions: false })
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

    pub(super) fn add(&mut self, partition: i32, offset: i64) {
        self.partitions.session.add(0, partition, offset);
        self.has_new_partitions = true;
    }

    /// Sends the next request, unless one is in flight.
    pub(super) fn send(&mut self) -> Result<()> {
        if self.is_awaited() || self.partitions.session.is_empty() {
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
        cursors: &mut BTreeMap<i32, Cursor>,
        visit: &mut impl FnMut(i32, &Record) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>> {
        let mut flow = ControlFlow::Continue(());
        let Some(correlation_id) = self.read()? else { return Ok(flow) };
        let response = self.fetcher.view(correlation_id)?;
        check("fetching", response.error_code)?;
        self.partitions.session.answered(response.error_code, response.session_id);
        for partition in response.partitions() {
            let partition = partition.map_err(|error| Error::decode(FetchRequest::KEY, error))?;
            let Some(cursor) = cursors.get_mut(&partition.index.0) else { continue };
            // After a break, records stay unread and are fetched again. A session reports each new end only once.
            let records = if flow.is_break() { &[] } else { partition.records };
            if self.partitions.handle(&FetchedPartition { records, ..partition }, cursor, visit)?.is_break() {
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
        cursor: &mut Cursor,
        visit: &mut impl FnMut(i32, &Record) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>> {
        let index = fetched.index.0;
        let slot = self.session.find(fetched.topic, fetched.index).filter(|slot| self.session.is_live(*slot));
        let Some(slot) = slot else { return Ok(ControlFlow::Continue(())) };
        if fetched.error_code != 0 {
            self.session.remove(slot);
            cursor.leader = None;
            if fetched.error_code == ErrorCode::OffsetOutOfRange.code() {
                *cursor = Cursor::reset(index, self.config.reset)?;
            } else {
                check_partition(index, fetched.error_code)?;
            }
            return Ok(ControlFlow::Continue(()));
        }
        let mut position = self.session.position(slot);
        let flow = self.reading.records(fetched, &mut position, |record| visit(index, record));
        self.session.seek(slot, position);
        cursor.position = Start::Offset(position);
        let end = if self.config.limits.read_committed { fetched.last_stable_offset } else { fetched.high_watermark };
        cursor.end = crate::metadata::known(end.0);
        flow
    }
}

/// CORRUPT_MESSAGE is retriable for producers only: a damaged log stays damaged.
fn check_partition(index: i32, code: i16) -> Result<()> {
    if code == ErrorCode::CorruptMessage.code() {
        return Err(Error::CorruptLog { partition: index });
    }
    unless_retriable(check(&format!("partition {index}"), code)).map(drop)
}
