//! A consumer's state, apart from its connections for fetches and from its group.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Instant;

use thalweg_protocol::FetchView;
use thalweg_protocol::records::Record;

use super::topics::Topics;
use super::{Config, Cursor, Leader, Notice, Origin, PartitionKey, Selection, Start};
use crate::Result;

/// `C` is the driver's connection to a leader. It is dropped with the leader's session.
pub(crate) struct Reader<C> {
    pub(super) topics: Topics,
    pub(crate) config: Config,
    pub(super) cursors: Cursors,
    /// By broker id.
    pub(crate) leaders: BTreeMap<i32, Leader<C>>,
    pub(super) next_routing: Instant,
    pub(crate) notices: Vec<Notice>,
    /// The latest metadata request reached no broker.
    pub(crate) is_disconnected: bool,
    /// A group assigns the partitions.
    pub(super) is_in_group: bool,
}

/// The positions in all partitions.
pub(super) type Cursors = BTreeMap<PartitionKey, Cursor>;

/// A leader's session, borrowed with the positions that its responses move.
pub(crate) struct LeaderSession<'a, C> {
    pub(crate) leader: &'a mut Leader<C>,
    cursors: &'a mut Cursors,
}

impl<C> Reader<C> {
    /// Without `start`, a group assigns the partitions and their offsets.
    pub(crate) fn new(selection: Selection, config: Config, start: Option<Start>) -> Self {
        let topics = Topics::new(selection);
        let cursor = |key| Some((key, Cursor::new(start?, &config)));
        Self {
            cursors: topics.first_keys().into_iter().filter_map(cursor).collect(),
            topics,
            config,
            leaders: BTreeMap::new(),
            next_routing: Instant::now(),
            notices: Vec::new(),
            is_disconnected: false,
            is_in_group: start.is_none(),
        }
    }

    /// Whether every partition has reached [`Config::until`].
    pub(crate) fn is_finished(&self) -> bool {
        if self.cursors.is_empty() {
            return self.config.until.is_at_end_now();
        }
        self.cursors.values().all(Cursor::is_finished)
    }

    /// Whether there are partitions, and each is read to its last reported end.
    pub(crate) fn is_at_end(&self) -> bool {
        !self.cursors.is_empty() && self.cursors.values().all(Cursor::is_at_end)
    }

    /// A partition that an open transaction keeps from [`Config::until`], with that transaction's first offset.
    pub(crate) fn awaited_transaction(&self) -> Option<(Origin<'_>, i64)> {
        let mut cursors = self.cursors.iter();
        cursors.find_map(|(key, cursor)| Some((self.topics.origin(*key), cursor.awaited_transaction()?)))
    }

    /// The next offset to read, once it is known.
    pub(crate) fn position(&self, Origin { topic, partition }: Origin<'_>) -> Option<i64> {
        Some(self.cursors.get(&(self.topics.number_of(topic)?, partition))?.position()?.offset)
    }

    /// The next time at which a partition without a request in flight can be routed or fetched.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        let routing = self.cursors.values().any(Cursor::needs_routing).then_some(self.next_routing);
        self.leaders.values().filter_map(Leader::throttled_until).chain(routing).min()
    }

    /// Call it after each round of responses.
    pub(crate) fn note_ends(&mut self) {
        if self.config.until.is_at_end_now() {
            self.cursors.values_mut().for_each(Cursor::stop_at_end);
        }
    }

    pub(super) fn drop_leaders(&mut self) {
        self.leaders.clear();
        self.cursors.values_mut().for_each(|cursor| cursor.leader = None);
    }

    /// Runs an operation on a leader. After an error, its connection is dropped and its partitions are routed again.
    /// Only permanent errors are returned.
    pub(crate) fn with_leader<T>(
        &mut self,
        id: i32,
        operation: impl FnOnce(LeaderSession<'_, C>) -> Result<T>,
    ) -> Result<Option<T>> {
        let Some(leader) = self.leaders.get_mut(&id) else { return Ok(None) };
        operation(LeaderSession { leader, cursors: &mut self.cursors }).map(Some).or_else(|error| {
            self.leaders.remove(&id);
            for cursor in self.cursors.values_mut() {
                cursor.leader.take_if(|leader| *leader == id);
            }
            if error.is_retriable() { Ok(None) } else { Err(error) }
        })
    }
}

impl<C> LeaderSession<'_, C> {
    /// Passes a response's records to `visit`. After a break, the other records are fetched again.
    pub(crate) fn handle(
        &mut self,
        response: &FetchView<'_>,
        visit: &mut impl FnMut(Origin<'_>, &Record) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>> {
        self.leader.handle(response, self.cursors, visit)
    }
}
