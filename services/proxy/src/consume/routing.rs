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

use super::Place;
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
    pub(super) cursors: BTreeMap<Place, Option<Cursor>>,
    /// From each offset that was out of range to its replacement.
    pub(super) resets: BTreeMap<Place, Range<i64>>,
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

    pub(super) fn cursor(&self, place: &Place) -> Option<&Cursor> {
        self.cursors.get(place)?.as_ref()
    }

    pub(super) fn cursor_mut(&mut self, place: &Place) -> Option<&mut Cursor> {
        self.cursors.get_mut(place)?.as_mut()
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (&Place, &Cursor)> {
        self.cursors.iter().filter_map(|(place, cursor)| Some((place, cursor.as_ref()?)))
    }

    /// The partitions that lack a leader or an offset.
    pub(super) fn unrouted(&self) -> impl Iterator<Item = &Place> {
        let unrouted = self.cursors.iter().filter(|(_, cursor)| cursor.as_ref().is_none_or(|it| it.leader.is_none()));
        unrouted.map(|(place, _)| place)
    }

    pub(super) fn id_of(&self, topic: &str) -> Option<Uuid> {
        self.ids.get(topic).copied()
    }

    /// A fetched partition, if it is still read from this leader.
    pub(super) fn find(&self, topic: Uuid, partition: i32, leader: i32) -> Option<Place> {
        let place = Place { topic: Rc::clone(self.names.get(&topic)?), partition };
        (self.cursor(&place)?.leader == Some(leader)).then_some(place)
    }

    pub(super) fn adopt(&mut self, name: &str, id: Uuid) {
        self.ids.insert(name.into(), id);
        self.names.insert(id, name.into());
        self.end_pause();
    }

    /// Forgets the topics and resets of partitions that were given up.
    pub(super) fn prune(&mut self) {
        let read: BTreeSet<&str> = self.cursors.keys().map(|place| &*place.topic).collect();
        self.ids.retain(|name, _| read.contains(&**name));
        self.names.retain(|_, name| read.contains(&**name));
        self.resets.retain(|place, _| self.cursors.contains_key(place));
    }

    /// Returns the partitions of the topics that were deleted after the last call. A later topic of such a name is
    /// read from its beginning, unless `auto.offset.reset` is `none`.
    pub(super) fn take_deleted(&mut self, image: &ClusterImage) -> Vec<Place> {
        let deleted: HashMap<_, _> = self.ids.extract_if(|_, id| image.topic_by_id(*id).is_none()).collect();
        self.names.retain(|_, name| !deleted.contains_key(&**name));

        let mut places = Vec::new();
        for (place, cursor) in self.cursors.iter_mut().filter(|(place, _)| deleted.contains_key(&place.topic)) {
            *cursor = self.config.reset.map(|_| Cursor::new(Start::Beginning, &self.config));
            places.push(place.clone());
        }
        places
    }

    pub(super) fn forget(&mut self, leader: i32) {
        for cursor in self.cursors.values_mut().flatten() {
            cursor.leader.take_if(|present| *present == leader);
        }
    }

    pub(super) const fn end_pause(&mut self) {
        self.last_run = None;
    }

    /// A leader that gains a partition loses its fetcher, whose fetch lacks it.
    pub(super) async fn run(&mut self, client: &Client, fetchers: &mut BTreeMap<i32, LeaderFetcher>) -> Result<()> {
        let checks_all = !self.ids.is_empty() && self.last_check.is_none_or(|at| at.elapsed() >= LEADER_CHECK_INTERVAL);
        let names: BTreeSet<&str> = if checks_all {
            self.last_check = Some(Instant::now());
            self.ids.keys().map(|name| &**name).collect()
        } else if self.last_run.is_none_or(|at| at.elapsed() >= PAUSE) {
            self.unrouted().map(|place| &*place.topic).filter(|name| self.ids.contains_key(*name)).collect()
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
            let Some(slot) = self.cursors.get_mut(&Place::new(&topic.name, partition.index)) else { return false };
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
        for (place, cursor) in self.cursors.range_mut(Place::new(&topic.name, 0)..=Place::new(&topic.name, i32::MAX)) {
            if let Some(cursor) = cursor
                && indexes.binary_search(&place.partition).is_ok()
            {
                lookups.add((0, place.partition), cursor);
            }
        }

        let mut outcome = Ok(());
        while !lookups.is_done() {
            for Outcome { place: (_, index), reset } in lookups.step(client, leader).await? {
                match reset {
                    Ok(moved) => self.resets.extend(moved.map(|moved| (Place::new(&topic.name, index), moved))),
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
            let Some(cursor) = self.cursor_mut(&Place::new(topic, *index)) else {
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
