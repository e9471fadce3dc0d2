//! In-flight writes to `__consumer_offsets` and their completion.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use thalweg_model::metadata::ForkNumber;
use thalweg_protocol::transaction::EndRequest;
use thalweg_protocol::{ProducerEpoch, ProducerId, StrBytes, TimestampMs};

use super::batch::BatchLimits;
use super::classic::member::Member;
use super::classic::static_member::Replaced;
use super::classic::sync::Assigned;
use super::classic::{CommittedOffset, Group};
use super::consumer::{ConsumerRecord, Kind};
use super::effect::{AppendToken, Effect, Errand, Reply, replies};
use super::offsets::fetch::ParkedFetch;
use super::record::{GroupRecord, MemberRecord, OffsetKey, Record};
use super::shard::GroupShard;
use super::streams::StreamsRecord;
use super::{ErrorCode, batch};
use crate::{Guard, Now, ReplyTo, append_error};

/// One record of a write.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Change {
    /// An offset, or its removal.
    Offset { key: OffsetKey, value: Option<CommittedOffset> },
    /// An offset that waits for the end of its transaction.
    HeldOffset { transaction: Transaction, key: OffsetKey, value: CommittedOffset },
    /// A transaction ended.
    TransactionEnd { producer: ProducerId, commit: bool },
    /// A classic group's metadata, already applied in memory.
    Group { group: StrBytes, record: GroupRecord },
    /// The group is removed.
    GroupGone { group: StrBytes },
    /// A classic group ends because a consumer or streams group takes over its id.
    ClassicEnds { group: StrBytes },
    /// A record of a consumer or share group, already applied in memory.
    Modern { group: StrBytes, kind: Kind, record: ConsumerRecord },
    /// A record of a streams group, already applied in memory.
    Streams { group: StrBytes, record: StreamsRecord },
    /// A group begins or ceases to count as fenced, which is already applied in memory.
    Fenced { group: StrBytes, is_fenced: bool },
    /// The mark of the forks that the shard has followed.
    Followed(ForkNumber),
}

impl Change {
    /// The metadata record of `group`, with the given assignments.
    pub(crate) fn group_metadata(group: &Group, assignment: &dyn Fn(&Member) -> Option<Bytes>) -> Self {
        let protocol = group.protocol_name.as_deref().unwrap_or_default();
        let member = |member: &Member| MemberRecord {
            id: member.id.clone(),
            instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            session_timeout_ms: member.session_timeout_ms,
            subscription: member.metadata(protocol).cloned().unwrap_or_default(),
            assignment: assignment(member).unwrap_or_default(),
        };
        let record = GroupRecord {
            protocol_type: group.protocol_type.clone().unwrap_or_default(),
            generation: group.generation,
            protocol: group.protocol_name.clone(),
            leader: group.leader.clone(),
            state_since: group.state_since,
            members: group.members.values().map(member).collect(),
        };
        Self::Group { group: group.id.clone(), record }
    }

    /// Whether the record holds a client's input. The coordinator derives the others from what it has accepted.
    pub(crate) const fn is_from_client(&self) -> bool {
        matches!(
            self,
            Self::Offset { value: Some(_), .. }
                | Self::HeldOffset { .. }
                | Self::Group { .. }
                | Self::Modern { record: ConsumerRecord::Member(_, Some(_)), .. }
                | Self::Streams { record: StreamsRecord::Member(_, Some(_)) | StreamsRecord::Topology(Some(_)), .. }
        )
    }

    /// The id of the record's group. It is empty for the records that concern all groups.
    pub(super) fn group(&self) -> &str {
        match self {
            Self::Offset { key, .. } | Self::HeldOffset { key, .. } => &key.group,
            Self::Group { group, .. }
            | Self::GroupGone { group }
            | Self::ClassicEnds { group }
            | Self::Fenced { group, .. }
            | Self::Modern { group, .. }
            | Self::Streams { group, .. } => group,
            Self::TransactionEnd { .. } | Self::Followed(_) => "",
        }
    }

