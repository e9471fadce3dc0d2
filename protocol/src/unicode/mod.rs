//! The one place where a file's bytes become text. Text is UTF-8, or UTF-16 after a byte-order mark.
//!
//! **Invariant:** no encoding is guessed. One byte in a comment would otherwise change the names in all other lines.

mod stream;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::io;

use encoding_rs::UTF_8;

pub use self::stream::{TextReader, byte_reader};

/// A reason why a file is no text. Lines are counted from 1.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum TextError {
    /// The line has a byte that cannot be decoded, or a zero byte.
    #[error("line {0} is not UTF-8 text: save the file as UTF-8")]
    NotUtf8(usize),
    /// Files were joined. The invisible mark would become a part of the line's key.
    #[error("line {0} begins with a byte-order mark: save the file and its parts as UTF-8 without one")]
    InnerMark(usize),
}

impl From<TextError> for io::Error {
    fn from(error: TextError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Decodes a format without comments.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    decode_commented(bytes, |_| Some(1))
}

/// Decodes a format whose comments may hold any bytes.
///
/// `find` is called only if there are such bytes. It returns the line on which the first key or value
/// [with one](has_undecodable) begins.
pub fn decode_commented(bytes: &[u8], find: impl FnOnce(&str) -> Option<usize>) -> Result<Cow<'_, str>, TextError> {
    let (text, _, has_errors) = UTF_8.decode(bytes);
    if (has_errors || text.contains('\0'))
        && let Some(first) = find(&text)
    {
        let exact = lines(&text).find(|(number, line)| *number >= first && has_undecodable(line));
        return Err(TextError::NotUtf8(exact.map_or(first, |(number, _)| number)));
    }
    if text.contains('\u{feff}')
        && let Some((number, _)) = lines(&text).find(|(_, line)| line.starts_with('\u{feff}'))
    {
        return Err(TextError::InnerMark(number));
    }
    Ok(text)
}

/// Decodes a format whose parser refuses U+FFFD wherever it matters, such as PEM or hexadecimal keys.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode(bytes).0
}

/// Whether a part of a decoded file stands for bytes that were no text. UTF-16 without its mark has zero bytes.
pub fn has_undecodable(text: &str) -> bool {
    text.contains([char::REPLACEMENT_CHARACTER, '\0'])
}

/// The lines with their numbers. A line ends with LF, CR LF or CR, as in Java and in YAML.
pub fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    (1..).zip(text.lines().flat_map(|line| line.split('\r')))
}

/// The number of the line that holds the byte at `offset`.
pub fn line_at(text: &str, offset: usize) -> usize {
    let before = text.get(..offset).unwrap_or(text);
    1 + before.matches(['\n', '\r']).count() - before.matches("\r\n").count()
}
