//! Finds the leaders of a reader's partitions. The client's cursors have the rules for their offsets.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::rc::Rc;
use std::time::{Duration, Instant};

use thalweg_client::consumer::{Config, Cursor, Lookups, Outcome, Start};
use thalweg_client::driver::Client;
use thalweg_client::fetch::FetchedTopic;
use thalweg_client::metadata::Topic;
use thalweg_client::{Brokers as _, check};
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::ErrorCode;
use uuid::Uuid;

use super::ConsumedPartition;
use super::fetcher::LeaderFetcher;
use crate::error::{Code, Result};

/// Between two searches for a missing leader.
pub(super) const PAUSE: Duration = Duration::from_millis(200);
/// A former leader answers fetches without an error, also if it gets no further records.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Routing {
    pub(super) config: Config,
    /// With `auto.offset.reset=none`, a partition without a valid offset has no cursor.
    pub(super) cursors: BTreeMap<ConsumedPartition, Option<Cursor>>,
    /// From each offset that was out of range to its replacement.
    pub(super) resets: BTreeMap<ConsumedPartition, Range<i64>>,
    /// The topics that the cursors belong to. No other topic is read.
    ids: HashMap<Rc<str>, Uuid>,
    names: HashMap<Uuid, Rc<str>>,
    last_run: Option<Instant>,
    /// The last run that looked at all partitions.
    last_check: Option<Instant>,
}

impl Routing {
    pub(super) fn new(config: Config) -> Self {
        Self { config, ..Self::default() }
    }

    pub(super) fn cursor(&self, topic_partition: &ConsumedPartition) -> Option<&Cursor> {
        self.cursors.get(topic_partition)?.as_ref()
    }

