//! The blocking consumer, with fixed partitions or as a member of a group. It waits for all leaders on the caller's
//! thread.

use std::io::ErrorKind;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use thalweg_protocol::records::Record;

use super::reader::Cursors;
use super::{Config, Cursor, Leader, LeaderSession, Notice, Origin, Reader, Selection, Start, no_offset};
use crate::fetch::{Fetcher, Position};
use crate::group::{self, Change, Member};
use crate::{Cluster, Result, block_on};

pub struct Consumer {
    cluster: Cluster,
    reader: Reader<Link>,
    member: Option<Member>,
    /// The cursors of partitions that were released in a rebalance.
    released: Cursors,
    /// The time of the group's current assignment.
    assigned_at: Option<Instant>,
}

/// The connection to a leader.
struct Link {
    fetcher: Fetcher,
    timeout: Duration,
    /// The correlation id and deadline of the request in flight.
    in_flight: Option<(i32, Instant)>,
}

impl Consumer {
    /// Reads the partitions without a group.
    pub fn assign(cluster: Cluster, selection: Selection, config: Config, start: Start) -> Self {
        let reader = Reader::new(selection, config, Some(start));
        Self { cluster, reader, member: None, released: Cursors::new(), assigned_at: None }
    }

    /// Reads the partitions that the group assigns, from its committed offsets.
    pub fn subscribe(cluster: Cluster, selection: Selection, config: Config, group: group::Config) -> Self {
        let reader = Reader::new(selection, config, None);
        let member = Some(Member::start(cluster.fork(), Arc::clone(&reader.topics.all), group));
        Self { cluster, reader, member, released: Cursors::new(), assigned_at: None }
    }

    /// Waits up to `wait` for records, and passes each to `visit` with its partition. If `visit` breaks, the next call
    /// continues after that record. Connecting and rebalancing can take longer than `wait`.
    ///
    /// Only permanent errors are returned. Later calls retry after all others.
    pub fn poll(
        &mut self,
        wait: Duration,
        mut visit: impl FnMut(Origin<'_>, &Record) -> ControlFlow<()>,
    ) -> Result<()> {
        if block_on(self.reader.discover(&mut self.cluster))? {
            self.member.iter().for_each(|member| member.set_topics(Arc::clone(&self.reader.topics.all)));
        }
        self.follow_group()?;
        block_on(self.reader.route(&mut self.cluster))?;
        for id in self.reader.leaders.keys().copied().collect::<Vec<_>>() {
            self.reader.with_leader(id, |leader_session| send(&self.cluster, id, leader_session.leader))?;
        }
        for id in self.await_responses(wait) {
            if self
                .reader
                .with_leader(id, |leader_session| receive(leader_session, &mut visit))?
                .is_some_and(|flow| flow.is_break())
            {
                break;
            }
        }
        self.reader.note_ends();
        Ok(())
    }

    /// Whether every partition has reached [`Config::until`]. A member without partitions waits for the cluster's
    /// timeout first, because the other members may have yet to release them.
    pub fn is_finished(&self) -> bool {
        let gets_none = self.assigned_at.is_some_and(|at| at.elapsed() >= self.cluster.timeout());
        self.reader.is_finished() && (!self.reader.cursors.is_empty() || self.member.is_none() || gets_none)
    }

    pub fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.reader.notices)
    }

    /// Whether the consumer has partitions and has read each to its last reported end.
    pub fn is_at_end(&self) -> bool {
        self.reader.is_at_end()
    }

    /// A partition that an open transaction keeps from [`Config::until`], with that transaction's first offset.
    pub fn awaited_transaction(&self) -> Option<(Origin<'_>, i64)> {
        self.reader.awaited_transaction()
    }

    /// Whether the latest metadata request reached no broker.
    pub const fn is_disconnected(&self) -> bool {
        self.reader.is_disconnected
    }

    /// Marks all records that were polled, and the hidden ones after them, for the group's next commit.
    pub fn mark_processed(&mut self) {
        if let Some(member) = &self.member {
            let cursors = self.reader.cursors.iter_mut();
            member.store(cursors.filter_map(|(key, cursor)| Some((*key, cursor.take_progress()?))));
        }
    }

    /// Like [`Self::mark_processed`], for one partition's records up to and including `offset`.
    pub fn mark_processed_up_to(&mut self, Origin { topic, partition }: Origin<'_>, offset: i64) {
        if let Some((member, topic)) = self.member.as_ref().zip(self.reader.topics.number_of(topic)) {
            member.store([((topic, partition), Position { offset: offset.saturating_add(1), epoch: None })]);
        }
    }

    /// Commits the processed records and leaves the group.
    pub fn close(self) -> Result<()> {
        self.member.map_or(Ok(()), Member::close)
    }

    fn follow_group(&mut self) -> Result<()> {
        let Some(change) = self.member.as_ref().map(Member::poll).transpose()?.flatten() else { return Ok(()) };
        let reader = &mut self.reader;
        reader.leaders.clear();
        self.released.append(&mut reader.cursors);
        self.assigned_at = None;
        let Change::Assigned(assignment) = change else { return Ok(()) };
        self.assigned_at = Some(Instant::now());
        for (key, committed) in assignment {
            let cursor = Cursor::assigned(committed, self.released.remove(&key), &reader.config);
            reader.cursors.insert(key, cursor.map_err(|_| no_offset(reader.topics.origin(key)))?);
        }
        Ok(())
    }

    /// The leaders whose response is arriving or overdue.
    fn await_responses(&self, wait: Duration) -> Vec<i32> {
        let links = self.reader.leaders.iter().filter_map(|(id, leader)| Some((*id, leader.connection.as_ref()?)));
        let awaited: Vec<_> = links.filter(|(_, link)| link.in_flight.is_some()).collect();
        let mut sockets: Vec<_> = awaited.iter().map(|(_, link)| PollFd::new(&link.fetcher, PollFlags::IN)).collect();
        // An interrupted poll reports no socket, and the caller polls again.
        let _ = poll(&mut sockets, Timespec::try_from(wait).ok().as_ref());
        let polled = awaited.iter().zip(&sockets);
        polled
            .filter(|((_, link), socket)| !socket.revents().is_empty() || link.is_overdue())
            .map(|((id, _), _)| *id)
            .collect()
    }
}

