//! Bounds on the output and the memory of a decompression, read from the codec's framing alone.

use super::{Compression, lz4_blocks, snappy};

/// Deflate's densest encoding.
const GZIP_EXPANSION_MAX: usize = 1032;
const GZIP_WINDOW_BYTES: usize = 32 << 10;
const LZ4_EXPANSION_MAX: usize = 255;
/// The largest block, compressed and decompressed.
const LZ4_WINDOW_MAX_BYTES: usize = 8 << 20;

const ZSTD_MAGIC: usize = 0xFD2F_B528;
const ZSTD_SKIPPABLE_MAGIC: usize = 0x184D_2A50;
const ZSTD_BLOCK_MAX_BYTES: usize = 128 << 10;
/// Twice the blocks of the largest batch. Each one costs time, even without output.
const ZSTD_BLOCKS_MAX: usize = 4096;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Footprint {
    pub(super) output_bytes: usize,
    /// The output that the codec keeps in memory at a time.
    pub(super) window_bytes: usize,
}

impl Footprint {
    /// The bounds for malformed input, and for a flood of blocks.
    pub(super) const UNKNOWN: Self = Self { output_bytes: usize::MAX, window_bytes: usize::MAX };

    pub(super) fn of(codec: Compression, compressed: &[u8]) -> Self {
        let expanded =
            |factor: usize, window_bytes| Self { output_bytes: compressed.len().saturating_mul(factor), window_bytes };
        match codec {
            Compression::None => expanded(1, 0),
            Compression::Gzip => expanded(GZIP_EXPANSION_MAX, GZIP_WINDOW_BYTES),
            Compression::Snappy => snappy::footprint(compressed).unwrap_or(Self::UNKNOWN),
            Compression::Lz4 => {
                lz4_blocks::footprint(compressed).unwrap_or_else(|| expanded(LZ4_EXPANSION_MAX, LZ4_WINDOW_MAX_BYTES))
            }
            Compression::Zstd => ZstdFrames { rest: compressed, blocks: 0 }.footprint().unwrap_or(Self::UNKNOWN),
        }
    }

    /// Adds a part that follows the earlier ones.
    pub(super) fn add(&mut self, output_bytes: usize, window_bytes: usize) {
        self.output_bytes = self.output_bytes.saturating_add(output_bytes);
        self.window_bytes = self.window_bytes.max(window_bytes);
    }
}

/// Walks the headers of frames and blocks (RFC 8878, 3.1). The library reports a window only in its unstable API.
struct ZstdFrames<'a> {
    rest: &'a [u8],
    blocks: usize,
}

impl ZstdFrames<'_> {
    fn footprint(mut self) -> Option<Footprint> {
        let mut footprint = Footprint::default();
        while !self.rest.is_empty() {
            let magic = self.number(4)?;
            if magic & !0xf == ZSTD_SKIPPABLE_MAGIC {
                let size_bytes = self.number(4)?;
                self.skip(size_bytes)?;
                continue;
            }
            if magic != ZSTD_MAGIC {
                return None;
            }

            let descriptor = self.number(1)?;
            let window_bytes = self.window_bytes(descriptor)?;
            let output_bytes = self.output_bytes()?;
            let has_checksum = descriptor & 0x04 != 0;
            self.skip(if has_checksum { 4 } else { 0 })?;
            // The library touches no more of a window than it fills.
            footprint.add(output_bytes, window_bytes.min(output_bytes));
        }
        Some(footprint)
    }

    /// Reads the rest of a frame's header. The window of a single segment is its whole content.
    fn window_bytes(&mut self, descriptor: usize) -> Option<usize> {
        let is_single_segment = descriptor & 0x20 != 0;
        let mut window_bytes = usize::MAX;
        if !is_single_segment {
            let code = self.number(1)?;
            let base = 1_usize.checked_shl(10 + (code >> 3) as u32)?;
            window_bytes = base + base / 8 * (code & 7);
        }

        let dictionary_id_bytes = *[0, 1, 2, 4].get(descriptor & 3)?;
        let content_size_bytes = *[usize::from(is_single_segment), 2, 4, 8].get(descriptor >> 6)?;
        self.skip(dictionary_id_bytes + content_size_bytes)?;
        Some(window_bytes)
    }

    /// Reads a frame's blocks.
    fn output_bytes(&mut self) -> Option<usize> {
        let mut output_bytes = 0_usize;
        while self.blocks < ZSTD_BLOCKS_MAX {
            self.blocks += 1;
            let header = self.number(3)?;
            let size_bytes = header >> 3;
            // The kinds are raw, run-length and compressed.
            let (stored_bytes, block_bytes) = match (header >> 1) & 3 {
                0 => (size_bytes, size_bytes),
                1 => (1, size_bytes),
                _ => (size_bytes, ZSTD_BLOCK_MAX_BYTES),
            };
            self.skip(stored_bytes)?;
            output_bytes = output_bytes.saturating_add(block_bytes);

            let is_last = header & 1 == 1;
            if is_last {
                return Some(output_bytes);
            }
        }
        None
    }

    /// Reads a little-endian number.
    fn number(&mut self, size_bytes: usize) -> Option<usize> {
        let bytes = self.rest.split_off(..size_bytes)?;
        Some(bytes.iter().rev().fold(0, |number, byte| (number << 8) | usize::from(*byte)))
    }

    fn skip(&mut self, size_bytes: usize) -> Option<()> {
        self.rest.split_off(..size_bytes).map(drop)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::io::Write as _;

    use super::*;
    use crate::records::compression::compress;

    #[test]
    fn the_output_never_exceeds_its_bound() {
        let noise: Vec<u8> = (0..80_000_u32).flat_map(|at| crc32c::crc32c(&at.to_le_bytes()).to_le_bytes()).collect();
        for bytes in [b"one".to_vec(), vec![0; 3 << 20], b"record".repeat(50_000), noise] {
            for codec in Compression::ALL {
                let footprint = Footprint::of(codec, &compress(codec.into(), &bytes).unwrap());
                assert!(footprint.output_bytes >= bytes.len(), "{codec}: {footprint:?}");
                assert!(footprint.window_bytes <= 2 << 20, "{codec}: {footprint:?}");
            }
        }
    }

    #[test]
    fn the_largest_window_of_all_frames_counts() {
        let mut encoder = zstd::Encoder::new(Vec::new(), 1).unwrap();
        encoder.window_log(24).unwrap();
        encoder.include_checksum(true).unwrap();
        encoder.write_all(&vec![7; 20 << 20]).unwrap();
        let single_segment = zstd::bulk::compress(&[1; 1000], 3).unwrap();
        let skippable = vec![0x53, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 9];
        let frames = [single_segment, skippable, encoder.finish().unwrap()].concat();

        assert_eq!(Footprint::of(Compression::Zstd, &frames).window_bytes, 16 << 20);
        assert_eq!(Footprint::of(Compression::Zstd, frames.split_last().unwrap().1), Footprint::UNKNOWN);
    }
}
