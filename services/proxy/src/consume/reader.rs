//! One consumer's positions, and the records after them. Looking at records moves no position.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use thalweg_client::check;
use thalweg_client::driver::Client;
use thalweg_client::fetch::{Position, Reading, Visit};
use thalweg_client::metadata::known;
use thalweg_client::offsets::Moment;
use thalweg_protocol::messages::FetchRequest;
use thalweg_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use thalweg_protocol::records::{BatchView, Record, batches};
use thalweg_protocol::{ErrorCode, FetchedPartition, TopicView};
use thalweg_service::{Broker, Caller};
use tokio::sync::Notify;

use super::lane::{Fetch, Lane, Means, Pace, Response};
use super::routing::{Cursor, Routing, Start};
use super::{Place, Positions};
use crate::budget::Held;
use crate::error::{Code, Error, Result};
use crate::limits::{INSTANCE_PARTITIONS_MAX, NODE_TIMEOUT, RETRYING_TIME_MAX};
use crate::{NAME, Proxy};

/// A cursor, and its copies in commits and fetches.
const PARTITION_MEMORY_BYTES: usize = 512;
/// A header counts as at least this, so that empty ones fill a page too.
const HEADER_BYTES_MIN: usize = 16;

pub(super) struct Reader {
    broker: Broker,
    means: Rc<Means>,
    routing: Routing,
    /// By leader. A lane's response begins at or before the positions, so whatever moves one back drops the lanes.
    lanes: BTreeMap<i32, Lane>,
    /// The place of a partition whose offset is missing or out of range.
    reset: Start,
    read_committed: bool,
    /// Leaders and partitions take turns in coming first.
    turn: usize,
    /// The reason why some partition cannot be read, and the start of that.
    hindrance: Option<(Error, Instant)>,
    memory: Option<Held>,
}

/// The limits of a page. Its first record may exceed them.
#[derive(Clone, Copy)]
pub(super) struct Room {
    pub(super) bytes: usize,
    pub(super) records: usize,
}

/// A record that its consumer has not got yet.
pub(super) struct Found {
    pub(super) place: Place,
    pub(super) record: Record,
    /// The position after it, and after the transaction markers that follow it.
    pub(super) next: Position,
}

/// Offsets that were deleted before the reader reached them.
pub(super) struct Gap {
    pub(super) place: Place,
    pub(super) offsets: Range<i64>,
}

impl Reader {
    pub(super) fn new(proxy: &Proxy, caller: &Caller, reset: Start, read_committed: bool) -> Self {
        let client = proxy.broker.client_with(NAME, caller.clone(), NODE_TIMEOUT);
        Self {
            broker: proxy.broker.clone(),
            means: Rc::new(Means { client, memory: proxy.unread.clone(), bell: Rc::default() }),
            routing: Routing::default(),
            lanes: BTreeMap::new(),
            reset,
            read_committed,
            turn: 0,
            hindrance: None,
            memory: None,
        }
    }

    pub(super) fn client(&self) -> Client {
        self.means.client.clone()
    }

    /// Rings when [`Self::peek`] may find more.
    pub(super) fn bell(&self) -> Rc<Notify> {
        Rc::clone(&self.means.bell)
    }

    pub(super) const fn end(&self) -> Start {
        Start::At(Moment::Latest { read_committed: self.read_committed })
    }

    pub(super) fn resets_to_end(&self) -> bool {
        self.reset == self.end()
    }

    pub(super) fn places(&self) -> impl Iterator<Item = &Place> {
        self.routing.cursors.keys()
    }

    pub(super) fn has(&self, place: &Place) -> bool {
        self.routing.cursors.contains_key(place)
    }

    /// Those that are known.
    pub(super) fn positions(&self) -> Positions {
        self.routing.cursors.iter().filter_map(|(place, cursor)| Some((place.clone(), cursor.offset()?))).collect()
    }

