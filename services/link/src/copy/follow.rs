//! Copies one partition: a lane fills its queue, and this task appends it.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::rc::Rc;
use std::time::Instant;

use bytes::Bytes;
use thalweg_client::fetch::FetchedTopic;
use thalweg_client::offsets::Moment;
use thalweg_client::{error_name, topic_name};
use thalweg_messages::link::Stage;
use thalweg_model::metadata::{Mirror, MirrorPartition};
use thalweg_protocol::{ErrorCode, KafkaOffset, LeaderEpoch};
use thalweg_raft_types::Rewind;
use thalweg_replica::orders::mirror::{Append, Done, Order};
use tokio::sync::Notify;
use uuid::Uuid;

use super::cursor::Cursor;
use super::gaps;
use super::lag::Gain;
use super::{Copier, Replica};
use crate::{Error, Fetched, Result, Site, SourceCluster as _, Wanted};

/// Where a partition is fetched. The source refuses a fetch in another epoch, after which the logs are compared again.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Route {
    pub(super) broker: i32,
    pub(super) epoch: Option<i32>,
    pub(super) topic_id: Uuid,
    pub(super) skipping: Skipping,
}

/// The records that a copy may do without, if its source has deleted them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Skipping {
    before: i64,
    /// Only before its first record. The mirror would otherwise keep a hole.
    is_only_at_start: bool,
}

/// Kafka Streams deletes the records of such topics as soon as it has read them.
const PURGED_SUFFIXES: [&str; 3] = ["-repartition", "-subscription-registration-topic", "-subscription-response-topic"];

impl Skipping {
    pub(super) fn of(topic: &str, mirror: &Mirror, known: &MirrorPartition) -> Self {
        let is_purged = mirror.follows_start && PURGED_SUFFIXES.iter().any(|suffix| topic.ends_with(suffix));
        Self {
            before: if is_purged { i64::MAX } else { known.may_skip_to },
            is_only_at_start: !mirror.follows_start && !known.is_resumed,
        }
    }

    const fn is_purged(self) -> bool {
        self.before == i64::MAX
    }

    const fn limit(self, end: i64) -> i64 {
        if self.is_only_at_start && end > 0 { 0 } else { self.before }
    }
}

/// The state that a partition's task shares with its lane.
pub(super) struct Stream {
    replica: Rc<Replica>,
    topic: FetchedTopic,
    epoch: Option<i32>,
    cursor: RefCell<Cursor>,
    queue: RefCell<Vec<Bytes>>,
    gain: RefCell<Gain>,
    source_start: Cell<i64>,
    is_compacted: bool,
    /// An earlier leader may have copied records from which compaction had removed some.
    has_unknown_past: Cell<bool>,
    state: RefCell<State>,
    /// Raised when the queue was emptied, or the stream has ended.
    drained: Notify,
}

enum State {
    Fetching,
    OutOfRange,
    Failed(Error),
    Ended,
}

/// Ends the stream when the task ends.
struct Open(Rc<Stream>);

impl Drop for Open {
    fn drop(&mut self) {
        self.0.state.replace(State::Ended);
        self.0.drained.notify_one();
    }
}

impl Stream {
    pub(super) fn group(&self) -> u64 {
        self.replica.group.0
    }

    pub(super) fn is_fetching(&self) -> bool {
        matches!(*self.state.borrow(), State::Fetching)
    }

