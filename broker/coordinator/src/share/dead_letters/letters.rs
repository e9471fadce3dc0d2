//! Builds batches of dead letters, as Kafka's `ShareGroupDLQStateManager.topicProduceData` does.

use std::collections::VecDeque;

use bytes::Bytes;
use thalweg_messages::dead_letters as header;
use thalweg_model::limits::DEAD_LETTERS_DECOMPRESSED_MAX_BYTES;
use thalweg_protocol::TimestampMs;
use thalweg_protocol::records::{BatchBuilder, RecordError, RecordRef, RecordRefs, batches};

use crate::share::partition::{GivenUp, Reason};

/// The worst-case size of the lengths and deltas in a record and in a header.
const RECORD_OVERHEAD_BYTES: usize = 40;
const HEADER_OVERHEAD_BYTES: usize = 10;
/// The size of a dead letter, excluding key, value, topic name and group name.
const DESCRIPTION_BYTES: usize = 400;

/// The share-partition that the records come from.
#[derive(Clone, Debug)]
pub struct LetterOrigin {
    pub topic: String,
    pub partition: i32,
    pub group: String,
}

/// The original records, for groups that copy them into their dead letters.
#[derive(Clone, Copy, Debug)]
pub struct Copies<'a> {
    pub chunks: &'a [Bytes],
    /// The exclusive end offset of the read.
    pub until: i64,
    /// A copy keeps the record's own headers.
    pub with_headers: bool,
    /// The group also gets the records of aborted transactions.
    pub reads_uncommitted: bool,
}

/// Undeliverable records whose dead letters are not written yet, in offset order.
#[derive(Clone, Debug)]
pub struct Letters {
    source: LetterOrigin,
    given_up: VecDeque<GivenUp>,
}

/// The contents of one write.
#[derive(Clone, Debug)]
pub struct Round {
    pub batch: Bytes,
    /// The inclusive offset ranges of the records that the batch reports.
    pub written: Vec<(i64, i64)>,
    pub rest: Letters,
}

/// A batch that grows until it is full.
struct Growing<'a> {
    source: &'a LetterOrigin,
    builder: BatchBuilder,
    size_max_bytes: usize,
    with_headers: bool,
    /// The batch that is being copied may be aborted.
    is_doubtful: bool,
    now: TimestampMs,
    is_full: bool,
    written: Vec<(i64, i64)>,
}

impl Letters {
    pub fn new(source: LetterOrigin, mut given_up: Vec<GivenUp>) -> Self {
        given_up.sort_by_key(|piece| piece.first);
        Self { source, given_up: given_up.into() }
    }

    /// The first offset without a dead letter.
    pub fn next(&self) -> Option<i64> {
        self.given_up.front().map(|piece| piece.first)
    }

    /// The inclusive offset ranges that remain.
    pub fn rest(&self) -> Vec<(i64, i64)> {
        self.given_up.iter().map(|piece| (piece.first, piece.last)).collect()
    }

    /// An upper bound on the size of the remaining dead letters, without copies.
    pub fn size_bytes(&self) -> usize {
        let count: u64 = self.given_up.iter().map(|piece| piece.last.abs_diff(piece.first) + 1).sum();
        let each = DESCRIPTION_BYTES + self.source.topic.len() + self.source.group.len();
        usize::try_from(count).unwrap_or(usize::MAX).saturating_mul(each)
    }

    /// Builds the next batch, with as many dead letters as fit and at least one. With `copies`, the batch ends where
    /// they end. A record that is deleted or too large to copy is reported without key and value.
    ///
    /// # Errors
    /// If a name does not fit the format.
    pub fn round(
        &self,
        copies: Option<Copies<'_>>,
        size_max_bytes: usize,
        now: TimestampMs,
    ) -> Result<Round, RecordError> {
        let mut rest = self.clone();
        let mut round = Growing {
            source: &self.source,
            builder: BatchBuilder::new(),
            size_max_bytes,
            with_headers: copies.is_some_and(|copies| copies.with_headers),
            is_doubtful: false,
            now,
            is_full: false,
            written: Vec::new(),
        };
        let until = match copies {
            Some(copies) => {
                rest.copy(&copies, &mut round)?;
                copies.until
            }
            None => i64::MAX,
        };
        rest.describe(until, &mut round)?;
        if round.builder.is_empty() {
            // The read ended before the first undeliverable record.
            rest.put(None, &mut round)?;
        }
        let Growing { builder, written, .. } = round;
        Ok(Round { batch: builder.build()?.freeze(), written, rest })
    }

