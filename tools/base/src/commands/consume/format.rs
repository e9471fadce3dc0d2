//! Templates for records, with kcat's letters.

use super::decode::Part;
use super::show::{Appearance, Message};

/// kcat's text for a null key or value.
const NULL: &[u8] = b"NULL";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Format {
    pieces: Vec<Piece>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Piece {
    Literal(Vec<u8>),
    Value,
    ValueSize,
    Key,
    KeySize,
    Topic,
    Partition,
    Offset,
    Timestamp,
    Headers,
}

pub(super) fn parse(template: &str) -> Result<Format, String> {
    let mut pieces = Vec::new();
    let mut letters = template.chars();
    while let Some(letter) = letters.next() {
        let piece = match letter {
            '%' => directive(letters.next())?,
            '\\' => Piece::Literal(escape(&mut letters)?),
            other => Piece::Literal(other.to_string().into_bytes()),
        };
        pieces.push(piece);
    }
    Ok(Format { pieces })
}

fn directive(letter: Option<char>) -> Result<Piece, String> {
    Ok(match letter {
        Some('s') => Piece::Value,
        Some('S') => Piece::ValueSize,
        Some('k') => Piece::Key,
        Some('K') => Piece::KeySize,
        Some('t') => Piece::Topic,
        Some('p') => Piece::Partition,
        Some('o') => Piece::Offset,
        Some('T') => Piece::Timestamp,
        Some('h') => Piece::Headers,
        Some('%') => Piece::Literal(b"%".to_vec()),
        Some(other) => return Err(format!("%{other} means nothing; there are %s %S %k %K %t %p %o %T %h and %%")),
        None => return Err("the template ends in the middle of a %; a percent sign is %%".to_owned()),
    })
}

fn escape(letters: &mut std::str::Chars<'_>) -> Result<Vec<u8>, String> {
    Ok(match letters.next() {
        Some('n') => b"\n".to_vec(),
        Some('r') => b"\r".to_vec(),
        Some('t') => b"\t".to_vec(),
        Some('0') => b"\0".to_vec(),
        Some('\\') => b"\\".to_vec(),
        Some('x') => {
            let digits: String = letters.take(2).collect();
            let byte =
                Some(&digits).filter(|digits| digits.len() == 2).and_then(|digits| u8::from_str_radix(digits, 16).ok());
            vec![byte.ok_or("\\x wants two hexadecimal digits")?]
        }
        Some(other) => return Err(format!("\\{other} means nothing; there are \\n \\r \\t \\0 \\xNN and \\\\")),
        None => return Err("the template ends in a backslash; write \\\\ for one".to_owned()),
    })
}

impl Format {
    pub(super) fn has_keys(&self) -> bool {
        self.pieces.contains(&Piece::Key)
    }

    pub(super) fn has_values(&self) -> bool {
        self.pieces.contains(&Piece::Value)
    }

    pub(super) fn render(&self, message: &Message<'_>, appearance: Appearance, out: &mut Vec<u8>) {
        for piece in &self.pieces {
            match piece {
                Piece::Literal(bytes) => out.extend_from_slice(bytes),
                Piece::Value => value(message, appearance, out),
                Piece::Key => key(message, appearance, out),
                Piece::ValueSize => number(size(message.record.value.as_deref()), out),
                Piece::KeySize => number(size(message.record.key.as_deref()), out),
                Piece::Topic => out.extend_from_slice(message.topic.as_bytes()),
                Piece::Partition => number(message.partition.into(), out),
                Piece::Offset => number(message.record.offset.0, out),
                Piece::Timestamp => number(message.record.timestamp.0, out),
                Piece::Headers => headers(message, appearance, out),
            }
        }
    }
}

/// -1 for none, as kcat has it.
fn size(bytes: Option<&[u8]>) -> i64 {
    bytes.map_or(-1, |bytes| i64::try_from(bytes.len()).unwrap_or(i64::MAX))
}

fn number(number: i64, out: &mut Vec<u8>) {
    out.extend_from_slice(number.to_string().as_bytes());
}

pub(super) fn key(message: &Message<'_>, appearance: Appearance, out: &mut Vec<u8>) {
    part(message.record.key.as_deref(), message.decoded.as_ref().map(|it| &it.key), appearance, out);
}

pub(super) fn value(message: &Message<'_>, appearance: Appearance, out: &mut Vec<u8>) {
    part(message.record.value.as_deref(), message.decoded.as_ref().map(|it| &it.value), appearance, out);
}

fn part(raw: Option<&[u8]>, decoded: Option<&Part>, appearance: Appearance, out: &mut Vec<u8>) {
    match decoded.and_then(|decoded| decoded.json.as_ref()) {
        Some(json) => appearance.put_json(&json.to_string(), out),
        None => bytes(raw, appearance, out),
    }
}

fn bytes(bytes: Option<&[u8]>, appearance: Appearance, out: &mut Vec<u8>) {
    match bytes {
        Some(bytes) => appearance.put(&appearance.encoding.encode(bytes), out),
        None => out.extend_from_slice(NULL),
    }
}

fn headers(message: &Message<'_>, appearance: Appearance, out: &mut Vec<u8>) {
    for (number, (key, value)) in message.record.headers.iter().enumerate() {
        if number > 0 {
            out.push(b',');
        }
        appearance.put(key, out);
        out.push(b'=');
        bytes(value.as_deref(), appearance, out);
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::{Format, Piece, parse};

    #[test]
    fn templates_are_read() {
        let literal = |text: &[u8]| Piece::Literal(text.to_vec());
        let expected = vec![Piece::Key, literal(b":"), Piece::Value, literal(b"%"), literal(b"\n"), literal(b"\xff")];
        assert_eq!(parse("%k:%s%%\\n\\xff"), Ok(Format { pieces: expected }));
    }

    #[test]
    fn wrong_templates_say_what_there_is() {
        for (template, why) in [
            ("%q", "%q means nothing"),
            ("100%", "ends in the middle"),
            ("\\q", "\\q means nothing"),
            ("\\x1", "two hexadecimal"),
            ("\\xé1", "two hexadecimal"),
            ("\\", "backslash"),
        ] {
            let error = parse(template).unwrap_err();
            assert!(error.contains(why), "{template}: {error}");
        }
    }
}
