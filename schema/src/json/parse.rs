//! The JSON parser.

use super::{Json, Members, Number};
use crate::error::invalid;
use crate::limits::{DIGITS_MAX, JSON_DEPTH_MAX, PAYLOAD_DEPTH_MAX};
use crate::{Error, Result};

/// The extensions of JSON that Java's parser accepts, for each kind of text.
#[derive(Clone, Copy)]
pub(crate) struct Dialect {
    comments: bool,
    /// `NaN` and `Infinity` without quotes.
    non_numbers: bool,
    trailing_text: bool,
    depth_max: usize,
}

impl Dialect {
    pub(crate) const STANDARD: Self =
        Self { comments: false, non_numbers: false, trailing_text: false, depth_max: JSON_DEPTH_MAX };
    pub(crate) const PAYLOAD: Self = Self { depth_max: PAYLOAD_DEPTH_MAX, ..Self::STANDARD };
    pub(crate) const AVRO: Self = Self { comments: true, ..Self::STANDARD };
    pub(crate) const JSON_SCHEMA: Self = Self { non_numbers: true, trailing_text: true, ..Self::STANDARD };
}

pub(crate) fn parse(text: &str, dialect: Dialect) -> Result<Json> {
    let mut parser = Parser { text, rest: text, dialect };
    let value = parser.value(0)?;
    parser.rest = parser.rest.trim_ascii_start();
    if parser.rest.is_empty() || dialect.trailing_text { Ok(value) } else { Err(parser.expected("the end")) }
}

struct Parser<'a> {
    text: &'a str,
    rest: &'a str,
    dialect: Dialect,
}

impl Parser<'_> {
    #[cold]
    fn expected(&self, what: &str) -> Error {
        let before = self.text.split_at(self.text.len() - self.rest.len()).0;
        let line = before.matches('\n').count() + 1;
        let column = before.rsplit('\n').next().unwrap_or_default().chars().count() + 1;
        let found = self.rest.chars().next().map_or("the end".to_owned(), |found| format!("{found:?}"));
        invalid!("line {line}, column {column}: JSON needs {what} here, not {found}")
    }

    fn take(&mut self, token: &str) -> bool {
        self.rest.strip_prefix(token).map(|rest| self.rest = rest).is_some()
    }

    fn skip_space(&mut self) {
        loop {
            self.rest = self.rest.trim_start_matches([' ', '\t', '\n', '\r']);
            let comment = match () {
                () if self.dialect.comments && self.take("//") => self.rest.split_once(['\n', '\r']),
                () if self.dialect.comments && self.take("/*") => self.rest.split_once("*/"),
                () => return,
            };
            self.rest = comment.map_or("", |(_, rest)| rest);
        }
    }

    fn punctuation(&mut self, token: &str) -> bool {
        self.skip_space();
        self.take(token)
    }

    fn value(&mut self, depth: usize) -> Result<Json> {
        self.skip_space();
        match self.rest.as_bytes().first() {
            Some(b'{' | b'[') if depth == self.dialect.depth_max => Err(Error::TooDeep(depth)),
            Some(b'{') => self.object(depth + 1),
            Some(b'[') => self.array(depth + 1),
            Some(b'"') => self.string().map(Json::String),
            _ => self.literal(),
        }
    }

    fn object(&mut self, depth: usize) -> Result<Json> {
        self.take("{");
        let mut members = Members::new();
        while !self.punctuation("}") {
            if !members.is_empty() && !self.take(",") {
                return Err(self.expected("',' or '}'"));
            }
            self.skip_space();
            let name = self.string()?;
            if !self.punctuation(":") {
                return Err(self.expected("':'"));
            }
            members.insert(name, self.value(depth)?);
        }
        Ok(Json::Object(members))
    }

    fn array(&mut self, depth: usize) -> Result<Json> {
        self.take("[");
        let mut items = Vec::new();
        while !self.punctuation("]") {
            if !items.is_empty() && !self.take(",") {
                return Err(self.expected("',' or ']'"));
            }
            items.push(self.value(depth)?);
        }
        Ok(Json::Array(items))
    }

    fn literal(&mut self) -> Result<Json> {
        for (word, value) in [("null", Json::Null), ("true", Json::Bool(true)), ("false", Json::Bool(false))] {
            if self.take(word) {
                return Ok(value);
            }
        }
        if self.dialect.non_numbers
            && let Some(word) = ["NaN", "Infinity", "-Infinity"].into_iter().find(|word| self.take(word))
        {
            return Ok(word.into());
        }
        let start = self.rest;
        self.take("-");
        if !self.take("0") {
            self.digits("a value")?;
        }
        if self.take(".") {
            self.digits("a digit")?;
        }
        if self.take("e") || self.take("E") {
            let _ = self.take("+") || self.take("-");
            self.digits("a digit")?;
        }
        let text = start.split_at(start.len() - self.rest.len()).0;
        if text.len() > DIGITS_MAX {
            return Err(invalid!("a number has more than {DIGITS_MAX} digits"));
        }
        Ok(Json::Number(Number::of(text.to_owned())))
    }

    fn digits(&mut self, what: &str) -> Result<()> {
        let rest = self.rest.trim_start_matches(|character: char| character.is_ascii_digit());
        if rest.len() == self.rest.len() {
            return Err(self.expected(what));
        }
        self.rest = rest;
        Ok(())
    }

    fn string(&mut self) -> Result<String> {
        if !self.take("\"") {
            return Err(self.expected("a name in double quotes"));
        }
        let mut text = String::new();
        loop {
            let end = self.rest.bytes().position(|byte| byte < 0x20 || byte == b'"' || byte == b'\\');
            let (plain, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
            text.push_str(plain);
            self.rest = rest;
            if self.take("\"") {
                return Ok(text);
            }
            if !self.take("\\") {
                return Err(self.expected("a closing '\"'"));
            }
            text.push(self.escape()?);
        }
    }

    fn escape(&mut self) -> Result<char> {
        let simple = [("\"", '"'), ("\\", '\\'), ("/", '/'), ("b", '\u{8}'), ("f", '\u{c}')];
        let mut simple = simple.into_iter().chain([("n", '\n'), ("r", '\r'), ("t", '\t')]);
        if let Some((_, character)) = simple.find(|(letter, _)| self.take(letter)) {
            return Ok(character);
        }
        let unit = self.code_unit("u").ok_or_else(|| self.expected("an escape such as \\n or \\u00e9"))?;
        let before = self.rest;
        if let Some(low) = self.code_unit("\\u").filter(|_| (0xD800..0xDC00).contains(&unit))
            && let Some(Ok(character)) = char::decode_utf16([unit, low]).next()
        {
            return Ok(character);
        }
        self.rest = before;
        Ok(char::from_u32(unit.into()).unwrap_or(char::REPLACEMENT_CHARACTER))
    }

    fn code_unit(&mut self, prefix: &str) -> Option<u16> {
        let (digits, rest) = self.rest.strip_prefix(prefix)?.split_at_checked(4)?;
        let unit = u16::from_str_radix(digits, 16).ok().filter(|_| !digits.starts_with('+'))?;
        self.rest = rest;
        Some(unit)
    }
}
