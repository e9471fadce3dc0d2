//! The regular expressions of `pattern` and `patternProperties`.

use std::sync::{Arc, OnceLock};

use regex::{Regex, RegexBuilder};
use regex_syntax::ast::ErrorKind;

use crate::Result;
use crate::error::invalid;
use crate::limits::PATTERN_COMPILED_BYTES_MAX;

/// Longer patterns are stored and compared, but neither checked nor compiled.
const SOURCE_BYTES_MAX: usize = 8192;

#[derive(Clone)]
pub(super) struct Pattern {
    pub(super) source: Arc<str>,
    compiled: Arc<OnceLock<Option<Regex>>>,
}

impl Pattern {
    /// Refuses only what is wrong in every dialect. Look-around and back-references are valid, but never compiled.
    pub(super) fn new(source: &str, may_compile: bool) -> Result<Self> {
        let is_short = source.len() <= SOURCE_BYTES_MAX;
        // Java and ECMAScript differ from Rust in `\Q…\E`, and in a `[` within a class.
        let is_comparable =
            is_short && !source.contains("\\Q") && source.matches('[').count() <= 1 + source.matches(']').count();
        if is_comparable
            && let Err(error) = regex_syntax::ast::parse::Parser::new().parse(source)
            && let ErrorKind::GroupUnclosed
            | ErrorKind::GroupUnopened
            | ErrorKind::ClassUnclosed
            | ErrorKind::ClassRangeInvalid
            | ErrorKind::RepetitionCountInvalid
            | ErrorKind::EscapeUnexpectedEof
            | ErrorKind::RepetitionMissing = error.kind()
        {
            return Err(invalid!("the pattern {source:.200} is no regular expression: {}", error.kind()));
        }
        let compiled = if may_compile && is_short { OnceLock::new() } else { OnceLock::from(None) };
        Ok(Self { source: source.into(), compiled: Arc::new(compiled) })
    }

    pub(super) fn prepare(&self) {
        self.regex();
    }

    fn regex(&self) -> Option<&Regex> {
        let compile = || {
            let limit = PATTERN_COMPILED_BYTES_MAX;
            RegexBuilder::new(&with_ascii_classes(&self.source)).size_limit(limit).dfa_size_limit(limit).build().ok()
        };
        self.compiled.get_or_init(compile).as_ref()
    }

    /// `None` if the pattern is not compiled.
    pub(super) fn matches(&self, text: &str) -> Option<bool> {
        self.regex().map(|regex| regex.is_match(text))
    }
}

/// In JSON Schema, `\d` and `\w` are ASCII.
fn with_ascii_classes(source: &str) -> String {
    let mut translated = String::new();
    let mut characters = source.chars();
    while let Some(character) = characters.next() {
        match (character == '\\').then(|| characters.next()).flatten() {
            Some('d') => translated.push_str("[0-9]"),
            Some('D') => translated.push_str("[^0-9]"),
            Some('w') => translated.push_str("[0-9A-Za-z_]"),
            Some('W') => translated.push_str("[^0-9A-Za-z_]"),
            escaped => translated.extend([character].into_iter().chain(escaped)),
        }
    }
    translated
}
