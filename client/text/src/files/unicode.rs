//! Turns input as editors and shells save it into UTF-8 without a byte-order mark.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Cursor, Read};

use thalweg_protocol::java_text::Utf16;

const BUFFER_SIZE_BYTES: usize = 64 << 10;
const UTF_8_MARK: &[u8] = b"\xef\xbb\xbf";

/// The first bytes of files that are no text, and the remedy.
const REFUSED: [(&[u8], &str); 5] = [
    (b"PK\x03\x04", "it is a spreadsheet (.xlsx, .ods) or a ZIP archive; save it as CSV and use --csv"),
    (b"\xd0\xcf\x11\xe0", "it is a spreadsheet (.xls); save it as CSV and use --csv"),
    (b"\x1f\x8b\x08", "it is compressed with gzip; pipe it through zcat"),
    (b"\xff\xfe\0\0", "it is UTF-32; save it as UTF-8"),
    (b"\0\0\xfe\xff", "it is UTF-32; save it as UTF-8"),
];

pub fn buffered<'a>(input: impl Read + 'a) -> Box<dyn BufRead + 'a> {
    Box::new(BufReader::with_capacity(BUFFER_SIZE_BYTES, input))
}

#[derive(Clone, Copy)]
pub enum Content {
    Text,
    /// Lines on stdin, which scripts fill with binary values too. The function warns of a file that is no text.
    AnyBytes(fn(&str)),
}

/// Fails with [`io::ErrorKind::InvalidData`], here or in a later read, if text is expected and the input is none.
pub fn decode<'a>(mut input: impl Read + 'a, content: Content) -> io::Result<Box<dyn BufRead + 'a>> {
    let mut head = read_head(&mut input)?;
    if head.is_empty() {
        // A terminal would wait for a second Ctrl-D.
        return Ok(Box::new(io::empty()));
    }
    match (REFUSED.iter().find(|(start, _)| head.starts_with(start)), content) {
        (Some((_, reason)), Content::Text) => return Err(io::Error::new(io::ErrorKind::InvalidData, *reason)),
        (Some((_, reason)), Content::AnyBytes(warn)) => warn(reason),
        (None, _) => {}
    }
    let utf16 = Utf16::detect(&head).filter(|(order, mark_bytes)| {
        matches!(content, Content::Text) || *mark_bytes > 0 && is_line_of_text(&order.units(&head))
    });
    let Some((order, mark_bytes)) = utf16 else {
        head.drain(..if head.starts_with(UTF_8_MARK) { UTF_8_MARK.len() } else { 0 });
        return Ok(buffered(Cursor::new(head).chain(input)));
    };
    head.drain(..mark_bytes);
    let input = buffered(Cursor::new(head).chain(input));
    Ok(buffered(Utf16Reader { input, order, undecoded: Vec::new(), decoded: VecDeque::new() }))
}

/// Whether the units are a whole line or begin with ASCII, and have no control characters.
fn is_line_of_text(units: &[u16]) -> bool {
    let is_control = |unit: &u16| *unit < 0x20 && !matches!(unit, 0x09 | 0x0a | 0x0d);
    let begins_with_ascii = units.get(1..4).is_some_and(|first| first.iter().all(|unit| *unit < 0x7f));
    (units.contains(&0x0a) || begins_with_ascii) && !units.iter().any(is_control)
}

/// Reads enough to tell the encoding, but never waits after a whole line.
fn read_head(input: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    while head.len() < Utf16::HEAD_BYTES && (!head.contains(&b'\n') || head.contains(&0)) {
        let mut chunk = [0; 4096];
        let size = input.read(&mut chunk)?;
        if size == 0 {
            break;
        }
        head.extend(chunk.iter().take(size));
    }
    Ok(head)
}

struct Utf16Reader<R> {
    input: R,
    order: Utf16,
    /// The start of a character whose end is in the next read.
    undecoded: Vec<u8>,
    decoded: VecDeque<u8>,
}

impl<R: BufRead> Read for Utf16Reader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let invalid = || io::Error::new(io::ErrorKind::InvalidData, "it begins as UTF-16 but has a broken character");
        while self.decoded.is_empty() {
            let chunk = self.input.fill_buf()?;
            let size = chunk.len();
            if size == 0 {
                return if self.undecoded.is_empty() { Ok(0) } else { Err(invalid()) };
            }
            self.undecoded.extend_from_slice(chunk);
            self.input.consume(size);
            let mut units = self.order.units(&self.undecoded);
            units.pop_if(|last| (0xd800..0xdc00).contains(last));
            self.undecoded.drain(..2 * units.len());
            self.decoded = String::from_utf16(&units).map_err(|_| invalid())?.into_bytes().into();
        }
        self.decoded.read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A pipe that delivers one byte at a time.
    struct Drip<'a>(&'a [u8]);

    impl Read for Drip<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            (&mut self.0).take(1).read(buffer)
        }
    }

    fn text_of(bytes: &[u8]) -> Result<String, String> {
        decode(Drip(bytes), Content::Text).and_then(io::read_to_string).map_err(|error| error.to_string())
    }

    #[test]
    fn every_encoding_gives_the_same_text_however_it_is_split() {
        let text = "ab,c\n\u{e4}\u{1f600}\n";
        for marked in [text.to_owned(), format!("\u{feff}{text}")] {
            let little: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [marked.as_bytes(), &little, &big] {
                assert_eq!(text_of(bytes).as_deref(), Ok(text), "{bytes:?}");
            }
        }
    }

    #[test]
    fn input_that_is_no_text_is_named() {
        for (bytes, cause) in
            [(&b"\xff\xfea\0b"[..], "broken"), (b"\xff\xfe\x3d\xd8a\0", "broken"), (b"PK\x03\x04abcd", "spreadsheet")]
        {
            assert!(text_of(bytes).is_err_and(|error| error.contains(cause)), "{bytes:?}");
        }
    }
}
