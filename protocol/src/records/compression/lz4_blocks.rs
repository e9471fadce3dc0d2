//! Reads the LZ4 frame that Java's producer and librdkafka write, without a copy of its input.
//! The blocks go to the C library, as in Kafka. It is two to three times as fast as `lz4_flex`, which reads all other frames.

use std::cell::Cell;
use std::io::{self, BufRead, Read};
use std::ops::Range;

use super::footprint::Footprint;
use super::read_buffered;

/// The magic; independent blocks without checksums; 64 KiB; the header's checksum.
const HEADER: [u8; 7] = [0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82];
const END_MARK: [u8; 4] = [0; 4];
const BLOCK_MAX_BYTES: usize = 64 << 10;
/// In a block's length.
const UNCOMPRESSED: u32 = 1 << 31;

thread_local! {
    static KEPT: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

pub(super) struct BlockReader<'a> {
    blocks: Blocks<'a>,
    /// It holds earlier batches' bytes outside `unread`.
    window: Vec<u8>,
    unread: Range<usize>,
    is_lenient: bool,
}

/// Ends at the end mark, or before an invalid length.
#[derive(Clone)]
struct Blocks<'a> {
    rest: &'a [u8],
}

enum Block<'a> {
    Compressed(&'a [u8]),
    Plain(&'a [u8]),
}

impl<'a> Iterator for Blocks<'a> {
    type Item = Block<'a>;

    fn next(&mut self) -> Option<Block<'a>> {
        let (prefix, rest) = self.rest.split_first_chunk()?;
        let prefix = u32::from_le_bytes(*prefix);
        let len = (prefix & !UNCOMPRESSED) as usize;
        if !(1..=BLOCK_MAX_BYTES).contains(&len) {
            return None;
        }

        let (bytes, rest) = rest.split_at_checked(len)?;
        self.rest = rest;
        Some(if prefix & UNCOMPRESSED == 0 { Block::Compressed(bytes) } else { Block::Plain(bytes) })
    }
}

impl Block<'_> {
    fn decompress_into(self, window: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Plain(mut bytes) => bytes.read(window),
            // The library is stricter about a block's end than the decoder that has accepted stored batches.
            Self::Compressed(bytes) => lz4::block::decompress_to_buffer(bytes, Some(BLOCK_MAX_BYTES as i32), window)
                .or_else(|_| lz4_flex::block::decompress_into(bytes, window).map_err(io::Error::other)),
        }
    }
}

impl<'a> Blocks<'a> {
    /// `None` unless the input is exactly one such frame.
    fn of_usual_frame(frame: &'a [u8]) -> Option<Self> {
        let blocks = Self { rest: frame.strip_prefix(&HEADER)? };
        let mut walked = blocks.clone();
        while walked.next().is_some() {}
        (walked.rest == END_MARK).then_some(blocks)
    }
}

/// `None` for any other frame.
pub(super) fn footprint(frame: &[u8]) -> Option<Footprint> {
    let output_bytes = Blocks::of_usual_frame(frame)?.count().saturating_mul(BLOCK_MAX_BYTES);
    Some(Footprint { output_bytes, window_bytes: BLOCK_MAX_BYTES })
}

impl<'a> BlockReader<'a> {
    /// `None` for any other frame. A lenient reader continues after an empty block.
    pub(super) fn of_usual_frame(frame: &'a [u8], is_lenient: bool) -> Option<Self> {
        let blocks = Blocks::of_usual_frame(frame)?;
        let mut window = KEPT.take();
        window.resize(BLOCK_MAX_BYTES, 0);
        Some(Self { blocks, window, unread: 0..0, is_lenient })
    }
}

impl BufRead for BlockReader<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.unread.is_empty()
            && let Some(block) = self.blocks.next()
        {
            self.unread = 0..block.decompress_into(&mut self.window)?;
            if !self.is_lenient {
                break;
            }
        }
        Ok(self.window.get(self.unread.clone()).unwrap_or_default())
    }

    fn consume(&mut self, count: usize) {
        self.unread.start += count;
    }
}

impl Read for BlockReader<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        read_buffered(self, out)
    }
}

impl Drop for BlockReader<'_> {
    fn drop(&mut self) {
        // This fails while the thread exits.
        let _ = KEPT.try_with(|kept| kept.set(std::mem::take(&mut self.window)));
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]
mod tests {
    use lz4_flex::frame::FrameDecoder;

    use super::*;
    use crate::records::compression::{Compression, Decompressor, Terms, compress};

    fn read_all(mut reader: impl Read) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        reader.read_to_end(&mut bytes).ok().map(|_| bytes)
    }

    fn read_after(leftover: u8, frame: &[u8]) -> Option<Vec<u8>> {
        KEPT.set(vec![leftover; BLOCK_MAX_BYTES]);
        read_all(BlockReader::of_usual_frame(frame, false).unwrap())
    }

    #[test]
    fn compressed_and_plain_blocks_follow_each_other() {
        let noise = (0..40_000_u32).flat_map(|number| crc32c::crc32c(&number.to_le_bytes()).to_le_bytes());
        let bytes: Vec<u8> = noise.chain([7; 999].repeat(99)).collect();
        let frame = compress(Compression::Lz4.into(), &bytes).unwrap();
        assert!(read_after(0, &frame) == Some(bytes));

        for unusual in [&frame[..frame.len() - 4], &frame[..999], &frame.repeat(2)] {
            assert!(BlockReader::of_usual_frame(unusual, false).is_none());
        }
    }

    #[test]
    fn only_a_lenient_reader_continues_after_an_empty_block_or_frame() {
        let frame = compress(Compression::Lz4.into(), b"records").unwrap();
        let after_empty_block = [&HEADER[..], &[1, 0, 0, 0, 0], &frame[HEADER.len()..]].concat();
        let after_empty_frame = [&HEADER[..], &END_MARK, &frame].concat();
        for input in [after_empty_block, after_empty_frame] {
            let mut reader = Decompressor::new(Compression::Lz4, &input, Terms::up_to(99)).unwrap();
            assert_eq!([(); 2].map(|()| reader.fill_buf().unwrap().len()), [0, 0]);

            let lenient = Decompressor::new(Compression::Lz4, &input, Terms { is_lenient: true, ..Terms::up_to(99) });
            assert_eq!(read_all(lenient.unwrap()).unwrap(), b"records");
        }
    }

    #[test]
    fn a_damaged_block_shows_no_earlier_batch_and_stays_readable_if_it_was() {
        let text: Vec<u8> = (0..30).flat_map(|number| format!("{number} is a number;").into_bytes()).collect();
        let frame = compress(Compression::Lz4.into(), &text).unwrap();
        for position in HEADER.len() + 4..frame.len() - END_MARK.len() {
            for value in [0, 1, 15, 16, 240, 255] {
                let mut damaged = frame.clone();
                damaged[position] = value;
                let read = read_after(1, &damaged);
                assert_eq!(read, read_after(2, &damaged), "{value} at {position}");

                let earlier = read_all(FrameDecoder::new(&damaged[..]));
                assert!(earlier.is_none() || earlier == read, "{value} at {position}");
            }
        }
    }
}
