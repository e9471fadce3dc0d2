//! A *head* has a tiered partition's list, as its leader of one term had it last (`docs/internals/formats/remote.md`).
//! Sans-IO.

use bytes::{Buf as _, BufMut as _, Bytes};
use thalweg_model::metadata::{ClusterImage, ClusterLevel, Forks};
use thalweg_protocol::{KafkaOffset, PartitionIndex, ProducerId, TimestampMs};
use thalweg_raft_types::remote::{ObjectId, SegmentList, Span, put_epochs, take_epochs};
use thalweg_raft_types::{RaftIndex, Term};
use thalweg_replica::orders::recovery::LogState;
use thalweg_storage::object::{Keys, ObjectError};
use uuid::Uuid;

use crate::Stored;
use crate::bucket::folder_name;

/// The version, and the magic.
const SUFFIX: &[u8] = b"\x01\0THALWEGH";
const TRAILER_LEN: usize = Span::LEN + 4 + ObjectId::LEN;
const UNKNOWN_FORMAT: ObjectError = ObjectError::Damaged("it is truncated, or no head of this release");

/// Unlike a name or a group id, it never stands for another partition.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct PartitionId {
    pub(super) topic: Uuid,
    pub(super) index: PartitionIndex,
}

/// A head in a listing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct ListedHead {
    pub(super) partition: PartitionId,
    pub(super) term: Term,
    /// The [`last_claim`] that its writer knew.
    pub(super) claim: Option<u64>,
    modified: TimestampMs,
}

pub(super) fn folder(owner: u64) -> String {
    format!("{}/heads", folder_name(owner))
}

/// The round of the cluster's last claim on its folder. Earlier heads and cuts may be those of another copy.
pub(super) fn last_claim(image: &ClusterImage) -> Option<u64> {
    // Release 0.4.0 does not find a head with a claim in its name.
    if image.level >= ClusterLevel::SAFEGUARDS { image.remote.claimed_round } else { None }
}

pub(super) fn path(owner: u64, partition: PartitionId, term: Term, claim: Option<u64>) -> String {
    format!("{}/{}", folder(owner), name(partition, term, claim))
}

fn name(partition: PartitionId, term: Term, claim: Option<u64>) -> String {
    let suffix = claim.map(|round| format!("-{round}")).unwrap_or_default();
    format!("{:032x}-{}-{}{suffix}", partition.topic.as_u128(), partition.index.0, term.0)
}

impl ListedHead {
    /// `None` for a file with another kind of name.
    pub(super) fn parse(file: &Stored) -> Option<Self> {
        let mut fields = file.name.split('-');
        let topic = Uuid::from_u128(u128::from_str_radix(fields.next()?, 16).ok()?);
        let partition = PartitionId { topic, index: PartitionIndex(fields.next()?.parse().ok()?) };
        let term = Term(fields.next()?.parse().ok()?);
        let claim = fields.next().and_then(|round| round.parse().ok());
        (name(partition, term, claim) == file.name).then_some(Self { partition, term, claim, modified: file.modified })
    }

    pub(super) fn path(&self, owner: u64) -> String {
        path(owner, self.partition, self.term, self.claim)
    }

    /// The term alone does not tell, because a lost line of the metadata may have had higher ones. Nor does the date,
    /// because a deposed leader's write may arrive late. A claim counts before the term, which another copy may have raised.
    pub(super) fn supersedes(&self, other: &Self) -> bool {
        let is_higher = (self.claim, self.term) > (other.claim, other.term);
        self.partition == other.partition && is_higher && self.modified >= other.modified
    }

    /// Whether the other is of a recovery that the metadata has lost, and the partition has gone on without it.
    pub(super) fn outlives(&self, other: &Self, forks: &Forks) -> bool {
        forks.explain(self.term) && !forks.explain(other.term) && self.modified > other.modified
    }
}

/// The file's pieces. `salt` must be random.
pub(super) fn seal(leader: &LogState, keys: &Keys, salt: ObjectId) -> Vec<Bytes> {
    let mut content = Vec::new();
    content.put_u64_le(leader.list_index.0);
    content.put_i64_le(leader.start.0);
    put_epochs(&leader.epochs_before(leader.list.end()), &mut content);
    leader.list.put(&mut content);
    if leader.names_the_uncommitted {
        content.put_u32_le(leader.open.len() as u32);
        for (producer, first) in &leader.open {
            content.put_i64_le(producer.0);
            content.put_i64_le(first.0);
        }
    }

    let cipher = keys.for_writing(salt);
    let (span, sealed) = cipher.seal(content, 0);
    let mut trailer = Vec::new();
    span.put(&mut trailer);
    trailer.put_u32_le(cipher.fingerprint());
    salt.put(&mut trailer);
    trailer.put_slice(SUFFIX);
    vec![sealed, trailer.into()]
}