    /// Replaces the partitions. One that stays keeps its position, unless `starts` has another.
    pub(super) fn assign(&mut self, places: Vec<Place>, starts: &Positions) -> Result<()> {
        if places.len() > INSTANCE_PARTITIONS_MAX {
            return Err(
                Code::TooLarge.because(format_args!("A consumer reads at most {INSTANCE_PARTITIONS_MAX} partitions."))
            );
        }
        self.memory =
            (!places.is_empty()).then(|| self.means.memory.take(places.len() * PARTITION_MEMORY_BYTES)).transpose()?;
        let before = std::mem::take(&mut self.routing.cursors);
        for place in places {
            let cursor = match (starts.get(&place), before.get(&place)) {
                (Some(offset), _) => Cursor::new(Start::Offset(*offset)),
                (None, Some(kept)) => Cursor { epoch: kept.epoch, ..Cursor::new(kept.start) },
                (None, None) => Cursor::new(self.reset),
            };
            self.routing.cursors.insert(place, cursor);
        }
        self.hindrance = None;
        self.start_over();
        Ok(())
    }

    pub(super) fn seek(&mut self, place: &Place, start: Start) {
        if let Some(cursor) = self.routing.cursors.get_mut(place) {
            *cursor = Cursor::new(start);
        }
        self.start_over();
    }

    /// Continues after a record that was delivered.
    pub(super) fn resume(&mut self, place: &Place, position: Position) {
        self.seek(place, Start::Offset(position.offset));
        self.advance(place, position);
    }

    pub(super) fn take_deleted(&mut self) -> Vec<Place> {
        self.routing.take_deleted(&self.broker.host().image())
    }

    /// The gaps that [`Self::route`] has moved past after the last call.
    pub(super) fn take_gaps(&mut self) -> Vec<Gap> {
        std::mem::take(&mut self.routing.gaps)
    }

    fn start_over(&mut self) {
        self.lanes.clear();
        self.routing.end_pause();
        self.means.bell.notify_waiters();
    }

    /// Moves past records that go into a response.
    pub(super) fn advance(&mut self, place: &Place, next: Position) {
        if let Some(cursor) = self.routing.cursors.get_mut(place)
            && cursor.offset().is_some_and(|offset| offset <= next.offset)
        {
            // As in the log, a batch with a lower epoch or none counts as part of the epoch before it.
            cursor.move_to(Position { epoch: next.epoch.max(cursor.epoch), ..next });
        }
    }

    /// Finds the missing leaders and offsets. A failure that can pass is only noted.
    pub(super) async fn route(&mut self) -> Result<()> {
        match self.routing.run(&self.means.client, &mut self.lanes).await {
            Ok(()) => Ok(()),
            Err(error) => self.note(error),
        }
    }

    /// Fails while a chosen partition is to begin at its end, and that is not known. A record that is written
    /// meanwhile would be skipped.
    pub(super) fn require_known_ends(&self, is_chosen: impl Fn(&Place) -> bool) -> Result<()> {
        let image = self.broker.host().image();
        for (place @ Place { topic, partition }, cursor) in self.routing.unrouted(&image) {
            if matches!(cursor.start, Start::At(Moment::Latest { .. })) && is_chosen(place) {
                return Err(Code::Unavailable
                    .because(format_args!("No leader has reported the end of {topic}-{partition}. Try again.")));
            }
        }
        Ok(())
    }

    pub(super) fn note(&mut self, error: Error) -> Result<()> {
        if !error.is_passing() {
            return Err(error);
        }
        self.hindrance = Some((error, self.hindrance.take().map_or_else(Instant::now, |(_, began)| began)));
        Ok(())
    }

    fn end_hindrance_if_routed(&mut self) {
        if self.hindrance.is_some() && self.routing.unrouted(&self.broker.host().image()).next().is_none() {
            self.hindrance = None;
        }
    }

    pub(super) fn hindrance(&self) -> Option<Error> {
        self.hindrance.clone().map(|(error, _)| error)
    }

    /// Clients see nothing of an election, but must not take an outage for the end of the topic.
    pub(super) fn lasting_hindrance(&self) -> Option<Error> {
        self.hindrance.clone().filter(|(_, began)| began.elapsed() > RETRYING_TIME_MAX).map(|(error, _)| error)
    }

    /// Whether records that are stored already may be on their way.
    pub(super) fn is_catching_up(&self) -> bool {
        self.lanes.values().any(|lane| matches!(lane.fetch(), Fetch::Running(Pace::Prompt) | Fetch::Crowded(_)))
            || self.routing.cursors.values().any(|cursor| cursor.starved.is_some())
    }

    /// The budget's refusal, while a fetch waits for memory.
    pub(super) fn shortage(&self) -> Option<Error> {
        self.lanes
            .values()
            .find_map(|lane| if let Fetch::Crowded(refusal) = lane.fetch() { Some(refusal) } else { None })
    }

