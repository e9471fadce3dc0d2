//! Recompresses bytes while they are read.

use std::io::{self, BufRead, Read, Write};

use super::compression::{Compressor, read_buffered};
use super::header::RecordError;

/// A reader that also compresses the bytes that are consumed from it.
pub(super) struct Tee<R> {
    reader: R,
    compressor: Compressor,
    failed: Option<io::Error>,
}

impl<R: BufRead> Tee<R> {
    pub(super) const fn new(reader: R, compressor: Compressor) -> Self {
        Self { reader, compressor, failed: None }
    }

    /// The compressed bytes.
    pub(super) fn finish(self) -> Result<Vec<u8>, RecordError> {
        match self.failed {
            Some(error) => Err(self.compressor.explain(&error)),
            None => self.compressor.finish(),
        }
    }
}

impl<R: BufRead> BufRead for Tee<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.reader.fill_buf()
    }

    /// `consume` cannot fail, so an error is kept for [`Tee::finish`]. The bytes are those of the last `fill_buf`.
    fn consume(&mut self, count: usize) {
        if self.failed.is_none() {
            let written = self
                .reader
                .fill_buf()
                .and_then(|available| self.compressor.write_all(available.get(..count).unwrap_or_default()));
            self.failed = written.err();
        }
        self.reader.consume(count);
    }
}

impl<R: BufRead> Read for Tee<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        read_buffered(self, out)
    }
}