    pub(super) fn to_record(&self) -> Record {
        match self {
            Self::Offset { key, value } => Record::Offset(key.clone(), value.clone()),
            Self::Group { group, record } => Record::Group(group.clone(), Some(record.clone())),
            Self::HeldOffset { key, value, .. } => Record::Offset(key.clone(), Some(value.clone())),
            Self::GroupGone { group } | Self::ClassicEnds { group } => Record::Group(group.clone(), None),
            Self::Modern { group, kind, record } => Record::Modern(group.clone(), *kind, record.clone()),
            Self::Streams { group, record } => Record::Streams(group.clone(), record.clone()),
            Self::Fenced { group, is_fenced } => Record::Fenced(group.clone(), *is_fenced),
            Self::Followed(number) => Record::Followed(*number),
            Self::TransactionEnd { .. } => unreachable!("the partition writes transaction markers"),
        }
    }
}

/// The transaction that a write is part of.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Transaction {
    pub(crate) producer: ProducerId,
    pub(crate) epoch: ProducerEpoch,
    pub(crate) guard: Option<Guard>,
}

/// The action to take when a write completes.
#[derive(Debug)]
pub(crate) enum Completion {
    Nothing,
    /// The next write continues this one, and its response fails if this one does.
    Part,
    Reply(Reply),
    Assignment(Box<Assigned>),
    StaticMember(Box<Replaced>),
}

impl Completion {
    /// Its response reports the error, whatever becomes of its own write.
    pub(super) fn failed(self, error: ErrorCode) -> Self {
        match self {
            Self::Reply(reply) => Self::Reply(reply.map(|response| response.failed(error))),
            other => other,
        }
    }
}

/// One write in flight.
#[derive(Debug)]
pub(crate) struct PendingAppend {
    changes: Vec<Change>,
    completion: Completion,
    /// Fetches that must see this write's offsets (`require_stable`).
    fetches: Vec<ParkedFetch>,
    /// Responses that depend on this write.
    replies: Vec<Reply>,
    resets: Vec<ParkedReset>,
}

impl PendingAppend {
    const fn new(changes: Vec<Change>, completion: Completion) -> Self {
        Self { changes, completion, fetches: Vec::new(), replies: Vec::new(), resets: Vec::new() }
    }
}

/// A reset that waits for its writes. It fails if any write has failed since it began.
#[derive(Debug)]
pub(crate) struct ParkedReset {
    pub(crate) token: ReplyTo<replies::Reset>,
    pub(crate) failures_before: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Appends {
    token_next: u64,
    pending: BTreeMap<AppendToken, PendingAppend>,
    /// Writes that were rejected before they reached the log.
    refused: Vec<(PendingAppend, ErrorCode)>,
    failures: u64,
}

impl Appends {
    /// Whether no write is in flight.
    pub(crate) fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }

    /// The number of writes in flight.
    pub(crate) fn count(&self) -> usize {
        self.pending.len()
    }

    /// The number of writes that have failed or were rejected so far, apart from those of ended transactions.
    pub(crate) const fn failures(&self) -> u64 {
        self.failures
    }

    /// Starts a write of all `changes` in one batch. Returns `None` if the write is rejected. `completion` then runs
    /// with the error at the end of the current event.
    pub(crate) fn open(
        &mut self,
        changes: Vec<Change>,
        completion: Completion,
        limits: BatchLimits,
        now: TimestampMs,
    ) -> Option<Effect> {
        self.open_for(None, changes, completion, limits, now)
    }

    /// Like [`Self::open`], optionally within a transaction.
    pub(crate) fn open_for(
        &mut self,
        transaction: Option<Transaction>,
        mut changes: Vec<Change>,
        completion: Completion,
        limits: BatchLimits,
        now: TimestampMs,
    ) -> Option<Effect> {
        let producer = transaction.map(|transaction| (transaction.producer, transaction.epoch));
        let batch = batch::of_changes(producer, &changes, limits, now);
        // These can be large, and there is nothing to apply.
        changes.retain(|change| !matches!(change, Change::Group { .. }));
        let pending = PendingAppend::new(changes, completion);
        match batch {
            Ok(batch) => {
                let token = self.begin(pending);
                Some(match transaction {
                    None => Effect::Append { token, batch },
                    Some(Transaction { guard, .. }) => Effect::Errand(Errand::Offsets { token, batch, guard }),
                })
            }
            Err(error) => {
                self.failures += 1;
                self.refused.push((pending, error));
                None
            }
        }
    }

    fn begin(&mut self, pending: PendingAppend) -> AppendToken {
        let token = AppendToken(self.token_next);
        self.token_next += 1;
        self.pending.insert(token, pending);
        token
    }

