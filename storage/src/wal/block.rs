//! A block of the write-ahead log: one durable write, which recovery takes whole or not at all. Format:
//! `docs/internals/formats/wal.md`.

use crate::io::BLOCK_SIZE_BYTES;

/// The first bytes of every block.
pub const MAGIC: [u8; 4] = *b"THWB";
/// The format version that this release writes.
pub const VERSION: u16 = 1;
/// The header's size. The payload follows without padding.
pub const HEADER_LEN: usize = 72;
/// The limit on any block's size, which bounds the read that a damaged length can cause.
pub const BLOCK_LEN_MAX: usize = 16 << 20;

/// The position of the checksum. It covers the rest of the header, and the payload.
const CRC_AT: std::ops::Range<usize> = 8..12;

/// The header, decoded. The checksum and the lengths are checked by [`BlockHeader::parse`] and [`check_payload`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BlockHeader {
    /// The number of the file that the block was written to. A different number marks a block from before the file was
    /// recycled.
    pub file: u64,
    /// The position in the file, in units of 4 KiB. It reveals misdirected writes.
    pub page: u32,
    /// The block's number, consecutive across all files.
    pub block: u64,
    /// Number of the first block of this file.
    pub file_first_block: u64,
    /// The last block that was durable, with all earlier ones, when this block was written.
    pub durable_block: u64,
    /// Sequence of the record that the first frame belongs to.
    pub first_sequence: u64,
    /// Sequence of the record that the last frame belongs to; one less than `first_sequence` in a block without frames.
    pub last_sequence: u64,
    pub frames: u32,
    pub payload_len: u32,
}

/// Why there is no block at some position.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum NoBlock {
    #[error("the file ends")]
    EndOfFile,
    #[error("only zeros")]
    Blank,
    #[error("no block begins here")]
    Magic,
    #[error("invalid length {len}")]
    Length { len: u32 },
    #[error("the checksum is {found:08x}, not {expected:08x}")]
    Checksum { expected: u32, found: u32 },
    #[error("the block belongs to page {page}")]
    Misplaced { page: u32 },
}

impl BlockHeader {
    /// Bytes that the block takes in its file.
    pub fn size_bytes(&self) -> usize {
        size_bytes(self.payload_len as usize)
    }

    /// Writes the header of `block`, whose payload must be in place. The padding is left unchanged.
    pub(crate) fn seal(&self, block: &mut [u8]) {
        let (Some((head, payload)), len) = (block.split_first_chunk_mut::<HEADER_LEN>(), self.payload_len as usize)
        else {
            panic!("block of {} bytes has no space for its header", block.len());
        };
        *head = self.encode(0);
        let crc = checksum(head, payload.get(..len).unwrap_or_default());
        *head = self.encode(crc);
    }

    /// Fills the pages after this block with blocks without frames, and returns the number of the last block. They share
    /// this block's write, so they confirm no more than it does.
    pub(crate) fn seal_padding(&self, pages: &mut [u8]) -> u64 {
        let mut last = *self;
        for page in pages.chunks_mut(BLOCK_SIZE_BYTES) {
            last = Self {
                page: last.page + (last.size_bytes() / BLOCK_SIZE_BYTES) as u32,
                block: last.block + 1,
                first_sequence: self.last_sequence + 1,
                frames: 0,
                payload_len: 0,
                ..*self
            };
            page.fill(0);
            last.seal(page);
        }
        last.block
    }

    fn encode(&self, crc: u32) -> [u8; HEADER_LEN] {
        let mut head = [0; HEADER_LEN];
        let mut at = 0;
        let mut put = |bytes: &[u8]| {
            head.get_mut(at..at + bytes.len()).unwrap_or_default().copy_from_slice(bytes);
            at += bytes.len();
        };
        put(&MAGIC);
        put(&VERSION.to_le_bytes());
        put(&0u16.to_le_bytes());
        put(&crc.to_le_bytes());
        put(&self.payload_len.to_le_bytes());
        for number in [self.file, self.block, self.file_first_block, self.durable_block] {
            put(&number.to_le_bytes());
        }
        put(&self.first_sequence.to_le_bytes());
        put(&self.last_sequence.to_le_bytes());
        put(&self.frames.to_le_bytes());
        put(&self.page.to_le_bytes());
        head
    }

    /// Decodes the header at the start of `page`, without checking the payload.
    pub(crate) fn parse(page: &[u8]) -> Result<(Self, RawFields), NoBlock> {
        let Some(head) = page.first_chunk::<HEADER_LEN>() else {
            return Err(NoBlock::EndOfFile);
        };
        if !head.starts_with(&MAGIC) {
            let blank = head.iter().all(|byte| *byte == 0);
            return Err(if blank { NoBlock::Blank } else { NoBlock::Magic });
        }
        let mut fields = Fields { rest: head.get(4..).unwrap_or_default() };
        let raw = RawFields { version: fields.u16(), flags: fields.u16(), crc: fields.u32() };
        let payload_len = fields.u32();
        let header = Self {
            file: fields.u64(),
            block: fields.u64(),
            file_first_block: fields.u64(),
            durable_block: fields.u64(),
            first_sequence: fields.u64(),
            last_sequence: fields.u64(),
            frames: fields.u32(),
            page: fields.u32(),
            payload_len,
        };
        if size_bytes(payload_len as usize) > BLOCK_LEN_MAX {
            return Err(NoBlock::Length { len: payload_len });
        }
        Ok((header, raw))
    }
}

/// The header fields that only validation needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct RawFields {
    pub(crate) version: u16,
    pub(crate) flags: u16,
    crc: u32,
}

/// Checks a block's checksum and position. `block` must hold at least the header and the payload.
pub(crate) fn check_payload(block: &[u8], position: u64) -> Result<(BlockHeader, RawFields), NoBlock> {
    let (header, raw) = BlockHeader::parse(block)?;
    let len = header.payload_len;
    let (Some(head), Some(payload)) = (block.first_chunk(), block.get(HEADER_LEN..HEADER_LEN + len as usize)) else {
        return Err(NoBlock::Length { len });
    };
    let found = checksum(head, payload);
    if found != raw.crc {
        return Err(NoBlock::Checksum { expected: raw.crc, found });
    }
    if u64::from(header.page) * BLOCK_SIZE_BYTES as u64 != position {
        return Err(NoBlock::Misplaced { page: header.page });
    }
    Ok((header, raw))
}

/// The size of a block with this payload, rounded up to whole pages.
pub(crate) const fn size_bytes(payload_len: usize) -> usize {
    (HEADER_LEN + payload_len).next_multiple_of(BLOCK_SIZE_BYTES)
}

fn checksum(head: &[u8; HEADER_LEN], payload: &[u8]) -> u32 {
    let before = head.get(..CRC_AT.start).unwrap_or_default();
    let behind = head.get(CRC_AT.end..).unwrap_or_default();
    crc32c::crc32c_append(crc32c::crc32c_append(crc32c::crc32c(before), behind), payload)
}

struct Fields<'a> {
    rest: &'a [u8],
}

impl Fields<'_> {
    fn take<const N: usize>(&mut self) -> [u8; N] {
        match self.rest.split_first_chunk::<N>() {
            Some((bytes, rest)) => {
                self.rest = rest;
                *bytes
            }
            None => unreachable!("the header's fields are within its length"),
        }
    }

    fn u16(&mut self) -> u16 {
        u16::from_le_bytes(self.take())
    }

    fn u32(&mut self) -> u32 {
        u32::from_le_bytes(self.take())
    }

    fn u64(&mut self) -> u64 {
        u64::from_le_bytes(self.take())
    }
}
