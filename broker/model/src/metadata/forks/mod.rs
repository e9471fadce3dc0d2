//! Forks: the offsets from which partitions continue with another history (ADR 0077).
//!
//! [`Command::Fork`] records them in the same step as the change that lets the new history begin. Partitions,
//! coordinators and the registry then follow the record, each on its own.
//! Any further state that keeps a partition's offsets or leader epochs must follow it too.

mod failbacks;
mod lost;

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use thalweg_messages::link::{End, Stage};
use thalweg_protocol::{KafkaOffset, LeaderEpoch, PartitionIndex, TimestampMs};
use thalweg_raft_types::{GroupId, Term};
use uuid::Uuid;

pub use self::failbacks::{Missed, Removal, Vintage};
pub use self::lost::LostHistory;
use super::{
    ClusterImage, ClusterLevel, Command, LinkChange, Origin, Outcome, PartitionInfo, Rejection, RemoteCommand, Topic,
};

/// A partition's two oldest forks merge when it has more than this many.
const FORKS_PER_PARTITION_MAX: usize = 8;
/// The other history may have held this many elections that no reachable node knows of.
const TERMS_SKIPPED: u64 = 10_000;
/// Epochs that are closer than this are taken to differ by elections, and others by a fork.
const ELECTIONS_MAX: u64 = TERMS_SKIPPED / 2;
/// A restored log begins this far above its [`Origin::epoch`], also where no fork is recorded.
const RESTORED_EPOCH_MARGIN: i32 = 1000;
/// From this term on a fork skips none, because leader epochs have 31 bits.
const SKIPPING_TERM_MAX: u64 = 1 << 30;
/// 2026-01-01, in seconds.
const CLOCK_START_SECONDS: i64 = 1_767_225_600;
/// A clock that is decades ahead still leaves room for 10 000 forks.
const CLOCK_SECONDS_MAX: i32 = (1 << 30) - 100_000_000;
/// A node that has lost the end of its metadata may have given out this many producer ids since.
const PRODUCER_IDS_SKIPPED: i64 = 1 << 20;

/// The image's version at a fork. It only grows, also across a recovery of the metadata. The partitions that one
/// command forks share it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ForkNumber(pub u64);

impl ForkNumber {
    /// Precedes every fork.
    pub const NONE: Self = Self(0);
}

impl std::fmt::Display for ForkNumber {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ForkCause {
    /// `cluster recover`, an unclean election or an accepted loss.
    Recovery,
    Restore,
    Failover,
    /// A failback or `link follow` has turned the topic into a mirror.
    Failback,
}

impl ForkCause {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Recovery => "recovery",
            Self::Restore => "restore",
            Self::Failover => "failover",
            Self::Failback => "failback",
        }
    }
}

/// The point from which a partition has continued with another history.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(from = "ForkRecord", into = "ForkRecord")]
pub struct Fork {
    pub number: ForkNumber,
    /// Both histories share the records before this offset.
    pub offset: KafkaOffset,
    /// No transaction that was open at `offset` began before this one. The histories may end those differently. `None`
    /// if that is unknown.
    pub stable: Option<KafkaOffset>,
    /// The end of the log that the new history has begun with. It lies after `offset` if that log has records which an
    /// earlier fork had given up.
    pub kept_end: KafkaOffset,
    /// No leader of the new history has a lower epoch, and none of the other history has reached it.
    pub epoch: LeaderEpoch,
    /// The highest epoch that was known before the fork, among the partitions that forked together.
    pub known_epoch: LeaderEpoch,
    /// For the failover of a mirror whose source had lost records: the source's later history left this one here.
    pub source_left_at: Option<KafkaOffset>,
    /// The remote store's rounds up to this one began before the fork.
    pub round: u64,
    /// Present for a failback, and for a fork that has taken the place of one.
    pub removal: Option<Removal>,
    pub cause: ForkCause,
    pub date: TimestampMs,
}

