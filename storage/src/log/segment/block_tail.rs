//! The end of an append-only file: whole blocks are on disk, and the *fragment* after them is in memory.
//!
//! Segments and their indexes grow this way. A block is never overwritten while it holds the only copy of any data:
//! checkpoints store the fragment until it is part of a whole block. Larger sectors are the exception
//! (docs/internals/adr/0053-large-sectors.md).

use std::io;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use futures::future::join_all;
use thalweg_raft_types::Limit;

use crate::io::{BLOCK_SIZE_BYTES, DiskFile, Priority, split_parts};

/// The largest single write, in bytes.
const WRITE_SIZE_MAX_BYTES: usize = 1 << 20;
const BLOCK: u64 = BLOCK_SIZE_BYTES as u64;

/// A file's written length and its fragment.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct BlockTail {
    /// The valid bytes in the file, a multiple of the block size.
    pub(crate) written: u64,
    /// Less than a block.
    pub(crate) fragment: Bytes,
}

/// Writes that take a file from one [`BlockTail`] to the next.
pub(in crate::log) struct Staged {
    /// The position and the bytes of each write.
    writes: Vec<(u64, Vec<Bytes>)>,
    pub(in crate::log) next: BlockTail,
    /// The exact length that the file gets after the writes, when the last block was padded.
    truncate_to: Option<u64>,
    pub(in crate::log) priority: Priority,
}

impl BlockTail {
    /// The file's logical length, including the fragment.
    pub(crate) fn len(&self) -> u64 {
        self.written + self.fragment.len() as u64
    }

    /// Stages an append of `parts`: whole blocks become writes, and the remainder becomes the fragment.
    pub(in crate::log) fn stage(&self, parts: &[Bytes]) -> Staged {
        self.stage_after(parts, 0)
    }

    /// Like [`Self::stage`], but skips the file's first `present_bytes`, which are already written.
    pub(in crate::log) fn stage_after(&self, parts: &[Bytes], present_bytes: u64) -> Staged {
        let total = self.fragment.len() + parts.iter().map(Bytes::len).sum::<usize>();
        let whole = total - total % BLOCK_SIZE_BYTES;
        let mut chain = BufferChain { parts: std::iter::once(&self.fragment).chain(parts).cloned().collect() };
        let skipped = present_bytes.saturating_sub(self.written).min(whole as u64);
        chain.split_to(skipped as usize);
        let writes = chain.split_writes(self.written + skipped, whole - skipped as usize);
        let written = self.written + whole as u64;
        Staged {
            writes,
            next: BlockTail { written, fragment: chain.rest() },
            truncate_to: None,
            priority: Priority::Background,
        }
    }

    /// Stages the fragment as a padded block, followed by a truncation to the exact length.
    pub(in crate::log) fn stage_fragment(&self) -> Staged {
        let writes =
            BufferChain { parts: [self.fragment.clone()].into() }.split_writes(self.written, self.fragment.len());
        Staged { writes, next: self.clone(), truncate_to: Some(self.len()), priority: Priority::Background }
    }
}

impl Staged {
    pub(in crate::log) fn needs_file(&self) -> bool {
        !self.writes.is_empty()
    }

    /// Issues all writes concurrently.
    pub(in crate::log) async fn write(&mut self, file: &Rc<dyn DiskFile>) -> io::Result<()> {
        let writes = std::mem::take(&mut self.writes);
        let write = |(position, parts)| file.write_parts(position, parts, self.priority);
        // Await every write even if one fails: an abandoned write could overwrite a later one.
        let written = join_all(writes.into_iter().map(write)).await;
        written.into_iter().collect::<io::Result<()>>()?;
        match self.truncate_to {
            Some(len) => file.truncate(len).await,
            None => Ok(()),
        }
    }
}

/// A byte sequence split over several buffers.
struct BufferChain {
    parts: std::collections::VecDeque<Bytes>,
}

impl BufferChain {
    /// Removes the next `len` bytes, as writes from `position` on.
    fn split_writes(&mut self, position: u64, len: usize) -> Vec<(u64, Vec<Bytes>)> {
        debug_assert!(position.is_multiple_of(BLOCK), "blocks begin at multiples of their size");
        let blocks_max = WRITE_SIZE_MAX_BYTES / BLOCK_SIZE_BYTES;
        let write_bytes = Limit::SegmentWriteBlocks.for_demand(len / BLOCK_SIZE_BYTES, blocks_max) * BLOCK_SIZE_BYTES;
        let starts = (0..len).step_by(write_bytes);
        starts.map(|start| (position + start as u64, self.split_to(write_bytes.min(len - start)))).collect()
    }

    fn split_to(&mut self, len: usize) -> Vec<Bytes> {
        split_parts(&mut self.parts, len)
    }

    /// Copies the remaining bytes, so that they do not pin a larger allocation.
    fn rest(self) -> Bytes {
        let mut rest = BytesMut::with_capacity(self.parts.iter().map(Bytes::len).sum());
        for part in &self.parts {
            rest.extend_from_slice(part);
        }
        rest.freeze()
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use std::path::Path;

    use futures::executor::block_on;

    use super::*;
    use crate::io::OpenMode;
    use crate::io::sim::SimDisk;

    #[test]
    fn whole_blocks_are_written_and_the_rest_is_kept() {
        let sim = SimDisk::new(1);
        let disk = sim.disk();
        let path = Path::new("/f");
        let file =
            block_on(disk.open(path, OpenMode { write: true, create_new: true, durable_writes: false })).unwrap();
        let mut tail = BlockTail::default();
        let mut model = Vec::new();
        for (i, len) in [10, 4086, 5000, 1, 3_000_000, 4096].into_iter().enumerate() {
            let part = Bytes::from(vec![i as u8 + 1; len]);
            model.extend_from_slice(&part);
            let mut staged = tail.stage(&[part.slice(..len / 2), part.slice(len / 2..)]);
            block_on(staged.write(&file)).unwrap();
            tail = staged.next;
            assert_eq!(tail.len(), model.len() as u64);
            assert!(tail.fragment.len() < BLOCK_SIZE_BYTES);
            let mut whole = sim.content(path).unwrap();
            assert_eq!(whole.len() as u64, tail.written);
            whole.extend_from_slice(&tail.fragment);
            assert!(whole == model, "after part {i}");
        }
        let mut staged = tail.stage_fragment();
        block_on(staged.write(&file)).unwrap();
        assert!(sim.content(path).unwrap() == model, "the fragment is padded, then cut to length");
    }
}
