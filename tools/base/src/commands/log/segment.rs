//! A segment file, batch by batch. Memory holds one batch at a time.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use thalweg_protocol::records::{BatchHeader, BatchView, RecordError};
use thalweg_storage::io::BLOCK_SIZE_BYTES;

use super::files::{DataFile, unreadable};
use crate::failure::Failure;

const BUFFER_SIZE_BYTES: usize = 1 << 20;

#[derive(Debug)]
pub(super) struct Reader {
    file: BufReader<File>,
    pub(super) position: u64,
    size_bytes: u64,
    written_bytes: u64,
}

/// A whole batch and its position.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) position: u64,
    pub(super) header: BatchHeader,
    pub(super) bytes: Vec<u8>,
}

/// What comes next in a segment.
#[derive(Debug)]
pub(super) enum Next {
    Batch(Batch),
    /// The file ends where a batch ends.
    End,
    /// The file ends inside a batch.
    Truncated {
        bytes: u64,
    },
    /// Nothing but zeros until the end, as in blocks that were reserved and not yet written.
    Zeros {
        bytes: u64,
    },
    /// The bytes are no batch, so the start of the next one is unknown.
    Damaged(RecordError),
}

/// The file's length without the blocks of zeros at its end, which a broker allocates ahead of its writes.
fn written_bytes(file: &File, size_bytes: u64) -> io::Result<u64> {
    let (mut block, mut end) = ([0; BLOCK_SIZE_BYTES], size_bytes);
    while end > 0 && end.is_multiple_of(BLOCK_SIZE_BYTES as u64) {
        file.read_exact_at(&mut block, end - BLOCK_SIZE_BYTES as u64)?;
        if block.iter().any(|byte| *byte != 0) {
            break;
        }
        end -= BLOCK_SIZE_BYTES as u64;
    }
    Ok(end)
}

impl Reader {
    pub(super) fn open(file: &DataFile) -> Result<Self, Failure> {
        Self::new(&file.path).map_err(|error| unreadable(&file.path, &error))
    }

    fn new(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let size_bytes = file.metadata()?.len();
        let written_bytes = written_bytes(&file, size_bytes)?;
        Ok(Self { file: BufReader::with_capacity(BUFFER_SIZE_BYTES, file), position: 0, size_bytes, written_bytes })
    }

    pub(super) fn next(&mut self) -> io::Result<Next> {
        let left = self.size_bytes.saturating_sub(self.position);
        if left == 0 {
            return Ok(Next::End);
        }
        let mut bytes = Vec::new();
        self.fill(&mut bytes, BatchHeader::LEN as u64)?;
        if bytes.iter().all(|byte| *byte == 0) {
            return self.rest(left);
        }
        let header = match BatchHeader::parse(&bytes) {
            Ok(header) => header,
            Err(RecordError::Truncated { .. }) => return Ok(Next::Truncated { bytes: left }),
            Err(_) if self.position + BatchHeader::LEN as u64 > self.written_bytes => {
                return Ok(Next::Truncated { bytes: left });
            }
            Err(error) => return Ok(Next::Damaged(error)),
        };
        let size_bytes = header.size_bytes() as u64;
        self.fill(&mut bytes, size_bytes - BatchHeader::LEN as u64)?;
        let may_be_unfinished = (bytes.len() as u64) < size_bytes || self.position + size_bytes > self.written_bytes;
        if may_be_unfinished && let Err(error) = check_first(&bytes) {
            return Ok(if hides_batch(&bytes) { Next::Damaged(error) } else { Next::Truncated { bytes: left } });
        }
        let position = self.position;
        self.position += size_bytes;
        Ok(Next::Batch(Batch { position, header, bytes }))
    }

    fn fill(&mut self, bytes: &mut Vec<u8>, count: u64) -> io::Result<()> {
        Read::by_ref(&mut self.file).take(count).read_to_end(bytes).map(|_| ())
    }

    /// A header of zeros was read: padding, if the rest is zeros too.
    fn rest(&mut self, left: u64) -> io::Result<Next> {
        let mut chunk = vec![0; 64 << 10];
        loop {
            let read = self.file.read(&mut chunk)?;
            if read == 0 {
                return Ok(Next::Zeros { bytes: left });
            }
            if chunk.iter().take(read).any(|byte| *byte != 0) {
                return Ok(Next::Damaged(RecordError::UnsupportedMagic { magic: 0 }));
            }
        }
    }
}

/// Whether an unreadable batch is intact itself, or contains an intact one. No checksum covers a batch's length, so a damaged length
/// looks like the end that a crash leaves.
pub(super) fn hides_batch(bytes: &[u8]) -> bool {
    let mut rests = (1..bytes.len()).filter_map(|start| bytes.get(start..));
    is_whole_but_for_length(bytes) || rests.any(|rest| check_first(rest).is_ok())
}

fn is_whole_but_for_length(bytes: &[u8]) -> bool {
    BatchHeader::parse(bytes).is_ok_and(|header| BatchView { header, bytes }.check_crc().is_ok())
}

fn check_first(bytes: &[u8]) -> Result<(), RecordError> {
    BatchView::first(bytes)?.check_crc()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use thalweg_protocol::TimestampMs;
    use thalweg_protocol::records::BatchBuilder;

    use super::hides_batch;

    #[test]
    fn a_cut_batch_hides_none_but_one_with_a_wrong_length_does() {
        let mut builder = BatchBuilder::new();
        builder.push(TimestampMs(1), None, Some(b"value".as_slice()), &[]).unwrap();
        let batch = builder.build().unwrap().to_vec();
        let (_, cut) = batch.split_last().unwrap();
        assert!(!hides_batch(cut));

        let mut both = batch.repeat(2);
        *both.get_mut(9).unwrap() ^= 1;
        assert!(hides_batch(&both));
        assert!(hides_batch(both.get(..batch.len()).unwrap()));
    }
}
