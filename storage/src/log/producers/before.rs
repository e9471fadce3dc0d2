//! The producers at the start of a log, which a Raft snapshot carries. Format:
//! `docs/internals/formats/peer-message.md`.

use bytes::{Bytes, BytesMut};
use thalweg_protocol::KafkaOffset;

use super::{ProducerEntry, ProducerState};
use crate::codec::{CodecError, Reader};
use crate::stride::in_one_step;

impl ProducerState {
    /// The part of this state that records from `offset` on cannot rebuild. A replica that starts with it and appends
    /// those records ends with this state.
    pub(in crate::log) fn before(&self, offset: KafkaOffset) -> Self {
        let mut state = Self::default();
        for (id, entry) in self.iter() {
            let before = ProducerEntry {
                batches: entry.batches.iter().filter(|batch| batch.last_offset < offset).copied().collect(),
                transaction_first_offset: entry.transaction_first_offset.filter(|first| *first < offset),
                aborts: None,
                ..*entry
            };
            let had_marker = before.coordinator_epoch != -1 || entry.batches.is_empty();
            let is_needed = had_marker || !before.batches.is_empty() || before.transaction_first_offset.is_some();
            if is_needed {
                state.insert(id, before);
            }
        }
        state
    }

    pub fn to_bytes(&self) -> Bytes {
        let mut out = BytesMut::new();
        self.encode(&mut out);
        out.freeze()
    }

    /// Decodes a peer's state of the producers before `offset`.
    ///
    /// # Errors
    /// When the bytes are malformed, or name offsets outside `0..offset`.
    pub fn from_bytes_before(bytes: Bytes, offset: KafkaOffset) -> Result<Self, CodecError> {
        let mut reader = Reader::new(bytes);
        let state = in_one_step(Self::decode(&mut reader))?;
        reader.end()?;
        let is_valid = |entry: &ProducerEntry| {
            let batches_fit = entry.batches.iter().all(|batch| {
                batch.offset_delta >= 0 && (i64::from(batch.offset_delta)..offset.0).contains(&batch.last_offset.0)
            });
            batches_fit && entry.transaction_first_offset.is_none_or(|first| first < offset)
        };
        let invalid = state.iter().find(|(_, entry)| !is_valid(entry)).map(|(id, _)| id.0.cast_unsigned());
        invalid.map_or(Ok(state), |found| Err(CodecError::BadValue { what: "offsets of producer", found }))
    }
}
