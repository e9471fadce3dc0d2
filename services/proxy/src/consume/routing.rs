//! The leaders and the first offsets of a reader's partitions.

use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use std::time::{Duration, Instant};

use thalweg_client::driver::Client;
use thalweg_client::fetch::Position;
use thalweg_client::metadata::Topic;
use thalweg_client::offsets::{self, Moment};
use thalweg_client::{Brokers as _, check};
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::ErrorCode;
use uuid::Uuid;

use super::lane::Lane;
use super::reader::Gap;
use super::{Place, by_topic};
use crate::error::{Code, Result};

/// Between two searches for a missing leader.
pub(super) const PAUSE: Duration = Duration::from_millis(200);
/// A former leader answers fetches without an error, also if it gets no further records.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    Offset(i64),
    At(Moment),
    /// `auto.offset.reset=none`
    Nowhere,
}

pub(super) struct Cursor {
    pub(super) start: Start,
    /// It is set only with an offset.
    pub(super) leader: Option<i32>,
    /// The leader epoch of the record before the offset. By it, a leader finds that its log has lost that record.
    pub(super) epoch: Option<i32>,
    /// From this moment on, the leader has had records after the offset, and has sent none.
    pub(super) starved: Option<Instant>,
    /// The offset that was out of range, while its replacement is looked up.
    pub(super) lost: Option<i64>,
}

#[derive(Default)]
pub(super) struct Routing {
    pub(super) cursors: BTreeMap<Place, Cursor>,
    pub(super) gaps: Vec<Gap>,
    ids: HashMap<Rc<str>, Uuid>,
    names: HashMap<Uuid, Rc<str>>,
    last_run: Option<Instant>,
    /// The last run that looked at all partitions.
    last_check: Option<Instant>,
}

impl Cursor {
    pub(super) const fn new(start: Start) -> Self {
        Self { start, leader: None, epoch: None, starved: None, lost: None }
    }

    pub(super) const fn leave_leader(&mut self) {
        self.leader = None;
        self.starved = None;
    }

    pub(super) fn position(&self) -> Option<Position> {
        Some(Position { offset: self.offset()?, epoch: self.epoch })
    }

    pub(super) const fn move_to(&mut self, position: Position) {
        self.start = Start::Offset(position.offset);
        self.epoch = position.epoch;
    }

    pub(super) const fn offset(&self) -> Option<i64> {
        if let Start::Offset(offset) = self.start { Some(offset) } else { None }
    }
}

impl Routing {
    fn is_complete(&self) -> bool {
        self.cursors.values().all(|cursor| cursor.leader.is_some())
    }

    /// The partitions that exist, and still lack a leader or an offset.
    pub(super) fn unrouted(&self, image: &ClusterImage) -> impl Iterator<Item = (&Place, &Cursor)> {
        self.cursors.iter().filter(|(place, cursor)| cursor.leader.is_none() && exists(place, image))
    }

    pub(super) fn id_of(&self, topic: &str) -> Option<Uuid> {
        self.ids.get(topic).copied()
    }

    /// A partition with its position, if it is still read from this leader.
    pub(super) fn find(&self, topic: Uuid, partition: i32, leader: i32) -> Option<(Place, Position)> {
        let place = Place { topic: Rc::clone(self.names.get(&topic)?), partition };
        let position = self.cursors.get(&place).filter(|cursor| cursor.leader == Some(leader))?.position()?;
        Some((place, position))
    }

    /// The partitions of the topics that were deleted after the last call.
    pub(super) fn take_deleted(&mut self, image: &ClusterImage) -> Vec<Place> {
        let deleted: HashMap<_, _> = self.ids.extract_if(|_, id| image.topic_by_id(*id).is_none()).collect();
        self.cursors.keys().filter(|place| deleted.contains_key(&place.topic)).cloned().collect()
    }

    pub(super) fn forget(&mut self, leader: i32) {
        self.cursors.values_mut().filter(|cursor| cursor.leader == Some(leader)).for_each(Cursor::leave_leader);
    }

    pub(super) const fn end_pause(&mut self) {
        self.last_run = None;
    }

