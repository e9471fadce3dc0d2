//! A consumer for one topic, with fixed partitions or as a member of a group.
//!
//! It keeps one Fetch request in flight per leader and waits for all leaders on the caller's thread. Its memory is one
//! response per leader and one decompressed batch.

mod cursor;
mod leader;
mod routing;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use thalweg_protocol::records::Record;

use self::cursor::Cursor;
use self::leader::Leader;
use crate::fetch::{FetchLimits, FetchedTopic};
use crate::group::{self, Member};
use crate::metadata::Topic;
use crate::{Cluster, Result};

/// A position in a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Start {
    Beginning,
    End,
    Offset(i64),
    /// This many offsets before the end, or the beginning of a shorter partition.
    Tail(i64),
    /// The first record at or after this time, in milliseconds since 1970, or else the end.
    Time(i64),
}

#[derive(Clone, Debug)]
pub struct Config {
    pub limits: FetchLimits,
    pub checks_crcs: bool,
    /// The position for a partition whose offset is out of range or was never committed. `None` makes both an error.
    pub reset: Option<Start>,
    pub retry_backoff: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            limits: FetchLimits {
                wait_ms: 500,
                min_bytes: 1,
                max_bytes: 50 << 20,
                partition_max_bytes: 1 << 20,
                read_committed: true,
            },
            checks_crcs: true,
            reset: None,
            retry_backoff: Duration::from_millis(100),
        }
    }
}

pub struct Consumer {
    cluster: Cluster,
    topic: FetchedTopic,
    config: Config,
    member: Option<Member>,
    /// By partition index.
    cursors: BTreeMap<i32, Cursor>,
    /// The positions of partitions released in a rebalance. Without a committed offset, a second reset to the end would
    /// skip the records written meanwhile.
    released: BTreeMap<i32, i64>,
    /// By broker id.
    leaders: BTreeMap<i32, Leader>,
    next_routing: Instant,
    topic_missing_since: Option<Instant>,
    is_disconnected: bool,
}

impl Consumer {
    /// Reads these partitions, without a group.
    pub fn assign(cluster: Cluster, topic: &Topic, config: Config, partitions: &[i32], start: Start) -> Self {
        Self {
            cluster,
            topic: topic.into(),
            config,
            member: None,
            cursors: partitions.iter().map(|partition| (*partition, Cursor::new(start))).collect(),
            released: BTreeMap::new(),
            leaders: BTreeMap::new(),
            next_routing: Instant::now(),
            topic_missing_since: None,
            is_disconnected: false,
        }
    }

    /// Reads the partitions that the group assigns, from its committed offsets.
    pub fn subscribe(cluster: Cluster, topic: &Topic, config: Config, group: group::Config) -> Self {
        let member = Some(Member::start(cluster.fork(), topic, group));
        Self { member, ..Self::assign(cluster, topic, config, &[], Start::Beginning) }
    }

    /// Waits up to `wait` for records, and passes each to `visit` with its partition. If `visit` breaks, the next call
    /// continues after that record. Connecting and rebalancing can take longer than `wait`.
    ///
    /// Only permanent errors are returned. Later calls retry after all others.
    pub fn poll(&mut self, wait: Duration, mut visit: impl FnMut(i32, &Record) -> ControlFlow<()>) -> Result<()> {
        self.follow_group()?;
        self.route()?;
        for id in self.leaders.keys().copied().collect::<Vec<_>>() {
            self.with_leader(id, |leader, _| leader.send())?;
        }
        for id in self.await_responses(wait) {
            let flow = self.with_leader(id, |leader, cursors| leader.receive(cursors, &mut visit))?;
            if flow.is_some_and(|flow| flow.is_break()) {
                break;
            }
        }
        Ok(())
    }

    /// Whether the consumer has partitions and has read each to its last reported end.
    pub fn is_at_end(&self) -> bool {
        !self.cursors.is_empty() && self.cursors.values().all(Cursor::is_at_end)
    }

    /// Whether the latest metadata request reached no broker.
    pub const fn is_disconnected(&self) -> bool {
        self.is_disconnected
    }

    /// Marks a partition's records up to and including `offset` for the group's next commit.
    pub fn mark_processed(&mut self, partition: i32, offset: i64) {
        if let Some(member) = &self.member {
            member.store(partition, offset.saturating_add(1));
        }
    }

    /// Commits the processed records and leaves the group.
    pub fn close(self) -> Result<()> {
        self.member.map_or(Ok(()), Member::close)
    }

    fn follow_group(&mut self) -> Result<()> {
        let Some(assignment) = self.member.as_ref().map(Member::poll).transpose()?.flatten() else { return Ok(()) };
        self.leaders.clear();
        let cursors = std::mem::take(&mut self.cursors).into_iter();
        self.released.extend(cursors.filter_map(|(partition, cursor)| Some((partition, cursor.offset()?))));
        for (partition, committed) in assignment {
            let cursor = match committed.or(self.released.remove(&partition)) {
                Some(offset) => Cursor::new(Start::Offset(offset)),
                None => Cursor::reset(partition, self.config.reset)?,
            };
            self.cursors.insert(partition, cursor);
        }
        Ok(())
    }

    /// Runs an operation on a leader. After an error, its connection is dropped and its partitions are routed again.
    fn with_leader<T>(
        &mut self,
        id: i32,
        operation: impl FnOnce(&mut Leader, &mut BTreeMap<i32, Cursor>) -> Result<T>,
    ) -> Result<Option<T>> {
        let Some(leader) = self.leaders.get_mut(&id) else { return Ok(None) };
        operation(leader, &mut self.cursors).map(Some).or_else(|error| {
            self.leaders.remove(&id);
            for cursor in self.cursors.values_mut() {
                cursor.leader.take_if(|leader| *leader == id);
            }
            if error.is_retriable() { Ok(None) } else { Err(error) }
        })
    }

    /// The leaders whose response is arriving or overdue.
    fn await_responses(&self, wait: Duration) -> Vec<i32> {
        let awaited: Vec<_> = self.leaders.iter().filter(|(_, leader)| leader.is_awaited()).collect();
        let mut sockets: Vec<_> =
            awaited.iter().map(|(_, leader)| PollFd::new(leader.fetcher(), PollFlags::IN)).collect();
        // An interrupted poll reports no socket, and the caller polls again.
        let _ = poll(&mut sockets, Timespec::try_from(wait).ok().as_ref());
        let polled = awaited.iter().zip(&sockets);
        polled
            .filter(|((_, leader), socket)| !socket.revents().is_empty() || leader.is_overdue())
            .map(|((id, _), _)| **id)
            .collect()
    }
}
