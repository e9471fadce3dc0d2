//! One consumer's positions, and the records after them. Looking at records moves no position.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use std::time::{Duration, Instant};

use thalweg_client::check;
use thalweg_client::consumer::{Config, Cursor, Start};
use thalweg_client::fetch::Position;
use thalweg_client::metadata::known;
use thalweg_model::metadata::Topic;
use thalweg_protocol::messages::FetchRequest;
use thalweg_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use thalweg_protocol::records::{BatchView, Record, batches};
use thalweg_protocol::{ErrorCode, FetchedPartition, TopicView};
use thalweg_service::Caller;
use tokio::sync::Notify;

use super::access::Access;
use super::fetcher::{Fetch, LeaderFetcher, Means, Pace, Response};
use super::routing::Routing;
use super::unpack::{PageLimits, UnpackGuard, Unpacked, Wish};
use super::{ConsumedPartition, Positions};
use crate::Proxy;
use crate::budget::BudgetPermit;
use crate::error::{Code, Error, Result};
use crate::limits::{INSTANCE_PARTITIONS_MAX, RETRYING_TIME_MAX};

/// A cursor, and its copies in commits and fetches.
const PARTITION_MEMORY_BYTES: usize = 512;

pub(super) struct Reader {
    means: Rc<Means>,
    routing: Routing,
    /// By leader. A fetcher's response begins at or before the positions, so whatever moves one back drops the
    /// fetchers.
    fetchers: BTreeMap<i32, LeaderFetcher>,
    /// From these moments on, the leaders have had records after the positions, and have sent none.
    starved: BTreeMap<ConsumedPartition, Instant>,
    /// Leaders and partitions take turns in coming first.
    guard: usize,
    /// The reason why some partition cannot be read, and the start of that.
    hindrance: Option<(Error, Instant)>,
    memory: Option<BudgetPermit>,
}

/// A page while it is filled.
struct Page {
    found: Vec<Found>,
    limits: PageLimits,
    guard: Option<UnpackGuard>,
}

/// A record that its consumer has not got yet.
pub(super) struct Found {
    pub(super) topic_partition: ConsumedPartition,
    pub(super) record: Record,
    /// The position after it, and after the transaction markers that follow it.
    pub(super) next: Position,
}

/// Offsets that were deleted before the reader reached them.
pub(super) struct Gap {
    pub(super) topic_partition: ConsumedPartition,
    pub(super) offsets: Range<i64>,
}

impl Reader {
    /// `reset` is the place of a partition whose offset is missing or out of range. `None` makes both an error.
    pub(super) fn new(proxy: &Proxy, caller: &Caller, reset: Option<Start>, read_committed: bool) -> Self {
        let mut config = Config { reset, ..Config::default() };
        config.limits.read_committed = read_committed;
        let access = Rc::new(Access::new(&proxy.broker, proxy.unread.clone(), caller));
        let unpacker = Rc::clone(&proxy.unpacker);
        Self {
            means: Rc::new(Means { access, unpacker, bell: Rc::default() }),
            routing: Routing::new(config),
            fetchers: BTreeMap::new(),
            starved: BTreeMap::new(),
            guard: 0,
            hindrance: None,
            memory: None,
        }
    }

    pub(super) fn access(&self) -> &Rc<Access> {
        &self.means.access
    }

    /// Rings when [`Self::peek`] may find more.
    pub(super) fn bell(&self) -> Rc<Notify> {
        Rc::clone(&self.means.bell)
    }

    const fn reads_committed(&self) -> bool {
        self.routing.config.limits.read_committed
    }

    /// False with `auto.offset.reset=none`.
    pub(super) const fn resets(&self) -> bool {
        self.routing.config.reset.is_some()
    }

    pub(super) fn resets_to_end(&self) -> bool {
        self.routing.config.reset == Some(Start::End)
    }

    pub(super) fn topic_partitions(&self) -> impl Iterator<Item = &ConsumedPartition> {
        self.routing.cursors.keys()
    }

    pub(super) fn has(&self, topic_partition: &ConsumedPartition) -> bool {
        self.routing.cursors.contains_key(topic_partition)
    }

    pub(super) fn cursor(&self, topic_partition: &ConsumedPartition) -> Option<&Cursor> {
        self.routing.cursor(topic_partition)
    }

    /// Those that are known, in the partitions that exist.
    pub(super) fn positions(&self) -> Positions {
        let image = self.access().image();
        let read = self.routing.all().filter(|(topic_partition, _)| {
            self.is_adopted(topic_partition) && topic_partition.find_in(&image).is_some()
        });
        read.filter_map(|(topic_partition, cursor)| Some((topic_partition.clone(), cursor.position()?))).collect()
    }

