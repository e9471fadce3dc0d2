//! Opens a file of records as UTF-8, and names the kinds of file that are no text.

use std::io::{self, BufRead, BufReader, Read};

use thalweg_protocol::unicode::byte_reader;

const BUFFER_SIZE_BYTES: usize = 64 << 10;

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
pub fn decode<'a>(input: impl Read + 'a, content: Content) -> io::Result<Box<dyn BufRead + 'a>> {
    let mut input = buffered(input);
    let head = input.fill_buf()?;
    if head.is_empty() {
        // A terminal would wait for a second Ctrl-D.
        return Ok(Box::new(io::empty()));
    }
    match (why_no_text(head), content) {
        (None, _) => byte_reader(input),
        (Some(reason), Content::Text) => Err(io::Error::new(io::ErrorKind::InvalidData, reason)),
        (Some(reason), Content::AnyBytes(warn)) => {
            warn(reason);
            Ok(input)
        }
    }
}

/// The cause and the remedy, by a file's first bytes.
fn why_no_text(head: &[u8]) -> Option<&'static str> {
    Some(match head {
        [b'P', b'K', 3, 4, ..] => "it is a spreadsheet (.xlsx, .ods) or a ZIP archive; save it as CSV and use --csv",
        [0xd0, 0xcf, 0x11, 0xe0, ..] => "it is a spreadsheet (.xls); save it as CSV and use --csv",
        [0x1f, 0x8b, 0x08, ..] => "it is compressed with gzip; pipe it through zcat",
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => "it is UTF-32; save it as UTF-8",
        [1..0x80, 0, 1..0x80, 0, ..] | [0, 1..0x80, 0, 1..0x80, ..] => {
            "it looks like UTF-16 without a byte-order mark; save it as UTF-8"
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn input_that_is_no_text_is_named() {
        for (bytes, cause) in [
            (&b"\xff\xfea\0b"[..], "line 1 is not UTF-8"),
            (b"a\0b\0\n\0", "without a byte-order mark"),
            (b"PK\x03\x04abcd", "spreadsheet"),
        ] {
            let text = decode(bytes, Content::Text).and_then(io::read_to_string);
            assert!(text.is_err_and(|error| error.to_string().contains(cause)), "{bytes:?}");
        }
    }
}
