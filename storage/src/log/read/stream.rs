//! Verifies a segment's bytes while a copy or a segment transfer reads them, without I/O of its own.

use std::collections::BTreeMap;

use bytes::{Buf as _, Bytes, BytesMut};

use super::piece::SegmentView;
use super::rules::Cursor;
use crate::error::StorageError;
use crate::log::segment::sums::header_sum;

/// The limit on pieces that wait for an earlier one.
const EARLY_PIECES_MAX: usize = 16;

/// The verification of one segment's file, from its start.
pub(in crate::log) struct StreamCheck {
    view: SegmentView,
    cursor: Cursor,
    headers: u32,
    /// The bytes from the cursor on, which hold less than a whole batch.
    pending: BytesMut,
    early: BTreeMap<u64, Bytes>,
}

impl StreamCheck {
    pub(in crate::log) fn new(view: SegmentView) -> Self {
        Self { cursor: view.start(), view, headers: 0, pending: BytesMut::new(), early: BTreeMap::new() }
    }

    /// Continues in a later view of the same files.
    pub(in crate::log) fn extend(&mut self, view: SegmentView) {
        self.view = view;
    }

    /// Whether the file's first bytes have arrived.
    pub(in crate::log) fn has_begun(&self) -> bool {
        self.cursor.position > 0 || !self.pending.is_empty()
    }

    pub(in crate::log) fn is_complete(&self) -> bool {
        self.cursor.position >= self.view.size_bytes
    }

    /// Takes a piece of the file. Pieces may repeat, and arrive slightly out of order.
    pub(in crate::log) fn feed(&mut self, position: u64, bytes: Bytes) -> Result<(), StorageError> {
        self.early.insert(position, bytes);
        while let Some(piece) = self.early.first_entry()
            && let Some(known) = (self.cursor.position + self.pending.len() as u64).checked_sub(*piece.key())
        {
            self.pending.extend_from_slice(piece.remove().get(known as usize..).unwrap_or_default());
            self.check_pending()?;
        }
        if self.early.len() > EARLY_PIECES_MAX {
            self.early.pop_last();
        }
        Ok(())
    }

    fn check_pending(&mut self) -> Result<(), StorageError> {
        while let Some(header) = self.view.header(&self.pending, self.cursor)?
            && let Some(batch) = self.pending.get(..header.size_bytes())
        {
            self.view.check_crc(batch, &header, self.cursor.position)?;
            self.pending.advance(header.size_bytes());
            self.cursor = self.cursor.after(&header);
            self.headers = self.headers.wrapping_add(header_sum(&header));
        }
        if self.cursor.position + (self.pending.len() as u64) < self.view.size_bytes {
            return Ok(());
        }
        if !std::mem::take(&mut self.pending).is_empty() {
            return Err(self.view.damaged(self.cursor.position, "the segment ends within a batch".to_owned()));
        }
        self.view.check_end(self.cursor, Some(self.headers))
    }
}
