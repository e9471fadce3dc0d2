//! A consumer, with fixed partitions or as a member of a group.
//!
//! It keeps one Fetch request in flight per leader and waits for all leaders on the caller's thread. Its memory is one
//! response per leader and one decompressed batch.

mod cursor;
mod leader;
mod routing;
mod topics;

use std::collections::BTreeMap;
use std::fmt;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use thalweg_protocol::records::Record;

use self::cursor::Cursor;
use self::leader::Leader;
use self::topics::Topics;
use crate::fetch::{FetchLimits, Position};
use crate::group::{self, Change, Member};
use crate::metadata::Topic;
use crate::{Cluster, Error, Result, wall_clock};

/// A partition: its topic's number, and its index.
pub(crate) type Place = (usize, i32);

/// Selects topics.
pub type Pattern = Arc<dyn Fn(&Topic) -> bool + Send + Sync>;

/// The partitions that a consumer reads.
#[derive(Default)]
pub struct Selection {
    pub topics: Vec<Topic>,
    /// The indexes to read in each topic, outside a group. Empty for all.
    pub partitions: Vec<i32>,
    /// Selects further topics when they are created.
    pub pattern: Option<Pattern>,
}

impl From<Topic> for Selection {
    fn from(topic: Topic) -> Self {
        Self { topics: vec![topic], ..Self::default() }
    }
}

/// The partition of a record.
#[derive(Clone, Copy, Debug)]
pub struct Origin<'a> {
    pub topic: &'a str,
    pub partition: i32,
}

impl fmt::Display for Origin<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// A gap or a repetition in the records, after which the consumer continues.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Notice {
    #[error("{partition} has no offset {from} any more; continuing at {to}")]
    OutOfRange { partition: String, from: i64, to: i64 },
    #[error("the leader of {partition} lacks the records from offset {to} to before {from}; continuing at {to}")]
    Truncated { partition: String, from: i64, to: i64 },
    #[error("topic `{topic}` was deleted")]
    Deleted { topic: String },
}

/// The points at which each partition is finished. The first one that is reached counts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Until {
    /// The end that its first response reports.
    pub end: bool,
    /// The first offset that is not read.
    pub offset: Option<i64>,
    /// Its first record at or after this time. Once the time has passed, also its end.
    pub unix_ms: Option<i64>,
}

impl Until {
    fn is_at_end_now(&self) -> bool {
        self.end || self.unix_ms.is_some_and(|time| time <= wall_clock().0)
    }
}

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
    /// Without `reset`: a partition whose next records were deleted continues at its beginning.
    pub skips_deleted: bool,
    pub until: Until,
    pub retry_backoff: Duration,
    /// The interval at which new partitions and topics are looked for.
    pub metadata_age_max: Duration,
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
            skips_deleted: false,
            until: Until::default(),
            retry_backoff: Duration::from_millis(100),
            metadata_age_max: Duration::from_secs(300),
        }
    }
}

pub struct Consumer {
    cluster: Cluster,
    topics: Topics,
    config: Config,
    member: Option<Member>,
    cursors: BTreeMap<Place, Cursor>,
    /// The cursors of partitions that were released in a rebalance.
    released: BTreeMap<Place, Cursor>,
    /// The time of the group's current assignment.
    assigned_at: Option<Instant>,
    /// By broker id.
    leaders: BTreeMap<i32, Leader>,
    next_routing: Instant,
    notices: Vec<Notice>,
    is_disconnected: bool,
}

impl Consumer {
    /// Reads the partitions without a group.
    pub fn assign(cluster: Cluster, selection: Selection, config: Config, start: Start) -> Self {
        let topics = Topics::new(selection);
        Self {
            cursors: topics.first_places().into_iter().map(|place| (place, Cursor::new(start, &config))).collect(),
            cluster,
            topics,
            config,
            member: None,
            released: BTreeMap::new(),
            assigned_at: None,
            leaders: BTreeMap::new(),
            next_routing: Instant::now(),
            notices: Vec::new(),
            is_disconnected: false,
        }
    }

    /// Reads the partitions that the group assigns, from its committed offsets.
    pub fn subscribe(cluster: Cluster, selection: Selection, config: Config, group: group::Config) -> Self {
        let consumer = Self::assign(cluster, selection, config, Start::Beginning);
        let member = Member::start(consumer.cluster.fork(), Arc::clone(&consumer.topics.all), group);
        Self { member: Some(member), cursors: BTreeMap::new(), ..consumer }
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
        self.discover()?;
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
        if self.config.until.is_at_end_now() {
            self.cursors.values_mut().for_each(Cursor::stop_at_end);
        }
        Ok(())
    }

    /// Whether every partition has reached [`Config::until`]. A member without partitions waits for the cluster's
    /// timeout first, because the other members may have yet to release them.
    pub fn is_finished(&self) -> bool {
        if !self.cursors.is_empty() {
            return self.cursors.values().all(Cursor::is_finished);
        }
        let gets_none = self.assigned_at.is_some_and(|at| at.elapsed() >= self.cluster.timeout());
        self.config.until.is_at_end_now() && (self.member.is_none() || gets_none)
    }

    pub fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.notices)
    }

    /// Whether the consumer has partitions and has read each to its last reported end.
    pub fn is_at_end(&self) -> bool {
        !self.cursors.is_empty() && self.cursors.values().all(Cursor::is_at_end)
    }

    /// Whether the latest metadata request reached no broker.
    pub const fn is_disconnected(&self) -> bool {
        self.is_disconnected
    }

    /// Marks all records that were polled, and the hidden ones after them, for the group's next commit.
    pub fn mark_processed(&mut self) {
        if let Some(member) = &self.member {
            member.store(self.cursors.iter_mut().filter_map(|(place, cursor)| Some((*place, cursor.take_progress()?))));
        }
    }

    /// Like [`Self::mark_processed`], for one partition's records up to and including `offset`.
    pub fn mark_processed_up_to(&mut self, Origin { topic, partition }: Origin<'_>, offset: i64) {
        if let Some((member, topic)) = self.member.as_ref().zip(self.topics.number_of(topic)) {
            member.store([((topic, partition), Position { offset: offset.saturating_add(1), epoch: None })]);
        }
    }

    /// Commits the processed records and leaves the group.
    pub fn close(self) -> Result<()> {
        self.member.map_or(Ok(()), Member::close)
    }

    fn follow_group(&mut self) -> Result<()> {
        let Some(change) = self.member.as_ref().map(Member::poll).transpose()?.flatten() else { return Ok(()) };
        self.leaders.clear();
        self.released.append(&mut self.cursors);
        self.assigned_at = None;
        let Change::Assigned(assignment) = change else { return Ok(()) };
        self.assigned_at = Some(Instant::now());
        for (place, committed) in assignment {
            let cursor = Cursor::assigned(committed, self.released.remove(&place), &self.config);
            self.cursors.insert(place, cursor.map_err(|_| no_offset(self.topics.origin(place)))?);
        }
        Ok(())
    }

    fn drop_leaders(&mut self) {
        self.leaders.clear();
        self.cursors.values_mut().for_each(|cursor| cursor.leader = None);
    }

    /// Runs an operation on a leader. After an error, its connection is dropped and its partitions are routed again.
    fn with_leader<T>(
        &mut self,
        id: i32,
        operation: impl FnOnce(&mut Leader, &mut BTreeMap<Place, Cursor>) -> Result<T>,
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

fn no_offset(origin: Origin<'_>) -> Error {
    Error::NoOffset { topic: origin.topic.to_owned(), partition: origin.partition }
}
