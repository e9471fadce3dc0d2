//! Scans records without keeping them.
//!
//! The bytes may come from a decompressor's window, so any batch is scanned in fixed memory.

use std::io::{self, BufRead, ErrorKind};

use super::header::RecordError;

/// The facts about one record that validation, compaction and lookups need.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Scanned {
    /// Without its length.
    pub(super) size_bytes: usize,
    pub(super) timestamp_delta: i64,
    pub(super) offset_delta: i32,
    pub(super) has_key: bool,
    pub(super) has_value: bool,
    pub(super) headers: i32,
}

/// The fields before a record's key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Prefix {
    /// The record's size, without its length.
    size_bytes: usize,
    pub(super) timestamp_delta: i64,
    pub(super) offset_delta: i32,
    /// The size of the key, the value and the headers.
    pub(super) rest_bytes: usize,
}

/// The reason why a scan ended early.
#[derive(Debug)]
pub(super) enum ScanError {
    /// The record is malformed, for this reason.
    Bad(&'static str),
    /// Reading or decompressing failed.
    Read(io::Error),
}

impl ScanError {
    pub(super) const TRUNCATED: Self = Self::Bad("it extends past the end of the batch");

    /// The error for the record with this index. `explain` is that of the reader.
    pub(super) fn at(self, index: i32, explain: impl Fn(&io::Error) -> RecordError) -> RecordError {
        match self {
            Self::Bad(reason) => RecordError::BadRecord { index, reason },
            Self::Read(error) => explain(&error),
        }
    }
}

impl From<io::Error> for ScanError {
    fn from(error: io::Error) -> Self {
        if error.kind() == ErrorKind::UnexpectedEof { Self::TRUNCATED } else { Self::Read(error) }
    }
}

/// Scans the next record. `on_key` gets its key, in pieces.
#[inline]
pub(super) fn scan_record<R: BufRead>(reader: &mut R, mut on_key: impl FnMut(&[u8])) -> Result<Scanned, ScanError> {
    let window = reader.fill_buf()?;
    let mut rest = Fields(window);
    let Some(record) = rest.record(&mut on_key) else { return scan_bytewise(reader, on_key) };
    let len = window.len() - rest.0.len();
    reader.consume(len);
    Ok(record)
}

/// The fast path, for a valid record that is whole in the window and has no varint above four bytes. `None` for all
/// others.
struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    #[inline]
    fn record(&mut self, on_key: &mut impl FnMut(&[u8])) -> Option<Scanned> {
        let size_bytes = usize::try_from(self.varint()?).ok()?;
        let mut record = Self(self.0.split_off(..size_bytes)?.get(1..)?);
        let (timestamp_delta, offset_delta) = (i64::from(record.varint()?), record.varint()?);
        let key = record.nullable()?;
        let has_value = record.nullable()?.is_some();
        let headers = record.varint().filter(|count| *count >= 0)?;
        for _ in 0..headers {
            record.nullable()??;
            record.nullable()?;
        }
        if !record.0.is_empty() {
            return None;
        }

        key.into_iter().for_each(on_key);
        Some(Scanned { size_bytes, timestamp_delta, offset_delta, has_key: key.is_some(), has_value, headers })
    }

    #[inline(always)]
    fn varint(&mut self) -> Option<i32> {
        let mut raw = 0;
        for shift in [0, 7, 14, 21] {
            let byte = *self.0.split_off_first()?;
            raw |= i32::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some((raw >> 1) ^ -(raw & 1));
            }
        }
        None
    }

    #[inline(always)]
    fn nullable(&mut self) -> Option<Option<&'a [u8]>> {
        let Ok(size) = usize::try_from(self.varint()?) else { return Some(None) };
        self.0.split_off(..size).map(Some)
    }
}

/// Reads the next record up to its key.
pub(super) fn scan_prefix<R: BufRead>(reader: &mut R) -> Result<Prefix, ScanError> {
    let mut record = Bounded { reader, left: 5 };
    let length = record.varint()?;
    let size_bytes = usize::try_from(length).map_err(|_| ScanError::Bad("its length is negative"))?;
    record.left = size_bytes;

    record.byte()?;
    let timestamp_delta = record.varlong()?;
    let offset_delta = record.varint()?;
    Ok(Prefix { size_bytes, timestamp_delta, offset_delta, rest_bytes: record.left })
}

