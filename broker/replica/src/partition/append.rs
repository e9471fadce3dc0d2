//! The produce path: validates a batch and its producer's sequence, assigns offsets and proposes the batch to Raft.

use std::collections::VecDeque;
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use futures::channel::oneshot;
use thalweg_coordinator::{Guard, MonotonicMs, Now};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::{BatchHeader, ProduceRejection, TimestampType, ValidBatch, stamp, validate_produced};
use thalweg_protocol::{KafkaOffset, TimestampMs};
use thalweg_raft_types::{EntryKind, LogEntry, RaftIndex, Term};
use thalweg_storage::log::producers::{Claim, SequenceCheck};
use thalweg_storage::store::Urgency;

use super::turned_away::REMEMBERED;
use super::{Ack, Completion, Host, Partition, Retry, WrittenAck};

/// The wire value of acks=all: the response waits for the commit.
pub const ACKS_ALL: i16 = -1;
/// The response waits for the leader's write only.
pub const ACKS_LEADER: i16 = 1;

/// One partition's part of a produce request.
pub struct Sent<'a> {
    pub records: &'a Bytes,
    pub acks: i16,
    /// The guard under which the coordinator verified the batch, if it did.
    pub guard: Option<Guard>,
    /// The validation result, if another thread has already validated the records.
    pub checked: Option<Box<Checked>>,
    pub admitted: Admitted,
    /// When the batch's connection was opened, if it is transactional and its producer keeps its epoch.
    pub connected_at: Option<Instant>,
    /// The answer to the batch, unless it is a retry of one that the log has.
    pub refusal: Option<Box<ProduceRejection>>,
}

/// How a batch reached its partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Admitted {
    FromClient,
    /// The broker's own records are never cached.
    FromBroker,
    /// A service's conditional append, which is never cached. It is refused unless it gets this offset.
    OnlyAt(KafkaOffset),
    /// Its request timed out while it waited for memory. It is refused.
    Never,
}

impl<'a> Sent<'a> {
    /// A client's batch with acks=all.
    pub const fn new(records: &'a Bytes) -> Self {
        Self {
            records,
            acks: ACKS_ALL,
            guard: None,
            checked: None,
            admitted: Admitted::FromClient,
            connected_at: None,
            refusal: None,
        }
    }
}

pub type Checked = Result<ValidBatch, ProduceRejection>;

/// The position of an appended batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Appended {
    pub base_offset: KafkaOffset,
    /// The broker's time for topics with LogAppendTime, else -1.
    pub log_append_time: TimestampMs,
    pub log_start_offset: KafkaOffset,
}

/// The outcome of producing a batch.
pub enum Produced {
    /// The batch was appended. The receiver resolves once its `acks` are satisfied.
    Pending(Appended, oneshot::Receiver<Result<(), ErrorCode>>),
    /// Like `Pending`, for a duplicate. With [`Sent::connected_at`] it has a comparison, which must succeed too.
    Retried(Appended, oneshot::Receiver<Result<(), ErrorCode>>, Option<Box<Retry>>),
    Rejected(ProduceRejection),
}

/// Why a batch was not proposed.
#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    #[error("this replica does not lead")]
    NotLeader,
    #[error(transparent)]
    Propose(#[from] thalweg_raft::ProposeError),
}

