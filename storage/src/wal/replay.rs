//! Assembles records from frames, and passes on those after the checkpoint, in order.

use std::path::Path;

use bytes::{Bytes, BytesMut};

use super::frame::{Frame, frames};
use super::gather::RECORD_LEN_MAX;
use super::record::WalRecord;
use super::scan::Block;
use crate::StorageError;
use crate::types::WalSequence;

/// A block's file and position.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BlockLocation<'a> {
    pub(crate) file: &'a Path,
    pub(crate) position: u64,
}

impl BlockLocation<'_> {
    pub(super) fn malformed(&self, problem: impl Into<String>) -> StorageError {
        StorageError::WalMalformed { file: self.file.to_path_buf(), position: self.position, problem: problem.into() }
    }
}

/// State of the replay between blocks.
pub(crate) struct Replay<'a> {
    /// Records up to here are in the checkpoint.
    from: WalSequence,
    /// The last whole record seen; `None` before the first block.
    last: Option<WalSequence>,
    /// The record whose last frame is still missing.
    partial: Option<(WalSequence, BytesMut)>,
    sink: &'a mut dyn FnMut(WalSequence, WalRecord),
}

impl<'a> Replay<'a> {
    pub(crate) fn new(from: WalSequence, sink: &'a mut dyn FnMut(WalSequence, WalRecord)) -> Self {
        Self { from, last: None, partial: None, sink }
    }

    /// The last sequence in the log or in the checkpoint.
    pub(crate) fn last_sequence(&self) -> WalSequence {
        self.last.unwrap_or_default().max(self.from)
    }

    /// Takes the next block.
    pub(crate) fn block(&mut self, block: &Block, location: BlockLocation<'_>) -> Result<(), StorageError> {
        if block.header.frames == 0 {
            return Ok(()); // a closing mark, or padding
        }
        let mut sequence = WalSequence(block.header.first_sequence);
        self.check_begin(sequence, location)?;
        let mut count = 0;
        for frame in frames(&block.payload) {
            let frame = frame.map_err(|problem| location.malformed(problem))?;
            if count > 0 && frame.kind.starts() {
                sequence = sequence.next();
            }
            self.frame(sequence, frame, location)?;
            count += 1;
        }
        if count != block.header.frames || sequence.0 != block.header.last_sequence {
            let problem = format!("{count} frames up to record {sequence} do not match the block header");
            return Err(location.malformed(problem));
        }
        Ok(())
    }

    /// Checks that sequences are consecutive. A gap is allowed below the checkpoint, which may cover records that never
    /// became durable here.
    fn check_begin(&self, first: WalSequence, location: BlockLocation<'_>) -> Result<(), StorageError> {
        let expected = self.last.map_or(WalSequence(1), WalSequence::next);
        let covered = self.from.next();
        if first > expected.max(covered) {
            let (file, first_missing) = (location.file.to_path_buf(), expected.max(covered));
            return Err(StorageError::WalGap { file, first_missing, last_missing: first.previous() });
        }
        match self.last {
            Some(_) if first < expected => Err(location.malformed(format!("duplicate record {first}"))),
            _ => Ok(()),
        }
    }

    fn frame(
        &mut self,
        sequence: WalSequence,
        frame: Frame<'_>,
        location: BlockLocation<'_>,
    ) -> Result<(), StorageError> {
        if frame.kind.starts() {
            // An earlier crash may have cut off an unfinished record, whose sequence was then reused.
            self.partial = Some((sequence, BytesMut::new()));
        }
        match &mut self.partial {
            Some((of, bytes)) if *of == sequence => {
                if bytes.len() + frame.bytes.len() > RECORD_LEN_MAX {
                    return Err(location.malformed(format!("record {sequence} is larger than {RECORD_LEN_MAX} bytes")));
                }
                if sequence > self.from {
                    bytes.extend_from_slice(frame.bytes);
                }
            }
            // The record started in a recycled file, so the checkpoint covers it.
            _ if sequence <= self.from => self.partial = Some((sequence, BytesMut::new())),
            _ => {
                return Err(
                    location.malformed(format!("record {sequence} continues here, but its first frame is missing"))
                );
            }
        }
        if frame.kind.ends() { self.finish(sequence, location) } else { Ok(()) }
    }

    fn finish(&mut self, sequence: WalSequence, location: BlockLocation<'_>) -> Result<(), StorageError> {
        let bytes = self.partial.take().map(|(_, bytes)| without_spare_capacity(bytes)).unwrap_or_default();
        self.last = Some(sequence);
        if sequence <= self.from {
            return Ok(());
        }
        let record =
            WalRecord::decode(bytes).map_err(|error| location.malformed(format!("record {sequence}: {error}")))?;
        (self.sink)(sequence, record);
        Ok(())
    }
}

/// A record of several frames has doubled its buffer, and budgets count only its length.
fn without_spare_capacity(bytes: BytesMut) -> Bytes {
    if bytes.capacity() > bytes.len() { Bytes::copy_from_slice(&bytes) } else { bytes.freeze() }
}