    /// Fails the response of the write whose earlier part has just failed. Writes complete in order, so its last part is
    /// the oldest one that is no [`Completion::Part`].
    fn fail_last_part(&mut self, error: ErrorCode) {
        let last = self.pending.values_mut().find(|pending| !matches!(pending.completion, Completion::Part));
        let Some(last) = last else { return };

        last.completion = std::mem::replace(&mut last.completion, Completion::Nothing).failed(error);
    }

    /// Starts the write of a transaction marker.
    pub(crate) fn open_end(&mut self, end: EndRequest, commit: bool, completion: Completion) -> Effect {
        let changes = vec![Change::TransactionEnd { producer: end.producer, commit }];
        let token = self.begin(PendingAppend::new(changes, completion));
        Effect::Errand(Errand::End { token, end, commit })
    }

    /// Parks a fetch on the newest write, which completes last. Returns the fetch if no write is in flight.
    pub(crate) fn park_fetch(&mut self, fetch: ParkedFetch) -> Option<ParkedFetch> {
        match self.pending.last_entry() {
            Some(mut entry) => {
                entry.get_mut().fetches.push(fetch);
                None
            }
            None => Some(fetch),
        }
    }

    /// Parks a response on the newest write. Returns the response if no write is in flight.
    pub(crate) fn park_reply(&mut self, reply: Reply) -> Option<Reply> {
        match self.pending.last_entry() {
            Some(mut entry) => {
                entry.get_mut().replies.push(reply);
                None
            }
            None => Some(reply),
        }
    }

    /// The in-flight records of a consumer or share group.
    fn of_modern<'a>(&'a self, id: &'a str) -> impl Iterator<Item = (Kind, &'a ConsumerRecord)> {
        let changes = self.pending.values().flat_map(|pending| pending.changes.iter());
        changes.filter_map(move |change| match change {
            Change::Modern { group, kind, record } if &**group == id => Some((*kind, record)),
            _ => None,
        })
    }

    /// The in-flight records of a streams group.
    fn of_streams<'a>(&'a self, id: &'a str) -> impl Iterator<Item = &'a StreamsRecord> {
        let changes = self.pending.values().flat_map(|pending| pending.changes.iter());
        changes.filter_map(move |change| match change {
            Change::Streams { group, record } if &**group == id => Some(record),
            _ => None,
        })
    }
}

impl GroupShard {
    /// Reports the result of an [`Effect::Append`]. Appends must be reported in token order, which is log order. An
    /// unknown token, from before [`GroupShard::unload`], is ignored.
    pub fn appended(&mut self, token: AppendToken, result: Result<(), ErrorCode>, now: Now) -> Vec<Effect> {
        self.begin(now);
        debug_assert!(self.cx.appends.pending.first_key_value().is_none_or(|(first, _)| *first >= token));
        if let Some(pending) = self.cx.appends.pending.remove(&token) {
            let result = result.map_err(append_error);
            let has_ended = matches!(result, Err(ErrorCode::InvalidTxnState | ErrorCode::InvalidProducerEpoch));
            self.cx.appends.failures += u64::from(result.is_err() && !has_ended);
            if let (Completion::Part, Err(error)) = (&pending.completion, result) {
                self.cx.appends.fail_last_part(error);
            }
            self.complete(pending, result);
        }
        self.follow_forks();
        self.finish()
    }

    /// Completes the writes that were rejected during the current event.
    pub(crate) fn complete_refused(&mut self) {
        while let Some((pending, error)) = self.cx.appends.refused.pop() {
            self.complete(pending, Err(append_error(error)));
        }
    }

    /// Responds to a reset after the newest write, which completes last.
    pub(crate) fn answer_behind_writes(&mut self, reset: ParkedReset) {
        match self.cx.appends.pending.last_entry() {
            Some(mut newest) => newest.get_mut().resets.push(reset),
            None => self.answer_reset(&reset, Ok(())),
        }
    }

    fn answer_reset(&mut self, reset: &ParkedReset, last_write: Result<(), ErrorCode>) {
        let has_failed = self.cx.appends.failures > reset.failures_before;
        let all_writes = if has_failed { Err(ErrorCode::CoordinatorNotAvailable) } else { Ok(()) };
        self.cx.reply(reset.token, last_write.and(all_writes));
    }

    /// Fails all in-flight writes after a loss of leadership.
    pub(crate) fn fail_appends(&mut self, error: ErrorCode) {
        for (_, pending) in std::mem::take(&mut self.cx.appends.pending) {
            self.complete(pending, Err(error));
        }
    }

