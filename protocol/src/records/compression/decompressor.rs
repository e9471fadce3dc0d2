//! The one reader of compressed bytes. It limits their output, pays for the codec's window, and can give up at a deadline.

use std::io::{self, BufRead, BufReader, Read};

use super::budget::{self, Charge, UNCHARGED_MAX_BYTES};
use super::footprint::Footprint;
use super::{Compression, Stop, decompress_error, lz4, snappy, zstd_reader};
use crate::records::header::RecordError;

/// The read buffer of codecs that have none of their own.
const BUFFER_BYTES: usize = 16 << 10;
/// The output between two looks at the deadline.
const OUTPUT_STEP_BYTES: usize = 32 << 10;
/// The same for gzip's input, whose empty blocks take time and give no output.
const INPUT_STEP_BYTES: usize = 2 << 10;

/// Tells whether a core has spent its time. Work with a deadline never waits for memory: it fails with
/// [`RecordError::Interrupted`], and belongs on a worker then.
pub type Deadline<'a> = Option<&'a dyn Fn() -> bool>;

/// The terms of one decompression.
#[derive(Clone, Copy)]
pub(in crate::records) struct Terms<'a> {
    pub(in crate::records) limit_bytes: usize,
    pub(in crate::records) deadline: Deadline<'a>,
    /// The output that the caller keeps. It is charged with the window.
    pub(in crate::records) held_bytes: usize,
    /// Whether LZ4 continues after an empty block or a frame's end. Releases up to 0.3.0 stored such batches.
    pub(in crate::records) is_lenient: bool,
}

impl Terms<'_> {
    pub(in crate::records) const fn up_to(limit_bytes: usize) -> Self {
        Self { limit_bytes, deadline: None, held_bytes: 0, is_lenient: false }
    }
}

/// Reads decompressed bytes, and fails once they are more than the limit.
pub(in crate::records) struct Decompressor<'a> {
    inner: Box<dyn BufRead + 'a>,
    codec: Compression,
    limit_bytes: usize,
    left_bytes: usize,
    /// LZ4's decoders also report an end at an empty block, and between frames. All readers must stop at the same one.
    has_ended: bool,
    deadline: Deadline<'a>,
    /// The output after the last look at the deadline.
    step_bytes: usize,
    /// The last field, so that the window is freed before it.
    charge: Option<Charge>,
}

impl<'a> Decompressor<'a> {
    /// Without a deadline, it waits for the memory of a large window.
    pub(in crate::records) fn new(
        codec: Compression,
        compressed: &'a [u8],
        terms: Terms<'a>,
    ) -> Result<Self, RecordError> {
        let Terms { limit_bytes, deadline, held_bytes, is_lenient } = terms;
        let footprint = Footprint::of(codec, compressed);
        let needed_bytes = footprint.window_bytes.min(limit_bytes).saturating_add(held_bytes);
        let may_be_slow = footprint == Footprint::UNKNOWN && compressed.len() > INPUT_STEP_BYTES;
        if deadline.is_some_and(|is_late| may_be_slow || needed_bytes > UNCHARGED_MAX_BYTES || is_late()) {
            return Err(RecordError::Interrupted);
        }
        let charge = budget::charge(needed_bytes);

        let inner: io::Result<Box<dyn BufRead + 'a>> = match (codec, deadline) {
            (Compression::None, _) => Ok(Box::new(compressed)),
            (Compression::Gzip, None) => Ok(buffered(flate2::bufread::MultiGzDecoder::new(compressed))),
            (Compression::Gzip, Some(is_late)) => {
                Ok(buffered(flate2::bufread::MultiGzDecoder::new(TimedInput { rest: compressed, is_late })))
            }
            (Compression::Snappy, _) => snappy::reader(compressed, limit_bytes),
            (Compression::Lz4, _) => lz4::reader(compressed, is_lenient),
            (Compression::Zstd, _) => zstd_reader::ZstdReader::new(compressed).map(buffered),
        };
        let inner = inner.map_err(|error| decompress_error(codec, limit_bytes, &error))?;
        Ok(Self {
            inner,
            codec,
            limit_bytes,
            left_bytes: limit_bytes,
            has_ended: false,
            deadline,
            step_bytes: 0,
            charge,
        })
    }

    /// Converts a read error.
    pub(in crate::records) fn explain(&self) -> impl Fn(&io::Error) -> RecordError + use<> {
        let (codec, limit_bytes) = (self.codec, self.limit_bytes);
        move |error| decompress_error(codec, limit_bytes, error)
    }

    /// Appends all bytes to `out`. The charge covers them, if the terms said so.
    pub(super) fn read_into(mut self, out: &mut Vec<u8>) -> Result<Option<Charge>, RecordError> {
        let explain = self.explain();
        self.read_to_end(out).map_err(|error| explain(&error))?;
        Ok(self.charge)
    }

    /// Counts all bytes.
    pub(super) fn size_bytes(mut self) -> Result<usize, RecordError> {
        let explain = self.explain();
        io::copy(&mut self, &mut io::sink()).map_err(|error| explain(&error))?;
        Ok(self.limit_bytes - self.left_bytes)
    }
}