impl Fork {
    /// The histories part at `offset` already, if that is earlier. Only the transactions that are open there count.
    fn lower_to(&mut self, offset: KafkaOffset, stable: Option<KafkaOffset>) {
        if offset < self.offset {
            self.offset = offset;
            self.stable = stable;
        } else if offset == self.offset {
            self.stable = self.stable.into_iter().chain(stable).min();
        }
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ForkRecord {
    number: ForkNumber,
    offset: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    stable: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    kept_end: Option<i64>,
    epoch: i32,
    known_epoch: i32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    source_left_at: Option<i64>,
    #[serde(default)]
    round: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    removal: Option<Removal>,
    cause: ForkCause,
    date_ms: i64,
}

impl From<Fork> for ForkRecord {
    fn from(fork: Fork) -> Self {
        Self {
            number: fork.number,
            offset: fork.offset.0,
            stable: fork.stable.map(|offset| offset.0),
            kept_end: (fork.kept_end != fork.offset).then_some(fork.kept_end.0),
            epoch: fork.epoch.0,
            known_epoch: fork.known_epoch.0,
            source_left_at: fork.source_left_at.map(|offset| offset.0),
            round: fork.round,
            removal: fork.removal,
            cause: fork.cause,
            date_ms: fork.date.0,
        }
    }
}

impl From<ForkRecord> for Fork {
    fn from(record: ForkRecord) -> Self {
        Self {
            number: record.number,
            offset: KafkaOffset(record.offset),
            stable: record.stable.map(KafkaOffset),
            kept_end: KafkaOffset(record.kept_end.unwrap_or(record.offset)),
            epoch: LeaderEpoch(record.epoch),
            known_epoch: LeaderEpoch(record.known_epoch),
            source_left_at: record.source_left_at.map(KafkaOffset),
            round: record.round,
            removal: record.removal,
            cause: record.cause,
            date: TimestampMs(record.date_ms),
        }
    }
}

/// A partition's forks, oldest first. Their numbers and epochs rise.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Forks(Vec<Fork>);

impl Forks {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Fork> {
        self.0.iter()
    }

    pub fn last(&self) -> Option<&Fork> {
        self.0.last()
    }

    /// These forks of a deleted topic, and then those of the topic that was restored from its cut of this date.
    /// `cut_end` is `None` for a partition that was added after the restore.
    pub(super) fn continued_by(mut self, restored: &Self, cut_date: TimestampMs, cut_end: Option<End>) -> Self {
        let mut later = restored.0.clone();
        if let Some((restore, end)) = later.first_mut().zip(cut_end) {
            restore.lower_to(KafkaOffset(end.offset), Some(KafkaOffset(end.stable)));

            // The forks since the cut have replaced records that it still has.
            for replacing in self.iter().filter(|fork| fork.date >= cut_date) {
                restore.lower_to(replacing.offset, replacing.stable);
            }
        }
        later.into_iter().for_each(|fork| self.push(fork));
        self
    }

    pub fn last_number(&self) -> ForkNumber {
        self.last().map_or(ForkNumber::NONE, |fork| fork.number)
    }

    /// The offset up to which the records are still those of the history that followed fork `number`. `None` if that
    /// is the current history.
    pub fn offset_after(&self, number: ForkNumber) -> Option<KafkaOffset> {
        self.iter().filter(|fork| fork.number > number).map(|fork| fork.offset).min()
    }

    /// The same for the history of a cut from this round.
    pub fn offset_after_round(&self, round: u64) -> Option<KafkaOffset> {
        self.iter().filter(|fork| round <= fork.round).map(|fork| fork.offset).min()
    }

    /// The forks since the partition last became a mirror, newest first. A mirror's records keep their source's epochs,
    /// which can be below those of its forks.
    fn own(&self) -> impl Iterator<Item = &Fork> {
        self.0.iter().rev().take_while(|fork| fork.cause != ForkCause::Failback)
    }

    /// The offset up to which every later history has the records of the one with this leader epoch. `None` if no own
    /// fork has followed that epoch.
    pub fn offset_after_epoch(&self, epoch: LeaderEpoch) -> Option<KafkaOffset> {
        self.own().filter(|fork| fork.epoch > epoch).map(|fork| fork.offset).min()
    }

    /// The highest position that a reader with this epoch can have in the present history. A log that went on may have
    /// records of the epoch after its fork, which only its leader can tell.
    pub fn position_limit(&self, epoch: LeaderEpoch) -> Option<KafkaOffset> {
        let may_be_kept = |fork: &Fork| epoch <= fork.known_epoch && self.explain(Term::from(epoch));
        let later = self.own().filter(|fork| fork.epoch > epoch);
        later.map(|fork| if may_be_kept(fork) { fork.kept_end } else { fork.offset }).min()
    }

    /// The forks that began a history with higher epochs than this one, oldest first.
    pub fn above(&self, epoch: LeaderEpoch) -> impl Iterator<Item = &Fork> {
        self.iter().filter(move |fork| fork.epoch > epoch)
    }

    /// The offset at which the history of an epoch left the present one, for an epoch that the log lacks. `around` has
    /// the log's nearest epochs. The result is zero if that offset is unknown, and `None` if no fork shows the epoch to
    /// be of another history.
    pub fn offset_of_missing(&self, epoch: LeaderEpoch, around: Range<LeaderEpoch>) -> Option<KafkaOffset> {
        let first = self.above(epoch).next()?;
        let is_near = |other: LeaderEpoch| u64::from(other.0.abs_diff(epoch.0)) < ELECTIONS_MAX;

        // A fork of this partition began the epoch's history, and the log has none of its records.
        let began = self.iter().rfind(|fork| fork.epoch <= epoch);
        if began.is_some_and(|fork| fork.epoch > around.start && is_near(fork.epoch)) {
            return self.above(epoch).map(|fork| fork.offset).min();
        }

        // Links ask for the epoch before one of the log's, to learn where that one begins.
        let asks_for_start = epoch.0 + 1 == around.end.0;

        // A promotion begins a history without a fork. The failback that has undone it knows its epochs.
        let has_removed = |fork: &Fork| fork.removal.is_some_and(|removal| removal.has_ended(epoch, around.start));
        let since_removal = self.above(epoch).skip_while(|fork| !has_removed(fork));
        if let Some(offset) = since_removal.map(|fork| fork.offset).min()
            && !asks_for_start
        {
            return Some(offset);
        }

        // A restore or a failover knows only the history that it continues. Another one may have left that anywhere.
        let next = self.own().filter(|fork| fork.epoch > epoch).last()?;
        let has_siblings = matches!(next.cause, ForkCause::Restore | ForkCause::Failover);
        let is_continued = [around.start, first.known_epoch, next.known_epoch].into_iter().any(is_near);
        if has_siblings && !is_continued && !asks_for_start {
            return Some(KafkaOffset::ZERO);
        }

        let offset = self.offset_after_epoch(epoch)?;
        Some(next.source_left_at.filter(|_| !asks_for_start).map_or(offset, |left_at| left_at.min(offset)))
    }

    /// The offset of a recovery's fork, if the kept log holds `kept` and its last record has `last_epoch`. A log that
    /// has missed a fork shares nothing after that fork with the present history.
    pub fn shared_with(&self, kept: Range<KafkaOffset>, last_epoch: LeaderEpoch) -> KafkaOffset {
        // A position before the log's start would make its consumer reset, and perhaps skip records.
        self.offset_after_epoch(last_epoch).map_or(kept.end, |missed| missed.max(kept.start).min(kept.end))
    }

    /// At the limit, the second fork takes the place of the first, with the lower of their offsets. A reader from
    /// between the two then repeats some records, and skips none.
    fn push(&mut self, fork: Fork) {
        self.0.push(fork);
        if self.0.len() > FORKS_PER_PARTITION_MAX
            && let [first, second, ..] = self.0.as_mut_slice()
        {
            second.removal = Removal::merged(first, second);
            second.lower_to(first.offset, first.stable);
            second.source_left_at = first.source_left_at.into_iter().chain(second.source_left_at).min();
            self.0.remove(0);
        }
    }
}

impl Origin {
    /// The term at which the restored logs begin. Their first leaders have the next one.
    pub fn start_term(&self) -> Term {
        Term::from(LeaderEpoch(self.epoch.saturating_add(RESTORED_EPOCH_MARGIN)))
    }
}

/// A partition that has forked after some number.
#[derive(Clone, Copy, Debug)]
pub struct ForkedPartition<'a> {
    pub topic: &'a Arc<Topic>,
    pub index: PartitionIndex,
    /// The lowest offset of those forks.
    pub offset: KafkaOffset,
    pub last: Fork,
}

/// The change that lets the new history of a [`Command::Fork`] begin.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ForkStep {
    /// Opens the kept replica of a recovery, whose log ends at `offset`.
    Recovery {
        id: Uuid,
        partition: i32,
        incarnation: u64,
        offset: i64,
        /// The fork's offset, if it is lower. See [`Forks::shared_with`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        shared: Option<i64>,
        /// See [`Fork::stable`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        stable: Option<i64>,
    },
    /// Reports the history of a recovery that the metadata has lost. It forks nothing yet.
    Lost { id: Uuid, partition: i32, history: LostHistory },
    /// Forks a partition that has such a report, where its leader's log parts from that history. The log ends at `end`.
    AfterLost { id: Uuid, partition: i32, history: LostHistory, shared: i64, end: i64 },
    /// Forks the topics that the change promotes after a cut, or that it lets follow after their return.
    Link(Box<LinkChange>),
    /// Forks the topic that the change restores.
    Remote(Box<RemoteCommand>),
}