/// Connects if necessary, and sends the next request unless one is in flight.
fn send(cluster: &Cluster, id: i32, leader: &mut Leader<Link>) -> Result<()> {
    let mut link = leader.connection.take().map_or_else(|| Link::open(cluster, id, leader), Ok)?;
    if link.in_flight.is_none()
        && let Some(request) = leader.request(link.fetcher.version())
    {
        link.in_flight = Some((link.fetcher.send(&request)?, Instant::now() + link.timeout));
    }
    leader.connection = Some(link);
    Ok(())
}

/// Reads the available bytes, and handles the response if it is complete.
fn receive(
    mut leader_session: LeaderSession<'_, Link>,
    visit: &mut impl FnMut(Origin<'_>, &Record) -> ControlFlow<()>,
) -> Result<ControlFlow<()>> {
    let mut flow = ControlFlow::Continue(());
    let Some(mut link) = leader_session.leader.connection.take() else { return Ok(flow) };
    if let Some(correlation_id) = link.read()? {
        flow = leader_session.handle(&link.fetcher.view(correlation_id)?, visit)?;
        link.fetcher.clear();
    }
    leader_session.leader.connection = Some(link);
    Ok(flow)
}

impl Link {
    fn open(cluster: &Cluster, id: i32, leader: &Leader<Self>) -> Result<Self> {
        let fetcher = Fetcher::new(cluster.open(cluster.address(id)?)?, leader.has_topic_ids(), leader.limits())?;
        let timeout = cluster.timeout() + Duration::from_millis(leader.limits().wait_ms.unsigned_abs().into());
        Ok(Self { fetcher, timeout, in_flight: None })
    }

    fn is_overdue(&self) -> bool {
        self.in_flight.is_some_and(|(_, deadline)| deadline <= Instant::now())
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
