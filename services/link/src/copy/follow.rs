//! Copies one partition: a fetcher fills its queue, and this task appends it.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use thalweg_client::fetch::FetchedTopic;
use thalweg_client::offsets::Moment;
use thalweg_client::{error_name, topic_name};
use thalweg_messages::link::{Stage, Stop};
use thalweg_model::metadata::{ClusterLevel, Mirror, MirrorPartition};
use thalweg_protocol::records::{BatchHeader, is_filler};
use thalweg_protocol::{ErrorCode, KafkaOffset, LeaderEpoch};
use thalweg_replica::orders::mirror::{Append, Done, Order, Position};
use tokio::sync::Notify;
use uuid::Uuid;

use super::backlog::{Backlog, age_of_record};
use super::cursor::Cursor;
use super::gaps;
use super::lacking_keys::{self, Recorded};
use super::lag::Gain;
use super::trim::{Emptying, empty};
use super::{Copier, Replica};
use crate::node::Running;
use crate::status::age_ms;
use crate::{Error, Fetched, Resource, Result, SettingsError, Site, SourceCluster as _, Wanted, remote};

/// Where a partition is fetched. The source refuses a fetch in another epoch, after which the logs are compared again.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Route {
    pub(super) broker: i32,
    pub(super) epoch: Option<i32>,
    pub(super) topic_id: Uuid,
    pub(super) skipping: Skipping,
    /// The mirror was a writable topic before.
    pub(super) has_returned: bool,
    /// The copied value of [`TOMBSTONE_SETTING`]. A change makes another route, whose stream asks the source again.
    pub(super) tombstone_setting: Option<String>,
}

pub(super) const TOMBSTONE_SETTING: &str = "delete.retention.ms";

/// The records that a copy may do without, if its source has deleted them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Skipping {
    before: i64,
    /// Only before its first record. The mirror would otherwise keep a hole.
    is_only_at_start: bool,
    /// The records before this offset were there when the mirror was created.
    first_copy_end: i64,
    /// The date of that. Release 0.4.0 has not recorded it.
    began_ms: Option<i64>,
    /// An operator has accepted the gaps before this offset.
    accepted_end: i64,
}

/// Kafka Streams deletes the records of such topics as soon as it has read them.
const PURGED_SUFFIXES: [&str; 3] = ["-repartition", "-subscription-registration-topic", "-subscription-response-topic"];

pub(crate) fn is_purged(topic: &str) -> bool {
    PURGED_SUFFIXES.iter().any(|suffix| topic.ends_with(suffix))
}

impl Skipping {
    pub(super) fn of(topic: &str, mirror: &Mirror, known: &MirrorPartition) -> Self {
        Self {
            before: if mirror.follows_start && is_purged(topic) { i64::MAX } else { known.may_skip_to },
            is_only_at_start: !mirror.follows_start && !known.is_resumed,
            first_copy_end: if mirror.has_returned { 0 } else { known.may_skip_to },
            began_ms: mirror.began_ms,
            accepted_end: if known.is_resumed { known.may_skip_to } else { 0 },
        }
    }

    const fn is_purged(self) -> bool {
        self.before == i64::MAX
    }

    const fn limit(self, end: i64) -> i64 {
        if self.is_only_at_start && end > 0 { 0 } else { self.before }
    }
}

/// The state that a partition's task shares with its fetcher.
pub(super) struct Stream {
    replica: Rc<Replica>,
    topic: FetchedTopic,
    route: Route,
    cursor: RefCell<Cursor>,
    queue: RefCell<Vec<Bytes>>,
    gain: RefCell<Gain>,
    source_start: Cell<i64>,
    /// The source's `delete.retention.ms`. `None` unless the topic is compacted.
    tombstone_retention: Option<Duration>,
    /// An earlier leader may have copied records from which compaction had removed some.
    has_unknown_past: Cell<bool>,
    state: RefCell<State>,
    /// Raised when the queue was emptied, or the stream has ended.
    drained: Notify,
}