    pub(super) fn cursor_mut(&mut self, topic_partition: &ConsumedPartition) -> Option<&mut Cursor> {
        self.cursors.get_mut(topic_partition)?.as_mut()
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (&ConsumedPartition, &Cursor)> {
        self.cursors.iter().filter_map(|(topic_partition, cursor)| Some((topic_partition, cursor.as_ref()?)))
    }

    /// The partitions that lack a leader or an offset.
    pub(super) fn unrouted(&self) -> impl Iterator<Item = &ConsumedPartition> {
        let unrouted = self.cursors.iter().filter(|(_, cursor)| cursor.as_ref().is_none_or(|it| it.leader.is_none()));
        unrouted.map(|(topic_partition, _)| topic_partition)
    }

    pub(super) fn id_of(&self, topic: &str) -> Option<Uuid> {
        self.ids.get(topic).copied()
    }

    /// A fetched partition, if it is still read from this leader.
    pub(super) fn find(&self, topic: Uuid, partition: i32, leader: i32) -> Option<ConsumedPartition> {
        let topic_partition = ConsumedPartition { topic: Rc::clone(self.names.get(&topic)?), partition };
        (self.cursor(&topic_partition)?.leader == Some(leader)).then_some(topic_partition)
    }

    pub(super) fn adopt(&mut self, name: &str, id: Uuid) {
        self.ids.insert(name.into(), id);
        self.names.insert(id, name.into());
        self.end_pause();
    }

    /// Forgets the topics and resets of partitions that were given up.
    pub(super) fn prune(&mut self) {
        let read: BTreeSet<&str> = self.cursors.keys().map(|topic_partition| &*topic_partition.topic).collect();
        self.ids.retain(|name, _| read.contains(&**name));
        self.names.retain(|_, name| read.contains(&**name));
        self.resets.retain(|topic_partition, _| self.cursors.contains_key(topic_partition));
    }

    /// Returns the partitions of the topics that were deleted after the last call. A later topic of such a name is
    /// read from its beginning, unless `auto.offset.reset` is `none`.
    pub(super) fn take_deleted(&mut self, image: &ClusterImage) -> Vec<ConsumedPartition> {
        let deleted: HashMap<_, _> = self.ids.extract_if(|_, id| image.topic_by_id(*id).is_none()).collect();
        self.names.retain(|_, name| !deleted.contains_key(&**name));

        let mut topic_partitions = Vec::new();
        for (topic_partition, cursor) in
            self.cursors.iter_mut().filter(|(topic_partition, _)| deleted.contains_key(&topic_partition.topic))
        {
            *cursor = self.config.reset.map(|_| Cursor::new(Start::Beginning, &self.config));
            topic_partitions.push(topic_partition.clone());
        }
        topic_partitions
    }

    pub(super) fn forget(&mut self, leader: i32) {
        for cursor in self.cursors.values_mut().flatten() {
            cursor.leader.take_if(|present| *present == leader);
        }
    }

    pub(super) const fn end_pause(&mut self) {
        self.last_run = None;
    }

    /// Checks all leaders soon, if this node knows of a successor of one. A frozen leader never says so itself.
    pub(super) fn note_successors(&mut self, image: &ClusterImage) {
        if self.last_check.is_none_or(|at| at.elapsed() < PAUSE) {
            return;
        }

        let has_successor = |(topic_partition, cursor): (&ConsumedPartition, &Cursor)| {
            let present = topic_partition.find_in(image).and_then(|info| info.leadership.leader().node);
            present.zip(cursor.leader).is_some_and(|(present, asked)| present.0 != asked)
        };
        if self.all().any(has_successor) {
            self.last_check = None;
        }
    }

    /// A leader that gains a partition loses its fetcher, whose fetch lacks it.
    pub(super) async fn run(&mut self, client: &Client, fetchers: &mut BTreeMap<i32, LeaderFetcher>) -> Result<()> {
        let checks_all = !self.ids.is_empty() && self.last_check.is_none_or(|at| at.elapsed() >= LEADER_CHECK_INTERVAL);
        let names: BTreeSet<&str> = if checks_all {
            self.last_check = Some(Instant::now());
            self.ids.keys().map(|name| &**name).collect()
        } else if self.last_run.is_none_or(|at| at.elapsed() >= PAUSE) {
            self.unrouted()
                .map(|topic_partition| &*topic_partition.topic)
                .filter(|name| self.ids.contains_key(*name))
                .collect()
        } else {
            BTreeSet::new()
        };
        if names.is_empty() {
            return Ok(());
        }

        let response = client.clone().metadata(Some(&Vec::from_iter(names))).await?;
        // These connections close afterwards.
        let mut own_client = client.fork();
        let mut outcome = Ok(());
        // A partition without an offset must not put off the lookups of the others.
        let mut handed_over = Ok(());
        for found in
            response.topics.iter().filter(|found| found.error_code != ErrorCode::UnknownTopicOrPartition.code())
        {
            let mut topic = Topic::from_metadata(found);
            check(&format!("topic {}", topic.name), found.error_code)?;
            if self.id_of(&topic.name) != Some(topic.id) {
                continue;
            }
            self.follow_leaders(&mut topic);
            if topic.partitions.iter().any(|partition| partition.leader.is_none()) {
                outcome = Err(Code::Unavailable.because(format_args!("A partition of {} has no leader.", topic.name)));
            }
            for (leader, indexes) in topic.by_leader() {
                outcome = self.look_up(&mut own_client, &topic, leader, &indexes).await.and(outcome);
                handed_over = handed_over.and(self.hand_over(&topic.name, &indexes, leader, fetchers));
            }
        }
        handed_over?;
        self.last_run = Some(Instant::now());
        outcome
    }

    /// Cursors leave their former leaders. The topic keeps only the partitions that are read, and are not stale.
    fn follow_leaders(&mut self, topic: &mut Topic) {
        topic.partitions.retain(|partition| {
            let Some(slot) = self.cursors.get_mut(&ConsumedPartition::new(&topic.name, partition.index)) else {
                return false;
            };
            let Some(cursor) = slot else { return true };
            let epoch_before = cursor.leader_epoch;
            if !cursor.accept_leader_epoch(partition.leader_epoch) {
                return false;
            }
            if cursor.leader != partition.leader || cursor.leader_epoch != epoch_before {
                cursor.leader = None;
            }
            if partition.leader.is_none() {
                cursor.note_outage();
            }
            true
        });
    }

    /// `indexes` are in order.
    async fn look_up(&mut self, client: &mut Client, topic: &Topic, leader: i32, indexes: &[i32]) -> Result<()> {
        let topics = [FetchedTopic::from(topic)];
        let mut lookups = Lookups::new(&topics, &self.config);
        for (topic_partition, cursor) in self
            .cursors
            .range_mut(ConsumedPartition::new(&topic.name, 0)..=ConsumedPartition::new(&topic.name, i32::MAX))
        {
            if let Some(cursor) = cursor
                && indexes.binary_search(&topic_partition.partition).is_ok()
            {
                lookups.add((0, topic_partition.partition), cursor);
            }
        }

        let mut outcome = Ok(());
        while !lookups.is_done() {
            for Outcome { key: (_, index), reset } in lookups.step(client, leader).await? {
                match reset {
                    Ok(moved) => {
                        self.resets.extend(moved.map(|moved| (ConsumedPartition::new(&topic.name, index), moved)))
                    }
                    Err(error) => outcome = Err(error.into()),
                }
            }
        }
        outcome
    }

    fn hand_over(
        &mut self,
        topic: &str,
        indexes: &[i32],
        leader: i32,
        fetchers: &mut BTreeMap<i32, LeaderFetcher>,
    ) -> Result<()> {
        for index in indexes {
            let Some(cursor) = self.cursor_mut(&ConsumedPartition::new(topic, *index)) else {
                return Err(Code::WrongState.because(format_args!(
                    "{topic}-{index} has no valid offset, and auto.offset.reset is none. Set a position."
                )));
            };
            if cursor.leader.is_none() && cursor.position().is_some() {
                cursor.leader = Some(leader);
                fetchers.remove(&leader);
            }
        }
        Ok(())
    }
}
