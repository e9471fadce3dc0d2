//! Scans records for validation, without keeping them.
//!
//! The bytes may come from a decompressor's window, so any batch is scanned in fixed memory.

use std::io::{self, BufRead, ErrorKind};

/// The facts about one record that validation needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Scanned {
    /// Without its length.
    pub(super) size_bytes: usize,
    pub(super) timestamp_delta: i64,
    pub(super) offset_delta: i32,
    pub(super) has_key: bool,
    pub(super) headers: i32,
}

/// The reason why a scan ended early.
#[derive(Debug)]
pub(super) enum ScanError {
    /// The record is malformed, for this reason.
    Bad(&'static str),
    /// Reading or decompressing failed.
    Read(io::Error),
}

impl From<io::Error> for ScanError {
    fn from(error: io::Error) -> Self {
        if error.kind() == ErrorKind::UnexpectedEof {
            Self::Bad("it extends past the end of the batch")
        } else {
            Self::Read(error)
        }
    }
}

/// Scans the next record.
#[inline]
pub(super) fn scan_record<R: BufRead>(reader: &mut R) -> Result<Scanned, ScanError> {
    let window = reader.fill_buf()?;
    let mut rest = Fields(window);
    let Some(record) = rest.record() else { return scan_bytewise(reader) };
    let len = window.len() - rest.0.len();
    reader.consume(len);
    Ok(record)
}

/// The fast path, for a valid record that is whole in the window and has no varint above four bytes. `None` for all
/// others.
struct Fields<'a>(&'a [u8]);

impl Fields<'_> {
    #[inline]
    fn record(&mut self) -> Option<Scanned> {
        let size_bytes = usize::try_from(self.varint()?).ok()?;
        let mut record = Self(self.0.split_off(..size_bytes)?.get(1..)?);
        let (timestamp_delta, offset_delta) = (i64::from(record.varint()?), record.varint()?);
        let has_key = record.skip_nullable()?;
        record.skip_nullable()?;
        let headers = record.varint().filter(|count| *count >= 0)?;
        for _ in 0..headers {
            record.skip_nullable().filter(|has_key| *has_key)?;
            record.skip_nullable()?;
        }
        record.0.is_empty().then_some(Scanned { size_bytes, timestamp_delta, offset_delta, has_key, headers })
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
    fn skip_nullable(&mut self) -> Option<bool> {
        let Ok(size) = usize::try_from(self.varint()?) else { return Some(false) };
        self.0.split_off(..size).map(|_| true)
    }
}

/// The slow path, which crosses windows and names the defect.
#[cold]
fn scan_bytewise<R: BufRead>(reader: &mut R) -> Result<Scanned, ScanError> {
    let mut record = Bounded { reader, left: 5 };
    let length = record.varint()?;
    let size_bytes = usize::try_from(length).map_err(|_| ScanError::Bad("its length is negative"))?;
    record.left = size_bytes;

    record.byte()?;
    let timestamp_delta = record.varlong()?;
    let offset_delta = record.varint()?;
    let has_key = record.skip_nullable()?;
    record.skip_nullable()?;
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
    Ok(Scanned { size_bytes, timestamp_delta, offset_delta, has_key, headers })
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
        let byte = *self.reader.fill_buf()?.first().ok_or(ScanError::Bad("it extends past the end of the batch"))?;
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

    /// Skips a length and that many bytes. Returns false for null.
    fn skip_nullable(&mut self) -> Result<bool, ScanError> {
        let Ok(size) = usize::try_from(self.varint()?) else {
            return Ok(false);
        };
        self.left = self.left.checked_sub(size).ok_or(ScanError::Bad("its fields exceed its length"))?;
        let mut left = size;
        while left > 0 {
            let available = self.reader.fill_buf()?.len();
            if available == 0 {
                return Err(ScanError::Bad("it extends past the end of the batch"));
            }
            let skipped = available.min(left);
            self.reader.consume(skipped);
            left -= skipped;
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
        assert!(Fields(&good).record().is_some_and(|record| record.timestamp_delta == 300));
        for (at, value) in (0..good.len()).flat_map(|at| (0..=u8::MAX).map(move |value| (at, value))) {
            let mut bytes = good;
            bytes.iter_mut().skip(at).take(1).for_each(|byte| *byte = value);
            let (mut fast, mut slow) = (bytes.as_slice(), bytes.as_slice());
            assert_eq!((scan_record(&mut fast).ok(), fast), (scan_bytewise(&mut slow).ok(), slow), "{bytes:?}");
        }
    }
}
