//! Streaming zstd decompression. The context is reused, because creating one takes longer than decompressing a small
//! batch.

use std::cell::RefCell;
use std::io::{self, Read};

use zstd::zstd_safe::{DCtx, InBuffer, OutBuffer, ResetDirective, get_error_name};

/// A context with a larger window is not reused. A batch can claim a window of 128 MiB.
const KEPT_SIZE_MAX_BYTES: usize = 4 << 20;

thread_local! {
    static KEPT: RefCell<Option<DCtx<'static>>> = const { RefCell::new(None) };
}

/// Reads all frames of the input.
pub(super) struct ZstdReader<'a> {
    /// `None` after it was returned for reuse.
    context: Option<DCtx<'static>>,
    compressed: &'a [u8],
    in_frame: bool,
}

impl<'a> ZstdReader<'a> {
    pub(super) fn new(compressed: &'a [u8]) -> io::Result<Self> {
        let kept = KEPT.with_borrow_mut(Option::take);
        let context = match kept {
            Some(context) => context,
            None => DCtx::try_create().ok_or_else(|| io::Error::from(io::ErrorKind::OutOfMemory))?,
        };
        Ok(Self { context: Some(context), compressed, in_frame: false })
    }
}

impl Read for ZstdReader<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let Some(context) = self.context.as_mut().filter(|_| !out.is_empty()) else { return Ok(0) };
        loop {
            if self.compressed.is_empty() && !self.in_frame {
                return Ok(0);
            }
            let mut input = InBuffer::around(self.compressed);
            let mut output = OutBuffer::around(&mut *out);
            let wanted = context
                .decompress_stream(&mut output, &mut input)
                .map_err(|code| io::Error::new(io::ErrorKind::InvalidData, get_error_name(code)))?;
            let (read, written) = (input.pos(), output.pos());
            self.compressed = self.compressed.get(read..).unwrap_or_default();
            self.in_frame = wanted != 0;
            if written > 0 {
                return Ok(written);
            }
            if self.in_frame && self.compressed.is_empty() {
                return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "incomplete frame"));
            }
        }
    }
}

impl Drop for ZstdReader<'_> {
    fn drop(&mut self) {
        if let Some(mut context) = self.context.take()
            && context.sizeof() <= KEPT_SIZE_MAX_BYTES
            && context.reset(ResetDirective::SessionOnly).is_ok()
        {
            // This fails while the thread exits.
            let _ = KEPT.try_with(|kept| *kept.borrow_mut() = Some(context));
        }
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;

    fn read(compressed: &[u8]) -> io::Result<Vec<u8>> {
        let mut out = Vec::new();
        ZstdReader::new(compressed)?.read_to_end(&mut out).map(|_| out)
    }

    #[test]
    fn a_context_is_as_new_after_a_batch_that_was_cut_or_damaged() {
        let bytes: Vec<u8> = (0..100_000_u32).flat_map(|n| (n / 7).to_le_bytes()).collect();
        let compressed = zstd::encode_all(&bytes[..], 3).unwrap();
        for cut in [1, 5, 20, compressed.len() / 2, compressed.len() - 1] {
            read(&compressed[..cut]).unwrap_err();
            assert_eq!(read(&compressed).unwrap(), bytes);
            let mut damaged = compressed.clone();
            damaged.iter_mut().skip(cut).take(8).for_each(|byte| *byte ^= 0x5a);
            let _ = read(&damaged);
            assert_eq!(read(&compressed).unwrap(), bytes);
            // Abandon a stream halfway.
            ZstdReader::new(&compressed).unwrap().read_exact(&mut [0; 10]).unwrap();
            assert_eq!(read(&compressed).unwrap(), bytes);
        }
        assert_eq!(read(&[]).unwrap(), [0; 0]);
    }

    #[test]
    fn frames_follow_each_other_and_a_large_window_is_not_kept() {
        let frames = [zstd::encode_all(&b"one"[..], 1).unwrap(), zstd::encode_all(&b" two"[..], 3).unwrap()].concat();
        assert_eq!(read(&frames).unwrap(), b"one two");
        assert!(KEPT.with_borrow(Option::is_some));
        let mut encoder = zstd::Encoder::new(Vec::new(), 1).unwrap();
        encoder.window_log(26).unwrap();
        io::Write::write_all(&mut encoder, &vec![7; 64 << 20]).unwrap();
        let large = encoder.finish().unwrap();
        assert_eq!(read(&large).unwrap().len(), 64 << 20);
        assert!(KEPT.with_borrow(Option::is_none), "64 MiB would stay");
    }
}