    /// Names a partition whose stored records have not come for this long.
    pub(super) fn starvation(&self, time: Duration) -> Option<Error> {
        let is_starved = |cursor: &Cursor| cursor.starved.is_some_and(|began| began.elapsed() >= time);
        let (Place { topic, partition }, _) = self.routing.cursors.iter().find(|(_, cursor)| is_starved(cursor))?;
        Some(Code::Unavailable.because(format_args!(
            "The leader of {topic}-{partition} cannot read its records yet, as when the remote store is slow. Try again."
        )))
    }

    /// The fetched records after the positions. Leaders that have none left get their next fetch.
    pub(super) fn peek(&mut self, mut room: Room) -> Result<Vec<Found>> {
        let leaders: BTreeSet<_> = self.routing.cursors.values().filter_map(|cursor| cursor.leader).collect();
        self.lanes.retain(|leader, _| leaders.contains(leader));
        if leaders.is_empty() {
            // If all partitions are absent, no response will end it.
            self.end_hindrance_if_routed();
        }

        let bytes_max = room.bytes;
        let mut page = Vec::new();
        for leader in self.in_turn(leaders.into_iter().collect()) {
            let next = match self.lanes.entry(leader).or_default().fetch() {
                Fetch::Idle => Ok(Some(Pace::Prompt)),
                Fetch::Running(_) | Fetch::Crowded(_) => Ok(None),
                Fetch::Done(response) => {
                    response.and_then(|response| self.read(&response, leader, &mut room, &mut page))
                }
            };
            match next {
                Ok(Some(pace)) => self.fetch(leader, pace, bytes_max),
                Ok(None) => {}
                // The records before it come first.
                Err(_) if !page.is_empty() => {}
                Err(error) => {
                    self.lanes.remove(&leader);
                    self.routing.forget(leader);
                    self.note(error)?;
                }
            }
        }
        self.turn += usize::from(!page.is_empty());
        Ok(page)
    }

    fn in_turn<T>(&self, mut all: Vec<T>) -> Vec<T> {
        // The hash keeps a regular pattern of polls from favouring one.
        let first = (self.turn.wrapping_mul(0x9E37_79B9) >> 16).checked_rem(all.len());
        all.rotate_left(first.unwrap_or(0));
        all
    }

    fn fetch(&mut self, leader: i32, pace: Pace, bytes_max: usize) {
        let led = self.routing.cursors.iter().filter(|(_, cursor)| cursor.leader == Some(leader));
        let led = self.in_turn(led.filter_map(|(place, cursor)| Some((place, cursor.position()?))).collect());
        let partition = |(place, position): &(&Place, Position)| {
            FetchPartition::default()
                .with_partition(place.partition)
                .with_fetch_offset(position.offset)
                .with_last_fetched_epoch(position.epoch.unwrap_or(-1))
                .with_partition_max_bytes(i32::MAX)
        };
        let topics = led.chunk_by(|one, next| one.0.topic == next.0.topic).filter_map(|run| {
            let id = self.routing.id_of(&run.first()?.0.topic)?;
            Some(FetchTopic::default().with_topic_id(id).with_partitions(run.iter().map(partition).collect()))
        });
        let request =
            FetchRequest::default().with_isolation_level(self.read_committed.into()).with_topics(topics.collect());
        self.lanes.entry(leader).or_default().start(&self.means, leader, request, pace, bytes_max);
    }

    /// Returns the pace of the next fetch, if the response has no records left.
    fn read(
        &mut self,
        response: &Response,
        leader: i32,
        room: &mut Room,
        page: &mut Vec<Found>,
    ) -> Result<Option<Pace>> {
        let view = response.fetched.view()?;
        check("fetching", view.error_code)?;
        let records_before = page.len();
        // Neither other records nor a quota can have kept a partition's records out.
        let had_room = view.throttle_time_ms == 0 && view.partitions().flatten().all(|it| it.records.is_empty());
        let mut pace = Pace::Waiting;
        for fetched in view.partitions() {
            let fetched = fetched.map_err(|error| Code::Failed.because(error))?;
            let TopicView::Id(id) = fetched.topic else { continue };
            let Some((place, position)) = self.routing.find(id, fetched.index.0, leader) else { continue };
            if fetched.error_code != 0 {
                self.handle_refusal(&place, fetched.error_code)?;
                continue;
            }
            if let Some((epoch, end)) = fetched.divergence {
                self.rewind(&place, Position { offset: end.0.min(position.offset), epoch: known(epoch.0) });
                pace = Pace::Prompt;
                continue;
            }
            let end = if self.read_committed { fetched.last_stable_offset } else { fetched.high_watermark };
            let is_behind = self.read_partition(&fetched, &place, position, room, page)? < end.0;
            let is_starved = is_behind && had_room;
            if is_starved || !is_behind || !fetched.records.is_empty() {
                self.note_starvation(&place, is_starved);
            }
            if is_behind && !is_starved {
                pace = Pace::Prompt;
            }
            if room.records == 0 {
                return Ok(None);
            }
        }

        self.end_hindrance_if_routed();
        Ok((page.len() == records_before).then_some(pace))
    }

