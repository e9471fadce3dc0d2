//! A record or a schema in a box: coloured JSON, plain text, a hex dump, or the differences of two texts.

use std::time::{Duration, Instant};

use askama::Template;
use thalweg_text::diff::{self, ChangeTag};
use thalweg_text::escape::printable_lines;

use super::{Html, Link, format};
use crate::limits::CODE_BYTES_MAX;

/// Further tokens have no colour, which bounds the page's size.
const COLOURED_TOKENS_MAX: usize = 2500;
const DUMPED_BYTES_MAX: usize = 4096;
const DIFF_TIME_MAX: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Syntax {
    Plain,
    Json,
}

#[derive(Template)]
#[template(path = "code.html")]
pub(crate) struct Code {
    title: String,
    /// Beside the title.
    remark: String,
    links: Vec<Link>,
    /// Each with its class in the stylesheet, or none.
    tokens: Vec<(&'static str, String)>,
    /// Says what is left out.
    cut: Option<String>,
}

impl Code {
    pub(crate) fn new(title: &str, text: &str, syntax: Syntax) -> Self {
        let end = (0..=text.len().min(CODE_BYTES_MAX)).rfind(|end| text.is_char_boundary(*end)).unwrap_or(0);
        let shown = printable_lines(&text.split_at(end).0.replace("\r\n", "\n"));
        let tokens = if syntax == Syntax::Json { json_tokens(&shown) } else { vec![("", shown)] };
        Self::of(title, tokens, end, text.len())
    }

    pub(crate) fn dump(title: &str, bytes: &[u8]) -> Self {
        let lines = bytes.chunks(16).take(DUMPED_BYTES_MAX / 16).enumerate().flat_map(|(line, bytes)| {
            let hex: String = bytes.iter().map(|byte| format!("{byte:02x} ")).collect();
            let text: String =
                bytes.iter().map(|it| if it.is_ascii_graphic() { char::from(*it) } else { '.' }).collect();
            [("faint", format!("{:06x}  ", line * 16)), ("", format!("{hex:<49}{text}\n"))]
        });
        Self::of(title, lines.collect(), DUMPED_BYTES_MAX, bytes.len())
    }

    /// The changed lines, with three around them.
    pub(crate) fn differences(title: &str, old: &str, new: &str) -> Self {
        let mut lines = Vec::new();
        for hunk in diff::hunks(old, new, Some(Instant::now() + DIFF_TIME_MAX)) {
            lines.extend((!lines.is_empty()).then(|| ("line faint", "⋯\n".to_owned())));
            lines.extend(hunk.lines.iter().map(|change| {
                let (class, sign) = match change.tag() {
                    ChangeTag::Equal => ("line", ' '),
                    ChangeTag::Delete => ("line removed", '-'),
                    ChangeTag::Insert => ("line added", '+'),
                };
                (class, printable_lines(&format!("{sign} {}\n", change.value().trim_end())))
            }));
        }
        lines.extend(lines.is_empty().then(|| ("line faint", "The texts are equal.".to_owned())));
        let size = |lines: &[(_, String)]| lines.iter().map(|(_, line)| line.len()).sum();
        let (whole, mut room) = (size(&lines), Some(CODE_BYTES_MAX));
        lines.truncate(COLOURED_TOKENS_MAX);
        lines.retain(|(_, line)| {
            room = room.and_then(|room| room.checked_sub(line.len()));
            room.is_some()
        });
        let shown = size(&lines);
        Self::of(title, lines, shown, whole)
    }

    pub(crate) fn remark(self, remark: impl Into<String>) -> Self {
        Self { remark: remark.into(), ..self }
    }

    pub(crate) fn links(self, links: impl IntoIterator<Item = Link>) -> Self {
        Self { links: links.into_iter().collect(), ..self }
    }

    pub(crate) fn html(&self) -> Html {
        Html::of(self)
    }

    fn is_empty(&self) -> bool {
        self.tokens.iter().all(|(_, token)| token.is_empty())
    }

    fn of(title: &str, tokens: Vec<(&'static str, String)>, shown: usize, whole: usize) -> Self {
        let cut = (shown < whole).then(|| format!("Only the first {} are shown.", format::bytes(shown as u64)));
        Self { title: title.to_owned(), remark: String::new(), links: Vec::new(), tokens, cut }
    }
}

/// The text may end anywhere.
fn json_tokens(mut rest: &str) -> Vec<(&'static str, String)> {
    let is_literal = |it: char| it.is_ascii_alphanumeric() || "+-.".contains(it);
    let mut tokens = Vec::new();
    while let Some(first) = rest.chars().next() {
        let end = match first {
            _ if tokens.len() >= COLOURED_TOKENS_MAX => break,
            '"' => string_end(rest),
            _ if is_literal(first) => rest.find(|it| !is_literal(it)),
            _ => rest.find(|it| it == '"' || is_literal(it)),
        };
        let (token, after) = rest.split_at(end.unwrap_or(rest.len()));
        let class = match first {
            '"' if after.starts_with(':') => "name",
            '"' => "string",
            _ if is_literal(first) => "literal",
            _ => "",
        };
        tokens.push((class, token.to_owned()));
        rest = after;
    }
    tokens.extend((!rest.is_empty()).then(|| ("", rest.to_owned())));
    tokens
}

fn string_end(text: &str) -> Option<usize> {
    let mut bytes = text.bytes().enumerate().skip(1);
    loop {
        match bytes.next()? {
            (at, b'"') => return Some(at + 1),
            (_, b'\\') => drop(bytes.next()),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::json_tokens;

    #[test]
    fn tokens_are_the_whole_text_wherever_it_ends() {
        let text = r#"{"a\"": ["ä\\", -1.5e3, null]}"#;
        let classes: Vec<_> = json_tokens(text).iter().map(|(class, _)| *class).filter(|it| !it.is_empty()).collect();
        assert_eq!(classes, ["name", "string", "literal", "literal"]);
        for (end, _) in text.char_indices() {
            let start = text.split_at(end).0;
            assert_eq!(json_tokens(start).into_iter().map(|(_, token)| token).collect::<String>(), start);
        }
    }
}