    /// A leader that gains a partition loses its lane, whose fetch lacks it.
    pub(super) async fn run(&mut self, client: &Client, lanes: &mut BTreeMap<i32, Lane>) -> Result<()> {
        let checks_all =
            !self.cursors.is_empty() && self.last_check.is_none_or(|at| at.elapsed() >= LEADER_CHECK_INTERVAL);
        if !checks_all && (self.is_complete() || self.last_run.is_some_and(|at| at.elapsed() < PAUSE)) {
            return Ok(());
        }
        if checks_all {
            self.last_check = Some(Instant::now());
        }
        let read = by_topic(self.cursors.keys());
        self.ids.retain(|name, _| read.contains_key(&**name));
        self.names.retain(|id, name| self.ids.get(name) == Some(id));

        let asked = self.cursors.iter().filter(|(_, cursor)| checks_all || cursor.leader.is_none());
        let asked = by_topic(asked.map(|(place, _)| place));
        let names: Vec<_> = asked.keys().map(String::as_str).collect();
        let response = client.clone().metadata(Some(&names)).await?;
        // These connections close afterwards.
        let mut lookups = client.fork();
        let mut outcome = Ok(());
        // A partition without an offset must not put off the lookups of the others.
        let mut handed_over = Ok(());
        for found in
            response.topics.iter().filter(|found| found.error_code != ErrorCode::UnknownTopicOrPartition.code())
        {
            let topic = Topic::from_metadata(found);
            check(&format!("topic {}", topic.name), found.error_code)?;
            self.note_id(&topic);
            self.leave_former_leaders(&topic);
            if topic
                .partitions
                .iter()
                .any(|one| one.leader.is_none() && self.cursors.contains_key(&Place::new(&topic.name, one.index)))
            {
                outcome = Err(Code::Unavailable.because(format_args!("A partition of {} has no leader.", topic.name)));
            }
            for (leader, partitions) in topic.by_leader() {
                let places: Vec<_> = partitions.into_iter().map(|index| Place::new(&topic.name, index)).collect();
                outcome = self.look_up(&mut lookups, &topic, leader, &places).await.and(outcome);
                handed_over = handed_over.and(self.hand_over(&places, leader, lanes));
            }
        }
        handed_over?;
        self.last_run = Some(Instant::now());
        outcome
    }

    /// All records of a topic that was created again are unread.
    fn note_id(&mut self, topic: &Topic) {
        self.names.insert(topic.id, topic.name.as_str().into());
        if self.ids.insert(topic.name.as_str().into(), topic.id).is_some_and(|before| before != topic.id) {
            for (_, cursor) in self.cursors.iter_mut().filter(|(place, _)| *place.topic == *topic.name) {
                *cursor = Cursor::new(Start::At(Moment::Earliest));
            }
        }
    }

    fn leave_former_leaders(&mut self, topic: &Topic) {
        for partition in &topic.partitions {
            if let Some(cursor) = self.cursors.get_mut(&Place::new(&topic.name, partition.index))
                && cursor.leader != partition.leader
            {
                cursor.leave_leader();
            }
        }
    }

    async fn look_up(&mut self, client: &mut Client, topic: &Topic, leader: i32, places: &[Place]) -> Result<()> {
        for place in places {
            let start_of = |place| self.cursors.get(place).map(|cursor| cursor.start);
            let Some(Start::At(moment)) = start_of(place) else { continue };
            let alike: Vec<_> = places
                .iter()
                .filter(|other| start_of(other) == Some(Start::At(moment)))
                .map(|other| (0, other.partition))
                .collect();
            let mut outcome = Ok(());
            for ((_, partition), found) in offsets_at(client, topic, leader, &alike, moment).await? {
                match (found, self.cursors.get_mut(&Place::new(&topic.name, partition))) {
                    (Ok(offset), Some(cursor)) if offset >= 0 => {
                        cursor.start = Start::Offset(offset);
                        if let Some(lost) = cursor.lost.take().filter(|lost| *lost < offset) {
                            let place = Place::new(&topic.name, partition);
                            self.gaps.retain(|gap| gap.place != place);
                            self.gaps.push(Gap { place, offsets: lost..offset });
                        }
                    }
                    (Ok(_), _) => {}
                    (Err(code), _) => outcome = check(&format!("{}-{partition}", topic.name), code),
                }
            }
            outcome?;
        }
        Ok(())
    }

    fn hand_over(&mut self, places: &[Place], leader: i32, lanes: &mut BTreeMap<i32, Lane>) -> Result<()> {
        for place @ Place { topic, partition } in places {
            let Some(cursor) = self.cursors.get_mut(place).filter(|cursor| cursor.leader.is_none()) else { continue };
            match cursor.start {
                Start::Offset(_) => {
                    cursor.leader = Some(leader);
                    lanes.remove(&leader);
                }
                Start::At(_) => {}
                Start::Nowhere => {
                    return Err(Code::WrongState.because(format_args!(
                        "{topic}-{partition} has no valid offset, and auto.offset.reset is none. Set a position."
                    )));
                }
            }
        }
        Ok(())
    }
}

/// A time after a partition's last record means its end. That is looked up first, so no record can come between.
async fn offsets_at(
    client: &mut Client,
    topic: &Topic,
    leader: i32,
    partitions: &[(usize, i32)],
    moment: Moment,
) -> Result<Vec<offsets::Found>> {
    let mut ask = async |moment| offsets::on_leader(client, leader, &[topic.into()], partitions, moment).await;
    let Moment::Time { read_committed, .. } = moment else { return Ok(ask(moment).await?) };
    let ends: BTreeMap<_, _> = ask(Moment::Latest { read_committed }).await?.into_iter().collect();
    let mut found = ask(moment).await?;
    for (partition, offset) in &mut found {
        if let (Ok(..0), Some(end)) = (*offset, ends.get(partition)) {
            *offset = *end;
        }
    }
    Ok(found)
}

fn exists(place: &Place, image: &ClusterImage) -> bool {
    let count = image.topic(&place.topic).map_or(0, |topic| topic.partitions.len());
    usize::try_from(place.partition).is_ok_and(|index| index < count)
}