enum State {
    Fetching,
    OutOfRange,
    /// Compaction may have removed tombstones or markers between the copy's end and this offset.
    Compacted(i64),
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
        Wanted { topic: &self.topic, partition: self.replica.index, offset, leader_epoch: self.route.epoch }
    }

    pub(super) fn source<S: Site>(&self, copier: &Copier<S>) -> Result<thalweg_client::metadata::Topic> {
        self.replica.source_of(copier, &self.route)
    }

    pub(super) fn note_source_end(&self, end: i64, now: Instant) {
        self.replica.lag.borrow_mut().note_source(Some(end), now);
    }

    pub(super) async fn await_drained(&self) {
        while self.is_fetching() && !self.queue.borrow().is_empty() {
            self.drained.notified().await;
        }
    }

    /// Takes the partition's part of the response to a fetch at `asked`. `None` is a response without news.
    pub(super) fn deliver(&self, asked: i64, fetched: Option<&Fetched>, now: Instant, date_ms: i64) {
        if !self.is_fetching() {
            return;
        }
        let Some(fetched) = fetched else {
            let mut lag = self.replica.lag.borrow_mut();
            lag.note_source(None, now);
            if let Some(source_end) = lag.source_end() {
                self.note_backlog(self.cursor.borrow().end(), source_end, now);
            }
            return;
        };
        let state = match ErrorCode::from_code(fetched.error_code) {
            Some(ErrorCode::None) if self.lacks_last_batch(fetched) => State::OutOfRange,
            Some(ErrorCode::None) => self.take(asked, fetched, now, date_ms).unwrap_or_else(State::Failed),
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

    fn take(&self, asked: i64, fetched: &Fetched, now: Instant, date_ms: i64) -> Result<State> {
        let mut cursor = self.cursor.borrow_mut();
        let unmoved = *cursor;
        let mut lag = self.replica.lag.borrow_mut();
        let before = cursor.position();
        let end_before = cursor.end();

        let batches = cursor.take(asked, &fetched.records)?;
        self.source_start.set(self.source_start.get().max(fetched.log_start));
        if !batches.is_empty()
            && self.is_first_gap(&batches, before.max(end_before).max(fetched.log_start)..cursor.end())
        {
            *cursor = unmoved;
            self.replica.has_gaps.set(true);
            return Err(Error::Moved);
        }
        if !batches.is_empty() && self.may_lack_tombstones(&batches, before.max(end_before)..cursor.end(), now) {
            let gap_end = cursor.end();
            *cursor = unmoved;
            return Ok(State::Compacted(gap_end));
        }
        self.note_backlog(cursor.end(), fetched.high_watermark, now);

        if !batches.is_empty() {
            // An empty mirror has no last record. The age of a first copy's records is no lag.
            let first = batches.first().and_then(|batch| BatchHeader::parse(batch).ok());
            let age = age_of_record(first.map(|first| first.max_timestamp.0), date_ms);
            if end_before >= self.route.skipping.first_copy_end && age != Duration::MAX {
                lag.note_last_record(age, now);
            }
            lag.note_size(batches.iter().map(Bytes::len).sum(), cursor.end() - before);
            self.gain.borrow_mut().note(before..cursor.end(), fetched.high_watermark);
        }
        lag.note_source(Some(fetched.high_watermark), now);

        let mut status = self.replica.status.borrow_mut();
        status.problem = None;
        if cursor.is_confirmed() {
            status.confirmed_epoch = self.route.epoch;
        }
        // A removed record's successor may lie anywhere before the source's end.
        let lacks_records =
            self.tombstone_retention.is_some() && gaps::lack_records(&batches, end_before..cursor.end());
        let is_raised = self.has_unknown_past.replace(false) || lacks_records;
        status.whole_from =
            if is_raised { fetched.high_watermark } else { status.whole_from.min(fetched.high_watermark) };

        self.queue.borrow_mut().extend(batches);
        Ok(State::Fetching)
    }

    /// Whether the source turns out to be compacted. The policy may have changed in either direction since.
    fn is_first_gap(&self, batches: &[Bytes], offsets: Range<i64>) -> bool {
        self.tombstone_retention.is_none() && !self.route.skipping.is_purged() && gaps::lack_records(batches, offsets)
    }

    fn may_lack_tombstones(&self, batches: &[Bytes], offsets: Range<i64>, now: Instant) -> bool {
        let Some(retention) = self.tombstone_retention else { return false };
        let Some(backlog) = self.replica.backlog.get() else { return false };
        offsets.start >= self.route.skipping.accepted_end
            && backlog.has_outlasted(retention, now)
            && gaps::lack_records(batches, offsets)
    }

    fn note_backlog(&self, end: i64, source_end: i64, now: Instant) {
        let Some(retention) = self.tombstone_retention else { return };
        let Some(mut backlog) = self.replica.backlog.get() else { return };
        backlog.note(end, source_end, retention, now);
        self.replica.backlog.set(Some(backlog));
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
    let site = &copier.run.site;
    let link = &copier.run.link;
    let position = replica.look(site, Order::Follow { source_epoch: route.epoch.unwrap_or(0) }).await?;
    check_epoch(copier, replica, route, &position).await?;
    let is_first = replica.status.borrow().confirmed_epoch.is_none();
    let recorded = Recorded::of(site, replica)?;
    if is_first {
        let mut status = replica.status.borrow_mut();
        status.whole_from = status.whole_from.max(recorded.whole_from);
    }
    let age = age_of_record(position.last.map(|last| last.max_timestamp.0), site.date_ms());
    if age != Duration::MAX {
        replica.lag.borrow_mut().note_last_record(age, site.now());
    }
    let is_compacted = position.is_compacted || replica.has_gaps.get() || position.end.offset < recorded.whole_from;
    if is_compacted {
        replica.backlog.set(Some(backlog_of(site, replica, &position, route)));
    }
    let tombstone_retention = if is_compacted { Some(tombstone_retention(copier, replica).await?) } else { None };

    let open = Open(Rc::new(Stream {
        replica: Rc::clone(replica),
        topic: FetchedTopic { name: topic_name(link.source_name(&replica.topic)), id: route.topic_id },
        route: route.clone(),
        cursor: RefCell::new(Cursor::new(position.end.offset, position.last)),
        queue: RefCell::default(),
        gain: RefCell::default(),
        source_start: Cell::default(),
        tombstone_retention,
        has_unknown_past: Cell::new(is_compacted && is_first && recorded.may_lack_keys_at(position.end.offset)),
        state: RefCell::new(State::Fetching),
        drained: Notify::new(),
    }));
    let stream = &open.0;
    copier.join_fetcher(route.broker, stream);

    let mut end = position.end;
    let mut log_start = position.log_start;
    let mut first_start = 0;
    let mut last_epoch = position.last.map_or(LeaderEpoch::NONE, |last| last.leader_epoch);
    loop {
        let mut batches = stream.queue.take();
        stream.drained.notify_one();
        let followed = if !link.spec.follows.log_start {
            0
        } else if link.has_cuts {
            replica.settled_start.get()
        } else {
            stream.source_start.get()
        };
        let start = followed.max(first_start);
        let fill_to = stream.cursor.borrow().end();
        if fill_to > end.offset || start.min(end.offset) > log_start {
            let from = KafkaOffset(end.offset.max(stream.source_start.get()));
            batches =
                gaps::fill(&copier.run.source, &|| replica.source_of(copier, route), batches, from, &mut last_epoch)
                    .await?;

            let may_yield = stream.gain.borrow().is_gaining;
            let whole_from = replica.status.borrow().whole_from;
            if is_compacted && end.offset < whole_from {
                lacking_keys::record(site, replica, fill_to, whole_from).await?;
            }
            let append = Append { at: end.offset, batches, fill_to, log_start: start, may_yield, whole_from };
            let Done::Appended(after) = replica.order(site, Order::Append(append)).await? else {
                return Err(Error::unexpected_reply());
            };
            end = after;
            log_start = log_start.max(start.min(end.offset));
            replica.note_end(end);
            replica.status.borrow_mut().log_start = log_start;
            continue;
        }
        if stream.is_fetching() {
            replica.news.notified().await;
            continue;
        }
        match stream.state.replace(State::Ended) {
            State::Failed(error) => {
                copier.outdated.notify_one();
                return Err(error);
            }
            State::Compacted(gap_end) => {
                // An archive has records that a new copy would lack. And that copy must be able to begin.
                let is_replaceable =
                    link.spec.follows.log_start && stream.source_start.get() <= route.skipping.limit(0);
                check_recopy(site.image().level, is_replaceable, end.offset..gap_end)?;

                tracing::warn!(
                    link = copier.run.name(),
                    topic = &*replica.topic,
                    partition = replica.index,
                    "a link copies a partition again, which may lack tombstones"
                );
                return start_over(copier, replica, route, end.offset).await;
            }
            State::Fetching | State::OutOfRange | State::Ended => {}
        }
        let Range { start: source_start, end: source_end } = source_offsets(copier, replica, route).await?;
        if source_start >= end.offset && !stream.cursor.borrow().is_confirmed() {
            check_forks(copier, replica, route, &position).await?;
        }
        if stream.cursor.borrow_mut().relocate(source_start, source_end, route.skipping.limit(end.offset))? {
            replica.status.borrow_mut().whole_from = source_start;
            if end.stable < end.offset {
                return end_transactions(copier, replica, route, end.offset..source_start).await;
            }
            if end.offset == 0 {
                first_start = source_start;
            } else {
                tracing::warn!(
                    link = copier.run.name(),
                    topic = &*replica.topic,
                    partition = replica.index,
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
        copier.join_fetcher(route.broker, stream);
    }
}

/// Stops a mirror whose source has lost records before the mirror's end.
///
/// The cursor finds a fork by the mirror's last batch. That fails if either side has removed the batch.
async fn check_epoch<S: Site>(copier: &Copier<S>, replica: &Replica, route: &Route, position: &Position) -> Result<()> {
    let Running { source, link, .. } = &*copier.run;
    let end = position.end.offset;
    let last = position.last.filter(|last| !is_filler(last));
    let has_same_policy = link.spec.follows.log_start && link.spec.follows.settings;
    if end == 0 || route.epoch.is_none() || last.is_some() && has_same_policy && !position.is_compacted {
        return Ok(());
    }

    let fork = match last.map(|last| last.leader_epoch).or(position.last_epoch) {
        // Its source had deleted all records before the copy began, and only a fork lowers a log's start.
        Some(LeaderEpoch::NONE) if last.is_none() => {
            Some(source_offsets(copier, replica, route).await?.start).filter(|start| *start < position.log_start)
        }
        Some(LeaderEpoch::NONE) | None => None,
        Some(epoch) => {
            let topic = replica.source_of(copier, route)?;
            let partition = topic.partitions.first().ok_or(Error::Moved)?;
            source.epoch_end(&topic.name, partition, epoch).await?.map(|found| found.end.0)
        }
    };
    let Some(fork) = fork.filter(|fork| *fork < end) else { return Ok(()) };

    let offsets = source_offsets(copier, replica, route).await?;
    if offsets.end < end {
        return Err(Stop::Truncated { end, source_end: offsets.end, fork: None }.into());
    }
    // A filler stands for deleted records of any epoch.
    if last.is_none() && offsets.start >= end {
        return Ok(());
    }
    Err(Stop::Diverged { offset: fork }.into())
}

/// Stops a mirror whose records the source has given up, although it has deleted all that could show that.
async fn check_forks<S: Site>(copier: &Copier<S>, replica: &Replica, route: &Route, position: &Position) -> Result<()> {
    /// Every fork raises the epoch by more.
    const ELECTIONS_MAX: i32 = 1000;
    let end = position.end.offset;
    let Some(last) = position.last.map(|last| last.leader_epoch).or(position.last_epoch) else { return Ok(()) };
    let may_have_forked = route.epoch.is_some_and(|present| present.saturating_sub(last.0) >= ELECTIONS_MAX);
    if !may_have_forked || last == LeaderEpoch::NONE || position.log_start >= end {
        return Ok(());
    }

    let Running { source, link, .. } = &*copier.run;
    match remote::fork_after(source, link, route.topic_id, replica.index, last).await? {
        Some(offset) if offset < end => Err(Stop::Diverged { offset }.into()),
        _ => Ok(()),
    }
}

/// Fails unless a mirror that may lack tombstones in `gap` can be emptied for a new copy.
fn check_recopy(level: ClusterLevel, is_replaceable: bool, gap: Range<i64>) -> Result<()> {
    if !is_replaceable {
        return Err(Stop::Overtaken { end: gap.start, source_start: gap.end }.into());
    }
    // Nothing would tell a failover that the new copy is unfinished.
    if level < ClusterLevel::SAFEGUARDS {
        let reason = "it may lack tombstones, and is copied again once this cluster has level 7; finish the upgrade";
        return Err(Error::Unavailable(reason.to_owned()));
    }
    Ok(())
}

/// The source may have changed the setting while the link was away, so the lower of its and the copied one counts.
async fn tombstone_retention<S: Site>(copier: &Copier<S>, replica: &Replica) -> Result<Duration> {
    let site = &copier.run.site;
    let name = copier.run.link.source_name(&replica.topic);
    let told = match copier.run.source.settings(Resource::Topic, &[name]).await?.remove(name) {
        Some(Err(error @ SettingsError::Unavailable(_))) => return Err(Error::Unavailable(error.to_string())),
        answer => answer.and_then(|settings| settings.ok()?.get(TOMBSTONE_SETTING)?.value.parse().ok()),
    };

    let copied = || {
        let image = site.image();
        let settings = image.topic_by_id(replica.topic_id).map(|topic| {
            let of_source = topic.mirror.as_ref().and_then(|mirror| mirror.settings.as_ref());
            of_source.unwrap_or(&topic.configs).clone()
        });
        site.settings().topic_config(&settings.unwrap_or_default()).delete_retention_ms.unsigned_abs()
    };
    Ok(Duration::from_millis(told.unwrap_or(u64::MAX).min(copied())))
}

fn backlog_of(site: &impl Site, replica: &Replica, position: &Position, route: &Route) -> Backlog {
    let estimate = estimate_backlog(site, position, route.skipping);
    match replica.backlog.get() {
        Some(_) if position.end.offset == 0 => estimate,
        Some(known) if replica.status.borrow().confirmed_epoch == route.epoch => known,
        // A source that is a mirror may have been away itself. It begins another epoch when it is copied again.
        Some(known) => known.or_older(estimate, site.now()),
        None => estimate,
    }
}

/// A new leader knows only that the missing records were written after the last one that it has.
fn estimate_backlog(site: &impl Site, position: &Position, skipping: Skipping) -> Backlog {
    if position.end.offset == 0 || position.log_start == position.end.offset {
        return Backlog::of_first_copy(Duration::ZERO, site.now());
    }
    if position.end.offset < skipping.first_copy_end {
        let pause_ms = skipping.began_ms.map_or(0, |began_ms| age_ms(began_ms, site.date_ms()));
        return Backlog::of_first_copy(Duration::from_millis(pause_ms), site.now());
    }

    let written_ms = position.last.map(|last| last.max_timestamp.0);
    Backlog::of_age(age_of_record(written_ms, site.date_ms()), site.now())
}

async fn source_offsets<S: Site>(copier: &Copier<S>, replica: &Replica, route: &Route) -> Result<Range<i64>> {
    let topics = [replica.source_of(copier, route)?];
    let find = async |moment| {
        let found = copier.run.source.bounds(&topics, moment).await?;
        found.concat().pop().flatten().ok_or(Error::Moved)
    };
    let start = find(Moment::Earliest).await?;
    let end = find(Moment::Latest { read_committed: false }).await?;
    Ok(start..end)
}

/// The source has deleted the markers of the mirror's open transactions. In a purged topic they are aborted, because
/// their records were read, and the stored cut needs the earlier ones. Any other mirror is emptied.
async fn end_transactions<S: Site>(
    copier: &Copier<S>,
    replica: &Replica,
    route: &Route,
    gap: Range<i64>,
) -> Result<()> {
    let mut end = gap.start;
    if route.skipping.is_purged() {
        let after = replica.look(&copier.run.site, Order::AbortWithin(gap)).await?.end;
        if after.stable == after.offset {
            return Err(Error::Moved);
        }
        end = after.offset;
    }
    start_over(copier, replica, route, end).await
}

/// Empties the mirror, which ends this leader's epoch.
async fn start_over<S: Site>(copier: &Copier<S>, replica: &Replica, route: &Route, end: i64) -> Result<()> {
    let source_end = source_offsets(copier, replica, route).await?.end;
    let is_archive = !copier.run.link.spec.follows.log_start;
    empty(&copier.run.site, replica, Emptying { stage: Stage::Following, end, source_end, is_archive }).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mirror_that_may_lack_tombstones_keeps_its_records_below_level_7() {
        assert!(matches!(check_recopy(ClusterLevel::IDENTITIES, true, 5..9), Err(Error::Unavailable(_))));
        assert!(matches!(check_recopy(ClusterLevel::SAFEGUARDS, true, 5..9), Ok(())));
        assert!(check_recopy(ClusterLevel::SAFEGUARDS, false, 5..9).is_err());
    }
}