/// The slow path, which crosses windows and names the defect.
#[cold]
fn scan_bytewise<R: BufRead>(reader: &mut R, on_key: impl FnMut(&[u8])) -> Result<Scanned, ScanError> {
    let Prefix { size_bytes, timestamp_delta, offset_delta, rest_bytes } = scan_prefix(reader)?;
    let mut record = Bounded { reader, left: rest_bytes };
    let has_key = record.read_nullable(on_key)?;
    let has_value = record.skip_nullable()?;
    let headers = record.varint()?;
    if headers < 0 {
        return Err(ScanError::Bad("its number of headers is negative"));
    }
    for _ in 0..headers {
        if !record.skip_nullable()? {
            return Err(ScanError::Bad("the key of a header is null"));
        }
        record.skip_nullable()?;
    }
    if record.left > 0 {
        return Err(ScanError::Bad("it is longer than its fields"));
    }
    Ok(Scanned { size_bytes, timestamp_delta, offset_delta, has_key, has_value, headers })
}

/// Passes up to `size_max_bytes` to `on_piece`, and returns their number. The batch must not have ended.
pub(super) fn read_piece<R: BufRead>(
    reader: &mut R,
    size_max_bytes: usize,
    on_piece: impl FnOnce(&[u8]),
) -> Result<usize, ScanError> {
    let window = reader.fill_buf()?;
    if window.is_empty() {
        return Err(ScanError::TRUNCATED);
    }

    let piece = window.get(..size_max_bytes).unwrap_or(window);
    let size_bytes = piece.len();
    on_piece(piece);
    reader.consume(size_bytes);
    Ok(size_bytes)
}

/// Whether the bytes are at their end.
pub(super) fn at_end<R: BufRead>(reader: &mut R) -> io::Result<bool> {
    reader.fill_buf().map(<[u8]>::is_empty)
}

/// Reads no further than one record's own bytes.
struct Bounded<'a, R> {
    reader: &'a mut R,
    left: usize,
}

impl<R: BufRead> Bounded<'_, R> {
    fn byte(&mut self) -> Result<u8, ScanError> {
        self.left = self.left.checked_sub(1).ok_or(ScanError::Bad("its fields exceed its length"))?;
        let byte = *self.reader.fill_buf()?.first().ok_or(ScanError::TRUNCATED)?;
        self.reader.consume(1);
        Ok(byte)
    }

    fn leb128(&mut self, bytes_max: usize) -> Result<u64, ScanError> {
        let mut value = 0;
        for index in 0..bytes_max {
            let byte = self.byte()?;
            value |= u64::from(byte & 0x7f) << (7 * index);
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(ScanError::Bad("a varint is too long"))
    }

    fn varint(&mut self) -> Result<i32, ScanError> {
        let raw = u32::try_from(self.leb128(5)?).map_err(|_| ScanError::Bad("a varint is out of range"))?;
        Ok((raw >> 1).cast_signed() ^ -((raw & 1).cast_signed()))
    }

    fn varlong(&mut self) -> Result<i64, ScanError> {
        let raw = self.leb128(10)?;
        Ok((raw >> 1).cast_signed() ^ -((raw & 1).cast_signed()))
    }

    fn skip_nullable(&mut self) -> Result<bool, ScanError> {
        self.read_nullable(|_| ())
    }

    /// Reads a length, and passes that many bytes to `on_piece`. Returns false for null.
    fn read_nullable(&mut self, mut on_piece: impl FnMut(&[u8])) -> Result<bool, ScanError> {
        let Ok(size) = usize::try_from(self.varint()?) else {
            return Ok(false);
        };
        self.left = self.left.checked_sub(size).ok_or(ScanError::Bad("its fields exceed its length"))?;
        let mut left = size;
        while left > 0 {
            left -= read_piece(self.reader, left, &mut on_piece)?;
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_ways_agree_on_a_record_with_any_byte_changed() {
        // Timestamp 300, offset 1, key `k`, value `vv`, one header with a null value; then the next record's first byte.
        let good = [26, 0, 0xd8, 4, 2, 2, b'k', 4, b'v', b'v', 2, 2, b'h', 1, 9];
        assert!(Fields(&good).record(&mut |_: &[u8]| ()).is_some_and(|record| record.timestamp_delta == 300));
        for (at, value) in (0..good.len()).flat_map(|at| (0..=u8::MAX).map(move |value| (at, value))) {
            let mut bytes = good;
            bytes.iter_mut().skip(at).take(1).for_each(|byte| *byte = value);
            let (mut fast, mut slow) = (bytes.as_slice(), bytes.as_slice());
            assert_eq!(
                (scan_record(&mut fast, |_| ()).ok(), fast),
                (scan_bytewise(&mut slow, |_| ()).ok(), slow),
                "{bytes:?}"
            );
        }
    }
}
