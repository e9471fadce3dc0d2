//! Producing: check the batch, check its producer's sequence, give it offsets, propose it.

use bytes::{Bytes, BytesMut};
use futures::channel::oneshot;
use thalweg_coordinator::Guard;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::{BatchHeader, ProduceRejection, TimestampType, ValidBatch, stamp, validate_produced};
use thalweg_protocol::{KafkaOffset, TimestampMs};
use thalweg_raft_types::{EntryKind, LogEntry, RaftIndex, Term};
use thalweg_storage::log::producers::{Claim, SequenceCheck};
use thalweg_storage::types::WalSequence;

use super::{Ack, Host, Partition, Role, WrittenAck};

/// acks=all, as a request says it.
pub(super) const ALL: i16 = -1;
/// acks=1: the leader alone.
const LEADER: i16 = 1;

/// One partition's part of a produce request.
pub struct Sent<'a> {
    pub records: &'a Bytes,
    pub acks: i16,
    /// Under which the coordinator vouched for the batch, if it was asked.
    pub guard: Option<Guard>,
    /// Where another thread has checked the records already.
    pub checked: Option<Box<Checked>>,
}

pub type Checked = Result<ValidBatch, ProduceRejection>;

/// Where a batch came to lie.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Appended {
    pub base_offset: KafkaOffset,
    /// The broker's time for topics with LogAppendTime, else -1.
    pub log_append_time: TimestampMs,
    pub log_start_offset: KafkaOffset,
}

/// What became of a produced batch.
pub enum Produced {
    /// Appended; the receiver resolves once it is committed, or with acks=1 on this replica's device.
    Pending(Appended, oneshot::Receiver<Result<(), ErrorCode>>),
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
    /// Takes one partition's records of a produce request.
    pub fn produce(&mut self, core: &impl Host, sent: Sent<'_>, now: TimestampMs) -> Produced {
        let Sent { records, acks, guard, checked } = sent;
        if let Err(rejection) = self.check_writable(core, acks) {
            return self.turn_away(records, now, rejection);
        }
        if self.verifications.is_forgotten(guard) {
            let why = "leadership changed while the coordinator was asked";
            return self.turn_away(records, now, rejection(ErrorCode::NotLeaderOrFollower, why));
        }
        let checked = checked.map(|checked| checked.map(|valid| valid.appended_at(now)));
        let valid = match checked.unwrap_or_else(|| validate_produced(records, &self.rules, now)) {
            Ok(valid) => valid,
            Err(rejection) => return Produced::Rejected(rejection),
        };
        let mut claim = self.claim(core, &valid.header, guard);
        if !self.knows_producer(&valid.header) {
            if !core.has_room_for_producer() {
                let why =
                    "the node remembers as many idempotent producers as it has memory for (thalweg.state.memory.bytes)";
                return self.turn_away(records, now, rejection(ErrorCode::ThrottlingQuotaExceeded, why));
            }
            let first_sequence = self.turned_away.first_sequence(&valid.header, now);
            claim.lowest_sequence = claim.lowest_sequence.into_iter().chain(first_sequence).min();
        }
        let check = self.log.borrow().producers().check(&valid.header, claim);
        match check {
            SequenceCheck::Accept => {}
            SequenceCheck::Duplicate { base_offset, timestamp } => {
                let end = base_offset.plus(i64::from(valid.header.last_offset_delta) + 1);
                return self.duplicate(acks, base_offset, end, timestamp);
            }
            SequenceCheck::Reject(code) => return reject(code, explain(code)),
        }
        let log_append_time = match valid.header.attributes.timestamp_type() {
            TimestampType::LogAppendTime => valid.header.max_timestamp,
            TimestampType::CreateTime => TimestampMs::NONE,
        };
        let bytes = valid.bytes.len() as u64;
        let base_offset = self.log.borrow().next_offset();
        if let Err(error) = self.lead_append(core, valid.bytes) {
            // Leadership may be on its way to somebody else, and stay after all; or too much waits for commit.
            return self.turn_away(records, now, rejection(ErrorCode::NotLeaderOrFollower, &error.to_string()));
        }
        if valid.header.attributes.is_transactional() {
            self.verifications.end(valid.header.producer_id);
        }
        self.turned_away.forget(valid.header.producer_id);
        core.note_produced(bytes);
        let appended = Appended { base_offset, log_append_time, log_start_offset: self.log_start_offset() };
        if acks == LEADER {
            return Produced::Pending(appended, self.await_written(core.store().wal().last_appended()));
        }
        let end = self.log.borrow().next_offset();
        Produced::Pending(appended, self.await_acks(acks, end))
    }

    fn knows_producer(&self, header: &BatchHeader) -> bool {
        !header.has_producer_id() || self.log.borrow().producers().get(header.producer_id).is_some()
    }

    /// Refuses a batch for a reason that passes.
    fn turn_away(&mut self, records: &Bytes, now: TimestampMs, rejection: ProduceRejection) -> Produced {
        if let Ok(header) = BatchHeader::parse(records)
            && !self.knows_producer(&header)
        {
            self.turned_away.note(&header, now);
        }
        Produced::Rejected(rejection)
    }

    /// Why records with acks=all are refused although this replica leads.
    pub(crate) fn refusal(&self, core: &impl Host) -> Option<String> {
        self.leads().then(|| self.check_writable(core, ALL))?.err().map(|rejection| rejection.message)
    }

