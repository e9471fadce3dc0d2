//! Message formats 0 and 1, converted to batches of format 2. Kafka before 4.0 serves old segments as they are. Sans-IO.

use std::borrow::Cow;

use bytes::Buf as _;
use thalweg_protocol::records::compression::decompress;
use thalweg_protocol::records::{
    Attributes, BatchBuilder, BatchHeader, Compression, DECOMPRESSED_SIZE_MAX_BYTES, RecordError, TimestampType,
};
use thalweg_protocol::{KafkaOffset, TimestampMs};

/// All formats begin with an offset and a length, and have the magic byte at this position.
const MAGIC_AT: usize = 16;
/// A converted batch ends after this size.
const BATCH_BYTES: usize = 256 << 10;
/// The header of Kafka's LZ4 frames. In format 0, its last byte is a wrong checksum (KAFKA-3160).
const LZ4_HEADER: [u8; 7] = [0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82];

struct Message<'a> {
    offset: i64,
    magic: u8,
    attributes: Attributes,
    timestamp: TimestampMs,
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
}

/// The records of a response in format 2. They are copied only if one of them has an older format.
pub(super) fn upgraded(records: &[u8]) -> Result<Cow<'_, [u8]>, RecordError> {
    upgraded_from(records, i64::MIN)
}

/// Like [`upgraded`], without the old messages before an offset.
///
/// # Errors
/// When an old message is damaged.
pub fn upgraded_from(records: &[u8], from: i64) -> Result<Cow<'_, [u8]>, RecordError> {
    if !entries(records).any(is_legacy) {
        return Ok(Cow::Borrowed(records));
    }
    let mut output = Output { from, ..Output::default() };
    for entry in entries(records) {
        // The rest is fetched again. This bounds the memory for many small messages that decompress to large ones.
        if output.batches.len() + output.open_bytes() > DECOMPRESSED_SIZE_MAX_BYTES {
            break;
        }
        if is_legacy(entry) {
            output.add_entry(&Message::parse(entry)?)?;
        } else {
            output.close()?;
            output.batches.extend_from_slice(entry);
        }
    }
    output.close()?;
    Ok(Cow::Owned(output.batches))
}

/// The whole messages and batches. One that is cut off ends them.
fn entries(mut rest: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let length = usize::try_from(rest.get(size_of::<i64>()..)?.try_get_i32().ok()?).ok()?;
        rest.split_off(..BatchHeader::OVERHEAD + length)
    })
}

fn is_legacy(entry: &[u8]) -> bool {
    entry.get(MAGIC_AT).is_some_and(|magic| *magic < 2)
}

impl<'a> Message<'a> {
    fn parse(entry: &'a [u8]) -> Result<Self, RecordError> {
        let (stored, message) = Self::read(entry).ok_or(damaged("a message of format 0 or 1 is truncated"))?;
        let computed = crc32fast::hash(entry.get(MAGIC_AT..).unwrap_or_default());
        if stored == computed { Ok(message) } else { Err(RecordError::CrcMismatch { stored, computed }) }
    }

    /// Also returns the stored CRC.
    fn read(mut rest: &'a [u8]) -> Option<(u32, Self)> {
        let (offset, _length, crc) = (rest.try_get_i64().ok()?, rest.try_get_i32().ok()?, rest.try_get_u32().ok()?);
        let (magic, attributes) = (rest.try_get_u8().ok()?, Attributes(rest.try_get_u8().ok()?.into()));
        let timestamp = if magic == 0 { TimestampMs::NONE } else { TimestampMs(rest.try_get_i64().ok()?) };
        let mut nullable = || match usize::try_from(rest.try_get_i32().ok()?) {
            Ok(length) => rest.split_off(..length).map(Some),
            Err(_) => Some(None),
        };
        Some((crc, Self { offset, magic, attributes, timestamp, key: nullable()?, value: nullable()? }))
    }

    /// The messages in this wrapper's value.
    fn decompressed(&self, codec: Compression) -> Result<Vec<u8>, RecordError> {
        let mut value = Cow::Borrowed(self.value.unwrap_or_default());
        if self.magic == 0 && codec == Compression::Lz4 && value.get(..6) == LZ4_HEADER.get(..6) {
            value = [&LZ4_HEADER, value.get(LZ4_HEADER.len()..).unwrap_or_default()].concat().into();
        }
        decompress(codec, &value, DECOMPRESSED_SIZE_MAX_BYTES)
    }
}

/// Consecutive offsets share a batch.
#[derive(Default)]
struct Output {
    from: i64,
    batches: Vec<u8>,
    /// The last batch, and its next offset.
    open: Option<(BatchBuilder, i64)>,
}