impl Partition {
    /// Validates and appends this partition's records from a Produce request.
    pub fn produce(&mut self, core: &impl Host, sent: Sent<'_>, now: Now) -> Produced {
        let Sent { records, acks, guard, checked, admitted, connected_at, refusal } = sent;
        let checks = self.check_linked(records, now).and_then(|()| self.check_writable(core, acks));
        let checks = checks.and_then(|()| self.check_forked(records));
        if let Err(rejection) = checks.and_then(|()| self.check_memory(core, admitted)) {
            return self.turn_away(core, records, rejection);
        }
        if self.verifications.is_forgotten(guard) {
            let why = "leadership changed during transaction verification";
            return self.turn_away(core, records, ProduceRejection::new(ErrorCode::NotLeaderOrFollower, why));
        }
        let checked = checked.map(|checked| checked.map(|valid| valid.appended_at(now.date)));
        let valid = match checked.unwrap_or_else(|| validate_produced(records, &self.rules, now.date)) {
            Ok(valid) => valid,
            Err(rejection) if rejection.code == ErrorCode::RequestTimedOut => {
                return self.turn_away(core, records, rejection);
            }
            Err(rejection) => return Produced::Rejected(rejection),
        };
        if matches!(admitted, Admitted::OnlyAt(offset) if offset != self.log.borrow().next_offset()) {
            return reject(ErrorCode::OffsetOutOfRange, "the log does not end at the batch's offset");
        }
        let mut claim = self.claim(core, &valid.header, guard);
        if !self.knows_producer(&valid.header) {
            if !core.has_room_for_producer() {
                let why = "the node has no memory for more idempotent producers; raise thalweg.state.memory.bytes";
                return self.turn_away(core, records, ProduceRejection::new(ErrorCode::ThrottlingQuotaExceeded, why));
            }
            let first_sequence = self.turned_away.first_sequence(&valid.header, self.log.borrow().instant());
            if first_sequence.is_none() && self.may_overtake(&valid.header, admitted) {
                let why = "the producer's earlier batches may have gone to a previous leader: send them in order";
                return self.turn_away(core, records, ProduceRejection::new(ErrorCode::NotLeaderOrFollower, why));
            }
            claim.lowest_sequence = claim.lowest_sequence.into_iter().chain(first_sequence).min();
        }
        let check = self.log.borrow().producers().check(&valid.header, claim);
        if let Some(connected_at) = connected_at
            && let Err(rejection) = self.check_delay(&valid.header, check, connected_at)
        {
            return Produced::Rejected(rejection);
        }
        if let Some(refusal) = refusal.filter(|_| !matches!(check, SequenceCheck::Duplicate { .. })) {
            return Produced::Rejected(*refusal);
        }
        match check {
            SequenceCheck::Accept => {}
            SequenceCheck::Duplicate { base_offset, timestamp } => {
                let end = base_offset.plus(i64::from(valid.header.last_offset_delta) + 1);
                let (appended, ack) = (self.original(base_offset, timestamp), self.await_acks(acks, end));
                let retry = connected_at.map(|_| Box::new(self.retry_of(base_offset..end, records, &valid.header)));
                return Produced::Retried(appended, ack, retry);
            }
            SequenceCheck::Reject(code) => return reject(code, explain(code)),
        }
        let log_append_time = match valid.header.attributes.timestamp_type() {
            TimestampType::LogAppendTime => valid.header.max_timestamp,
            TimestampType::CreateTime => TimestampMs::NONE,
        };
        let bytes = valid.bytes.len() as u64;
        let base_offset = self.log.borrow().next_offset();
        let is_cached = admitted == Admitted::FromClient && self.may_cache(&valid.header, now.monotonic);
        if let Err(error) = self.propose_batch(core, valid.bytes, is_cached.then_some(now.monotonic)) {
            // The cause may be temporary: a leadership transfer that can still fail, or too much uncommitted data.
            let rejection = ProduceRejection::new(ErrorCode::NotLeaderOrFollower, error.to_string());
            return self.turn_away(core, records, rejection);
        }
        if valid.header.attributes.is_transactional() {
            self.verifications.end(valid.header.producer_id);
        }
        self.turned_away.forget(valid.header.producer_id);
        core.note_produced(self.group, bytes, valid.header.records_count.unsigned_abs().into());
        let appended = Appended { base_offset, log_append_time, log_start_offset: self.log_start_offset() };
        if acks == ACKS_LEADER {
            self.leader_acks_end = self.log.borrow().next_offset();
        }
        if is_cached && acks != ACKS_ALL {
            let (sender, receiver) = oneshot::channel();
            let _ = sender.send(Ok(()));
            return Produced::Pending(appended, receiver);
        }
        if acks == ACKS_LEADER {
            return Produced::Pending(appended, self.await_written());
        }
        let end = self.log.borrow().next_offset();
        Produced::Pending(appended, self.await_acks(acks, end))
    }

    fn knows_producer(&self, header: &BatchHeader) -> bool {
        !header.has_producer_id() || self.log.borrow().producers().get(header.producer_id).is_some()
    }

    /// Whether an unknown producer's batch may follow ones that another leader has rejected or lost, or that this one
    /// has rejected without a note.
    fn may_overtake(&self, header: &BatchHeader, admitted: Admitted) -> bool {
        let now = self.log.borrow().instant();
        // librdkafka would abort the transaction, which is all that overtaking costs it.
        let is_plain = admitted == Admitted::FromClient && !header.attributes.is_transactional();
        let follows_other_leader = self.leader_epoch().0 > 0 && self.elected_at.is_some_and(|at| now < at + REMEMBERED);
        let may_have_earlier = follows_other_leader || self.turned_away.has_omitted(now);
        is_plain && header.base_sequence > 0 && may_have_earlier && !self.turned_away.is_superseded(header)
    }

