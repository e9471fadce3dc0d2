//! The last blocks of a log that was not closed. No later block marks them as durable.
//!
//! A killed process's last writes may still be only in the drive's cache. A sync is not enough, because Linux reports
//! its failure only once, and the following start would trust the blocks. They are therefore rewritten as one block at
//! the start of the next file. That block has the number of the first of them, and replaces them in later recoveries.

use std::collections::VecDeque;

use super::block::{BLOCK_LEN_MAX, BlockHeader, HEADER_LEN};
use super::file::WalFile;
use super::scan::Block;
use crate::StorageError;
use crate::io::Disk;

/// At most the blocks that were in flight together.
#[derive(Default)]
pub(super) struct Unconfirmed {
    blocks: VecDeque<Block>,
}

impl Unconfirmed {
    /// Adds the log's next block, and drops the blocks that it marks as durable.
    pub(super) fn push(&mut self, block: Block) {
        while self.blocks.front().is_some_and(|first| first.header.block <= block.header.durable_block) {
            self.blocks.pop_front();
        }
        self.blocks.push_back(block);
    }

    /// The header of the joined block at the start of `file`. `None` if there are no blocks, or if they exceed one
    /// block.
    pub(super) fn joined(&self, file: &WalFile, file_size_bytes: u64) -> Option<BlockHeader> {
        let mut headers = self.blocks.iter().map(|block| block.header);
        let first = headers.next()?;
        let (file, file_first_block, durable_block) = (file.number, first.block, first.block - 1);
        let joined = BlockHeader { file, page: 0, file_first_block, durable_block, ..first };
        let joined = headers.fold(joined, |joined, next| BlockHeader {
            last_sequence: next.last_sequence,
            frames: joined.frames + next.frames,
            payload_len: joined.payload_len + next.payload_len,
            ..joined
        });
        let size_max_bytes = file_size_bytes.min(BLOCK_LEN_MAX as u64);
        (joined.size_bytes() as u64 <= size_max_bytes).then_some(joined)
    }

    /// Writes the joined block. The file's name must be durable, and its space zeroed.
    pub(super) async fn rewrite(
        &self,
        disk: &dyn Disk,
        file: &WalFile,
        header: &BlockHeader,
    ) -> Result<(), StorageError> {
        let mut buffer = disk.allocate(header.size_bytes());
        let mut rest = buffer.as_mut_slice().get_mut(HEADER_LEN..).unwrap_or_default();
        for block in &self.blocks {
            let (payload, behind) = rest.split_at_mut(block.payload.len());
            payload.copy_from_slice(&block.payload);
            rest = behind;
        }
        rest.fill(0);
        header.seal(buffer.as_mut_slice());
        file.handle.write_at(0, buffer).await.map_err(StorageError::io("write", &file.path))
    }
}
