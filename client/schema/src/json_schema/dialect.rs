//! Patterns that only Java takes. Confluent's serializers validate with Java's engine, so stored schemas have them.

use crate::Result;
use crate::error::invalid;

/// Java's `\p{…}` that are POSIX classes.
const POSIX_CLASSES: [&str; 12] =
    ["Alnum", "Alpha", "Blank", "Cntrl", "Digit", "Graph", "Lower", "Print", "Punct", "Space", "Upper", "XDigit"];

#[derive(Clone, Copy)]
pub(super) enum Dialect {
    EcmaScript,
    Java,
}

impl Dialect {
    /// The pattern as the validator must get it.
    pub(super) fn spell(self, pattern: &str) -> Result<String> {
        match self {
            Self::EcmaScript if would_be_misread(pattern) => {
                Err(invalid!("the pattern {pattern:.200} is not ECMAScript's"))
            }
            Self::EcmaScript => Ok(pattern.to_owned()),
            Self::Java => Ok(from_java(pattern)),
        }
    }
}

/// As ECMAScript these compile, with another meaning.
fn would_be_misread(pattern: &str) -> bool {
    ["[[:", "&&[", r"\<", r"\>", r"\p{Punct}"].iter().any(|part| pattern.contains(part))
}

/// In the syntax of `fancy-regex`, whose own `\d`, `\s` and `\w` go beyond ASCII.
fn from_java(pattern: &str) -> String {
    let mut spelled = String::new();
    let mut rest = pattern;
    while let Some((plain, escaped)) = rest.split_once('\\') {
        spelled += plain;
        let mut characters = escaped.chars();
        let first = characters.next();
        rest = characters.as_str();

        if let Some(class) = first.and_then(ascii_class) {
            spelled += class;
            // In `[\w-.]` the dash begins no range.
            spelled.extend(rest.starts_with('-').then_some('\\'));
        } else if let Some((name, after)) = escaped.strip_prefix("p{").and_then(|named| named.split_once('}'))
            && POSIX_CLASSES.contains(&name)
        {
            spelled += &format!("[[:{}:]]", name.to_lowercase());
            rest = after;
        } else if first == Some('Q') {
            let (quoted, after) = rest.split_once(r"\E").unwrap_or((rest, ""));
            spelled.extend(quoted.chars().map(literal));
            rest = after;
        } else if let Some(sign) = first.filter(|first| !first.is_ascii_alphanumeric()) {
            spelled += &literal(sign);
        } else {
            spelled.push('\\');
            spelled.extend(first);
        }
    }
    spelled + rest
}

fn literal(character: char) -> String {
    format!(r"\x{{{:x}}}", u32::from(character))
}

/// The engine lets one class stand within another.
const fn ascii_class(letter: char) -> Option<&'static str> {
    Some(match letter {
        'd' => "[0-9]",
        'D' => "[^0-9]",
        's' => r"[\x20\t-\r]",
        'S' => r"[^\x20\t-\r]",
        'w' => "[0-9A-Za-z_]",
        'W' => "[^0-9A-Za-z_]",
        _ => return None,
    })
}
