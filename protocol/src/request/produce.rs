//! Decodes Produce requests in one pass.
//!
//! Produce is the most frequent request, and at low rates its latency is mostly instruction cache misses. The guard and
//! the generic decoder together run twice as much code.

use bytes::Bytes;
use kafka_protocol::messages::{TopicName, TransactionalId};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use super::DecodeError;
use crate::Few;
use crate::messages::ApiKey;
use crate::shape::guard::{ELEMENTS_MAX, GuardError, STRING_MAX_BYTES, plain_len};
use crate::types::PartitionIndex;
use crate::wire::{Reader, WireError};

/// The versions that can be read.
const VERSIONS: std::ops::RangeInclusive<i16> = 3..=13;
/// From this version on lengths are compact and structs end with tagged fields (KIP-482).
const FLEXIBLE_FROM: i16 = 9;
/// From this version on topics have ids, not names (KIP-516).
const TOPIC_IDS_FROM: i16 = 13;
/// The size of a topic without a name or partitions, with compact lengths.
const ELEMENT_LEN_MIN: usize = 3;
/// So many bytes of a name count as a further element. No topic's name is that long.
const ELEMENT_TEXT_BYTES: usize = 256;

/// The content of a Produce request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProduceBody {
    pub transactional_id: Option<TransactionalId>,
    pub acks: i16,
    pub timeout_ms: i32,
    pub topics: Few<ProduceTopic>,
}

/// One topic of a Produce request. The version decides whether it has a name or an id; the other is empty.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProduceTopic {
    pub name: TopicName,
    pub id: Uuid,
    pub partitions: Few<ProducePartition>,
}

/// One partition of a Produce request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProducePartition {
    pub index: PartitionIndex,
    /// A slice of the request, not a copy.
    pub records: Option<Bytes>,
}

impl ProduceBody {
    /// Reads a body. Trailing bytes are ignored, as in any request.
    ///
    /// # Errors
    /// If the bytes do not begin with a Produce request of that version. Allocations are bounded by the size of the
    /// input.
    pub fn read(body: &Bytes, version: i16) -> Result<Self, DecodeError> {
        Self::read_at_most(ELEMENTS_MAX, body, version)
    }

    /// Like [`Self::read`], with a lower limit on the topics, partitions and tagged fields.
    ///
    /// # Errors
    /// Also with [`GuardError::TooManyElements`], before the memory for those elements is allocated.
    pub fn read_at_most(elements_max: usize, body: &Bytes, version: i16) -> Result<Self, DecodeError> {
        let api_key = ApiKey::Produce as i16;
        if !VERSIONS.contains(&version) {
            return Err(DecodeError::Message { api_key, version, reason: "the version is unknown".to_owned() });
        }
        let reader = Reader::new(body);
        let mut body = Body { whole: body, reader, version, elements_max, elements_left: elements_max };
        body.read().map_err(|source| DecodeError::Shape { api_key, version, source })
    }
}

struct Body<'a> {
    whole: &'a Bytes,
    reader: Reader<'a>,
    version: i16,
    elements_max: usize,
    elements_left: usize,
}

impl Body<'_> {
    const fn flexible(&self) -> bool {
        self.version >= FLEXIBLE_FROM
    }

    fn read(&mut self) -> Result<ProduceBody, GuardError> {
        let transactional_id = self.string()?.map(TransactionalId);
        let (acks, timeout_ms) = (self.reader.i16()?, self.reader.i32()?);
        let topics = self.array(Self::topic)?;
        self.tags()?;
        Ok(ProduceBody { transactional_id, acks, timeout_ms, topics })
    }

    fn topic(&mut self) -> Result<ProduceTopic, GuardError> {
        let (name, id) = if self.version >= TOPIC_IDS_FROM {
            (StrBytes::new(), Uuid::from_bytes(self.reader.array()?))
        } else {
            (self.string()?.ok_or(WireError::NegativeLength { length: -1 })?, Uuid::nil())
        };
        let partitions = self.array(Self::partition)?;
        self.tags()?;
        Ok(ProduceTopic { name: TopicName(name), id, partitions })
    }

    fn partition(&mut self) -> Result<ProducePartition, GuardError> {
        let index = PartitionIndex(self.reader.i32()?);
        let records = match self.length()? {
            Some(size) => Some(self.whole.slice_ref(self.reader.take(size)?)),
            None => None,
        };
        self.tags()?;
        Ok(ProducePartition { index, records })
    }

    fn array<T>(&mut self, element: fn(&mut Self) -> Result<T, GuardError>) -> Result<Few<T>, GuardError> {
        let count = self.length()?.ok_or(WireError::NegativeLength { length: -1 })?;
        self.spend(count)?;
        // The remaining bytes bound the number of elements.
        let mut elements = Few::with_capacity(count.min(self.reader.remaining() / ELEMENT_LEN_MIN));
        for _ in 0..count {
            elements.push(element(self)?);
        }
        Ok(elements)
    }

    fn string(&mut self) -> Result<Option<StrBytes>, GuardError> {
        let size = if self.flexible() { self.length()? } else { plain_len(i64::from(self.reader.i16()?))? };
        let Some(size) = size else { return Ok(None) };
        if size > STRING_MAX_BYTES {
            return Err(GuardError::LongString { size_bytes: size });
        }
        self.spend(size / ELEMENT_TEXT_BYTES)?;
        let text = self.whole.slice_ref(self.reader.take(size)?);
        StrBytes::from_utf8(text).map(Some).map_err(|_| GuardError::NotText)
    }

    /// The length of bytes or of an array; `None` for null.
    fn length(&mut self) -> Result<Option<usize>, WireError> {
        if self.flexible() { self.reader.length(true) } else { plain_len(i64::from(self.reader.i32()?)) }
    }

    /// Skips tagged fields. Produce defines none.
    fn tags(&mut self) -> Result<(), GuardError> {
        let count = if self.flexible() { self.reader.unsigned_varint()? as usize } else { 0 };
        self.spend(count)?;
        for _ in 0..count {
            self.reader.unsigned_varint()?;
            let size = self.reader.unsigned_varint()?;
            self.reader.take(size as usize)?;
        }
        Ok(())
    }

    fn spend(&mut self, elements: usize) -> Result<(), GuardError> {
        let left = self.elements_left.checked_sub(elements);
        self.elements_left = left.ok_or(GuardError::TooManyElements { limit: self.elements_max })?;
        Ok(())
    }
}
