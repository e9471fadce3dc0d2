//! Kafka's four codecs, in the framings that clients use.
//!
//! Decompression streams through the codec's window, and stops at a limit of output. A core decompresses only
//! [light](is_light) bytes, or works against a [`Deadline`]. Other threads wait for the process's
//! [budget](set_memory_budget) before they hold a large window or a large batch (ADR 0076).

mod budget;
mod decompressor;
mod footprint;
mod lz4;
mod lz4_blocks;
mod snappy;
mod zstd_reader;

use std::fmt;
use std::io::{self, Write};

use zstd::stream::raw::CParameter;

pub(super) use self::budget::Charge;
use self::budget::UNCHARGED_MAX_BYTES;
pub use self::budget::set_memory_budget;
pub use self::decompressor::Deadline;
pub(super) use self::decompressor::{Decompressor, Terms, read_buffered};
use self::footprint::Footprint;
use super::header::RecordError;

/// A core decompresses and scans this much within about 10 ms.
const LIGHT_MAX_BYTES: usize = 4 << 20;
/// From this level on, zstd's own choice of tables takes between 15 and 800 MiB.
const ZSTD_LARGE_LEVEL_MIN: i32 = 9;
/// A window of 2 MiB, and tables of 4 MiB each.
const ZSTD_LARGE_LEVEL_CAPS: [CParameter; 3] =
    [CParameter::WindowLog(21), CParameter::HashLog(20), CParameter::ChainLog(20)];

/// How the records of a batch are compressed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Hash)]
pub enum Compression {
    #[default]
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl Compression {
    /// All of them, in the order of their numbers.
    pub const ALL: [Self; 5] = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];

    /// The codec with this number in a batch's attributes.
    pub const fn from_id(id: i16) -> Option<Self> {
        match id {
            0 => Some(Self::None),
            1 => Some(Self::Gzip),
            2 => Some(Self::Snappy),
            3 => Some(Self::Lz4),
            4 => Some(Self::Zstd),
            _ => None,
        }
    }

    /// Its number in a batch's attributes.
    pub const fn id(self) -> i16 {
        match self {
            Self::None => 0,
            Self::Gzip => 1,
            Self::Snappy => 2,
            Self::Lz4 => 3,
            Self::Zstd => 4,
        }
    }

    /// Its name in Kafka's configuration, where `None` is also called `uncompressed`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Gzip => "gzip",
            Self::Snappy => "snappy",
            Self::Lz4 => "lz4",
            Self::Zstd => "zstd",
        }
    }

    /// The codec with this name in a producer's or a topic's configuration.
    pub fn from_name(name: &str) -> Option<Self> {
        if name == "uncompressed" {
            return Some(Self::None);
        }
        Self::ALL.into_iter().find(|codec| codec.name() == name)
    }
}

impl fmt::Display for Compression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A codec and its level.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Hash)]
pub struct Codec {
    pub compression: Compression,
    /// In the codec's own scale (`compression.gzip.level`, `compression.lz4.level`, `compression.zstd.level`); `None`
    /// is its default.
    pub level: Option<i32>,
}

impl From<Compression> for Codec {
    fn from(compression: Compression) -> Self {
        Self { compression, level: None }
    }
}

/// Marks an [`io::Error`] that is no fault of the bytes.
#[derive(Debug, thiserror::Error)]
enum Stop {
    #[error("too much output")]
    Limit,
    #[error("the deadline has passed")]
    Deadline,
}

fn decompress_error(codec: Compression, limit_bytes: usize, error: &io::Error) -> RecordError {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Stop>()) {
        Some(Stop::Limit) => RecordError::DecompressedTooLarge { codec, limit_bytes },
        Some(Stop::Deadline) => RecordError::Interrupted,
        None => RecordError::Decompress { codec, reason: error.to_string() },
    }
}

/// An upper bound on the decompressed size, from the codec's framing alone.
pub fn decompressed_bound_bytes(codec: Compression, compressed: &[u8]) -> usize {
    Footprint::of(codec, compressed).output_bytes
}

/// Whether a core may decompress and scan these bytes in one step. They then need none of the budget.
pub fn is_light(codec: Compression, compressed: &[u8]) -> bool {
    compressed.len() <= LIGHT_MAX_BYTES && decompressed_bound_bytes(codec, compressed) <= LIGHT_MAX_BYTES
}

/// The decompressed bytes. The caller accounts for their memory.
///
/// # Errors
/// If the bytes are invalid for the codec, or decompress to more than `limit_bytes`.
pub fn decompress(codec: Compression, compressed: &[u8], limit_bytes: usize) -> Result<Vec<u8>, RecordError> {
    decompress_until(codec, compressed, limit_bytes, None)
}

/// Like [`decompress`], for a core.
///
/// # Errors
/// Also [`RecordError::Interrupted`].
pub fn decompress_until(
    codec: Compression,
    compressed: &[u8],
    limit_bytes: usize,
    deadline: Deadline<'_>,
) -> Result<Vec<u8>, RecordError> {
    let reader = Decompressor::new(codec, compressed, Terms { deadline, ..Terms::up_to(limit_bytes) })?;
    let mut out = Vec::with_capacity(compressed.len().saturating_mul(2).min(limit_bytes));
    reader.read_into(&mut out)?;
    Ok(out)
}