/// The records that the store has, according to this file.
pub(super) fn open(keys: &Keys, file: &[u8]) -> Result<LogState, ObjectError> {
    let rest = file.strip_suffix(SUFFIX).ok_or(UNKNOWN_FORMAT)?;
    let (sealed, mut trailer) = rest.split_at(rest.len().saturating_sub(TRAILER_LEN));
    let span = Span::take(&mut trailer).ok_or(UNKNOWN_FORMAT)?;
    let key = trailer.try_get_u32_le().map_err(|_| UNKNOWN_FORMAT)?;
    let salt = ObjectId::take(&mut trailer).ok_or(UNKNOWN_FORMAT)?;

    let content = keys.for_reading(salt, key)?.open(span, sealed)?;
    decode(&content).ok_or(UNKNOWN_FORMAT)
}

fn decode(mut content: &[u8]) -> Option<LogState> {
    let list_index = RaftIndex(content.try_get_u64_le().ok()?);
    let start = KafkaOffset(content.try_get_i64_le().ok().filter(|start| *start >= 0)?);
    let epochs = take_epochs(&mut content)?;
    let list = SegmentList::take(&mut content)?;

    let names_the_uncommitted = content.has_remaining();
    let count = if names_the_uncommitted { content.try_get_u32_le().ok()? } else { 0 };
    let mut open = Vec::new();
    for _ in 0..count {
        let producer = ProducerId(content.try_get_i64_le().ok()?);
        open.push((producer, KafkaOffset(content.try_get_i64_le().ok()?)));
    }

    let end = list.end().max(start);
    Some(LogState {
        start,
        local_start: end,
        end,
        epochs,
        list,
        list_index,
        open,
        names_the_uncommitted,
        starts_with_copy: false,
    })
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::super::decide::tests::head;
    use super::*;

    fn listed(suffix: &str, modified: i64) -> Option<ListedHead> {
        let name = format!("{:032x}-{suffix}", 7);
        ListedHead::parse(&Stored { name, size_bytes: 0, modified: TimestampMs(modified) })
    }

    fn leader() -> LogState {
        LogState { open: vec![(ProducerId(7), KafkaOffset(4))], names_the_uncommitted: true, ..head(3..9, 2, 5) }
    }

    #[test]
    fn the_stored_bytes_stay_the_same() {
        let file = seal(&leader(), &Keys::default(), ObjectId::default()).concat();
        let fields = b"\x05\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x01\0\0\0\x02\0\0\0\x03\0\0\0\0\0\0\0\x01\0\0\0";
        assert!(file.starts_with(fields) && file.ends_with(b"\x01\0THALWEGH"));

        let transactions = b"\x01\0\0\0\x07\0\0\0\0\0\0\0\x04\0\0\0\0\0\0\0";
        assert_eq!(file.get(fields.len() + 92..file.len() - 50), Some(transactions.as_slice()));
    }

    #[test]
    fn no_list_of_transactions_differs_from_an_empty_one() {
        for names_the_uncommitted in [false, true] {
            let state = LogState { names_the_uncommitted, ..head(3..9, 2, 5) };
            let file = seal(&state, &Keys::default(), ObjectId::default()).concat();
            assert_eq!(open(&Keys::default(), &file), Ok(state));
        }
    }

    #[test]
    fn a_head_opens_only_whole_and_with_its_key() {
        let keys = Keys::parse(&"a".repeat(64)).unwrap();
        let file = seal(&leader(), &keys, ObjectId::default()).concat();
        assert_eq!(open(&keys, &file), Ok(leader()));
        assert!(matches!(open(&Keys::default(), &file), Err(ObjectError::UnknownKey(_))));

        for at in 1..file.len() {
            let (before, after) = file.split_at(at);
            assert!(open(&keys, before).is_err() && open(&keys, after).is_err(), "{at}");
        }
    }

    #[test]
    fn only_a_later_write_in_a_higher_term_supersedes_a_head() {
        let old = listed("0-5", 100).unwrap();
        let others = [listed("0-6", 100), listed("0-6", 99), listed("0-4", 101), listed("1-6", 101)];
        assert_eq!(others.map(|other| other.unwrap().supersedes(&old)), [true, false, false, false]);
        assert_eq!(["0", "0-05", "0-5-copy"].map(|suffix| listed(suffix, 0)), [None; 3]);
    }

    #[test]
    fn a_head_after_a_claim_supersedes_a_higher_term_from_before_it() {
        let own = listed("0-5-70", 101).unwrap();
        assert_eq!(own.claim, Some(70));
        assert!(own.supersedes(&listed("0-9", 100).unwrap()));
        assert!(own.supersedes(&listed("0-9-60", 100).unwrap()));
        assert!(!listed("0-9", 102).unwrap().supersedes(&own));
    }
}