/// What a step does to one topic.
struct TopicFork {
    id: Uuid,
    cause: ForkCause,
    offsets: BTreeMap<PartitionIndex, KafkaOffset>,
    /// The end of the shared records, if a recovery's kept log has further ones.
    shared: Option<KafkaOffset>,
    /// See [`Fork::stable`]. It lacks the partitions for which that is unknown.
    stables: BTreeMap<PartitionIndex, KafkaOffset>,
    /// See [`Fork::source_left_at`].
    sources_left_at: BTreeMap<PartitionIndex, KafkaOffset>,
}

/// The seconds since 2026. Histories that know nothing of each other, such as two restores of one cut, begin at
/// different times. Their leader epochs and schema ids follow from this number, and so differ.
pub fn clock_number(date: TimestampMs) -> i32 {
    let seconds = (date.0 / 1000 - CLOCK_START_SECONDS).max(0);
    i32::try_from(seconds).unwrap_or(i32::MAX).min(CLOCK_SECONDS_MAX)
}

/// The first term of a history that follows one in which `known` was seen. Clients follow the highest leader epoch.
pub(super) fn term_after(known: Term) -> Term {
    let step = if known.0 < SKIPPING_TERM_MAX { TERMS_SKIPPED } else { 1 };
    Term(known.0.saturating_add(step))
}