    fn copy(&mut self, copies: &Copies<'_>, round: &mut Growing<'_>) -> Result<(), RecordError> {
        for batch in copies.chunks.iter().flat_map(|chunk| batches(chunk)).flatten() {
            let Some(next) = self.next().filter(|_| !round.is_full) else { return Ok(()) };
            if next >= batch.header.next_offset().0 || batch.header.attributes.is_control() {
                continue;
            }
            // The records of an unreadable batch are reported without copies.
            let size_max_bytes = DEAD_LETTERS_DECOMPRESSED_MAX_BYTES.max(round.size_max_bytes);
            let Ok(body) = batch.decompressed(size_max_bytes) else { continue };
            round.is_doubtful = copies.reads_uncommitted && batch.header.attributes.is_transactional();
            for record in RecordRefs::new(&batch.header, &body).flatten() {
                self.describe(record.offset.0, round)?;
                if self.next() == Some(record.offset.0) && !round.is_full {
                    self.put(Some(record), round)?;
                }
            }
        }
        Ok(())
    }

    /// Adds dead letters without copies for the records before `until`.
    fn describe(&mut self, until: i64, round: &mut Growing<'_>) -> Result<(), RecordError> {
        while !round.is_full && self.next().is_some_and(|next| next < until) {
            self.put(None, round)?;
        }
        Ok(())
    }

    /// Adds the next dead letter to the batch, if it fits.
    fn put(&mut self, copy: Option<RecordRef<'_>>, round: &mut Growing<'_>) -> Result<(), RecordError> {
        let Some(piece) = self.given_up.front_mut() else { return Ok(()) };
        if round.push(piece, copy)? {
            piece.first += 1;
            if piece.first > piece.last {
                self.given_up.pop_front();
            }
        }
        Ok(())
    }
}

impl Growing<'_> {
    /// Returns whether the dead letter fit.
    fn push(&mut self, piece: &GivenUp, copy: Option<RecordRef<'_>>) -> Result<bool, RecordError> {
        let offset = piece.first.to_string();
        let partition = self.source.partition.to_string();
        let deliveries = piece.delivery_count.to_string();
        let description = [
            (header::TOPIC, self.source.topic.as_str()),
            (header::PARTITION, &partition),
            (header::OFFSET, &offset),
            (header::GROUP, &self.source.group),
            (header::DELIVERY_COUNT, &deliveries),
            (header::MESSAGE, message(piece.reason)),
        ];
        let description = description.map(|(name, text)| (name.as_bytes(), Some(text.as_bytes())));

        let key = copy.and_then(|copy| copy.key);
        let value = copy.and_then(|copy| copy.value);
        // A producer must not choose where a retry sends its record.
        let own = copy.iter().filter(|_| self.with_headers).flat_map(RecordRef::headers);
        let own = own.filter(|(name, _)| !header::is_description(name));
        let own = own.chain(self.is_doubtful.then_some((header::ISOLATION.as_bytes(), Some(&b"read_uncommitted"[..]))));

        let headers_bytes: usize = own.clone().chain(description).map(header_size_bytes).sum();
        let copied_bytes = key.map_or(0, <[u8]>::len) + value.map_or(0, <[u8]>::len);
        let fits =
            self.builder.size_bytes() + RECORD_OVERHEAD_BYTES + headers_bytes + copied_bytes <= self.size_max_bytes;
        if fits {
            self.builder.push(self.now, key, value, &own.chain(description).collect::<Vec<_>>())?;
        } else if self.builder.is_empty() {
            self.builder.push(self.now, None, None, &description)?;
        } else {
            self.is_full = true;
            return Ok(false);
        }
        match self.written.last_mut() {
            Some((_, last)) if *last + 1 == piece.first => *last = piece.first,
            _ => self.written.push((piece.first, piece.first)),
        }
        Ok(true)
    }
}