    /// Replaces the partitions. One that stays keeps its position, unless `starts` has another.
    pub(super) fn assign(&mut self, topic_partitions: Vec<ConsumedPartition>, starts: &Positions) -> Result<()> {
        check_partition_count(topic_partitions.len())?;
        self.memory = (!topic_partitions.is_empty())
            .then(|| self.means.access.memory.take(topic_partitions.len() * PARTITION_MEMORY_BYTES))
            .transpose()?;

        let mut before = std::mem::take(&mut self.routing.cursors);
        for topic_partition in BTreeSet::from_iter(topic_partitions) {
            let cursor = match (starts.get(&topic_partition), before.remove(&topic_partition)) {
                (None, Some(kept)) => kept,
                (start, _) => Cursor::assigned(start.copied(), None, &self.routing.config).ok(),
            };
            self.routing.cursors.insert(topic_partition, cursor);
        }
        self.routing.cursors.values_mut().flatten().for_each(|cursor| cursor.leader = None);
        self.routing.prune();
        self.hindrance = None;
        self.start_over();
        Ok(())
    }

    /// Begins to read a topic's assigned partitions. Their positions then belong to it, and to no later one of its name.
    pub(super) fn adopt(&mut self, topic: &Topic) {
        self.routing.adopt(&topic.name, topic.id);
    }

    pub(super) fn is_adopted(&self, topic_partition: &ConsumedPartition) -> bool {
        self.routing.id_of(&topic_partition.topic).is_some()
    }

    pub(super) fn seek(&mut self, topic_partition: &ConsumedPartition, start: Start) {
        let config = &self.routing.config;
        if let Some(slot) = self.routing.cursors.get_mut(topic_partition) {
            slot.get_or_insert_with(|| Cursor::new(start, config)).seek(start, config);
        }
        self.start_over();
    }

    /// Continues after a record that was delivered.
    pub(super) fn resume(&mut self, topic_partition: &ConsumedPartition, position: Position) {
        self.seek(topic_partition, Start::Offset(position.offset));
        if let Some(cursor) = self.routing.cursor_mut(topic_partition) {
            cursor.move_to(position);
        }
    }

    pub(super) fn take_deleted(&mut self) -> Vec<ConsumedPartition> {
        self.routing.take_deleted(&self.means.access.image())
    }

    /// The gaps that [`Self::route`] has moved past after the last call.
    pub(super) fn take_gaps(&mut self) -> Vec<Gap> {
        let resets = std::mem::take(&mut self.routing.resets).into_iter();
        resets
            .filter(|(_, offsets)| !offsets.is_empty())
            .map(|(topic_partition, offsets)| Gap { topic_partition, offsets })
            .collect()
    }

    /// Whether the partition's offset was out of range after the last [`Self::take_gaps`].
    pub(super) fn was_reset(&self, topic_partition: &ConsumedPartition) -> bool {
        self.routing.resets.contains_key(topic_partition)
    }

    pub(super) fn topic_id(&self, topic: &str) -> Option<uuid::Uuid> {
        self.routing.id_of(topic)
    }

    pub(super) fn forget_reset(&mut self, topic_partition: &ConsumedPartition) {
        self.routing.resets.remove(topic_partition);
    }

    fn start_over(&mut self) {
        self.fetchers.clear();
        self.starved.clear();
        self.routing.end_pause();
        self.means.bell.notify_waiters();
    }

    /// Moves past records that go into a response.
    pub(super) fn advance(&mut self, topic_partition: &ConsumedPartition, next: Position) {
        if let Some(cursor) = self.routing.cursor_mut(topic_partition) {
            cursor.advance(next);
        }
    }

    /// Finds the missing leaders and offsets. A failure that can pass is only noted.
    pub(super) async fn route(&mut self) -> Result<()> {
        self.routing.note_successors(&self.means.access.image());
        match self.routing.run(&self.means.access.client(), &mut self.fetchers).await {
            Ok(()) => Ok(()),
            Err(error) => self.note(error),
        }
    }

