//! Text as Java reads it: properties files (`java.util.Properties.load`), and quoted strings in `sasl.jaas.config`
//! (`java.io.StreamTokenizer`).

use std::iter::Peekable;
use std::str::Chars;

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

/// The byte order of UTF-16, which PowerShell's `>` and Notepad's "Unicode" write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Utf16 {
    /// Windows' order.
    Little,
    /// Java's order.
    Big,
}

impl Utf16 {
    /// The number of bytes that [`Utf16::detect`] looks at.
    pub const HEAD_BYTES: usize = 8;

    /// Recognises a byte-order mark, or else four ASCII characters. Also returns the size of the mark.
    pub fn detect(bytes: &[u8]) -> Option<(Self, usize)> {
        let head = bytes.get(..Self::HEAD_BYTES).unwrap_or(bytes);
        let is_ascii = |unit: &u16| matches!(unit, 0x09 | 0x0a | 0x0d | 0x20..0x7f);
        [Self::Little, Self::Big].into_iter().find_map(|order| match order.units(head).as_slice() {
            [0xfeff, ..] => Some((order, 2)),
            units @ [_, _, _, _] if units.iter().all(is_ascii) => Some((order, 0)),
            _ => None,
        })
    }

    /// Ignores an odd last byte.
    pub fn units(self, bytes: &[u8]) -> Vec<u16> {
        let unit = if self == Self::Little { u16::from_le_bytes } else { u16::from_be_bytes };
        bytes.as_chunks().0.iter().copied().map(unit).collect()
    }
}

/// Decodes a file's bytes: UTF-16, UTF-8, or else ISO 8859-1, which is what Java reads. A byte-order mark is dropped.
pub fn decode(bytes: &[u8]) -> String {
    if let Some((order, mark_bytes)) = Utf16::detect(bytes) {
        return String::from_utf16_lossy(&order.units(bytes.get(mark_bytes..).unwrap_or_default()));
    }
    let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
    std::str::from_utf8(bytes).map_or_else(|_| bytes.iter().map(|&byte| char::from(byte)).collect(), str::to_owned)
}

/// All properties in the order of the file, repeated keys included.
pub fn parse(text: &str) -> Result<Vec<Property>, BadEscape> {
    let mut properties = Vec::new();
    let mut lines = text.split('\n').map(|line| line.strip_suffix('\r').unwrap_or(line)).enumerate();
    while let Some((number, first)) = lines.next() {
        let first = trim_start(first);
        if first.is_empty() || first.starts_with(['#', '!']) {
            continue;
        }
        let mut logical = first.to_owned();
        while continues(&logical) {
            logical.pop();
            match lines.next() {
                Some((_, next)) => logical.push_str(trim_start(next)),
                None => break,
            }
        }
        let line = number + 1;
        let (key, value) = split(&logical);
        let unescape = |text| unescape(text).ok_or(BadEscape { line });
        properties.push(Property { key: unescape(key)?, value: unescape(value)?, line });
    }
    Ok(properties)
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
    use super::quoted;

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
