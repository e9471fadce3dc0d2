//! The record of a copied commit. Format: `docs/internals/formats/transaction-state.md`.

use std::collections::BTreeSet;

use bytes::{Buf as _, BufMut as _, BytesMut};
use thalweg_messages::link::{Commit, CommitOutcome};
use thalweg_protocol::ProducerId;

use crate::batch::KeyValue;
use crate::codec::{CodecError, int32, int64, put_length, put_string, text};

/// Far above Kafka's versions. Kafka and earlier releases skip a record with an unknown one.
pub(in crate::transaction) const KEY_VERSION: i16 = 1000;
const VALUE_VERSION: i16 = 0;

/// A change of the copied commits.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::transaction) enum CommitRecord {
    Put(Commit),
    Remove { id: String, producer: ProducerId },
}

impl CommitRecord {
    pub(in crate::transaction) fn encode(&self) -> Result<KeyValue, CodecError> {
        let (id, producer) = match self {
            Self::Put(commit) => (&commit.id, commit.producer),
            Self::Remove { id, producer } => (id, producer.0),
        };
        let mut key = BytesMut::new();
        key.put_i16(KEY_VERSION);
        put_string(&mut key, "transactional id", id)?;
        key.put_i64(producer);

        let Self::Put(commit) = self else { return Ok((key.freeze(), None)) };
        let mut value = BytesMut::new();
        value.put_i16(VALUE_VERSION);
        value.put_i16(commit.epoch);
        value.put_u8(u8::from(commit.outcome == CommitOutcome::Committed));
        match &commit.topics {
            Some(topics) => {
                put_length(&mut value, "topics", topics.len())?;
                topics.iter().try_for_each(|topic| put_string(&mut value, "topic", topic))?;
            }
            None => value.put_i32(-1),
        }
        Ok((key.freeze(), Some(value.freeze())))
    }

    /// `key` begins after its version.
    pub(in crate::transaction) fn decode(mut key: &[u8], value: Option<&[u8]>) -> Result<Self, CodecError> {
        let id = text(&mut key, "transactional id")?.to_string();
        let producer = int64(&mut key, "producer id")?;
        let Some(mut value) = value else { return Ok(Self::Remove { id, producer: ProducerId(producer) }) };

        let version = value.try_get_i16().map_err(|_| CodecError::Truncated("version"))?;
        if version != VALUE_VERSION {
            return Err(CodecError::Version(version));
        }
        let epoch = value.try_get_i16().map_err(|_| CodecError::Truncated("producer epoch"))?;
        let is_committed = value.try_get_u8().map_err(|_| CodecError::Truncated("outcome"))? == 1;
        let outcome = if is_committed { CommitOutcome::Committed } else { CommitOutcome::Withdrawn };

        let count = int32(&mut value, "topics")?;
        let mut topics = BTreeSet::new();
        for _ in 0..count {
            topics.insert(text(&mut value, "topic")?.to_string());
        }
        Ok(Self::Put(Commit { id, producer, epoch, outcome, topics: (count >= 0).then_some(topics) }))
    }
}