    /// The log has lost records that were delivered, and others may have their offsets.
    fn rewind(&mut self, place: &Place, fork: Position) {
        if let Some(cursor) = self.routing.cursors.get_mut(place) {
            cursor.move_to(fork);
        }
    }

    fn note_starvation(&mut self, place: &Place, is_starved: bool) {
        if let Some(cursor) = self.routing.cursors.get_mut(place) {
            cursor.starved = is_starved.then(|| cursor.starved.unwrap_or_else(Instant::now));
        }
    }

    fn handle_refusal(&mut self, place: &Place, code: i16) -> Result<()> {
        let Some(cursor) = self.routing.cursors.get_mut(place) else { return Ok(()) };
        cursor.leave_leader();
        match ErrorCode::from_code(code) {
            Some(ErrorCode::OffsetOutOfRange) => {
                // The log may know the offset, and not the epoch.
                if cursor.epoch.take().is_none() {
                    cursor.lost = cursor.offset();
                    cursor.start = self.reset;
                }
                self.routing.end_pause();
                Ok(())
            }
            Some(ErrorCode::UnknownTopicId | ErrorCode::UnknownTopicOrPartition) => Ok(()),
            _ => check(&format!("{}-{}", place.topic, place.partition), code).or_else(|error| self.note(error.into())),
        }
    }

    /// Returns the offset that it has reached.
    fn read_partition(
        &mut self,
        fetched: &FetchedPartition<'_>,
        place: &Place,
        mut position: Position,
        room: &mut Room,
        page: &mut Vec<Found>,
    ) -> Result<i64> {
        let records_before = page.len();
        Reading::new(self.read_committed).records(fetched, &mut position, |record| {
            let bytes = size_bytes(record);
            if room.records == 0 || bytes > room.bytes && !page.is_empty() {
                room.records = 0;
                return Visit::Leave;
            }
            *room = Room { bytes: room.bytes.saturating_sub(bytes), records: room.records - 1 };
            page.push(Found {
                place: place.clone(),
                record: detached(record),
                next: Position { offset: record.offset.0 + 1, epoch: None },
            });
            Visit::Next
        })?;

        let found = page.get_mut(records_before..).unwrap_or_default();
        note_epochs(found, fetched.records);
        match found.last_mut() {
            Some(last) => last.next = position,
            // Only markers and aborted records were passed.
            None => self.advance(place, position),
        }
        Ok(position.offset)
    }
}

/// A page may end at any of its records, which are in the order of their batches.
fn note_epochs(found: &mut [Found], fetched: &[u8]) {
    let mut found = found.iter_mut().peekable();
    for BatchView { header, .. } in batches(fetched).map_while(Result::ok) {
        while let Some(one) = found.next_if(|one| one.record.offset <= header.last_offset()) {
            one.next.epoch = known(header.leader_epoch.0);
        }
    }
}

pub(super) fn size_bytes(record: &Record) -> usize {
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let headers = record.headers.iter().map(|(name, value)| HEADER_BYTES_MIN.max(name.len() + length(value)));
    length(&record.key) + length(&record.value) + headers.sum::<usize>()
}

/// A copy that does not keep its whole decompressed batch in memory.
fn detached(record: &Record) -> Record {
    let copy = |bytes: &Option<Bytes>| bytes.as_deref().map(Bytes::copy_from_slice);
    let headers = record.headers.iter().map(|(name, value)| (Bytes::copy_from_slice(name), copy(value)));
    Record { key: copy(&record.key), value: copy(&record.value), headers: headers.collect(), ..*record }
}