    pub(super) fn wanted(&self) -> Wanted<'_> {
        let offset = self.cursor.borrow().position();
        Wanted { topic: &self.topic, partition: self.replica.index, offset, leader_epoch: self.epoch }
    }

    pub(super) async fn await_drained(&self) {
        while self.is_fetching() && !self.queue.borrow().is_empty() {
            self.drained.notified().await;
        }
    }

    /// Takes the partition's part of the response to a fetch at `asked`. `None` is a response without news.
    pub(super) fn deliver(&self, asked: i64, fetched: Option<&Fetched>, now: Instant) {
        if !self.is_fetching() {
            return;
        }
        let Some(fetched) = fetched else { return self.replica.lag.borrow_mut().note_source(None, now) };
        let state = match ErrorCode::from_code(fetched.error_code) {
            Some(ErrorCode::None) if self.lacks_last_batch(fetched) => State::OutOfRange,
            Some(ErrorCode::None) => self.take(asked, fetched, now).map_or_else(State::Failed, |()| State::Fetching),
            Some(ErrorCode::OffsetOutOfRange) => State::OutOfRange,
            Some(ErrorCode::FencedLeaderEpoch | ErrorCode::UnknownLeaderEpoch | ErrorCode::NotLeaderOrFollower) => {
                State::Failed(Error::Moved)
            }
            _ => {
                let name = error_name(fetched.error_code).unwrap_or_default();
                State::Failed(Error::Unavailable(format!("the source answers a fetch with {name}")))
            }
        };
        self.state.replace(state);
        self.replica.news.notify_one();
    }

    /// The comparison fetches the mirror's last offset, which is still in range if the source has lost only that one.
    fn lacks_last_batch(&self, fetched: &Fetched) -> bool {
        let cursor = self.cursor.borrow();
        !cursor.is_confirmed() && fetched.records.is_empty() && fetched.high_watermark < cursor.end()
    }

    fn take(&self, asked: i64, fetched: &Fetched, now: Instant) -> Result<()> {
        let mut cursor = self.cursor.borrow_mut();
        let mut lag = self.replica.lag.borrow_mut();
        let before = cursor.position();
        let end_before = cursor.end();

        let batches = cursor.take(asked, &fetched.records)?;
        if !batches.is_empty() {
            lag.note_size(batches.iter().map(Bytes::len).sum(), cursor.end() - before);
            self.gain.borrow_mut().note(before..cursor.end(), fetched.high_watermark);
        }
        lag.note_source(Some(fetched.high_watermark), now);
        self.source_start.set(self.source_start.get().max(fetched.log_start));

        let mut status = self.replica.status.borrow_mut();
        status.problem = None;
        if cursor.is_confirmed() {
            status.confirmed_epoch = self.epoch;
        }
        // A removed record's successor may lie anywhere before the source's end.
        let lacks_records = self.is_compacted && gaps::lack_records(&batches, end_before..cursor.end());
        let is_raised = self.has_unknown_past.replace(false) || lacks_records;
        status.whole_from =
            if is_raised { fetched.high_watermark } else { status.whole_from.min(fetched.high_watermark) };

        self.queue.borrow_mut().extend(batches);
        Ok(())
    }

    pub(super) fn fail(&self, reason: &str) {
        if self.is_fetching() {
            self.state.replace(State::Failed(Error::Unavailable(reason.to_owned())));
            self.replica.news.notify_one();
        }
    }
}