    fn complete(&mut self, pending: PendingAppend, result: Result<(), ErrorCode>) {
        let mut undone = BTreeSet::new();
        for change in pending.changes {
            if let (Change::Modern { group, .. } | Change::Streams { group, .. }, Err(_)) = (&change, result) {
                undone.insert(group.clone());
            }
            self.settle(change, result.is_ok());
        }
        undone.iter().for_each(|group| self.undo_modern(group));
        match pending.completion {
            Completion::Nothing | Completion::Part => {}
            Completion::Reply(reply) => {
                let reply = match result {
                    Ok(()) => reply,
                    Err(error) => reply.map(|response| response.failed(error)),
                };
                self.cx.send(reply);
            }
            Completion::Assignment(assigned) => {
                let (group, cx) = self.group_and_context(&assigned.group.clone());
                if let Some(group) = group {
                    group.on_assignment_written(*assigned, result, cx);
                }
            }
            Completion::StaticMember(replaced) => {
                let (group, cx) = self.group_and_context(&replaced.group.clone());
                if let Some(group) = group {
                    group.on_static_member_written(*replaced, result, cx);
                }
            }
        }
        for reset in &pending.resets {
            self.answer_reset(reset, result);
        }
        // Parked requests wait for this write only because it follows all earlier ones. An error specific to this write
        // does not fail them.
        let of_all = [ErrorCode::NotCoordinator, ErrorCode::CoordinatorNotAvailable];
        let error = result.err().filter(|error| of_all.contains(error));
        for fetch in pending.fetches {
            self.answer_fetch(fetch, error);
        }
        for reply in pending.replies {
            let reply = match error {
                Some(error) => reply.map(|response| response.failed(error)),
                None => reply,
            };
            self.cx.send(reply);
        }
    }

    /// After a failed write, rebuilds the group from its durable state and the records still in flight.
    fn undo_modern(&mut self, id: &StrBytes) {
        if let Some(group) = self.groups.get_mut(id) {
            group.modern.rebuild(self.cx.appends.of_modern(id));
            group.streams.rebuild(self.cx.appends.of_streams(id));
            if group.is_modern() {
                // Undoes a failed downgrade to a classic group.
                group.end_classic(&mut self.cx);
            }
        }
        // A member whose removal failed needs its timers back.
        self.watch_members(id);
        self.watch_streams(id);
        self.take_stock(id);
    }

    /// Makes a durable change visible, or discards a failed one.
    fn settle(&mut self, change: Change, durable: bool) {
        let order = self.next_order();
        match change {
            Change::Group { .. } | Change::Fenced { .. } | Change::Followed(_) => {}
            Change::Offset { key, value } => {
                let (group, _) = self.group_and_context(&key.group);
                if let Some(group) = group {
                    group.land_offset(&key);
                    if durable {
                        group.set_offset(&key, value.map(|value| CommittedOffset { order, ..value }));
                    }
                }
                self.take_stock(&key.group);
            }
            Change::HeldOffset { transaction, key, value } => {
                let (group, _) = self.group_and_context(&key.group);
                if let Some(group) = group {
                    group.land_offset(&key);
                }
                if durable {
                    self.hold_offset(transaction, &key, value, order);
                }
                self.take_stock(&key.group);
            }
            Change::TransactionEnd { producer, commit } if durable => self.release_offsets(producer, commit),
            Change::TransactionEnd { .. } => {}
            Change::GroupGone { group } if durable => {
                // A dead group accepts no members.
                debug_assert!(self.group(&group).is_none_or(|group| group.members.is_empty()));
                self.group_gone(&group);
            }
            Change::GroupGone { group } => {
                self.revive_group(&group);
                self.take_stock(&group);
            }
            Change::ClassicEnds { group } => {
                if let Some(group) = self.groups.get_mut(&group).filter(|_| !durable) {
                    group.recorded = true;
                }
            }
            Change::Modern { group, kind, record } => {
                let date = self.cx.date();
                if let Some(group) = self.groups.get_mut(&group) {
                    group.note_epoch(record.begins_epoch(), date);
                    group.modern.settle(kind, &record, durable);
                }
                self.take_stock(&group);
            }
            Change::Streams { group, record } => {
                let date = self.cx.date();
                if let Some(group) = self.groups.get_mut(&group) {
                    group.note_epoch(record.begins_epoch(), date);
                    group.streams.settle(&record, durable);
                }
                self.take_stock(&group);
            }
        }
    }
}
