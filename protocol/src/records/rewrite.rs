//! Copies some of a batch's records into a new body of the same codec, in steps and without holding a whole record.

use std::io::Write as _;

use super::compression::{Compressor, Decompressor, Terms};
use super::header::RecordError;
use super::scan::{Prefix, ScanError, read_piece, scan_prefix};
use super::view::BatchView;
use crate::wire::{put_varint, put_varlong, varint_len, varlong_len};

/// The decompressed bytes of one step. Gzip takes up to 6 ms for them.
const STEP_BYTES: usize = 32 << 10;

pub(super) struct Rewriter<'a> {
    reader: Decompressor<'a>,
    compressor: Compressor,
    records_count: i32,
    /// The records whose prefix has been read.
    begun: i32,
    /// The unread bytes of the last of them.
    rest_bytes: usize,
    keeps_rest: bool,
    /// The output of the current step.
    copied: Vec<u8>,
}

impl<'a> Rewriter<'a> {
    /// The new body may have `size_max_bytes`.
    pub(super) fn new(batch: &BatchView<'a>, terms: Terms<'a>, size_max_bytes: usize) -> Result<Self, RecordError> {
        let codec = batch.header.attributes.compression()?;
        Ok(Self {
            reader: Decompressor::new(codec, batch.body(), terms)?,
            compressor: Compressor::new(codec.into(), Vec::new(), size_max_bytes)?,
            records_count: batch.header.records_count,
            begun: 0,
            rest_bytes: 0,
            keeps_rest: false,
            copied: Vec::new(),
        })
    }

    /// Returns whether more steps follow. `edit` gets each record's index, and may change its deltas or return false to
    /// drop it.
    pub(super) fn step(&mut self, edit: impl FnMut(i32, &mut Prefix) -> bool) -> Result<bool, RecordError> {
        let has_more = self.copy(edit).map_err(|error| error.at(self.begun - 1, self.reader.explain()))?;
        self.compressor.write_all(&self.copied).map_err(|error| self.compressor.explain(&error))?;
        self.copied.clear();
        Ok(has_more)
    }

    pub(super) fn finish(self) -> Result<Vec<u8>, RecordError> {
        self.compressor.finish()
    }

    fn copy(&mut self, mut edit: impl FnMut(i32, &mut Prefix) -> bool) -> Result<bool, ScanError> {
        let mut read_bytes = 0;
        while read_bytes < STEP_BYTES {
            if self.rest_bytes == 0 {
                if self.begun >= self.records_count {
                    return Ok(false);
                }
                self.begin_record(&mut edit)?;
            }

            let keep = |piece: &[u8]| {
                if self.keeps_rest {
                    self.copied.extend_from_slice(piece);
                }
            };
            let piece_bytes = read_piece(&mut self.reader, self.rest_bytes.min(STEP_BYTES), keep)?;
            self.rest_bytes -= piece_bytes;
            read_bytes += piece_bytes;
        }
        Ok(true)
    }

    fn begin_record(&mut self, edit: impl FnOnce(i32, &mut Prefix) -> bool) -> Result<(), ScanError> {
        let index = self.begun;
        self.begun += 1;
        let mut prefix = scan_prefix(&mut self.reader)?;
        self.rest_bytes = prefix.rest_bytes;
        self.keeps_rest = edit(index, &mut prefix);
        if !self.keeps_rest {
            return Ok(());
        }

        let size_bytes = 1 + varlong_len(prefix.timestamp_delta) + varint_len(prefix.offset_delta) + self.rest_bytes;
        let length = i32::try_from(size_bytes).map_err(|_| ScanError::Bad("it exceeds the format's size limit"))?;
        put_varint(&mut self.copied, length);
        self.copied.push(0);
        put_varlong(&mut self.copied, prefix.timestamp_delta);
        put_varint(&mut self.copied, prefix.offset_delta);
        Ok(())
    }
}
