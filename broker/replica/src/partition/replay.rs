//! Replays a log up to its high watermark, to rebuild a state machine that is stored in a partition.

use std::fmt::Display;
use std::path::PathBuf;

use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{BatchView, batches};
use thalweg_raft_types::{GroupId, Limit};
use thalweg_reactor::Budget;
use thalweg_storage::StorageError;
use thalweg_storage::Stride;
use thalweg_storage::log::LogRef;

/// How much of a log is read at a time.
const READ_SIZE_BYTES: usize = 1024 * 1024;
/// Applying this much of a batch counts as one item of a [`Stride`].
const ITEM_BYTES: usize = 128;

/// The reason why a replay stopped early. Batches before the error stay applied.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    #[error("group {0} is not on this core")]
    NotHere(GroupId),
    #[error("{}: cannot be read at offset {offset}: {source}", dir.display())]
    Storage { dir: PathBuf, offset: KafkaOffset, source: StorageError },
    #[error(
        "{}: the batch at offset {offset} is invalid: {problem}; run `thalweg log verify` on this directory to find \
         the damage, then restore it from a backup or another replica",
        dir.display()
    )]
    Batch { dir: PathBuf, offset: KafkaOffset, problem: String },
    #[error("{}: no batch at offset {offset}, although the log ends at {end}", dir.display())]
    Missing { dir: PathBuf, offset: KafkaOffset, end: KafkaOffset },
}

/// Passes every committed batch to `apply`, in order, after verifying its checksum. `from` must be a batch boundary.
/// Batches that are committed during the replay are excluded.
pub async fn replay<E: Display>(
    log: &LogRef,
    from: KafkaOffset,
    apply: impl FnMut(BatchView<'_>) -> Result<(), E>,
) -> Result<(), ReplayError> {
    replay_within(log, from, None, apply).await
}

/// Like [`replay`], and each read first reserves its memory.
pub(crate) async fn replay_within<E: Display>(
    log: &LogRef,
    from: KafkaOffset,
    memory: Option<&Budget>,
    mut apply: impl FnMut(BatchView<'_>) -> Result<(), E>,
) -> Result<(), ReplayError> {
    let dir = log.borrow().descriptor().dir.clone();
    let (mut position, end) = (log.borrow().log_start_offset().max(from), log.borrow().high_watermark());
    let mut stride = Stride::default();
    while position < end {
        let _reserved = match memory {
            Some(budget) => Some(budget.take(READ_SIZE_BYTES).await),
            None => None,
        };
        let read = thalweg_storage::log::read(log, position, end, Limit::BulkReadBytes.of(READ_SIZE_BYTES)).await;
        let read = read.map_err(|source| ReplayError::Storage { dir: dir.clone(), offset: position, source })?;
        Limit::BulkReadBytes.count_if(|| read.size_bytes() >= Limit::BulkReadBytes.of(READ_SIZE_BYTES));
        let before = position;
        for piece in &read.batches {
            replay_piece(piece, &mut position, &mut apply, &mut stride)
                .await
                .map_err(|problem| ReplayError::Batch { dir: dir.clone(), offset: position, problem })?;
        }
        if position == before {
            return Err(ReplayError::Missing { dir, offset: position, end });
        }
    }
    Ok(())
}

/// Replays one or more whole batches. `position` ends after the last applied batch.
async fn replay_piece<E: Display>(
    piece: &[u8],
    position: &mut KafkaOffset,
    apply: &mut impl FnMut(BatchView<'_>) -> Result<(), E>,
    stride: &mut Stride,
) -> Result<(), String> {
    let mut views = batches(piece);
    for view in &mut views {
        let view = view.map_err(|error| error.to_string())?;
        stride.advance_by(view.bytes.len().div_ceil(ITEM_BYTES)).await;
        view.check_crc().map_err(|error| error.to_string())?;
        let next = view.header.next_offset();
        apply(view).map_err(|error| error.to_string())?;
        *position = next.max(*position);
    }
    match views.rest().len() {
        0 => Ok(()),
        left => Err(format!("it is truncated after {left} bytes")),
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]
    use thalweg_protocol::records::BatchBuilder;
    use thalweg_protocol::{KafkaOffset, TimestampMs};

    use super::{BatchView, Display, Stride, replay_piece};

    fn replay_at_once<E: Display>(
        piece: &[u8],
        position: &mut KafkaOffset,
        apply: &mut impl FnMut(BatchView<'_>) -> Result<(), E>,
    ) -> Result<(), String> {
        futures::executor::block_on(replay_piece(piece, position, apply, &mut Stride::default()))
    }

    fn two_batches() -> (Vec<u8>, usize) {
        let batch = |base: i64| {
            let mut builder = BatchBuilder::new();
            builder.push(TimestampMs(1), None, Some(b"value"), &[]).unwrap();
            let mut bytes = builder.build().unwrap().to_vec();
            bytes[..8].copy_from_slice(&base.to_be_bytes());
            bytes
        };
        let first = batch(7);
        let len = first.len();
        ([first, batch(8)].concat(), len)
    }

    fn replayed(bytes: &[u8]) -> (Result<(), String>, Vec<i64>, KafkaOffset) {
        let (mut seen, mut position) = (Vec::new(), KafkaOffset(7));
        let result = replay_at_once(bytes, &mut position, &mut |view| {
            seen.push(view.header.base_offset.0);
            Ok::<(), String>(())
        });
        (result, seen, position)
    }

    #[test]
    fn every_batch_is_applied_in_order() {
        assert_eq!(replayed(&two_batches().0), (Ok(()), vec![7, 8], KafkaOffset(9)));
    }

    #[test]
    fn a_damaged_batch_stops_it_there() {
        let (mut bytes, first) = two_batches();
        *bytes.last_mut().unwrap() ^= 1;
        let (result, seen, position) = replayed(&bytes);
        assert!(result.unwrap_err().contains("CRC"), "flipped in a record");
        assert_eq!((seen, position), (vec![7], KafkaOffset(8)));
        let (result, seen, _) = replayed(&bytes[..first + 20]);
        assert_eq!((result, seen), (Err("it is truncated after 20 bytes".to_owned()), vec![7]));
        bytes[first + 16] = 9;
        assert!(replayed(&bytes).0.unwrap_err().contains("format 9"));
    }

    #[test]
    fn what_apply_refuses_is_reported_at_its_offset() {
        let (bytes, _) = two_batches();
        let mut position = KafkaOffset(7);
        let result = replay_at_once(&bytes, &mut position, &mut |view| match view.header.base_offset.0 {
            8 => Err("no such command"),
            _ => Ok(()),
        });
        assert_eq!((result, position), (Err("no such command".to_owned()), KafkaOffset(8)));
    }
}
