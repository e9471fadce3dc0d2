#![expect(clippy::unwrap_used, reason = "tests")]

use std::io::{BufReader, Read};

use super::*;

const TEXT: &str = "ab,c\n\u{e4}\u{1f600}\u{fffd}\n";

fn utf16(text: &str, bytes_of: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes_of).collect()
}

/// A pipe that delivers one byte at a time.
fn drip(bytes: &[u8]) -> BufReader<&[u8]> {
    BufReader::with_capacity(1, bytes)
}

#[test]
fn every_encoding_gives_the_same_text_however_it_is_split() {
    let marked = format!("\u{feff}{TEXT}");
    for bytes in [TEXT.into(), utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes), marked.into()] {
        assert_eq!(decode(&bytes).as_deref(), Ok(TEXT));
        assert_eq!(io::read_to_string(TextReader::new(drip(&bytes))).unwrap(), TEXT);
        assert_eq!(io::read_to_string(byte_reader(drip(&bytes)).unwrap()).unwrap(), TEXT);
    }
}

#[test]
fn no_encoding_is_guessed() {
    assert_eq!(decode(b"a\r\nb\rM\xfcller\n"), Err(TextError::NotUtf8(3)));
    assert_eq!(decode(&utf16("a\nb\n", u16::to_le_bytes)), Err(TextError::NotUtf8(1)));
    assert_eq!(decode(b"\xff\xfea\0\n\0b"), Err(TextError::NotUtf8(2)));
}

#[test]
fn joined_files_are_refused_at_their_mark() {
    assert_eq!(decode("\u{feff}[a]\n\u{feff}[b]\n".as_bytes()), Err(TextError::InnerMark(2)));
    assert_eq!(decode("a=\u{feff}".as_bytes()).as_deref(), Ok("a=\u{feff}"));
}

#[test]
fn a_stream_fails_after_the_text_before_an_undecodable_byte() {
    for bytes in [&b"a\nb\xfc\n"[..], b"\xff\xfea\0\n\0b\0c", b"\xff\xfea\0\n\0b\0\x3d\xd8a\0"] {
        let mut before = Vec::new();
        let error = TextReader::new(bytes).read_to_end(&mut before).unwrap_err();
        assert_eq!(before, b"a\nb");
        assert_eq!(error.to_string(), TextError::NotUtf8(2).to_string());
    }
}

#[test]
fn lines_without_a_mark_keep_their_bytes() {
    for bytes in [&b""[..], b"\n", b"a\0b\0c\0d\0\n", b"\xffM\xfcller"] {
        let mut read = Vec::new();
        byte_reader(drip(bytes)).unwrap().read_to_end(&mut read).unwrap();
        assert_eq!(read, bytes);
    }
}
