//! Text as Java reads it: properties files (`java.util.Properties.load`), and the strings and comments of JAAS
//! (`java.io.StreamTokenizer`).

use std::borrow::Cow;
use std::iter::Peekable;
use std::str::Chars;

use crate::unicode::{self, TextError, has_undecodable};

/// One `key=value`, unescaped.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Property {
    /// The key.
    pub key: String,
    /// The value; Java keeps space at its end, parsing trims it.
    pub value: String,
    /// The line on which it begins, counted from 1.
    pub line: usize,
}

/// A broken `\u` escape, the only possible syntax error in a properties file.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("\\u must be followed by four hexadecimal digits")]
pub struct BadEscape {
    /// The line on which the property begins, counted from 1.
    pub line: usize,
}

/// The text of a properties file, whose comments may hold any bytes.
pub fn decode_properties(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    unicode::decode_commented(bytes, |text| {
        let mut undecodable = logical_lines(text).filter(|(_, logical)| has_undecodable(logical));
        undecodable.next().map(|(line, _)| line)
    })
}

/// All properties in the order of the file, repeated keys included.
pub fn parse(text: &str) -> Result<Vec<Property>, BadEscape> {
    let mut properties = Vec::new();
    for (line, logical) in logical_lines(text) {
        let (key, value) = split(&logical);
        let unescape = |text| unescape(text).ok_or(BadEscape { line });
        properties.push(Property { key: unescape(key)?, value: unescape(value)?, line });
    }
    Ok(properties)
}

/// Each property's text with its continuations, and the number of its first line.
fn logical_lines(text: &str) -> impl Iterator<Item = (usize, String)> {
    let mut lines = unicode::lines(text).map(|(number, line)| (number, trim_start(line)));
    std::iter::from_fn(move || {
        // After a lone backslash, Java still takes the next line for the first, which may be a comment.
        let (number, first) = lines.find(|(_, line)| !matches!(*line, "" | "\\") && !line.starts_with(['#', '!']))?;
        let mut logical = first.to_owned();
        while continues(&logical) {
            logical.pop();
            logical.push_str(lines.next().map_or("", |(_, next)| next));
        }
        Some((number, logical))
    })
}

fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\u{c}')
}

fn trim_start(line: &str) -> &str {
    line.trim_start_matches(is_space)
}

/// A line that ends with an odd number of backslashes continues in the next one.
fn continues(line: &str) -> bool {
    line.chars().rev().take_while(|&c| c == '\\').count() % 2 == 1
}

/// The key ends at the first unescaped `=`, `:` or space; around one `=` or `:` there may be space.
fn split(line: &str) -> (&str, &str) {
    let mut escaped = false;
    let end = line.char_indices().find(|&(_, c)| {
        let ends = !escaped && (matches!(c, '=' | ':') || is_space(c));
        escaped = c == '\\' && !escaped;
        ends
    });
    let Some((end, _)) = end else {
        return (line, "");
    };
    let (key, rest) = line.split_at(end);
    let rest = trim_start(rest);
    (key, trim_start(rest.strip_prefix(['=', ':']).unwrap_or(rest)))
}

fn unescape(text: &str) -> Option<String> {
    if !text.contains('\\') {
        return Some(text.to_owned());
    }
    // UTF-16, since a character beyond the first plane is written as two \u escapes.
    let mut units: Vec<u16> = Vec::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let unit = match c {
            '\\' => match chars.next() {
                Some('u') => {
                    units.push(hex4(&mut chars)?);
                    continue;
                }
                Some('t') => '\t',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('f') => '\u{c}',
                Some(other) => other,
                None => break,
            },
            other => other,
        };
        units.extend_from_slice(unit.encode_utf16(&mut [0; 2]));
    }
    Some(String::from_utf16_lossy(&units))
}

fn hex4(chars: &mut std::str::Chars<'_>) -> Option<u16> {
    let mut unit = 0;
    for _ in 0..4 {
        unit = unit * 16 + u16::try_from(chars.next()?.to_digit(16)?).ok()?;
    }
    Some(unit)
}

