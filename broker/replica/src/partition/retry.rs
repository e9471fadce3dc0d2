//! Compares a transactional duplicate with the stored batch (ADR 0074). That one may be a delayed
//! batch of an aborted transaction, and a replica that was restarted or rebuilt no longer knows of the abort.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::{
    BatchHeader, BatchView, DECOMPRESSED_SIZE_MAX_BYTES, ProduceRejection, RecordError, RecordRefs,
};
use thalweg_raft_types::GroupId;
use thalweg_reactor::unblock;
use thalweg_storage::log::{LogRef, read};

use super::Partition;
use super::delayed::reused_sequences;
use crate::errors;

/// A batch with the sequences of a stored one, from a transactional producer that keeps its epoch.
#[must_use = "a retry is acknowledged only after its comparison"]
pub struct Retry {
    pub group: GroupId,
    log: LogRef,
    /// The offsets of the stored batch.
    offsets: Range<KafkaOffset>,
    /// The batch as the client has sent it.
    sent: Bytes,
    timestamps: Timestamps,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Timestamps {
    /// After an abort, they tell the next transaction's records from equal ones of the aborted transaction.
    Compared,
    /// Some clients set them anew for each attempt.
    Ignored,
}

impl Partition {
    pub(super) fn retry_of(&self, offsets: Range<KafkaOffset>, sent: &Bytes, header: &BatchHeader) -> Retry {
        let timestamps = if self.has_aborted(header) { Timestamps::Compared } else { Timestamps::Ignored };
        Retry { group: self.group, log: Rc::clone(&self.log), offsets, sent: sent.clone(), timestamps }
    }
}

impl Retry {
    /// Succeeds if the stored batch has the same records, however they are compressed. It must be committed.
    ///
    /// # Errors
    /// UNKNOWN_PRODUCER_ID for other records, and a retriable code if the stored ones cannot be read.
    pub async fn compare(self) -> Result<(), ProduceRejection> {
        let unreadable = |code| ProduceRejection::new(code, "the batch that this one repeats cannot be read");
        // Any records at this offset would have been deleted alike.
        let Some(stored) = self.read_stored().await.map_err(unreadable)? else { return Ok(()) };

        let Self { sent, timestamps, .. } = self;
        let is_light = [&stored, &sent].iter().all(|batch| BatchView::first(batch).is_ok_and(|view| view.is_light()));
        let compare = move || Ok::<_, RecordError>(digest(&stored, timestamps)? == digest(&sent, timestamps)?);
        let is_equal = if is_light { compare() } else { unblock(compare).await };

        match is_equal {
            Ok(true) => Ok(()),
            Ok(false) => Err(reused_sequences()),
            Err(_) => Err(unreadable(ErrorCode::KafkaStorageError)),
        }
    }

    /// `None` if the log now starts after the batch's first record.
    async fn read_stored(&self) -> Result<Option<Bytes>, ErrorCode> {
        let Range { start, end } = self.offsets;
        let found = read(&self.log, start, end, 1).await;
        if start < self.log.borrow().log_start_offset() {
            return Ok(None);
        }

        let first = found.map_err(|error| errors::of_storage(&error))?.batches.into_iter().next();
        let is_wanted = |batch: &Bytes| BatchView::first(batch).is_ok_and(|it| it.header.base_offset == start);
        first.filter(is_wanted).map(Some).ok_or(ErrorCode::NotLeaderOrFollower)
    }
}

/// A hash of the first batch's records. A thread may hold only one decompressed batch, so two cannot be compared directly.
fn digest(batch: &[u8], timestamps: Timestamps) -> Result<u64, RecordError> {
    let view = BatchView::first(batch)?;
    let body = view.decompressed(DECOMPRESSED_SIZE_MAX_BYTES)?;

    let mut hasher = DefaultHasher::new();
    for record in RecordRefs::new(&view.header, &body) {
        let record = record?;
        (record.key, record.value, record.headers().count()).hash(&mut hasher);
        record.headers().for_each(|header| header.hash(&mut hasher));
        if timestamps == Timestamps::Compared {
            record.producer_timestamp(&view.header).0.hash(&mut hasher);
        }
    }
    Ok(hasher.finish())
}
