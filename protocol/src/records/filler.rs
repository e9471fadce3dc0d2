//! Empty batches that cover the gaps in a mirror's offsets, so that each batch of a log starts where the last one ends.

use bytes::Bytes;

use super::header::{Attributes, BatchHeader};
use super::stamp::compute_crc;
use super::view::batches;
use crate::types::{KafkaOffset, LeaderEpoch, ProducerEpoch, ProducerId, TimestampMs};

/// The offsets that one filler covers at most.
pub const FILLER_OFFSETS_MAX: i32 = i32::MAX;

/// Covers the offsets from `from` towards `to`, which must be greater.
pub fn filler(from: KafkaOffset, to: KafkaOffset, leader_epoch: LeaderEpoch) -> Bytes {
    let mut header = BatchHeader {
        base_offset: from,
        batch_length: (BatchHeader::LEN - BatchHeader::OVERHEAD) as i32,
        leader_epoch,
        magic: 2,
        crc: 0,
        attributes: Attributes::default(),
        last_offset_delta: i32::try_from(to.since(from)).unwrap_or(FILLER_OFFSETS_MAX) - 1,
        base_timestamp: TimestampMs::NONE,
        max_timestamp: TimestampMs::NONE,
        producer_id: ProducerId::NONE,
        producer_epoch: ProducerEpoch(-1),
        base_sequence: -1,
        records_count: 0,
    };
    header.crc = compute_crc(&header.encode());
    Bytes::copy_from_slice(&header.encode())
}

/// A batch that compaction has emptied keeps its producer or its timestamp.
pub fn is_filler(header: &BatchHeader) -> bool {
    header.records_count == 0 && !header.has_producer_id() && header.max_timestamp == TimestampMs::NONE
}

/// Runs of whole batches without their fillers. Fillers alone are kept, because a reader needs them to advance.
pub fn without_fillers(chunks: Vec<Bytes>) -> Vec<Bytes> {
    let mut kept = Vec::with_capacity(chunks.len());
    for chunk in &chunks {
        let (mut start, mut end) = (0, 0);
        for batch in batches(chunk).map_while(Result::ok) {
            if is_filler(&batch.header) {
                kept.extend((start < end).then(|| chunk.slice(start..end)));
                start = end + batch.bytes.len();
            }
            end += batch.bytes.len();
        }
        kept.extend((start < chunk.len()).then(|| chunk.slice(start..)));
    }
    if kept.is_empty() { chunks } else { kept }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::super::{BatchBuilder, BatchView};
    use super::*;

    #[test]
    fn a_filler_is_a_valid_batch_that_readers_get_only_if_nothing_else_is_left() {
        let gap = filler(KafkaOffset(5), KafkaOffset(9), LeaderEpoch(2));
        let view = BatchView::first(&gap).unwrap();
        assert_eq!((view.check_crc(), view.header.next_offset()), (Ok(()), KafkaOffset(9)));
        let wide = BatchHeader::parse(&filler(KafkaOffset(5), KafkaOffset(1 << 40), LeaderEpoch(2))).unwrap();
        assert_eq!(wide.next_offset(), KafkaOffset(5 + i64::from(FILLER_OFFSETS_MAX)));

        let mut builder = BatchBuilder::new();
        builder.push(TimestampMs(1), None, Some(b"v"), &[]).unwrap();
        let batch = builder.build().unwrap().freeze();
        let mixed = [&gap, &batch, &batch, &gap, &batch, &gap].map(|it| it.to_vec()).concat();
        assert_eq!(without_fillers(vec![mixed.into(), gap.clone()]).concat(), batch.repeat(3));
        assert_eq!(without_fillers(vec![gap.clone()]), [gap]);
    }
}
