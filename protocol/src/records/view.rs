//! Views of batches in a produce request, a segment or a fetch response.

use std::borrow::Cow;
use std::ops::Deref;

use bytes::Bytes;

use super::compression::{self, Charge, Compression, Deadline};
use super::header::{BatchHeader, RecordError, at};
use super::record::Records;
use super::stamp::compute_crc;

/// One batch within borrowed bytes.
#[derive(Clone, Copy, Debug)]
pub struct BatchView<'a> {
    pub header: BatchHeader,
    /// The whole batch, header included.
    pub bytes: &'a [u8],
}

impl<'a> BatchView<'a> {
    /// The batch at the beginning of `bytes`; more may follow it.
    ///
    /// # Errors
    /// When the header is bad or the batch is cut.
    pub fn first(bytes: &'a [u8]) -> Result<Self, RecordError> {
        let header = BatchHeader::parse(bytes)?;
        let needed = header.size_bytes();
        let bytes = bytes.get(..needed).ok_or(RecordError::Truncated { needed, available: bytes.len() })?;
        Ok(Self { header, bytes })
    }

    /// Checks the CRC.
    ///
    /// # Errors
    /// If the CRC differs.
    pub fn check_crc(&self) -> Result<(), RecordError> {
        let computed = compute_crc(self.bytes);
        if computed != self.header.crc {
            return Err(RecordError::CrcMismatch { stored: self.header.crc, computed });
        }
        Ok(())
    }

    /// The bytes after the header, which may be compressed.
    pub fn body(&self) -> &'a [u8] {
        self.bytes.get(at::RECORDS..).unwrap_or_default()
    }

    /// Whether a core may read all records in one step. An unknown codec fails at once.
    /// A core decompresses any other batch only with a `Deadline`.
    pub fn is_light(&self) -> bool {
        self.header.attributes.compression().ok().is_none_or(|codec| compression::is_light(codec, self.body()))
    }

    /// A copy of the records, decompressed to at most `limit_bytes`. It can wait, as [`Self::decompressed`] does.
    ///
    /// # Errors
    /// When they cannot be decompressed; damaged records are found by the iterator.
    pub fn records(&self, limit_bytes: usize) -> Result<Records, RecordError> {
        let Body { bytes, charge } = self.decompressed(limit_bytes)?;
        Ok(Records::new(self.header, Bytes::from(bytes.into_owned()), charge))
    }

    /// The body, decompressed to at most `limit_bytes`. An uncompressed body is borrowed.
    ///
    /// In a node, a large body waits for the budget. The thread must drop it before it awaits anything, or decompresses
    /// another.
    ///
    /// # Errors
    /// When it cannot be decompressed.
    pub fn decompressed(&self, limit_bytes: usize) -> Result<Body<'a>, RecordError> {
        let codec = self.header.attributes.compression()?;
        if codec == Compression::None {
            return Ok(Body { bytes: Cow::Borrowed(self.body()), charge: None });
        }
        let (bytes, charge) = compression::decompress_charged(codec, self.body(), limit_bytes)?;
        Ok(Body { bytes: Cow::Owned(bytes), charge })
    }

    /// The decompressed body, for a core. `None` if it is damaged, exceeds `limit_bytes`, or misses the deadline.
    pub fn glance(&self, limit_bytes: usize, deadline: Deadline<'_>) -> Option<Cow<'a, [u8]>> {
        match self.header.attributes.compression().ok()? {
            Compression::None => (self.body().len() <= limit_bytes).then_some(Cow::Borrowed(self.body())),
            codec => compression::decompress_until(codec, self.body(), limit_bytes, deadline).ok().map(Cow::Owned),
        }
    }
}

/// The decompressed bytes after a batch's header.
#[derive(Debug)]
pub struct Body<'a> {
    bytes: Cow<'a, [u8]>,
    charge: Option<Charge>,
}

impl Deref for Body<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes
    }
}

/// The consecutive batches in `bytes`. A truncated last batch is omitted, as at the end of a fetch. A bad header ends
/// them with an error.
pub const fn batches(bytes: &[u8]) -> Batches<'_> {
    Batches { rest: bytes }
}

/// See [`batches`].
#[derive(Clone, Debug)]
pub struct Batches<'a> {
    rest: &'a [u8],
}

impl<'a> Batches<'a> {
    /// The bytes after the batches returned so far.
    pub const fn rest(&self) -> &'a [u8] {
        self.rest
    }
}

impl<'a> Iterator for Batches<'a> {
    type Item = Result<BatchView<'a>, RecordError>;

    fn next(&mut self) -> Option<Self::Item> {
        match BatchView::first(self.rest) {
            Ok(view) => {
                self.rest = self.rest.get(view.bytes.len()..).unwrap_or_default();
                Some(Ok(view))
            }
            Err(RecordError::Truncated { .. }) => None,
            Err(error) => {
                self.rest = &[];
                Some(Err(error))
            }
        }
    }
}