fn buffered<'a, R: Read + 'a>(reader: R) -> Box<dyn BufRead + 'a> {
    Box::new(BufReader::with_capacity(BUFFER_BYTES, reader))
}

impl BufRead for Decompressor<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.step_bytes >= OUTPUT_STEP_BYTES {
            if self.deadline.is_some_and(|is_late| is_late()) {
                return Err(io::Error::other(Stop::Deadline));
            }
            self.step_bytes = 0;
        }

        let available = if self.has_ended { &[] } else { self.inner.fill_buf()? };
        self.has_ended = available.is_empty();
        if self.left_bytes == 0 && !available.is_empty() {
            return Err(io::Error::other(Stop::Limit));
        }
        let allowed = available.len().min(self.left_bytes);
        Ok(available.get(..allowed).unwrap_or_default())
    }

    fn consume(&mut self, count: usize) {
        self.left_bytes = self.left_bytes.saturating_sub(count);
        self.step_bytes += count;
        self.inner.consume(count);
    }
}

impl Read for Decompressor<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        read_buffered(self, out)
    }
}

/// `Read::read` for a reader that has a buffer of its own.
pub(in crate::records) fn read_buffered(reader: &mut impl BufRead, out: &mut [u8]) -> io::Result<usize> {
    let count = reader.fill_buf()?.read(out)?;
    reader.consume(count);
    Ok(count)
}

/// Hands out compressed bytes in small steps, until the deadline.
struct TimedInput<'a> {
    rest: &'a [u8],
    is_late: &'a dyn Fn() -> bool,
}

impl BufRead for TimedInput<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if (self.is_late)() {
            return Err(io::Error::other(Stop::Deadline));
        }
        Ok(self.rest.get(..INPUT_STEP_BYTES).unwrap_or(self.rest))
    }

    fn consume(&mut self, count: usize) {
        self.rest.consume(count);
    }
}

impl Read for TimedInput<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        read_buffered(self, out)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::records::compression::{compress, decompress_until};

    /// Decompresses with a deadline that passes at its fifth look.
    fn is_interrupted(codec: Compression, compressed: &[u8]) -> bool {
        let looks = Cell::new(0);
        let is_late = || looks.replace(looks.get() + 1) >= 4;
        decompress_until(codec, compressed, 64 << 20, Some(&is_late)) == Err(RecordError::Interrupted)
    }

    #[test]
    fn a_deadline_ends_long_output_and_long_input_without_output() {
        for codec in Compression::ALL {
            assert!(is_interrupted(codec, &compress(codec.into(), &vec![0; 1 << 20]).unwrap()), "{codec}");
        }

        let empty_members = compress(Compression::Gzip.into(), &[]).unwrap().repeat(1000);
        assert!(is_interrupted(Compression::Gzip, &empty_members));
    }

    #[test]
    fn work_with_a_deadline_takes_no_large_window() {
        let mut encoder = zstd::Encoder::new(Vec::new(), 1).unwrap();
        encoder.window_log(24).unwrap();
        io::Write::write_all(&mut encoder, &vec![7; 9 << 20]).unwrap();
        let compressed = encoder.finish().unwrap();

        let read = decompress_until(Compression::Zstd, &compressed, 64 << 20, Some(&|| false));
        assert_eq!(read, Err(RecordError::Interrupted));
    }
}
