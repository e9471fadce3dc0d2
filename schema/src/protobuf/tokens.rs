//! The words, numbers and strings of a `.proto` file.

use crate::error::invalid;
use crate::limits::NAME_BYTES_MAX;
use crate::{Error, Result};

pub(super) struct Tokens<'a> {
    text: &'a str,
    rest: &'a str,
    /// CR in a file of classic Mac OS. In other files a CR does not end a comment, as in `protoc`.
    line_end: char,
}

pub(super) const fn is_in_word(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '_' | '.' | '-' | '+')
}

impl<'a> Tokens<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        let has_cr_lines = text.contains('\r') && !text.trim().contains('\n');
        Self { text, rest: text, line_end: if has_cr_lines { '\r' } else { '\n' } }
    }

    pub(super) fn error(&self, problem: impl std::fmt::Display) -> Error {
        let before = self.text.split_at(self.text.len() - self.rest.len()).0;
        let column = before.rsplit(self.line_end).next().unwrap_or_default().chars().count() + 1;
        invalid!("line {}, column {column}: {problem}", before.matches(self.line_end).count() + 1)
    }

    pub(super) fn expected(&mut self, what: &str) -> Error {
        let found = match (self.peek_word(), self.peek()) {
            (_, None) => "the end".to_owned(),
            ("", Some(character)) => format!("{character:?}"),
            (word, _) => format!("'{word:.40}'"),
        };
        self.error(format_args!("Protobuf needs {what} here, not {found}"))
    }

    /// The next character after space and comments.
    pub(super) fn peek(&mut self) -> Option<char> {
        loop {
            self.rest = self.rest.trim_ascii_start();
            if let Some(comment) = self.rest.strip_prefix("//") {
                self.rest = comment.split_once([self.line_end, '\n']).map_or("", |(_, rest)| rest);
            } else if let Some((_, rest)) = self.rest.strip_prefix("/*").and_then(|comment| comment.split_once("*/")) {
                self.rest = rest;
            } else {
                return self.rest.chars().next();
            }
        }
    }

    pub(super) fn take(&mut self, character: char) -> bool {
        self.peek();
        self.rest.strip_prefix(character).map(|rest| self.rest = rest).is_some()
    }

    pub(super) fn need(&mut self, character: char) -> Result<()> {
        if self.take(character) { Ok(()) } else { Err(self.expected(&format!("'{character}'"))) }
    }

    pub(super) fn peek_word(&mut self) -> &'a str {
        self.peek();
        self.rest.split(|character| !is_in_word(character)).next().unwrap_or_default()
    }

    pub(super) fn keyword(&mut self, word: &str) -> bool {
        let is_next = self.peek_word() == word;
        if is_next {
            self.rest = self.rest.split_at(word.len()).1;
        }
        is_next
    }

    /// A name, which may go on after a dot at the end of a line, or a number.
    pub(super) fn word(&mut self, what: &str) -> Result<String> {
        let mut word = String::new();
        while word.is_empty() || word.ends_with('.') || word == "-" {
            let part = self.peek_word();
            if part.is_empty() {
                break;
            }
            word.push_str(part);
            self.rest = self.rest.split_at(part.len()).1;
        }
        match word.len() {
            0 => Err(self.expected(what)),
            1..=NAME_BYTES_MAX => Ok(word),
            _ => Err(self.error(format_args!("{what} is longer than {NAME_BYTES_MAX} bytes"))),
        }
    }

    /// A leading zero does not mean octal, as it does for `protoc`: Confluent reads 010 as ten.
    pub(super) fn integer(&mut self) -> Result<i32> {
        let word = self.word("a number")?;
        let number = match word.to_ascii_lowercase().split_once("0x") {
            Some((sign @ ("" | "-"), digits)) => i32::from_str_radix(&format!("{sign}{digits}"), 16),
            _ => word.parse(),
        };
        number.map_err(|_| self.error(format_args!("'{word:.40}' is no 32-bit integer")))
    }

    pub(super) fn is_at_string(&mut self) -> bool {
        matches!(self.peek(), Some('"' | '\''))
    }

    /// Adjacent strings are one.
    pub(super) fn string(&mut self) -> Result<String> {
        if !self.is_at_string() {
            return Err(self.expected("a string"));
        }
        let mut text = String::new();
        while let Some(quote) = ['"', '\''].into_iter().find(|&quote| self.take(quote)) {
            loop {
                match self.character()? {
                    '\\' => text.push(self.escape()?),
                    closing if closing == quote => break,
                    character => text.push(character),
                }
            }
        }
        Ok(text)
    }

    fn character(&mut self) -> Result<char> {
        let mut characters = self.rest.chars();
        let character = characters.next().ok_or_else(|| self.error("a string has no closing quote"))?;
        self.rest = characters.as_str();
        Ok(character)
    }

    fn escape(&mut self) -> Result<char> {
        if self.rest.starts_with(|first: char| first.is_digit(8)) {
            return self.code(8, 3);
        }
        Ok(match self.character()? {
            'x' | 'X' => self.code(16, 2)?,
            letter => ESCAPES.iter().find(|(known, _)| *known == letter).map_or(letter, |(_, meant)| *meant),
        })
    }

    fn code(&mut self, radix: u32, digits_max: usize) -> Result<char> {
        let count = self.rest.chars().take(digits_max).take_while(|digit| digit.is_digit(radix)).count();
        let (digits, rest) = self.rest.split_at(count);
        self.rest = rest;
        u32::from_str_radix(digits, radix).ok().and_then(char::from_u32).ok_or_else(|| self.error("\\x needs a digit"))
    }
}

/// The letter after a backslash, and the character that it stands for.
pub(super) const ESCAPES: [(char, char); 10] = [
    ('a', '\u{7}'),
    ('b', '\u{8}'),
    ('f', '\u{c}'),
    ('n', '\n'),
    ('r', '\r'),
    ('t', '\t'),
    ('v', '\u{b}'),
    ('\\', '\\'),
    ('\'', '\''),
    ('"', '"'),
];
