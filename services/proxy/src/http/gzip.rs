//! A gzip stream (RFC 1951, 1952) that stores its bytes as they are, except where its writer names a repetition.
//!
//! A compressor would take 300 kB for each stream. Its output's length would also tell an observer about the records
//! of others, under TLS too.

/// Deflate, without a name or a time.
const HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];
const DISTANCE_MAX: u64 = 32 << 10;
/// A shorter copy would save less than its block costs.
const COPY_BYTES_MIN: usize = 16;
/// Lengths up to this have codes of seven or eight bits that follow one rule.
const COPY_BYTES_MAX: usize = 257;

/// The three bits that begin a block.
#[derive(Clone, Copy)]
enum Block {
    Stored = 0b000,
    LastStored = 0b001,
    FixedCodes = 0b010,
}

#[derive(Clone, Default)]
pub(crate) struct Gzip {
    out: Vec<u8>,
    /// The bits after `out`, lowest first. They are fewer than eight.
    bits: u32,
    bits_count: u32,
    /// Bytes that wait for the end of their stored block.
    stored: Vec<u8>,
    /// The length of the uncompressed stream.
    position: u64,
    checksum: crc32fast::Hasher,
}

impl Gzip {
    pub(crate) fn new() -> Self {
        Self { out: HEADER.into(), ..Self::default() }
    }

    pub(crate) const fn position(&self) -> u64 {
        self.position
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) {
        self.stored.extend_from_slice(bytes);
        self.count(bytes);
    }

    /// Writes bytes that the stream already has at the position `earlier`.
    pub(crate) fn repeat(&mut self, bytes: &[u8], earlier: u64) {
        assert!(earlier + bytes.len() as u64 <= self.position, "only written bytes can be repeated");
        let distance = self.position - earlier;
        if bytes.len() < COPY_BYTES_MIN || distance > DISTANCE_MAX {
            return self.write(bytes);
        }

        self.end_stored_blocks();
        self.put_bits(Block::FixedCodes as u32, 3);
        let mut left = bytes.len();
        while left > 0 {
            // The last copy must not be too short either.
            let length = if left <= COPY_BYTES_MAX { left } else { COPY_BYTES_MAX.min(left - COPY_BYTES_MIN) };
            self.put_length(length as u32);
            self.put_distance(distance as u32);
            left -= length;
        }
        // The end of the block.
        self.put_code(0, 7);
        self.count(bytes);
    }

    /// The output after the last call. A reader can decode all of it at once.
    pub(crate) fn flush(&mut self) -> Vec<u8> {
        self.end_stored_blocks();
        // Some readers hand over their bytes only at an empty block.
        self.put_stored(Block::Stored, &[]);
        std::mem::take(&mut self.out)
    }

    pub(crate) fn finish(mut self) -> Vec<u8> {
        self.end_stored_blocks();
        self.put_stored(Block::LastStored, &[]);
        self.out.extend(self.checksum.finalize().to_le_bytes());
        self.out.extend((self.position as u32).to_le_bytes());
        self.out
    }

    fn count(&mut self, bytes: &[u8]) {
        self.checksum.update(bytes);
        self.position += bytes.len() as u64;
    }

    fn end_stored_blocks(&mut self) {
        for bytes in std::mem::take(&mut self.stored).chunks(u16::MAX.into()) {
            self.put_stored(Block::Stored, bytes);
        }
    }

    fn put_stored(&mut self, block: Block, bytes: &[u8]) {
        self.put_bits(block as u32, 3);
        self.put_bits(0, (8 - self.bits_count) % 8);
        let length = bytes.len() as u16;
        self.out.extend(length.to_le_bytes());
        self.out.extend((!length).to_le_bytes());
        self.out.extend_from_slice(bytes);
    }

    /// RFC 1951, 3.2.5 and 3.2.6: four symbols share each number of extra bits.
    fn put_length(&mut self, length: u32) {
        let excess = length - 3;
        let extra_bits = excess.ilog2().saturating_sub(2);
        let symbol = 257 + 4 * extra_bits + (excess >> extra_bits);
        match symbol {
            ..280 => self.put_code(symbol - 256, 7),
            _ => self.put_code(symbol - 280 + 0b1100_0000, 8),
        }
        self.put_bits(excess % (1 << extra_bits), extra_bits);
    }

    /// RFC 1951, 3.2.5: two symbols share each number of extra bits.
    fn put_distance(&mut self, distance: u32) {
        let excess = distance - 1;
        let extra_bits = excess.ilog2().saturating_sub(1);
        self.put_code(2 * extra_bits + (excess >> extra_bits), 5);
        self.put_bits(excess % (1 << extra_bits), extra_bits);
    }

    /// A Huffman code begins with its highest bit.
    fn put_code(&mut self, code: u32, count: u32) {
        self.put_bits(code.reverse_bits() >> (u32::BITS - count), count);
    }

    fn put_bits(&mut self, bits: u32, count: u32) {
        self.bits |= bits << self.bits_count;
        self.bits_count += count;
        while self.bits_count >= 8 {
            self.out.push(self.bits as u8);
            self.bits >>= 8;
            self.bits_count -= 8;
        }
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use std::io::Write as _;

    use flate2::write::GzDecoder;

    use super::*;

    #[test]
    fn each_flush_decodes_at_every_length_and_class_of_distance() {
        let lengths = (0..600).map(|length| (length, 7));
        let distances = (5..=16).flat_map(|bits| [2, 3].map(|factor| factor << bits >> 1));
        let distances = distances.flat_map(|distance| [(20, distance - 20), (20, distance - 19)]);

        let mut gzip = Gzip::new();
        let mut decoder = GzDecoder::new(Vec::new());
        for (length, between) in lengths.chain(distances) {
            let repeated: Vec<_> = (0..length).map(|index: usize| (index * 7 + length) as u8).collect();
            let filler = vec![b'-'; between];
            let earlier = gzip.position();
            gzip.write(&repeated);
            gzip.write(&filler);
            gzip.repeat(&repeated, earlier);

            decoder.write_all(&gzip.flush()).unwrap();
            decoder.flush().unwrap();
            let expected = [repeated.as_slice(), &filler, &repeated].concat();
            assert!(std::mem::take(decoder.get_mut()) == expected, "{length} bytes after {between} others");
        }
        decoder.write_all(&gzip.finish()).unwrap();
        assert!(decoder.finish().unwrap().is_empty());
    }
}