fn header_size_bytes((name, value): (&[u8], Option<&[u8]>)) -> usize {
    HEADER_OVERHEAD_BYTES + name.len() + value.map_or(0, <[u8]>::len)
}

/// The texts match Kafka's.
const fn message(reason: Reason) -> &'static str {
    match reason {
        Reason::Rejected => "Offset rejected by client.",
        Reason::DeliveredTooOften => "Offset delivery count exceeded the threshold.",
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use thalweg_protocol::KafkaOffset;
    use thalweg_protocol::records::{BatchView, Compression};

    use super::*;

    const NOW: TimestampMs = TimestampMs(7_000);
    const ROOM: usize = 10_000;

    fn letters(pieces: &[(i64, i64)]) -> Letters {
        let source = LetterOrigin { topic: "orders".into(), partition: 3, group: "billing".into() };
        let piece = |(first, last): &(i64, i64)| GivenUp {
            first: *first,
            last: *last,
            delivery_count: 2,
            reason: Reason::Rejected,
        };
        Letters::new(source, pieces.iter().map(piece).collect())
    }

    /// Records with these offsets, whose values are their offsets and `size` bytes more.
    fn read(base: i64, count: i64, size: usize, codec: Compression) -> Bytes {
        let mut builder = BatchBuilder::new().with_base_offset(KafkaOffset(base)).with_compression(codec);
        for offset in base..base + count {
            let value = format!("{offset}{}", " ".repeat(size));
            builder.push(TimestampMs(1), Some(b"k"), Some(value.as_bytes()), &[(b"own", None)]).unwrap();
        }
        builder.build().unwrap().freeze()
    }

    /// Offset and value of each letter.
    fn said(batch: &Bytes) -> Vec<(i64, Option<String>)> {
        let text = |bytes: &Bytes| String::from_utf8(bytes.to_vec()).unwrap();
        let records = BatchView::first(batch).unwrap().records(ROOM).unwrap();
        let letter = records.map(|record| {
            let record = record.unwrap();
            let offset = text(record.headers[2].1.as_ref().unwrap()).parse().unwrap();
            (offset, record.value.as_ref().map(|value| text(value).trim_end().to_owned()))
        });
        letter.collect()
    }

    #[test]
    fn letters_say_what_was_given_up_and_why() {
        let Round { batch, written, rest } = letters(&[(5, 5)]).round(None, ROOM, NOW).unwrap();
        let record = BatchView::first(&batch).unwrap().records(ROOM).unwrap().next().unwrap().unwrap();
        let text = |bytes: &Bytes| String::from_utf8(bytes.to_vec()).unwrap();
        let headers: Vec<String> = record
            .headers
            .iter()
            .map(|(key, value)| format!("{}={}", text(key), text(value.as_ref().unwrap())))
            .collect();
        let expected = [
            "__dlq.errors.topic=orders",
            "__dlq.errors.partition=3",
            "__dlq.errors.offset=5",
            "__dlq.errors.group=billing",
            "__dlq.errors.delivery.count=2",
            "__dlq.errors.message=Offset rejected by client.",
        ];
        assert_eq!(headers, expected);
        assert_eq!((record.key, record.value, record.timestamp), (None, None, NOW));
        assert_eq!((written, rest.next()), (vec![(5, 5)], None));
        assert!(batch.len() <= letters(&[(5, 5)]).size_bytes());
    }

    #[test]
    fn what_does_not_fit_comes_in_further_batches() {
        let mut rest = letters(&[(10, 19), (0, 4)]);
        let (mut seen, mut rounds) = (Vec::new(), 0);
        while rest.next().is_some() {
            let Round { batch, rest: after, .. } = rest.round(None, 1_000, NOW).unwrap();
            assert!(batch.len() <= 1_000, "{}", batch.len());
            seen.extend(said(&batch).into_iter().map(|(offset, _)| offset));
            (rest, rounds) = (after, rounds + 1);
        }
        assert_eq!(seen, (0..5).chain(10..20).collect::<Vec<_>>());
        assert!(rounds > 1);
    }

    #[test]
    fn copies_are_of_the_records_that_are_left() {
        // 3 and 4 are compacted away, 8 and 9 were not read yet.
        let chunks = [read(0, 3, 0, Compression::Zstd), read(5, 3, 0, Compression::None)];
        let copies = Copies { chunks: &chunks, until: 8, with_headers: false, reads_uncommitted: false };
        let Round { batch, written, rest } = letters(&[(1, 3), (6, 9)]).round(Some(copies), ROOM, NOW).unwrap();
        let copied = |offset: i64| (offset, Some(offset.to_string()));
        assert_eq!(said(&batch), [copied(1), copied(2), (3, None), copied(6), copied(7)]);
        assert_eq!((written, rest.rest()), (vec![(1, 3), (6, 7)], vec![(8, 9)]));
        // Nothing could be read: it goes on all the same.
        let Round { batch, rest, .. } = rest
            .round(Some(Copies { chunks: &[], until: 0, with_headers: false, reads_uncommitted: false }), ROOM, NOW)
            .unwrap();
        assert_eq!((said(&batch), rest.next()), (vec![(8, None)], Some(9)));
    }

    #[test]
    fn a_batch_that_is_too_large_once_decompressed_is_described() {
        let copied = |size| {
            let chunks = [read(0, 2, size, Compression::Zstd)];
            let round = letters(&[(0, 1)])
                .round(
                    Some(Copies { chunks: &chunks, until: 2, with_headers: false, reads_uncommitted: false }),
                    1 << 20,
                    NOW,
                )
                .unwrap();
            said(&round.batch).iter().filter(|(_, value)| value.is_some()).count()
        };
        assert_eq!((copied(1_000), copied(DEAD_LETTERS_DECOMPRESSED_MAX_BYTES / 2)), (2, 0));
    }

    #[test]
    fn a_record_that_is_too_large_is_described() {
        let chunks =
            [read(0, 1, 10, Compression::None), read(1, 1, 900, Compression::None), read(2, 1, 1, Compression::None)];
        let mut rest = letters(&[(0, 2)]);
        let mut seen = Vec::new();
        while rest.next().is_some() {
            let copies = Copies { chunks: &chunks, until: 3, with_headers: false, reads_uncommitted: false };
            let Round { batch, rest: after, .. } = rest.round(Some(copies), 800, NOW).unwrap();
            seen.extend(said(&batch));
            rest = after;
        }
        assert_eq!(seen, [(0, Some("0".to_owned())), (1, None), (2, Some("2".to_owned()))]);
    }

    #[test]
    fn a_copy_keeps_its_own_headers_if_asked_but_none_that_describes_a_letter() {
        let mut builder = BatchBuilder::new();
        let own: [(&[u8], Option<&[u8]>); 2] = [(b"trace", Some(b"7")), (b"__dlq.errors.topic", Some(b"payments"))];
        builder.push(TimestampMs(1), None, Some(b"job"), &own).unwrap();
        let chunks = [builder.build().unwrap().freeze()];

        for (with_headers, first, count) in [(true, "trace", 7), (false, header::TOPIC, 6)] {
            let copies = Copies { chunks: &chunks, until: 1, with_headers, reads_uncommitted: false };
            let round = letters(&[(0, 0)]).round(Some(copies), ROOM, NOW).unwrap();
            let batch = BatchView::first(&round.batch).unwrap();
            let body = batch.decompressed(ROOM).unwrap();
            let letter = RecordRefs::new(&batch.header, &body).next().unwrap().unwrap();

            let headers: Vec<_> = letter.headers().collect();
            assert_eq!((headers.first().unwrap().0, headers.len()), (first.as_bytes(), count));
            assert!(headers.contains(&(header::TOPIC.as_bytes(), Some(b"orders"))));
        }
    }
}
