//! Checksums of the bytes that no batch's CRC covers. They are part of the log's state, so the files keep Kafka's
//! format. See `docs/internals/formats/checkpoint.md`.

use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::BatchHeader;

/// The checksums of a segment's batch headers, offset index and time index.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Sums {
    /// The first batch's base offset. The offset index has an entry for every later batch that follows a gap.
    pub(crate) first_offset: KafkaOffset,
    /// The wrapping sum of [`header_sum`] over all batches. A subtraction gives the sum of the missing batches.
    pub(crate) headers: u32,
    /// CRC32C of the `.index` file.
    pub(crate) offsets: u32,
    /// CRC32C of the `.timeindex` file.
    pub(crate) times: u32,
}

impl Sums {
    pub(crate) fn empty(base_offset: KafkaOffset) -> Self {
        Self { first_offset: base_offset, headers: 0, offsets: 0, times: 0 }
    }
}

/// CRC32C of a batch's base offset, length, leader epoch and CRC, as they are stored.
pub(crate) fn header_sum(header: &BatchHeader) -> u32 {
    let [a, b, c, d, e, f, g, h] = header.base_offset.0.to_be_bytes();
    let [i, j, k, l] = header.batch_length.to_be_bytes();
    let [m, n, o, p] = header.leader_epoch.0.to_be_bytes();
    let [q, r, s, t] = header.crc.to_be_bytes();
    crc32c::crc32c(&[a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r, s, t])
}
