//! The descriptor of a partition replica. It is written to the write-ahead log at creation, and into every checkpoint.

use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::PathBuf;

use bytes::{BufMut as _, Bytes, BytesMut};
use thalweg_protocol::{KafkaOffset, PartitionIndex, TimestampMs};

use crate::codec::{CodecError, Reader, WriteExt as _};
use crate::types::{Incarnation, RaftIndex, Term};

/// Each version adds one field. A descriptor is written in the lowest version that holds its non-zero fields, so older
/// releases can read it until the cluster uses what they lack.
const VERSION: u16 = 1;
const WITH_VOTES_FROM: u16 = 2;
const WITH_LOST_LOG_TERM: u16 = 3;
const WITH_INCARNATION: u16 = 4;

/// The identity and location of one partition replica. Format: `docs/internals/formats/checkpoint.md`.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct LogDescriptor {
    pub topic_id: [u8; 16],
    pub topic: String,
    pub partition: PartitionIndex,
    /// The partition's own directory, `<log.dir>/<topic>-<partition>`.
    pub dir: PathBuf,
    /// The Raft ids of the group's initial voters.
    pub voters: Vec<u64>,
    pub created: TimestampMs,
    /// The last entry that a snapshot replaced. The log starts after it. All zeros for a log with its whole history.
    pub start: LogPoint,
    /// The index that a replica added later must reach before it votes, because an earlier replica on the same node may
    /// have voted or acknowledged entries. Zero for an initial member of the group.
    pub votes_from: RaftIndex,
    /// The term of the entry at `votes_from`, if this replica held that entry before it discarded its log. The replica
    /// can then tell whether a candidate's log is as up to date as the lost one. Otherwise zero.
    pub lost_log_term: Term,
    /// The history of the partition that this log belongs to.
    pub incarnation: Incarnation,
}

/// The end of a prefix of the log: its last entry, and the offset of the first record after it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LogPoint {
    pub index: RaftIndex,
    pub term: Term,
    pub next_offset: KafkaOffset,
}

impl LogDescriptor {
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        let optional = [self.votes_from.0, self.lost_log_term.0, self.incarnation.0];
        let count = optional.iter().rposition(|value| *value != 0).map_or(0, |last| last + 1);
        out.put_u16_le(VERSION + count as u16);
        out.put_slice(&self.topic_id);
        out.put_prefixed(self.topic.as_bytes());
        out.put_i32_le(self.partition.0);
        out.put_prefixed(self.dir.as_os_str().as_bytes());
        out.put_count(self.voters.len());
        for voter in &self.voters {
            out.put_u64_le(*voter);
        }
        out.put_i64_le(self.created.0);
        self.start.encode(&mut out);
        optional.into_iter().take(count).for_each(|value| out.put_u64_le(value));
        out.freeze()
    }

    /// # Errors
    /// When the bytes are of another version or damaged.
    pub fn decode(bytes: Bytes) -> Result<Self, CodecError> {
        let mut reader = Reader::new(bytes);
        let found = reader.u16("descriptor version")?;
        if !matches!(found, VERSION..=WITH_INCARNATION) {
            return Err(CodecError::BadVersion { found, known: WITH_INCARNATION });
        }
        let topic_id = reader.array("topic id")?;
        let topic = reader.string("topic")?;
        let partition = PartitionIndex(reader.i32("partition")?);
        let dir = PathBuf::from(std::ffi::OsString::from_vec(reader.bytes("directory")?.to_vec()));
        let count = reader.count(8, "voters")?;
        let voters = (0..count).map(|_| reader.u64("voter")).collect::<Result<_, _>>()?;
        let created = TimestampMs(reader.i64("creation time")?);
        let start = LogPoint::decode(&mut reader)?;
        let mut optional = |version, what| if found >= version { reader.u64(what) } else { Ok(0) };
        let votes_from = RaftIndex(optional(WITH_VOTES_FROM, "admission")?);
        let lost_log_term = Term(optional(WITH_LOST_LOG_TERM, "term of the lost log")?);
        let incarnation = Incarnation(optional(WITH_INCARNATION, "incarnation")?);
        reader.end()?;
        Ok(Self { topic_id, topic, partition, dir, voters, created, start, votes_from, lost_log_term, incarnation })
    }
}

impl LogPoint {
    pub(crate) fn encode(&self, out: &mut BytesMut) {
        out.put_u64_le(self.index.0);
        out.put_u64_le(self.term.0);
        out.put_i64_le(self.next_offset.0);
    }

    pub(crate) fn decode(reader: &mut Reader) -> Result<Self, CodecError> {
        Ok(Self {
            index: RaftIndex(reader.u64("index")?),
            term: Term(reader.u64("term")?),
            next_offset: KafkaOffset(reader.i64("offset")?),
        })
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn descriptor() -> LogDescriptor {
        LogDescriptor {
            topic_id: *b"0123456789abcdef",
            topic: "orders".into(),
            partition: PartitionIndex(3),
            dir: PathBuf::from("/data/orders-3"),
            voters: vec![1],
            created: TimestampMs(1_700_000_000_000),
            ..LogDescriptor::default()
        }
    }

    #[test]
    fn encodes_and_decodes() {
        assert_eq!(LogDescriptor::decode(descriptor().encode()).unwrap(), descriptor());
        let latecomer = LogDescriptor { votes_from: RaftIndex(77), ..descriptor() };
        let bytes = latecomer.encode();
        assert_eq!(bytes.len(), descriptor().encode().len() + 8);
        assert_eq!(LogDescriptor::decode(bytes).unwrap(), latecomer);
        let anew = LogDescriptor { lost_log_term: Term(5), ..latecomer };
        assert_eq!(LogDescriptor::decode(anew.encode()).unwrap(), anew);
        let recovered = LogDescriptor { incarnation: Incarnation(9), ..descriptor() };
        assert_eq!(recovered.encode().first(), Some(&4));
        assert_eq!(LogDescriptor::decode(recovered.encode()).unwrap(), recovered);
    }

    #[test]
    fn every_cut_is_an_error() {
        let whole = descriptor().encode();
        for len in 0..whole.len() {
            assert!(LogDescriptor::decode(whole.slice(..len)).is_err(), "cut at {len}");
        }
    }

    #[test]
    fn golden_bytes() {
        let expected = "0100303132333435363738396162636465660600000\
                        06f7264657273030000000e0000002f646174612f6f72646572732d33010000000100000000000000006\
                        8e5cf8b010000000000000000000000000000000000000000000000000000";
        let hex: String = descriptor().encode().iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, expected.replace(' ', ""));
        let recovered = LogDescriptor { incarnation: Incarnation(9), ..descriptor() }.encode();
        let hex: String = recovered.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, format!("04{}{}0900000000000000", expected.strip_prefix("01").unwrap(), "00".repeat(16)));
    }
}