/// Like [`decompress`], but large output is measured first, and is charged to the budget.
pub(super) fn decompress_charged(
    codec: Compression,
    compressed: &[u8],
    limit_bytes: usize,
) -> Result<(Vec<u8>, Option<Charge>), RecordError> {
    let may_be_large = limit_bytes > UNCHARGED_MAX_BYTES && !is_light(codec, compressed) && budget::is_set();
    match decompress(codec, compressed, if may_be_large { UNCHARGED_MAX_BYTES } else { limit_bytes }) {
        Err(RecordError::DecompressedTooLarge { .. }) if may_be_large => {}
        small => return Ok((small?, None)),
    }

    let size_bytes = Decompressor::new(codec, compressed, Terms::up_to(limit_bytes))?.size_bytes()?;
    let reader = Decompressor::new(codec, compressed, Terms { held_bytes: size_bytes, ..Terms::up_to(size_bytes) })?;
    let mut out = Vec::with_capacity(size_bytes);
    let charge = reader.read_into(&mut out)?;
    Ok((out, charge))
}

/// The compressed bytes, in the framing that Kafka's own producer writes.
///
/// # Errors
/// If the codec has no such level.
pub fn compress(codec: Codec, bytes: &[u8]) -> Result<Vec<u8>, RecordError> {
    let mut compressor = Compressor::new(codec, Vec::new(), usize::MAX)?;
    let result = compressor.write_all(bytes);
    result.map_err(|error| compressor.explain(&error))?;
    compressor.finish()
}

/// An output buffer with a size limit.
struct Capped {
    out: Vec<u8>,
    limit_bytes: usize,
}

impl Write for Capped {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.out.len().saturating_add(bytes.len()) > self.limit_bytes {
            return Err(io::Error::other(Stop::Limit));
        }
        self.out.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

enum Stream {
    None(Capped),
    Gzip(flate2::write::GzEncoder<Capped>),
    Snappy(Box<snappy::Writer<Capped>>),
    Lz4(Box<lz4::Writer<Capped>>),
    Zstd(zstd::stream::write::Encoder<'static, Capped>),
}

/// Compresses what is written to it.
pub(super) struct Compressor {
    stream: Stream,
    codec: Compression,
    limit_bytes: usize,
}

impl Compressor {
    /// Appends to `out`, which may become at most `limit_bytes` long.
    pub(super) fn new(codec: Codec, out: Vec<u8>, limit_bytes: usize) -> Result<Self, RecordError> {
        let compression = codec.compression;
        let out = Capped { out, limit_bytes };
        let stream = match compression {
            Compression::None => Ok(Stream::None(out)),
            Compression::Gzip => Ok(Stream::Gzip(flate2::write::GzEncoder::new(out, gzip_level(codec.level)))),
            Compression::Snappy => snappy::Writer::new(out).map(|writer| Stream::Snappy(Box::new(writer))),
            Compression::Lz4 => lz4::Writer::new(codec.level, out).map(|writer| Stream::Lz4(Box::new(writer))),
            Compression::Zstd => zstd_encoder(codec.level, out).map(Stream::Zstd),
        };
        let stream = stream.map_err(|error| decompress_error(compression, limit_bytes, &error))?;
        Ok(Self { stream, codec: compression, limit_bytes })
    }

    pub(super) fn explain(&self, error: &io::Error) -> RecordError {
        decompress_error(self.codec, self.limit_bytes, error)
    }

    /// Ends the stream and returns the buffer.
    pub(super) fn finish(self) -> Result<Vec<u8>, RecordError> {
        let out = match self.stream {
            Stream::None(out) => Ok(out),
            Stream::Gzip(encoder) => encoder.finish(),
            Stream::Snappy(writer) => writer.finish(),
            Stream::Lz4(writer) => writer.finish(),
            Stream::Zstd(encoder) => encoder.finish(),
        };
        out.map(|capped| capped.out).map_err(|error| decompress_error(self.codec, self.limit_bytes, &error))
    }
}

fn zstd_encoder(level: Option<i32>, out: Capped) -> io::Result<zstd::Encoder<'static, Capped>> {
    let level = level.unwrap_or(zstd::DEFAULT_COMPRESSION_LEVEL);
    let mut encoder = zstd::Encoder::new(out, level)?;
    if level >= ZSTD_LARGE_LEVEL_MIN {
        for cap in ZSTD_LARGE_LEVEL_CAPS {
            encoder.set_parameter(cap)?;
        }
    }
    Ok(encoder)
}

fn gzip_level(level: Option<i32>) -> flate2::Compression {
    match level.and_then(|level| u32::try_from(level).ok()) {
        Some(level) => flate2::Compression::new(level.min(9)),
        None => flate2::Compression::default(),
    }
}

impl Write for Compressor {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.stream {
            Stream::None(out) => out.write(bytes),
            Stream::Gzip(encoder) => encoder.write(bytes),
            Stream::Snappy(writer) => writer.write(bytes),
            Stream::Lz4(encoder) => encoder.write(bytes),
            Stream::Zstd(encoder) => encoder.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