/// The text of a file with Java's comments, which may hold any bytes: JAAS, Protobuf or an Avro schema.
pub fn decode_source(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    unicode::decode_commented(bytes, |text| {
        let mut offset = 0;
        for piece in pieces(text) {
            if !is_comment(piece) && has_undecodable(piece) {
                return Some(unicode::line_at(text, offset));
            }
            offset += piece.len();
        }
        None
    })
}

/// Splits a text into comments, quoted strings and single characters.
pub fn pieces(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let end = match text.as_bytes() {
            [] => return None,
            [b'/', b'/', ..] => text.find(['\n', '\r']),
            [b'/', b'*', ..] => text.find("*/").map(|at| at + 2),
            [quote @ (b'"' | b'\''), inner @ ..] => closing_quote(inner, *quote).map(|at| at + 2),
            _ => text.chars().next().map(char::len_utf8),
        };
        let (piece, rest) = text.split_at(end.unwrap_or(text.len()));
        text = rest;
        Some(piece)
    })
}

/// Whether one of the [`pieces`] is a comment.
pub fn is_comment(piece: &str) -> bool {
    piece.starts_with("//") || piece.starts_with("/*")
}

fn closing_quote(text: &[u8], quote: u8) -> Option<usize> {
    let mut is_escaped = false;
    text.iter().position(|byte| {
        let closes = *byte == quote && !is_escaped;
        is_escaped = *byte == b'\\' && !is_escaped;
        closes
    })
}

/// The text up to the closing quote. As in Java, a line end also closes it. `None` if the text ends first.
pub fn quoted(characters: &mut Peekable<Chars<'_>>, quote: char) -> Option<String> {
    let mut text = String::new();
    loop {
        let next = match characters.next()? {
            end if end == quote => return Some(text),
            '\n' | '\r' => return None,
            '\\' => escaped(characters)?,
            other => other,
        };
        text.push(next);
    }
}

fn escaped(characters: &mut Peekable<Chars<'_>>) -> Option<char> {
    Some(match characters.next()? {
        first @ '0'..='7' => octal(characters, first),
        'a' => '\u{7}',
        'b' => '\u{8}',
        't' => '\t',
        'n' => '\n',
        'v' => '\u{b}',
        'f' => '\u{c}',
        'r' => '\r',
        other => other,
    })
}

/// Up to three octal digits that fit a byte: `\377` is one byte, and `\477` is `\47` and `7`.
fn octal(characters: &mut Peekable<Chars<'_>>, first: char) -> char {
    let digits = if first <= '3' { 3 } else { 2 };
    let mut number = first.to_digit(8).unwrap_or_default();
    for _ in 1..digits {
        let Some(digit) = characters.next_if(|next| next.is_digit(8)).and_then(|next| next.to_digit(8)) else { break };
        number = number * 8 + digit;
    }
    char::from_u32(number).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::{TextError, decode_source, quoted};

    #[test]
    fn only_a_sources_comments_may_hold_any_bytes() {
        assert!(decode_source(b"// \xfc's\n/* \xfc\n*/ a = \"\xc3\xbc\"; // \xfc").is_ok());
        assert_eq!(decode_source(b"// \xfc\ra = \"http://\xfc\";"), Err(TextError::NotUtf8(2)));
        assert_eq!(decode_source(b"/* \xfc */\r\n\r\nm\xfcller"), Err(TextError::NotUtf8(3)));
    }

    #[test]
    fn quoted_text_is_read_as_java_reads_it() {
        for (text, expected) in [
            (r#"a b" c"#, Some("a b")),
            (r#"it's \"me\"""#, Some("it's \"me\"")),
            (r#"\a\b\t\n\v\f\r\\\q""#, Some("\u{7}\u{8}\t\n\u{b}\u{c}\r\\q")),
            (r#"\374\0\101b\1019""#, Some("\u{fc}\0AbA9")),
            (r#"\477\8""#, Some("'78")),
            // Only properties files have these.
            (r#"\u00fc""#, Some("u00fc")),
            ("no end", None),
            ("no end\n\"", None),
            ("no end\\", None),
        ] {
            assert_eq!(quoted(&mut text.chars().peekable(), '"').as_deref(), expected, "{text}");
        }
    }
}