    /// Fails while a chosen partition is to begin at its end, and that is not known.
    pub(super) fn require_known_ends(&self, is_chosen: impl Fn(&ConsumedPartition, &Cursor) -> bool) -> Result<()> {
        let image = self.access().image();
        for (topic_partition @ ConsumedPartition { topic, partition }, cursor) in self.routing.all() {
            if cursor.start() == Start::End
                && topic_partition.find_in(&image).is_some()
                && is_chosen(topic_partition, cursor)
            {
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
        let image = self.access().image();
        if self.hindrance.is_some()
            && self.routing.unrouted().all(|topic_partition| topic_partition.find_in(&image).is_none())
        {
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
        self.fetchers
            .values()
            .any(|fetcher| matches!(fetcher.fetch(), Fetch::Running(Pace::Prompt) | Fetch::Crowded(_)))
            || !self.starved.is_empty()
    }

    /// The budget's refusal, while a fetch waits for memory.
    pub(super) fn shortage(&self) -> Option<Error> {
        self.fetchers
            .values()
            .find_map(|fetcher| if let Fetch::Crowded(refusal) = fetcher.fetch() { Some(refusal) } else { None })
    }

    /// Names a partition whose stored records have not come for this long.
    pub(super) fn starvation(&self, time: Duration) -> Option<Error> {
        let (ConsumedPartition { topic, partition }, _) =
            self.starved.iter().find(|(_, began)| began.elapsed() >= time)?;
        Some(Code::Unavailable.because(format_args!(
            "The leader of {topic}-{partition} cannot read its records yet, as when the remote store is slow. Try again."
        )))
    }

    /// The fetched records after the positions. Leaders that have none left get their next fetch.
    pub(super) async fn peek(&mut self, limits: PageLimits) -> Result<Vec<Found>> {
        let leaders: BTreeSet<_> = self.routing.all().filter_map(|(_, cursor)| cursor.leader).collect();
        self.starved.retain(|topic_partition, _| {
            self.routing.cursor(topic_partition).is_some_and(|cursor| cursor.leader.is_some())
        });
        self.fetchers.retain(|leader, _| leaders.contains(leader));
        if leaders.is_empty() {
            // If all partitions are absent, no response will end it.
            self.end_hindrance_if_routed();
        }

        let mut page = Page { found: Vec::new(), limits, guard: None };
        for leader in self.in_turn(leaders.into_iter().collect()) {
            let fetch = self.fetchers.entry(leader).or_default().fetch();
            let next = match fetch {
                Fetch::Idle => Ok(Some(Pace::Prompt)),
                Fetch::Running(_) | Fetch::Crowded(_) => Ok(None),
                Fetch::Done(Ok(response)) => self.read(&response, leader, &mut page).await,
                Fetch::Done(Err(error)) => Err(error),
            };
            match next {
                Ok(Some(pace)) => self.fetch(leader, pace, limits.bytes),
                Ok(None) => {}
                // The records before it come first.
                Err(_) if !page.found.is_empty() => {}
                Err(error) => {
                    self.fetchers.remove(&leader);
                    self.routing.forget(leader);
                    self.note(error)?;
                }
            }
        }
        self.guard += usize::from(!page.found.is_empty());
        Ok(page.found)
    }

    fn in_turn<T>(&self, mut all: Vec<T>) -> Vec<T> {
        // The hash keeps a regular pattern of polls from favouring one.
        let first = (self.guard.wrapping_mul(0x9E37_79B9) >> 16).checked_rem(all.len());
        all.rotate_left(first.unwrap_or(0));
        all
    }

    fn fetch(&mut self, leader: i32, pace: Pace, bytes_max: usize) {
        let led = self.in_turn(self.routing.all().filter(|(_, cursor)| cursor.leader == Some(leader)).collect());
        let partition = |(topic_partition, cursor): &(&ConsumedPartition, &Cursor)| {
            let position = cursor.position()?;
            let partition = FetchPartition::default()
                .with_partition(topic_partition.partition)
                .with_current_leader_epoch(cursor.leader_epoch.unwrap_or(-1))
                .with_fetch_offset(position.offset)
                .with_last_fetched_epoch(position.epoch.unwrap_or(-1))
                .with_partition_max_bytes(i32::MAX);
            Some(partition)
        };
        let topics = led.chunk_by(|one, next| one.0.topic == next.0.topic).filter_map(|run| {
            let id = self.routing.id_of(&run.first()?.0.topic)?;
            Some(FetchTopic::default().with_topic_id(id).with_partitions(run.iter().filter_map(partition).collect()))
        });
        let request =
            FetchRequest::default().with_isolation_level(self.reads_committed().into()).with_topics(topics.collect());
        self.fetchers.entry(leader).or_default().start(&self.means, leader, request, pace, bytes_max);
    }

    /// Returns the pace of the next fetch, if the response has no records left.
    async fn read(&mut self, response: &Response, leader: i32, page: &mut Page) -> Result<Option<Pace>> {
        let view = response.fetched.view()?;
        check("fetching", view.error_code)?;
        let records_before = page.found.len();
        // Neither other records nor a quota can have kept a partition's records out.
        let had_room = view.throttle_time_ms == 0 && view.partitions().flatten().all(|it| it.records.is_empty());
        let mut pace = Pace::Waiting;
        for fetched in view.partitions() {
            let fetched = fetched.map_err(|error| Code::Failed.because(error))?;
            let TopicView::Id(id) = fetched.topic else { continue };
            let Some(topic_partition) = self.routing.find(id, fetched.index.0, leader) else { continue };
            if fetched.error_code != 0 {
                self.handle_refusal(&topic_partition, fetched.error_code)?;
                continue;
            }
            let Some(cursor) = self.routing.cursor_mut(&topic_partition) else { continue };
            if let Some((epoch, end)) = fetched.divergence {
                // The log may have lost records that were delivered, and others may have their offsets.
                cursor.handle_epoch_end(Position { offset: end.0, epoch: known(epoch.0) });
                pace = Pace::Prompt;
                continue;
            }
            if fetched.records.is_empty() {
                cursor.confirm_offset();
            }
            let Some(position) = cursor.position() else { continue };
            let end = if self.reads_committed() { fetched.last_stable_offset } else { fetched.high_watermark };
            let is_behind = self.read_partition(response, &fetched, &topic_partition, position, page).await? < end.0;
            let is_starved = is_behind && had_room;
            if is_starved || !is_behind || !fetched.records.is_empty() {
                self.note_starvation(&topic_partition, is_starved);
            }
            if is_behind && !is_starved {
                pace = Pace::Prompt;
            }
            if page.limits.records == 0 {
                return Ok(None);
            }
        }

        self.end_hindrance_if_routed();
        Ok((page.found.len() == records_before).then_some(pace))
    }

    fn note_starvation(&mut self, topic_partition: &ConsumedPartition, is_starved: bool) {
        if is_starved {
            self.starved.entry(topic_partition.clone()).or_insert_with(Instant::now);
        } else {
            self.starved.remove(topic_partition);
        }
    }

    fn handle_refusal(&mut self, topic_partition: &ConsumedPartition, code: i16) -> Result<()> {
        let Some(slot) = self.routing.cursors.get_mut(topic_partition) else { return Ok(()) };
        let Some(cursor) = slot.as_mut() else { return Ok(()) };
        cursor.leader = None;
        match ErrorCode::from_code(code) {
            Some(ErrorCode::OffsetOutOfRange) => {
                // The offset 0 stands for the beginning of a new partition, whose log may start later.
                let mut config = self.routing.config.clone();
                if cursor.position().is_some_and(|position| position.offset == 0) {
                    config.reset = config.reset.map(|_| Start::Beginning);
                }
                if !cursor.drop_epoch() && cursor.handle_out_of_range(&config).is_err() {
                    *slot = None;
                }
                self.routing.end_pause();
                Ok(())
            }
            Some(ErrorCode::UnknownTopicId | ErrorCode::UnknownTopicOrPartition) => Ok(()),
            _ => check(&format!("{}-{}", topic_partition.topic, topic_partition.partition), code)
                .or_else(|error| self.note(error.into())),
        }
    }

    /// Returns the offset that it has reached.
    async fn read_partition(
        &mut self,
        response: &Response,
        fetched: &FetchedPartition<'_>,
        topic_partition: &ConsumedPartition,
        from: Position,
        page: &mut Page,
    ) -> Result<i64> {
        let records_before = page.found.len();
        let wish = Wish {
            from,
            limits: page.limits,
            is_page_empty: records_before == 0,
            read_committed: self.reads_committed(),
        };
        let Unpacked { records, limits, end } =
            self.means.unpacker.unpack(&response.fetched, fetched, wish, &mut page.guard).await;
        page.limits = limits;
        page.found.extend(records.into_iter().map(|record| {
            let next = Position { offset: record.offset.0 + 1, epoch: None };
            Found { topic_partition: topic_partition.clone(), record, next }
        }));
        let position = end?;

        let found = page.found.get_mut(records_before..).unwrap_or_default();
        note_epochs(found, fetched.records);
        match found.last_mut() {
            Some(last) => last.next = position,
            // Only markers and aborted records were passed.
            None => self.advance(topic_partition, position),
        }
        Ok(position.offset)
    }
}

pub(super) fn check_partition_count(count: usize) -> Result<()> {
    if count > INSTANCE_PARTITIONS_MAX {
        return Err(
            Code::TooLarge.because(format_args!("A consumer reads at most {INSTANCE_PARTITIONS_MAX} partitions."))
        );
    }
    Ok(())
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
