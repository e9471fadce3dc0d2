//! A mirror's position in its source. It decides which of the fetched batches continue the copy. Sans-IO.

use bytes::Bytes;
use thalweg_client::fetch::upgraded_from;
use thalweg_messages::link::Stop;
use thalweg_protocol::LeaderEpoch;
use thalweg_protocol::records::{BatchHeader, RecordError, batches, is_filler};

use crate::fork::may_stand_for;
use crate::{Error, Result};

#[derive(Clone, Copy)]
pub(super) struct Cursor {
    /// The end of the batches that were taken.
    end: i64,
    /// The offset to fetch. It passes `end` where the source has deleted the records between them.
    from: i64,
    /// The mirror's last batch, until the source has shown the same one. Only that proves that the logs still agree.
    unconfirmed: Option<BatchHeader>,
}

impl Cursor {
    pub(super) fn new(end: i64, last: Option<BatchHeader>) -> Self {
        // A converted batch differs from the messages at the source, and the source has no fillers.
        let unconfirmed = last.filter(|last| last.leader_epoch != LeaderEpoch::NONE && !is_filler(last));
        Self { end, from: end, unconfirmed }
    }

    pub(super) const fn end(&self) -> i64 {
        self.end
    }

    pub(super) const fn is_confirmed(&self) -> bool {
        self.unconfirmed.is_none()
    }

    pub(super) const fn position(&self) -> i64 {
        if self.unconfirmed.is_some() { self.end - 1 } else { self.from }
    }

    /// Copies the batches that follow the end, out of the response to a fetch at `asked`. That may be an earlier position.
    pub(super) fn take(&mut self, asked: i64, records: &[u8]) -> Result<Vec<Bytes>> {
        let from = self.position();
        let damaged = |error: RecordError| Error::Unavailable(format!("the source's batch at offset {from}: {error}"));
        let mut taken = Vec::new();
        if asked > from {
            return Ok(taken);
        }
        for batch in batches(&upgraded_from(records, self.from).map_err(damaged)?) {
            let batch = batch.map_err(damaged)?;
            let header = batch.header;
            if header.next_offset().0 <= self.position() {
                continue;
            }
            batch.check_crc().map_err(damaged)?;
            if self.unconfirmed.take().is_some_and(|last| !may_stand_for(&header, &last)) {
                return Err(Stop::Diverged { offset: self.end - 1 }.into());
            }
            if header.next_offset().0 > self.end {
                if header.base_offset.0 < self.end {
                    return Err(Stop::Diverged { offset: header.base_offset.0 }.into());
                }
                // A slice would keep the whole response in the log's cache.
                taken.push(Bytes::copy_from_slice(batch.bytes));
                (self.end, self.from) = (header.next_offset().0, header.next_offset().0);
            }
        }
        Ok(taken)
    }

    /// Handles a position that is outside the source's offsets. Returns whether records are skipped.
    pub(super) fn relocate(&mut self, source_start: i64, source_end: i64, may_skip_to: i64) -> Result<bool, Stop> {
        let end = self.end;
        if source_end < end {
            return Err(Stop::Truncated { end, source_end, fork: None });
        }
        if source_start > end.max(may_skip_to) {
            return Err(Stop::Overtaken { end, source_start });
        }
        if source_start >= end {
            (self.from, self.unconfirmed) = (source_start, None);
        }
        Ok(source_start > end)
    }

    /// Notes that fillers have covered the skipped offsets.
    pub(super) const fn note_filled(&mut self) {
        self.end = self.from;
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use thalweg_protocol::records::{BatchBuilder, emptied_batch};
    use thalweg_protocol::{KafkaOffset, TimestampMs};

    use super::*;

    /// Two records.
    fn batch(base: i64, epoch: i32, value: &str) -> Bytes {
        let mut builder = BatchBuilder::new().with_base_offset(KafkaOffset(base)).with_leader_epoch(LeaderEpoch(epoch));
        (0..2).for_each(|_| builder.push(TimestampMs(1), None, Some(value.as_bytes()), &[]).unwrap());
        builder.build().unwrap().freeze()
    }

    fn after(last: &Bytes) -> Cursor {
        let header = BatchHeader::parse(last).unwrap();
        Cursor::new(header.next_offset().0, Some(header))
    }

    #[test]
    fn overlapping_responses_give_each_batch_once_and_keep_gaps() {
        let [a, b, c] = [batch(0, 1, "a"), batch(2, 1, "b"), batch(9, 2, "c")];
        let mut cursor = after(&a);
        assert_eq!(cursor.position(), 1);
        assert_eq!(cursor.take(1, &[&a[..], &b, c.split_at(20).0].concat()).unwrap(), [&b]);
        assert_eq!(cursor.take(2, &[&b[..], &c].concat()).unwrap(), [c]);
        assert_eq!(cursor.position(), 11);
    }

    #[test]
    fn a_source_with_other_records_stops_the_copy_but_compaction_does_not() {
        let last = batch(4, 3, "a");
        let emptied = emptied_batch(&BatchHeader::parse(&last).unwrap()).unwrap();
        for (found, fits) in [
            (emptied, true),
            (batch(8, 3, "later"), true),
            (batch(4, 3, "other"), false),
            (batch(4, 4, "a"), false),
            (batch(5, 3, "a"), false),
            (batch(8, 0, "of a topic created again"), false),
        ] {
            let taken = after(&last).take(5, &found);
            assert_eq!(!matches!(taken, Err(Error::Stopped(Stop::Diverged { .. }))), fits, "{taken:?}");
        }
    }

    #[test]
    fn only_permitted_offsets_are_skipped() {
        let relocate = |start, end, may_skip_to| {
            let mut cursor = after(&batch(4, 0, "a"));
            cursor.relocate(start, end, may_skip_to).map(|skips| (skips, cursor.position()))
        };
        assert_eq!(relocate(6, 9, 0), Ok((false, 6)));
        assert_eq!(relocate(7, 9, 7), Ok((true, 7)));
        assert_eq!(relocate(7, 9, 6), Err(Stop::Overtaken { end: 6, source_start: 7 }));
        assert_eq!(relocate(0, 3, 9), Err(Stop::Truncated { end: 6, source_end: 3, fork: None }));
    }
}
