//! What compaction leaves of a batch: some of its records, or only its header (`MemoryRecords.filterTo`).
//!
//! Offsets, sequence numbers, the producer and the leader epoch are unchanged.

use bytes::Bytes;

use super::builder::assemble;
use super::header::{Attributes, BatchHeader, RecordError};
use super::rewrite::Rewriter;
use super::scan::Prefix;
use super::stream::{RecordOutline, STORED};
use super::view::BatchView;
use crate::types::TimestampMs;

/// The records of a batch that stay, with one bit for each.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    bits: Vec<u8>,
    seen: usize,
    kept: i32,
    first_timestamp: Option<TimestampMs>,
    max_timestamp: Option<TimestampMs>,
}

impl Selection {
    /// Notes the batch's next record.
    #[inline]
    pub fn note(&mut self, record: &RecordOutline, stays: bool) {
        let bit = u8::from(stays) << (self.seen % 8);
        match self.bits.get_mut(self.seen / 8) {
            Some(byte) => *byte |= bit,
            None => self.bits.push(bit),
        }
        self.seen += 1;

        if stays {
            self.kept += 1;
            self.first_timestamp.get_or_insert(record.timestamp);
            self.max_timestamp = self.max_timestamp.max(Some(record.timestamp));
        }
    }

    /// The number of records that stay.
    pub const fn kept(&self) -> i32 {
        self.kept
    }

    fn has(&self, index: i32) -> bool {
        let index = index.unsigned_abs() as usize;
        self.bits.get(index / 8).is_some_and(|byte| (byte >> (index % 8)) & 1 == 1)
    }
}

/// The batch with only the selected records, in its original codec. After `delete_horizon`, its tombstones or its
/// transaction marker may be deleted (KIP-534). `pause` is awaited between the steps of the work.
///
/// # Errors
/// When no record is selected, or the batch is damaged.
pub async fn retained_batch(
    batch: &BatchView<'_>,
    selection: &Selection,
    delete_horizon: Option<TimestampMs>,
    pause: impl AsyncFn(),
) -> Result<Bytes, RecordError> {
    let (Some(first_timestamp), Some(max_timestamp)) = (selection.first_timestamp, selection.max_timestamp) else {
        return Err(RecordError::RecordCount { announced: 0, found: 0 });
    };
    let header = &batch.header;
    // The horizon replaces the base timestamp, so the records' timestamps become relative to it.
    let base_timestamp = delete_horizon.unwrap_or(first_timestamp);
    let edit = |index: i32, record: &mut Prefix| {
        record.timestamp_delta = header.timestamp_at(record.timestamp_delta).0.wrapping_sub(base_timestamp.0);
        selection.has(index)
    };

    let mut rewriter = Rewriter::new(batch, STORED, usize::MAX)?;
    while rewriter.step(edit)? {
        pause().await;
    }
    let body = rewriter.finish()?;

    let attributes = header.attributes.with_delete_horizon(delete_horizon.is_some());
    let header = BatchHeader { attributes, base_timestamp, max_timestamp, records_count: selection.kept, ..*header };
    assemble(header, &body).map(|(bytes, _)| bytes.freeze())
}