impl ClusterImage {
    /// The number of the latest fork of any existing partition.
    pub fn last_fork(&self) -> ForkNumber {
        self.forked.get_max().map_or(ForkNumber::NONE, |(number, _)| *number)
    }

    /// The same for the partition of one group.
    pub fn last_fork_of(&self, group: GroupId) -> ForkNumber {
        self.partition_of_group(group).map_or(ForkNumber::NONE, |info| info.forks.last_number())
    }

    /// The partitions that have forked after `number`, by their last forks. The time is proportional to their count.
    pub fn forks_after(&self, number: ForkNumber) -> impl Iterator<Item = ForkedPartition<'_>> {
        let later = (Bound::Excluded((number, GroupId(u64::MAX))), Bound::Unbounded);
        self.forked.range::<_, (ForkNumber, GroupId)>(later).filter_map(move |(_, group)| {
            let (name, index) = self.groups.get(group)?;
            let topic = self.topics.get(name)?;
            let forks = &topic.partition(*index)?.forks;
            Some(ForkedPartition { topic, index: *index, offset: forks.offset_after(number)?, last: *forks.last()? })
        })
    }

    /// Turns a command that starts another history into the [`Command::Fork`] that also records it. Returns any other
    /// command as it is, and every command below cluster level 7.
    pub fn forking(&self, command: Command, date_ms: i64) -> Command {
        if self.level < ClusterLevel::SAFEGUARDS {
            return command;
        }

        match command {
            Command::ChangeLink { change } => match self.epoch_before_switch(&change) {
                Some(known) => Command::Fork { step: ForkStep::Link(Box::new(change)), known_epoch: known.0, date_ms },
                None => Command::ChangeLink { change },
            },
            Command::ChangeRemote { change } => match &change {
                RemoteCommand::CreateTopic { origin, .. } => {
                    let known_epoch = origin.epoch;
                    Command::Fork { step: ForkStep::Remote(Box::new(change)), known_epoch, date_ms }
                }
                _ => Command::ChangeRemote { change },
            },
            other => other,
        }
    }

    /// The highest leader epoch of the topics that a change forks. `None` if it forks none.
    fn epoch_before_switch(&self, change: &LinkChange) -> Option<LeaderEpoch> {
        let LinkChange::Advance { topics, from, to, .. } = change else { return None };
        from.iter().find_map(|from| cause_of_switch(*from, *to))?;

        let topics = topics.iter().filter_map(|(id, _)| self.topic_by_id(*id));
        topics.flat_map(|topic| &topic.partitions).map(|info| info.leadership.epoch()).max()
    }

    /// A repeated step changes nothing, and so forks nothing.
    pub(super) fn fork(
        &mut self,
        step: ForkStep,
        mut known: LeaderEpoch,
        date: TimestampMs,
    ) -> Result<Outcome, Rejection> {
        let forks = match step {
            ForkStep::Recovery { id, partition, incarnation, offset, shared, stable } => {
                let index = PartitionIndex(partition);
                let fork = TopicFork {
                    id,
                    cause: ForkCause::Recovery,
                    offsets: BTreeMap::from([(index, KafkaOffset(offset))]),
                    shared: shared.map(KafkaOffset),
                    stables: stable.map(|stable| (index, KafkaOffset(stable))).into_iter().collect(),
                    sources_left_at: BTreeMap::new(),
                };
                if self.open_recovered(id, index, incarnation)? { vec![fork] } else { Vec::new() }
            }
            ForkStep::Lost { id, partition, history } => self.note_lost(id, partition, history).map(|()| Vec::new())?,
            ForkStep::AfterLost { id, partition, history, shared, end } => {
                let left =
                    self.leave_lost(id, PartitionIndex(partition), history, KafkaOffset(shared)..KafkaOffset(end))?;
                let Some((fork, epoch)) = left else { return Ok(Outcome::Done) };
                known = known.max(epoch);
                vec![fork]
            }
            ForkStep::Link(change) => self.execute_and_find_forks(Command::from(*change))?,
            ForkStep::Remote(change) => self.execute_and_find_forks(Command::from(*change))?,
        };

        if !forks.is_empty() {
            self.next_producer_id = self.next_producer_id.saturating_add(PRODUCER_IDS_SKIPPED);
        }
        for fork in forks {
            self.record_fork(&fork, known, date)?;
        }
        Ok(Outcome::Done)
    }

    /// Returns whether the recovery has awaited its fork.
    fn open_recovered(&mut self, id: Uuid, index: PartitionIndex, incarnation: u64) -> Result<bool, Rejection> {
        let topic = self.topic_by_id(id).ok_or(Rejection::UnknownTopic)?;
        let recovery = topic.partition(index).map(|info| info.recovery).unwrap_or_default();
        if recovery.incarnation.0 != incarnation || !recovery.awaits_fork || recovery.awaits_store {
            return Ok(false);
        }

        self.change_partition(id, index.0, |info| info.recovery.awaits_fork = false)?;
        Ok(true)
    }

    fn execute_and_find_forks(&mut self, command: Command) -> Result<Vec<TopicFork>, Rejection> {
        let before = self.clone();
        self.execute(command)?;

        let changed = self.topics_changed_after(&before);
        Ok(changed.filter_map(|topic| fork_between(before.topic_by_id(topic.id), topic)).collect())
    }

    /// Lets a topic's partitions from `first` on begin with a fork, if another history may have added them too. Its
    /// readers must not take their positions for valid.
    pub(super) fn fork_added_partitions(&mut self, id: Uuid, first: usize) -> Result<Outcome, Rejection> {
        let topic = self.topic_by_id(id).ok_or(Rejection::UnknownTopic)?;
        let own_forks = topic.partitions.iter().take(first).flat_map(|info| info.forks.own());
        let of_topic = own_forks.filter(|fork| fork.cause != ForkCause::Recovery);
        if let Some(last) = of_topic.max_by_key(|fork| fork.epoch).copied() {
            let name = self.names.get(&id).ok_or(Rejection::UnknownTopic)?;
            let topic = Arc::make_mut(self.topics.get_mut(name).ok_or(Rejection::UnknownTopic)?);
            let start = KafkaOffset::ZERO;
            for info in topic.partitions.iter_mut().skip(first) {
                info.forks.push(Fork { offset: start, stable: Some(start), kept_end: start, ..last });
                self.forked.insert((last.number, info.group));
            }
        }
        self.note_lost_additions(id, first).map(|()| Outcome::Done)
    }

    fn record_fork(&mut self, fork: &TopicFork, known: LeaderEpoch, date: TimestampMs) -> Result<(), Rejection> {
        let number = ForkNumber(self.version);
        let name = self.names.get(&fork.id).ok_or(Rejection::UnknownTopic)?.clone();
        let topic = Arc::make_mut(self.topics.get_mut(&name).ok_or(Rejection::UnknownTopic)?);

        for (index, end) in &fork.offsets {
            let Some(info) = usize::try_from(index.0).ok().and_then(|at| topic.partitions.get_mut(at)) else {
                continue;
            };
            let mut epoch = first_epoch(info, fork.cause, known, date);
            if fork.cause == ForkCause::Restore && self.deleted_epoch != LeaderEpoch::default() {
                // The deleted topic may have been another restore, whose readers are still there.
                epoch = epoch.max(LeaderEpoch(self.deleted_epoch.0.saturating_add(RESTORED_EPOCH_MARGIN)));
            }
            self.forked.remove(&(info.forks.last_number(), info.group));
            self.forked.insert((number, info.group));
            let offset = fork.shared.unwrap_or(*end);
            let returned = topic.mirror.as_ref().filter(|_| fork.cause == ForkCause::Failback);
            let known_to_link = returned.and_then(|mirror| mirror.partitions.get(usize::try_from(index.0).ok()?));
            let removal = known_to_link.map(Removal::of);
            info.forks.push(Fork {
                number,
                offset,
                stable: fork.stables.get(index).copied(),
                kept_end: *end,
                epoch,
                known_epoch: known,
                source_left_at: fork.sources_left_at.get(index).copied(),
                round: self.remote.round,
                removal,
                cause: fork.cause,
                date,
            });

            // The first leader of a restored log gets exactly this epoch, so a later restore's lies above it.
            if let (ForkCause::Restore, Some(origin)) = (fork.cause, &mut topic.origin) {
                Arc::make_mut(origin).epoch = known.0.max(epoch.0 - RESTORED_EPOCH_MARGIN - 1);
            }
        }
        self.renew_hold(&name);
        Ok(())
    }
}