    /// Rejects a batch for a temporary reason, and remembers the sequence of an unknown producer.
    fn turn_away(&mut self, core: &impl Host, records: &Bytes, rejection: ProduceRejection) -> Produced {
        if let Ok(header) = BatchHeader::parse(records)
            && !self.knows_producer(&header)
        {
            let now = self.log.borrow().instant();
            if self.turned_away.has(header.producer_id) || self.has_room_for_newcomer(core) {
                self.turned_away.note(&header, now);
                self.note_newcomer();
            } else {
                self.turned_away.note_omission(now);
            }
        }
        Produced::Rejected(rejection)
    }

    /// The reason why this leader currently rejects writes with acks=all or lets them time out, if it does.
    pub fn refusal(&self, core: &impl Host) -> Option<String> {
        let rejection = self.leads().then(|| self.check_writable(core, ACKS_ALL))?.err();
        rejection.map(|rejection| rejection.message).or_else(|| self.replication.timeout_reason().map(str::to_owned))
    }

    /// Checks the preconditions of an append.
    pub(super) fn check_writable(&self, core: &impl Host, acks: i16) -> Result<(), ProduceRejection> {
        // Writes are accepted from the election on, although reads wait for a committed entry of this term. That is
        // safe: the log is complete, and a batch commits only after that entry. Rejecting writes until then could
        // reject a new producer's first batch and accept its pipelined second one.
        if !self.leads() || self.log.borrow().is_rewinding() || self.awaits_seed() {
            let why = "this replica does not lead the partition";
            return Err(ProduceRejection::new(ErrorCode::NotLeaderOrFollower, why));
        }
        let in_sync = self.replication.available;
        if acks == ACKS_ALL && self.config.min_insync_replicas > in_sync {
            let message = format!("{in_sync} replica(s) in sync cannot satisfy min.insync.replicas");
            return Err(ProduceRejection::new(ErrorCode::NotEnoughReplicas, message));
        }
        if self.log.borrow().is_unwritable() {
            let why = "this replica is damaged and rejects writes";
            return Err(ProduceRejection::new(ErrorCode::KafkaStorageError, why));
        }
        if core.store().is_disk_full() {
            let why = "the disk is full; free space or lower retention";
            return Err(ProduceRejection::new(ErrorCode::KafkaStorageError, why));
        }
        // A full replica takes no batch, so the change of members would wait behind this one for ever.
        if self.is_reassigning && core.needs_full_replica_to_move(self.group) {
            let why = "the partition is moving off a full disk, and takes writes afterwards";
            return Err(ProduceRejection::new(ErrorCode::KafkaStorageError, why));
        }
        Ok(())
    }

    fn check_memory(&self, core: &impl Host, admitted: Admitted) -> Result<(), ProduceRejection> {
        if core.store().is_stalled(&self.log.borrow()) {
            let why = "the followers have stopped acknowledging, and the leader has no memory for more records";
            return Err(ProduceRejection::new(ErrorCode::NotEnoughReplicas, why));
        }
        match admitted {
            Admitted::Never => {
                Err(ProduceRejection::new(ErrorCode::RequestTimedOut, "the leader has no memory for more records"))
            }
            Admitted::FromClient | Admitted::FromBroker | Admitted::OnlyAt(_) => Ok(()),
        }
    }

    /// The verification state of the batch's producer, which is kept outside the log.
    pub(super) fn claim(&self, core: &impl Host, header: &BatchHeader, guard: Option<Guard>) -> Claim {
        let claim = self.verifications.claim(header.producer_id, guard);
        let is_asked = header.attributes.is_transactional() && core.verifies_transactions();
        Claim { verified: claim.verified || !is_asked, ..claim }
    }

    /// Stamps a validated batch with the next offsets and this leader's epoch, and proposes it.
    ///
    /// The entry goes into the log at once, before Raft returns it at the end of the turn. The next batch depends on
    /// its offsets and its producer's sequence.
    pub fn lead_append(&mut self, core: &impl Host, batch: BytesMut) -> Result<(RaftIndex, Term), AppendError> {
        self.propose_batch(core, batch, None)
    }

    /// `cached_at` is the time of the append, if the batch is cached.
    fn propose_batch(
        &mut self,
        core: &impl Host,
        mut batch: BytesMut,
        cached_at: Option<MonotonicMs>,
    ) -> Result<(RaftIndex, Term), AppendError> {
        stamp(&mut batch, self.log.borrow().next_offset(), self.leader_epoch());
        self.propose_stamped(core, batch.freeze(), cached_at)
    }

