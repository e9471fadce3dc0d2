//! The entry that cuts committed records off a mirror. Format: `docs/internals/formats/wal.md`.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use thalweg_protocol::{KafkaOffset, ProducerId};

/// Removes the records from `offset` on. The next batch gets that offset.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rewind {
    pub offset: KafkaOffset,
    /// The removed records may have replaced earlier ones, on a replica that has compacted that far.
    pub may_be_compacted: bool,
    /// The producer and the first offset of each transaction that is open at `offset`.
    pub open: Vec<(ProducerId, KafkaOffset)>,
}

impl Rewind {
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_i64_le(self.offset.0);
        out.put_u8(self.may_be_compacted.into());
        for (producer, first) in &self.open {
            out.put_i64_le(producer.0);
            out.put_i64_le(first.0);
        }
        out.freeze()
    }

    pub fn decode(mut data: &[u8]) -> Option<Self> {
        let offset = KafkaOffset(data.try_get_i64_le().ok().filter(|offset| *offset >= 0)?);
        let may_be_compacted = data.try_get_u8().ok().filter(|flag| *flag <= 1)? == 1;
        let mut open = Vec::new();
        while !data.is_empty() {
            let (producer, first) = (data.try_get_i64_le().ok()?, data.try_get_i64_le().ok()?);
            open.push((ProducerId(producer), (0..offset.0).contains(&first).then_some(KafkaOffset(first))?));
        }
        Some(Self { offset, may_be_compacted, open })
    }

    /// The last stable offset after the rewind.
    pub fn stable_offset(&self) -> KafkaOffset {
        self.open.iter().map(|(_, first)| *first).min().unwrap_or(self.offset)
    }
}