fn first_epoch(info: &PartitionInfo, cause: ForkCause, known: LeaderEpoch, date: TimestampMs) -> LeaderEpoch {
    let known = Term::from(known);
    let term = if cause == ForkCause::Recovery {
        // The recovery has skipped the terms already. Only records from the remote store can have later ones.
        info.recovery.term.max(known.next())
    } else {
        by_clock(term_after(known.max(info.known_term())), date)
    };
    term.min(Term::from(LeaderEpoch(i32::MAX - 1))).leader_epoch()
}

/// The clock's term. After a recent fork `lowest` is ahead of it, and whole skips are added, so that the time still counts.
fn by_clock(lowest: Term, date: TimestampMs) -> Term {
    let clock = Term::from(LeaderEpoch(clock_number(date)));
    if lowest.0 >= SKIPPING_TERM_MAX {
        return lowest;
    }
    Term(clock.0 + lowest.0.saturating_sub(clock.0).next_multiple_of(TERMS_SKIPPED))
}

/// A planned promotion goes through [`Stage::Sealed`], and is no fork.
fn cause_of_switch(from: Stage, to: Stage) -> Option<ForkCause> {
    match (from, to) {
        (Stage::Cutting, Stage::Promoted) => Some(ForkCause::Failover),
        (Stage::Returning, Stage::Following) => Some(ForkCause::Failback),
        _ => None,
    }
}