    /// The batch must begin at the log's end.
    pub(super) fn propose_stamped(
        &mut self,
        core: &impl Host,
        data: Bytes,
        cached_at: Option<MonotonicMs>,
    ) -> Result<(RaftIndex, Term), AppendError> {
        let term = self.term().ok_or(AppendError::NotLeader)?;
        let (index, proposed_in) = core.propose(self.group, data.clone())?;
        assert_eq!(proposed_in, term, "a proposal was accepted in another term than this partition leads in");
        self.note_traffic(data.len());
        self.replication.ingest.note_appended(data.len() as u64);
        cached_at.into_iter().for_each(|now| self.cached.push(index, now));
        let urgency =
            if cached_at.is_some() && core.cache(self.group, index) { Urgency::Deferred } else { Urgency::Now };
        let entry = LogEntry { index, term, kind: EntryKind::Batch, data };
        if let Err(error) = core.store().try_persist_entry(self.group, entry, urgency) {
            panic!("group {}: {error}", self.group);
        }
        Ok((index, term))
    }

    /// Records in `completion` when the last pending write is committed or fails.
    #[inline]
    pub fn time_commit(&mut self, completion: &Completion) {
        if let Some(ack) = self.acks.back_mut() {
            ack.stamp.get_or_insert_with(|| completion.stamp());
        }
    }

    /// Records in `completion` when the entries so far are durable here, if the write-ahead log does not tell.
    #[inline]
    pub fn time_write(&mut self, completion: &Completion) {
        let (index, stamp) = (self.log.borrow().last_index(), Some(completion.stamp()));
        match self.written_acks.back_mut().filter(|ack| ack.index == index && ack.stamp.is_none()) {
            Some(ack) => ack.stamp = stamp,
            None => self.written_acks.push_back(WrittenAck { index, sender: None, stamp }),
        }
    }

    /// Resolves once everything appended so far is committed.
    #[inline]
    pub fn await_all(&mut self) -> oneshot::Receiver<Result<(), ErrorCode>> {
        let end = self.log.borrow().next_offset();
        self.await_commit(end, None)
    }

    /// Resolves as [`Ack`] describes.
    fn await_commit(&mut self, end: KafkaOffset, index: Option<RaftIndex>) -> oneshot::Receiver<Result<(), ErrorCode>> {
        let (sender, receiver) = oneshot::channel();
        let ack = Ack { end, index, sender, stamp: None };
        // Acks resolve in order, so this one queues if others are waiting.
        match self.fate(&ack).filter(|_| self.acks.is_empty()) {
            Some(fate) => drop(ack.sender.send(fate)),
            None => push_awaited(&mut self.acks, ack, |ack| !ack.sender.is_canceled()),
        }
        receiver
    }

    /// Resolves once the last entry is durable here.
    fn await_written(&mut self) -> oneshot::Receiver<Result<(), ErrorCode>> {
        let ((sender, receiver), index) = (oneshot::channel(), self.log.borrow().last_index());
        let is_awaited = |ack: &WrittenAck| ack.sender.as_ref().is_none_or(|sender| !sender.is_canceled());
        push_awaited(&mut self.written_acks, WrittenAck { index, sender: Some(sender), stamp: None }, is_awaited);
        receiver
    }

    /// As [`Self::await_commit`], for a client's batch that ends at `end`.
    fn await_acks(&mut self, acks: i16, end: KafkaOffset) -> oneshot::Receiver<Result<(), ErrorCode>> {
        let index = self.log.borrow().last_index();
        self.await_commit(end, (acks == ACKS_ALL).then_some(index))
    }

    /// A duplicate batch gets its original result once it is committed. acks=1 also waits for the commit, because the
    /// batch's index is unknown at this point.
    fn original(&self, base_offset: KafkaOffset, timestamp: TimestampMs) -> Appended {
        let log_append_time = match self.rules.timestamp_type {
            TimestampType::LogAppendTime => timestamp,
            TimestampType::CreateTime => TimestampMs::NONE,
        };
        Appended { base_offset, log_append_time, log_start_offset: self.log_start_offset() }
    }
}

/// The error message for a batch that conflicts with its producer's state.
fn explain(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::InvalidTxnState => "the batch is not part of its producer's open transaction",
        ErrorCode::InvalidProducerEpoch => "the partition has a newer epoch of this producer id",
        _ => "the batch's sequence does not follow its producer's last batch",
    }
}

fn reject(code: ErrorCode, message: &str) -> Produced {
    Produced::Rejected(ProduceRejection::new(code, message))
}

/// Drops the acks of requests that have timed out before the queue grows. A repeated batch adds an ack, and no record.
fn push_awaited<T>(acks: &mut VecDeque<T>, ack: T, is_awaited: impl Fn(&T) -> bool) {
    if acks.len() == acks.capacity() {
        acks.retain(is_awaited);
        acks.reserve(acks.len());
    }
    acks.push_back(ack);
}
