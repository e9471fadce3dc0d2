//! A second pass over the records that opening the log has found, for a reader that cannot keep them in memory.

use std::cell::RefCell;

use super::replay::{BlockLocation, Replay};
use super::scan::Scanner;
use super::state::Sealed;
use super::{Wal, WalRecord};
use crate::StorageError;
use crate::types::WalSequence;

impl Wal {
    /// Passes the records that [`Self::open`] has passed once more. `from` must be the same, and the log must not have
    /// run yet.
    ///
    /// # Errors
    /// When a block is no longer intact, or `take` fails.
    pub(crate) async fn reread(
        &self,
        from: WalSequence,
        mut take: impl AsyncFnMut(WalSequence, WalRecord) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let files = self.shared.state.borrow().sealed.clone();
        let assembled = RefCell::new(Vec::new());
        let mut keep = |sequence, record| assembled.borrow_mut().push((sequence, record));
        let mut replay = Replay::new(from, &mut keep);

        for Sealed { file, size_bytes, .. } in files {
            let mut scanner = Scanner::new(&file);
            let mut position = 0;
            while position < size_bytes {
                let location = BlockLocation { file: &file.path, position };
                let block = scanner.block(position).await?.map_err(|none| location.malformed(none.to_string()))?;
                replay.block(&block, location)?;
                position += block.header.size_bytes() as u64;
                for (sequence, record) in assembled.take() {
                    take(sequence, record).await?;
                }
            }
        }

        assert_eq!(replay.last_sequence(), self.durable(), "both passes end at the same record");
        Ok(())
    }
}