fn fork_between(before: Option<&Arc<Topic>>, after: &Topic) -> Option<TopicFork> {
    let mut offsets = BTreeMap::new();
    let mut stables = BTreeMap::new();
    let cause = match before {
        None => {
            offsets.extend((0..).map(PartitionIndex).zip(after.origin.as_ref()?.ends.iter().copied().map(KafkaOffset)));
            // The restore's markers have ended all transactions.
            stables.clone_from(&offsets);
            ForkCause::Restore
        }
        Some(before) => {
            let old = before.mirror.as_ref()?;
            let new = after.mirror.as_ref()?;
            let cause = cause_of_switch(old.stage, new.stage)?;
            // A returning mirror has the end of the shared records, and a promoted one the end of its copy.
            let mirror = if cause == ForkCause::Failback { old } else { new };
            for (index, partition) in (0..).map(PartitionIndex).zip(&mirror.partitions) {
                let stable =
                    if cause == ForkCause::Failback { partition.kept_stable } else { Some(partition.end.stable) };
                offsets.insert(index, KafkaOffset(partition.end.offset));
                stables.extend(stable.map(|stable| (index, KafkaOffset(stable))));
            }
            cause
        }
    };

    let stopped = before.and_then(|topic| topic.mirror.as_ref()).filter(|_| cause == ForkCause::Failover);
    let stops = stopped.into_iter().flat_map(|mirror| &mirror.partitions).map(|partition| partition.stop.as_ref());
    let left_at =
        stops.zip(0..).filter_map(|(stop, index)| Some((PartitionIndex(index), KafkaOffset(stop?.lost_from()?))));
    Some(TopicFork { id: after.id, cause, offsets, shared: None, stables, sources_left_at: left_at.collect() })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