    /// What is asked before anything is appended.
    pub(super) fn check_writable(&self, core: &impl Host, acks: i16) -> Result<(), ProduceRejection> {
        // From the election on, although an entry of this term must be committed before anything is read: the log is whole, and whoever
        // waits for his records waits for that entry too. To refuse until then would let a new producer's second batch in where the
        // first one, sent with it, was refused.
        if !self.leads() {
            return Err(rejection(ErrorCode::NotLeaderOrFollower, "this replica does not lead the partition"));
        }
        let in_sync = self.in_sync().len();
        if acks == ALL && self.config.min_insync_replicas > in_sync {
            let message = format!("{in_sync} replica(s) in sync cannot satisfy min.insync.replicas");
            return Err(rejection(ErrorCode::NotEnoughReplicas, &message));
        }
        if self.log.borrow().is_unwritable() {
            return Err(rejection(ErrorCode::KafkaStorageError, "this replica is damaged, and takes no more records"));
        }
        if core.store().is_disk_full() {
            return Err(rejection(ErrorCode::KafkaStorageError, "the disk is full; free space or lower retention"));
        }
        Ok(())
    }

    /// What is known of the batch's producer and its transaction beside the log.
    pub(super) fn claim(&self, core: &impl Host, header: &BatchHeader, guard: Option<Guard>) -> Claim {
        let claim = self.verifications.claim(header.producer_id, guard);
        let is_asked = header.attributes.is_transactional() && core.verifies_transactions();
        Claim { verified: claim.verified || !is_asked, ..claim }
    }

    /// Stamps a checked batch with the next offsets and this leader's epoch, and proposes it.
    ///
    /// The entry goes into the log at once, not only when the group hands it back at the end of the turn: the next batch
    /// needs its offsets and its producer's sequence.
    pub fn lead_append(&mut self, core: &impl Host, mut batch: BytesMut) -> Result<(RaftIndex, Term), AppendError> {
        let (Role::Leader(term) | Role::Elected(term)) = self.role else { return Err(AppendError::NotLeader) };
        stamp(&mut batch, self.log.borrow().next_offset(), term.leader_epoch());
        let data = batch.freeze();
        let (index, proposed_in) = core.propose(self.group, data.clone())?;
        assert_eq!(proposed_in, term, "a proposal was accepted in another term than this partition leads in");
        self.note_traffic(data.len());
        core.store().persist_entry(self.group, LogEntry { index, term, kind: EntryKind::Batch, data });
        Ok((index, term))
    }

    /// Resolves once everything appended so far is committed.
    pub fn await_all(&mut self) -> oneshot::Receiver<Result<(), ErrorCode>> {
        let end = self.log.borrow().next_offset();
        self.await_commit(end, None)
    }

    /// Resolves once the high watermark is at `end`, and what is up to an index is in as many replicas as the topic asks for.
    fn await_commit(&mut self, end: KafkaOffset, index: Option<RaftIndex>) -> oneshot::Receiver<Result<(), ErrorCode>> {
        let (sender, receiver) = oneshot::channel();
        let ack = Ack { end, index, sender };
        // Behind others it waits for its turn.
        match self.fate(&ack).filter(|_| self.acks.is_empty()) {
            Some(fate) => drop(ack.sender.send(fate)),
            None => self.acks.push_back(ack),
        }
        receiver
    }

    /// Resolves once this record of the write-ahead log, which holds a batch of this partition, is on the device.
    fn await_written(&mut self, sequence: WalSequence) -> oneshot::Receiver<Result<(), ErrorCode>> {
        let (sender, receiver) = oneshot::channel();
        self.written_acks.push_back(WrittenAck { sequence, sender });
        receiver
    }

    /// As [`Self::await_commit`], for a client's batch that ends at `end`.
    fn await_acks(&mut self, acks: i16, end: KafkaOffset) -> oneshot::Receiver<Result<(), ErrorCode>> {
        let index = self.log.borrow().last_index();
        self.await_commit(end, (acks == ALL).then_some(index))
    }

    /// A batch that is in the log already is answered as it was the first time, once it is committed. With acks=1 too: which
    /// record of the write-ahead log has it is not known any more.
    fn duplicate(&mut self, acks: i16, base_offset: KafkaOffset, end: KafkaOffset, timestamp: TimestampMs) -> Produced {
        let log_append_time = match self.rules.timestamp_type {
            TimestampType::LogAppendTime => timestamp,
            TimestampType::CreateTime => TimestampMs::NONE,
        };
        let appended = Appended { base_offset, log_append_time, log_start_offset: self.log_start_offset() };
        Produced::Pending(appended, self.await_acks(acks, end))
    }
}

/// Why a batch does not follow what its producer wrote before.
fn explain(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::InvalidTxnState => "the batch is not part of its producer's open transaction",
        ErrorCode::InvalidProducerEpoch => "a producer with a newer epoch of this id wrote here",
        _ => "the batch does not follow its producer's last one",
    }
}

fn reject(code: ErrorCode, message: &str) -> Produced {
    Produced::Rejected(rejection(code, message))
}

fn rejection(code: ErrorCode, message: &str) -> ProduceRejection {
    ProduceRejection { code, message: message.to_owned(), record_errors: Vec::new() }
}