/// Ends only with an error.
pub(super) async fn follow<S: Site>(copier: &Rc<Copier<S>>, replica: &Rc<Replica>, route: &Route) -> Result<()> {
    let (site, link) = (&copier.run.site, &copier.run.link);
    let position = replica.look(site, Order::Follow { source_epoch: route.epoch.unwrap_or(0) }).await?;
    let is_first = replica.status.borrow().confirmed_epoch.is_none();
    let open = Open(Rc::new(Stream {
        replica: Rc::clone(replica),
        topic: FetchedTopic { name: topic_name(link.source_name(&replica.topic)), id: route.topic_id },
        epoch: route.epoch,
        cursor: RefCell::new(Cursor::new(position.end.offset, position.last)),
        queue: RefCell::default(),
        gain: RefCell::default(),
        source_start: Cell::default(),
        is_compacted: position.compacted_end.is_some(),
        has_unknown_past: Cell::new(position.compacted_end.is_some() && position.end.offset > 0 && is_first),
        state: RefCell::new(State::Fetching),
        drained: Notify::new(),
    }));
    let stream = &open.0;
    copier.join_lane(route.broker, stream);
    let (mut end, mut log_start, mut first_start) = (position.end, position.log_start, 0);
    let mut last_epoch = position.last.map_or(LeaderEpoch::NONE, |last| last.leader_epoch);
    loop {
        let mut batches = stream.queue.take();
        stream.drained.notify_one();
        let followed = match (link.spec.follows.log_start, link.has_cuts) {
            (false, _) => 0,
            (true, false) => stream.source_start.get(),
            (true, true) => replica.settled_start.get(),
        };
        let (start, fill_to) = (followed.max(first_start), stream.cursor.borrow().end());
        if fill_to > end.offset || start.min(end.offset) > log_start {
            let from = KafkaOffset(end.offset.max(stream.source_start.get()));
            batches =
                gaps::fill(&copier.run.source, &|| replica.source_of(copier, route), batches, from, &mut last_epoch)
                    .await?;

            let may_yield = stream.gain.borrow().is_gaining;
            let append = Append { at: end.offset, batches, fill_to, log_start: start, may_yield };
            let Done::Appended(after) = replica.order(site, Order::Append(append)).await? else {
                return Err(Error::unexpected_reply());
            };
            (end, log_start) = (after, log_start.max(start.min(after.offset)));
            replica.note_end(end);
            replica.status.borrow_mut().log_start = log_start;
            continue;
        }
        if stream.is_fetching() {
            replica.news.notified().await;
            continue;
        }
        if let State::Failed(error) = stream.state.replace(State::Ended) {
            copier.outdated.notify_one();
            return Err(error);
        }
        let (source_start, source_end) = source_bounds(copier, replica, route).await?;
        if stream.cursor.borrow_mut().relocate(source_start, source_end, route.skipping.limit(end.offset))? {
            replica.status.borrow_mut().whole_from = source_start;
            if end.stable < end.offset {
                return end_transactions(site, replica, route.skipping, end.offset..source_start).await;
            }
            if end.offset == 0 {
                first_start = source_start;
            } else {
                let (link, topic, partition) = (copier.run.name(), &*replica.topic, replica.index);
                tracing::warn!(
                    link,
                    topic,
                    partition,
                    from = end.offset,
                    to = source_start,
                    "a link skips deleted records"
                );
            }
            // Otherwise the first batch decides, which may begin before the log start.
            if source_start == source_end {
                stream.cursor.borrow_mut().note_filled();
            }
        }
        stream.state.replace(State::Fetching);
        copier.join_lane(route.broker, stream);
    }
}

async fn source_bounds<S: Site>(copier: &Copier<S>, replica: &Replica, route: &Route) -> Result<(i64, i64)> {
    let topics = [replica.source_of(copier, route)?];
    let find = async |moment| {
        let found = copier.run.source.bounds(&topics, moment).await?;
        found.concat().pop().flatten().ok_or(Error::Moved)
    };
    Ok((find(Moment::Earliest).await?, find(Moment::Latest { read_committed: false }).await?))
}

/// The source has deleted the markers of the mirror's open transactions. In a purged topic they are aborted, because
/// their records were read, and the stored cut needs the earlier ones. Any other mirror is emptied.
async fn end_transactions(site: &impl Site, replica: &Replica, skipping: Skipping, gap: Range<i64>) -> Result<()> {
    let mut end = gap.start;
    if skipping.is_purged() {
        let after = replica.look(site, Order::AbortWithin(gap)).await?.end;
        if after.stable == after.offset {
            return Err(Error::Moved);
        }
        end = after.offset;
    }

    let rewind = Rewind { offset: KafkaOffset::ZERO, may_be_compacted: false, open: Vec::new() };
    replica.order(site, Order::Rewind { stage: Stage::Following, end, rewind }).await?;
    Err(Error::Moved)
}