/// The batch without records. It preserves its offsets and its producer's last sequence number
/// (`DefaultRecordBatch.writeEmptyHeader`).
///
/// # Errors
/// Never in practice: a header fits any batch.
pub fn emptied_batch(header: &BatchHeader) -> Result<Bytes, RecordError> {
    let kept = header.attributes;
    let mut attributes = Attributes::default().with_timestamp_type(kept.timestamp_type());
    if kept.is_transactional() {
        attributes = attributes.transactional();
    }
    if kept.is_control() {
        attributes = attributes.control();
    }
    let header = BatchHeader { attributes, base_timestamp: TimestampMs::NONE, records_count: 0, ..*header };
    assemble(header, &[]).map(|(bytes, _)| bytes.freeze())
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use std::task::{Context, Poll, Waker};

    use super::super::{BatchBuilder, Compression, Record, RecordStream};
    use super::*;
    use crate::types::{KafkaOffset, LeaderEpoch, ProducerEpoch, ProducerId};

    fn batch(codec: Compression, append_time: Option<TimestampMs>) -> Bytes {
        let mut builder = BatchBuilder::new()
            .with_compression(codec)
            .with_base_offset(KafkaOffset(100))
            .with_leader_epoch(LeaderEpoch(7))
            .with_producer(ProducerId(5), ProducerEpoch(2), 40);
        if let Some(now) = append_time {
            builder = builder.with_log_append_time(now);
        }
        for at in 0..5_u8 {
            let timestamp = TimestampMs(1000 - i64::from(at));
            // A value spans several windows and steps.
            let value = vec![at; 100_000];
            builder.push(timestamp, Some(&[at]), (at != 3).then_some(&value[..]), &[(b"h", None)]).unwrap();
        }
        builder.build().unwrap().freeze()
    }

    fn records(batch: &Bytes) -> Vec<Record> {
        let view = BatchView::first(batch).unwrap();
        view.check_crc().unwrap();
        assert_eq!(view.bytes.len(), batch.len());
        view.records(1 << 20).unwrap().map(Result::unwrap).collect()
    }

    fn retain(batch: &Bytes, stays: fn(i64) -> bool, horizon: Option<TimestampMs>) -> Result<Bytes, RecordError> {
        let view = BatchView::first(batch)?;
        let mut stream = RecordStream::new(&view)?;
        let mut selection = Selection::default();
        while let Some(record) = stream.read(|_| ())? {
            selection.note(&record, stays(record.offset.0));
        }

        let retained = std::pin::pin!(retained_batch(&view, &selection, horizon, async || ()));
        let Poll::Ready(retained) = retained.poll(&mut Context::from_waker(Waker::noop())) else { unreachable!() };
        retained
    }

    #[test]
    fn retained_records_are_what_they_were() {
        for codec in Compression::ALL {
            for append_time in [None, Some(TimestampMs(5000))] {
                for horizon in [None, Some(TimestampMs(9_000_000))] {
                    let whole = batch(codec, append_time);
                    let before = BatchHeader::parse(&whole).unwrap();
                    let kept: Vec<Record> = records(&whole).into_iter().skip(1).step_by(2).collect();
                    let after = retain(&whole, |offset| offset % 2 == 1, horizon).unwrap();
                    assert_eq!(records(&after), kept, "{codec} {horizon:?}");
                    let header = BatchHeader::parse(&after).unwrap();
                    assert_eq!(header.attributes.has_delete_horizon(), horizon.is_some());
                    assert_eq!(header.base_timestamp, horizon.unwrap_or(kept.first().unwrap().timestamp));
                    assert_eq!(header.max_timestamp, append_time.unwrap_or(TimestampMs(999)));
                    let same = |header: BatchHeader| {
                        (header.base_offset, header.last_offset(), header.last_sequence(), header.leader_epoch)
                    };
                    assert_eq!(same(header), same(before));
                    assert_eq!(header.attributes.compression(), Ok(codec));
                }
            }
        }
    }

    #[test]
    fn an_emptied_batch_keeps_its_offsets_and_sequences() {
        let before = BatchHeader::parse(&batch(Compression::Zstd, None)).unwrap();
        let after = emptied_batch(&before).unwrap();
        assert_eq!(after.len(), BatchHeader::LEN);
        assert!(records(&after).is_empty());
        let header = BatchHeader::parse(&after).unwrap();
        assert_eq!(header.attributes.compression(), Ok(Compression::None));
        assert_eq!((header.last_offset(), header.last_sequence()), (KafkaOffset(104), 44));
        assert_eq!((header.records_count, header.max_timestamp), (0, before.max_timestamp));
        let marker = before.attributes.transactional().control();
        let header =
            BatchHeader::parse(&emptied_batch(&BatchHeader { attributes: marker, ..before }).unwrap()).unwrap();
        assert!(header.attributes.is_control() && header.attributes.is_transactional());
    }

    #[test]
    fn a_batch_of_nothing_is_refused() {
        assert!(retain(&batch(Compression::None, None), |_| false, None).is_err());
    }
}
