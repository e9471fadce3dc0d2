//! Decodes input of any size as it arrives.

use std::io::{self, BufRead, Cursor, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

use super::TextError;

const BUFFER_SIZE_BYTES: usize = 64 << 10;
const MARK_SIZE_MAX_BYTES: u64 = 3;

/// For lines that may hold any bytes. It drops a byte-order mark, and converts only the UTF-16 that a mark announces.
pub fn byte_reader<'a>(mut input: impl BufRead + 'a) -> io::Result<Box<dyn BufRead + 'a>> {
    // A pipe's short first line must not wait for the second.
    let mut head = Vec::new();
    input.by_ref().take(MARK_SIZE_MAX_BYTES).read_until(b'\n', &mut head)?;

    let (encoding, mark_bytes) = Encoding::for_bom(&head).unwrap_or((UTF_8, 0));
    if encoding != UTF_8 {
        return Ok(Box::new(TextReader::new(Cursor::new(head).chain(input))));
    }
    head.drain(..mark_bytes);
    Ok(Box::new(Cursor::new(head).chain(input)))
}

/// Gives valid UTF-8 up to the first undecodable byte, and then fails with a [`TextError`].
pub struct TextReader<R> {
    input: R,
    decoder: Decoder,
    decoded: String,
    /// The part of `decoded` that was read.
    consumed_bytes: usize,
    /// The line in which `decoded` ends.
    line: usize,
    rest: Rest,
}

/// The input after the decoded text.
#[derive(Clone, Copy)]
enum Rest {
    Unread,
    Nothing,
    Undecodable,
}

impl<R: BufRead> TextReader<R> {
    /// Reads nothing yet.
    pub fn new(input: R) -> Self {
        let decoded = String::with_capacity(BUFFER_SIZE_BYTES);
        Self { input, decoder: UTF_8.new_decoder(), decoded, consumed_bytes: 0, line: 1, rest: Rest::Unread }
    }

    fn decode_more(&mut self) -> io::Result<()> {
        let bytes = self.input.fill_buf()?;
        let is_last = bytes.is_empty();
        self.decoded.clear();
        self.consumed_bytes = 0;
        let (result, read) = self.decoder.decode_to_string_without_replacement(bytes, &mut self.decoded, is_last);
        self.input.consume(read);

        self.line += self.decoded.matches('\n').count();
        self.rest = match result {
            DecoderResult::Malformed(..) => Rest::Undecodable,
            DecoderResult::InputEmpty if is_last => Rest::Nothing,
            DecoderResult::InputEmpty | DecoderResult::OutputFull => Rest::Unread,
        };
        Ok(())
    }
}

impl<R: BufRead> BufRead for TextReader<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.consumed_bytes == self.decoded.len() {
            match self.rest {
                Rest::Unread => self.decode_more()?,
                Rest::Nothing => break,
                Rest::Undecodable => return Err(TextError::NotUtf8(self.line).into()),
            }
        }
        Ok(self.decoded.as_bytes().split_at(self.consumed_bytes).1)
    }

    fn consume(&mut self, size_bytes: usize) {
        self.consumed_bytes += size_bytes;
    }
}

impl<R: BufRead> Read for TextReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let size_bytes = self.fill_buf()?.read(buffer)?;
        self.consume(size_bytes);
        Ok(size_bytes)
    }
}