impl Output {
    fn add_entry(&mut self, entry: &Message<'_>) -> Result<(), RecordError> {
        let codec = entry.attributes.compression()?;
        if codec == Compression::None {
            return self.add(entry);
        }
        let bytes = entry.decompressed(codec)?;
        let inner: Vec<_> = entries(&bytes).map(Message::parse).collect::<Result<_, _>>()?;
        let last = inner.last().ok_or(damaged("a compressed message is empty"))?;
        // In format 1 the inner offsets are relative, and the wrapper has the offset of the last one (KIP-31).
        let base = if entry.magic == 0 { 0 } else { entry.offset.saturating_sub(last.offset) };
        let append_time =
            (entry.attributes.timestamp_type() == TimestampType::LogAppendTime).then_some(entry.timestamp);
        inner.into_iter().try_for_each(|message| {
            let (offset, timestamp) = (base.saturating_add(message.offset), append_time.unwrap_or(message.timestamp));
            self.add(&Message { offset, timestamp, ..message })
        })
    }

    fn add(&mut self, message: &Message<'_>) -> Result<(), RecordError> {
        if message.offset < self.from {
            return Ok(());
        }
        if self.open.as_ref().is_some_and(|(_, next)| *next != message.offset) || self.open_bytes() > BATCH_BYTES {
            self.close()?;
        }
        let begin = || (BatchBuilder::new().with_base_offset(KafkaOffset(message.offset)), 0);
        let (batch, next) = self.open.get_or_insert_with(begin);
        *next = message.offset.saturating_add(1);
        batch.push(message.timestamp, message.key, message.value, &[])
    }

    fn open_bytes(&self) -> usize {
        self.open.as_ref().map_or(0, |(batch, _)| batch.size_bytes())
    }

    fn close(&mut self) -> Result<(), RecordError> {
        if let Some((batch, _)) = self.open.take() {
            self.batches.extend_from_slice(&batch.build()?);
        }
        Ok(())
    }
}

const fn damaged(reason: &'static str) -> RecordError {
    RecordError::BadRecord { index: 0, reason }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use thalweg_protocol::records::batches;
    use thalweg_protocol::records::compression::compress;

    use super::*;

    fn message(offset: i64, magic: u8, attributes: u8, timestamp: i64, value: &[u8]) -> Vec<u8> {
        let timestamp = &timestamp.to_be_bytes()[..8 * usize::from(magic)];
        let length = |bytes: &[u8]| i32::try_from(bytes.len()).unwrap().to_be_bytes();
        let body = [&[magic, attributes], timestamp, &[0xff; 4], &length(value), value].concat();
        let checked = [&crc32fast::hash(&body).to_be_bytes()[..], &body].concat();
        [&offset.to_be_bytes()[..], &length(&checked), &checked].concat()
    }

    fn read(records: &[u8]) -> Vec<(i64, i64, Vec<u8>)> {
        let upgraded = upgraded(records).unwrap();
        let records = batches(&upgraded).flat_map(|batch| batch.unwrap().records(1000).unwrap().map(Result::unwrap));
        records.map(|record| (record.offset.0, record.timestamp.0, record.value.unwrap().to_vec())).collect()
    }

    #[test]
    fn formats_mix_and_keep_their_offsets_and_times() {
        let mut lz4 = compress(Compression::Lz4.into(), &message(4, 0, 0, 0, b"b")).unwrap();
        assert_eq!(lz4[..7], LZ4_HEADER);
        lz4[6] = 0x1a;
        let compacted = [message(0, 1, 0, 5, b"c"), message(2, 1, 0, 6, b"d")].concat();
        let gzip = compress(Compression::Gzip.into(), &compacted).unwrap();
        let mut current = BatchBuilder::new().with_base_offset(KafkaOffset(30));
        current.push(TimestampMs(7), None, Some(b"e"), &[]).unwrap();
        let all = [
            message(3, 0, 0, 0, b"a"),
            message(4, 0, 3, 0, &lz4),
            message(12, 1, 1, 6, &gzip),
            message(22, 1, 1 | 8, 99, &gzip),
            current.build().unwrap().to_vec(),
            message(31, 1, 0, 8, b"cut off")[..20].to_vec(),
        ];
        let expected =
            [(3, -1, b"a"), (4, -1, b"b"), (10, 5, b"c"), (12, 6, b"d"), (20, 99, b"c"), (22, 99, b"d"), (30, 7, b"e")];
        assert_eq!(read(&all.concat()), expected.map(|(offset, time, value)| (offset, time, value.to_vec())));
    }

    #[test]
    fn a_changed_byte_is_an_error() {
        let mut bytes = message(0, 1, 0, 5, b"value");
        *bytes.last_mut().unwrap() ^= 1;
        assert!(matches!(upgraded(&bytes), Err(RecordError::CrcMismatch { .. })));
    }
}
