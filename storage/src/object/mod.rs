//! The format of objects in the remote store (`docs/internals/formats/remote.md`). Sans-IO.
//!
//! An object has one part for each remote segment: blocks of Kafka's batches, and then their index.

mod keys;
mod writer;

use bytes::{Buf as _, BufMut as _, Bytes};
use thalweg_protocol::{KafkaOffset, PartitionIndex, TimestampMs};
use thalweg_raft_types::remote::{ObjectId, Span};

pub use self::keys::{Cipher, Keys};
pub use self::writer::{ObjectWriter, Part};
use crate::log::AbortedTransaction;
use crate::log::transactions::aborted::ENTRY_LEN;

/// The most in a block, unless it is a single batch. It fits a fetch with Kafka's default limit.
pub const BLOCK_BYTES: usize = 1 << 20;
const MAGIC: &[u8; 8] = b"THALWEGO";
const INDEX_VERSION: u8 = 1;

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ObjectError {
    #[error("{0}")]
    Damaged(&'static str),
    #[error("it is encrypted with the key {0:08x}, which thalweg.remote.key.file lacks")]
    UnknownKey(u32),
}

/// Whole batches, which are stored, checked and encrypted together.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Block {
    pub next_offset: KafkaOffset,
    pub max_timestamp: TimestampMs,
    pub span: Span,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Index {
    pub topic_id: [u8; 16],
    pub partition: PartitionIndex,
    pub blocks: Vec<Block>,
    /// The transactions whose abort markers are in the blocks.
    pub aborted: Vec<AbortedTransaction>,
}

impl Index {
    fn encode(&self) -> Vec<u8> {
        let mut out = vec![INDEX_VERSION];
        out.put_slice(&self.topic_id);
        out.put_i32_le(self.partition.0);
        out.put_u32_le(self.blocks.len() as u32);
        for block in &self.blocks {
            out.put_i64_le(block.next_offset.0);
            out.put_i64_le(block.max_timestamp.0);
            block.span.put(&mut out);
        }
        self.aborted.iter().for_each(|aborted| out.put_slice(&aborted.encode()));
        out
    }

    /// # Errors
    /// When the bytes are no index of this version.
    pub fn decode(mut data: &[u8]) -> Result<Self, ObjectError> {
        let mut decode = || {
            data.try_get_u8().ok().filter(|version| *version == INDEX_VERSION)?;
            let (topic_id, partition) = (data.try_get_u128().ok()?.to_be_bytes(), data.try_get_i32_le().ok()?);
            let blocks = (0..data.try_get_u32_le().ok()?).map(|_| {
                let (next, newest) = (data.try_get_i64_le().ok()?, data.try_get_i64_le().ok()?);
                let span = Span::take(&mut data)?;
                Some(Block { next_offset: KafkaOffset(next), max_timestamp: TimestampMs(newest), span })
            });
            let blocks = blocks.collect::<Option<_>>()?;
            let aborted = data.chunks(ENTRY_LEN).map(AbortedTransaction::decode).collect::<Option<_>>()?;
            Some(Self { topic_id, partition: PartitionIndex(partition), blocks, aborted })
        };
        decode().ok_or(ObjectError::Damaged("its index has an unknown format"))
    }
}

/// The end of an object, by which it can be read without a partition's list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Trailer {
    pub id: ObjectId,
    pub key: u32,
    pub indexes: Vec<Span>,
}

impl Trailer {
    const FIXED_LEN: usize = 4 + 4 + ObjectId::LEN + MAGIC.len();

    fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        self.indexes.iter().for_each(|span| span.put(&mut out));
        out.put_u32_le(self.indexes.len() as u32);
        out.put_u32_le(self.key);
        self.id.put(&mut out);
        out.put_slice(MAGIC);
        out.into()
    }

    /// `None` unless the bytes end as an object does.
    pub fn of(object: &[u8]) -> Option<Self> {
        let (before, mut fixed) = object.split_at_checked(object.len().checked_sub(Self::FIXED_LEN)?)?;
        let (count, key) = (fixed.try_get_u32_le().ok()? as usize, fixed.try_get_u32_le().ok()?);
        let id = ObjectId::take(&mut fixed).filter(|_| fixed == MAGIC)?;
        let mut spans = before.get(before.len().checked_sub(count.checked_mul(Span::LEN)?)?..)?;
        Some(Self { id, key, indexes: (0..count).map(|_| Span::take(&mut spans)).collect::<Option<_>>()? })
    }
}

#[cfg(test)]
mod tests;
