//! LZ4 frames, as Kafka restricts them. `Lz4BlockInputStream` reads one frame of independent blocks, so other input is
//! refused before it reaches a consumer.
//!
//! The wrong header checksum of Kafka before 0.10 (KAFKA-3160) goes with message formats 0 and 1 only.

use std::io::{self, BufRead, Read, Write};

use lz4::liblz4::{BlockChecksum, ContentChecksum};
use lz4::{BlockMode as HighBlockMode, BlockSize as HighBlockSize, EncoderBuilder};
use lz4_flex::frame::{BlockMode, BlockSize, FrameDecoder, FrameEncoder, FrameInfo};

use super::lz4_blocks::BlockReader;
use super::read_buffered;

const MAGIC: [u8; 4] = 0x184D_2204_u32.to_le_bytes();
/// The flag byte after the magic has the version (two bits, 01) and block independence.
const VERSION_MASK: u8 = 0xc0;
const VERSION_1: u8 = 0x40;
const BLOCKS_INDEPENDENT: u8 = 0x20;

pub(super) fn reader<'a>(compressed: &'a [u8], is_lenient: bool) -> io::Result<Box<dyn BufRead + 'a>> {
    if let Some(blocks) = BlockReader::of_usual_frame(compressed, is_lenient) {
        return Ok(Box::new(blocks));
    }

    let flags = match compressed.strip_prefix(&MAGIC).and_then(|rest| rest.first()) {
        Some(flags) => *flags,
        None => return Err(io::Error::other("it does not begin with an LZ4 frame")),
    };
    if flags & VERSION_MASK != VERSION_1 {
        return Err(io::Error::other("the version of its LZ4 frame is unknown"));
    }
    if flags & BLOCKS_INDEPENDENT == 0 {
        return Err(io::Error::other(
            "the blocks of its LZ4 frame depend on each other, which Kafka's clients cannot read",
        ));
    }
    let frames = FrameDecoder::new(compressed);
    if is_lenient { Ok(Box::new(Lenient(frames))) } else { Ok(Box::new(frames)) }
}

/// Continues after an empty block, and with the next frame.
struct Lenient<'a>(FrameDecoder<&'a [u8]>);

impl BufRead for Lenient<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.0.fill_buf()?.is_empty() {
            if self.0.get_ref().is_empty() {
                return Ok(&[]);
            }
        }
        self.0.fill_buf()
    }

    fn consume(&mut self, count: usize) {
        self.0.consume(count);
    }
}

impl Read for Lenient<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        read_buffered(self, out)
    }
}

/// Kafka's default level, which stands for the fast mode (`Lz4BlockOutputStream`).
const LEVEL_FAST: i32 = 9;
/// Below this level the C library uses the fast mode, but Kafka does not.
const LEVEL_HIGH_MIN: u32 = 3;

/// Writes the frame that Kafka's producer writes: independent blocks of 64 KiB, no content size, no checksums.
pub(super) enum Writer<W: Write> {
    Fast(FrameEncoder<W>),
    /// The high-compression mode, which only the C library has.
    High(lz4::Encoder<W>),
}

impl<W: Write> Writer<W> {
    pub(super) fn new(level: Option<i32>, out: W) -> io::Result<Self> {
        match level.filter(|level| *level != LEVEL_FAST) {
            None => {
                let info = FrameInfo::new().block_mode(BlockMode::Independent).block_size(BlockSize::Max64KB);
                Ok(Self::Fast(FrameEncoder::with_frame_info(info, out)))
            }
            Some(level) => EncoderBuilder::new()
                .block_mode(HighBlockMode::Independent)
                .block_size(HighBlockSize::Max64KB)
                .block_checksum(BlockChecksum::NoBlockChecksum)
                .checksum(ContentChecksum::NoChecksum)
                .level(u32::try_from(level).unwrap_or_default().max(LEVEL_HIGH_MIN))
                .build(out)
                .map(Self::High),
        }
    }

    pub(super) fn finish(self) -> io::Result<W> {
        match self {
            Self::Fast(mut encoder) => {
                // Otherwise the header of a frame with one block gets the content size.
                encoder.flush()?;
                encoder.finish().map_err(io::Error::other)
            }
            Self::High(encoder) => {
                let (out, result) = encoder.finish();
                result.map(|()| out)
            }
        }
    }
}

impl<W: Write> Write for Writer<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Fast(encoder) => encoder.write(bytes),
            Self::High(encoder) => encoder.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Fast(encoder) => encoder.flush(),
            Self::High(encoder) => encoder.flush(),
        }
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn compressed(level: Option<i32>, bytes: &[u8]) -> Vec<u8> {
        let mut writer = Writer::new(level, Vec::new()).unwrap();
        writer.write_all(bytes).unwrap();
        writer.finish().unwrap()
    }

    /// Text with few distinct words, which the high mode compresses better than the fast one.
    fn text() -> Vec<u8> {
        let mut state = 7_u32;
        let words = ["stream ", "offset ", "partition ", "leader ", "broker ", "record ", "epoch ", "batch "];
        let word = std::iter::repeat_with(|| {
            state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            words.get((state >> 29) as usize).unwrap().as_bytes()
        });
        word.take(30_000).flatten().copied().collect()
    }

    #[test]
    fn higher_levels_compress_more_and_all_are_read_alike() {
        let text = text();
        let sizes: Vec<usize> = [None, Some(1), Some(12)]
            .into_iter()
            .map(|level| {
                let bytes = compressed(level, &text);
                assert_eq!(
                    bytes.get(4..6).unwrap(),
                    [VERSION_1 | BLOCKS_INDEPENDENT, 0x40],
                    "the frame of Kafka's producer"
                );
                let mut read = Vec::new();
                reader(&bytes, false).unwrap().read_to_end(&mut read).unwrap();
                assert!(read == text, "{level:?}");
                bytes.len()
            })
            .collect();
        assert!(sizes.is_sorted_by(|a, b| a > b), "{sizes:?}");
        assert_eq!(compressed(Some(LEVEL_FAST), &text), compressed(None, &text));
    }
}
