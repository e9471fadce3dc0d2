//! JSON that keeps the order of members and the digits of numbers. `serde_json::Value` keeps neither.

mod number;
mod parse;

use std::fmt::{self, Write as _};

use indexmap::IndexMap;
pub(crate) use number::Digits;
pub use number::Number;
pub(crate) use parse::{Dialect, parse};

use crate::Error;
use crate::error::misfit;

pub type Members = IndexMap<String, Json>;

/// Two values are equal whatever the order of their members, and however their numbers are spelt.
#[derive(Clone, PartialEq, Debug, Default)]
pub enum Json {
    #[default]
    Null,
    Bool(bool),
    Number(Number),
    String(String),
    Array(Vec<Json>),
    Object(Members),
}

impl Json {
    pub fn get(&self, name: &str) -> Option<&Self> {
        self.as_object()?.get(name)
    }

    pub fn as_str(&self) -> Option<&str> {
        if let Self::String(text) = self { Some(text) } else { None }
    }

    pub const fn as_bool(&self) -> Option<bool> {
        if let Self::Bool(flag) = self { Some(*flag) } else { None }
    }

    pub const fn as_number(&self) -> Option<&Number> {
        if let Self::Number(number) = self { Some(number) } else { None }
    }

    /// The value of a number that has neither a point nor an exponent.
    pub fn as_i64(&self) -> Option<i64> {
        self.as_number()?.as_str().parse().ok()
    }

    pub fn as_array(&self) -> Option<&[Self]> {
        if let Self::Array(items) = self { Some(items) } else { None }
    }

    pub const fn as_object(&self) -> Option<&Members> {
        if let Self::Object(members) = self { Some(members) } else { None }
    }

    /// Calls the listener with each name and each scalar. A string has no quotes and no escapes.
    pub(crate) fn tell(&self, listener: &mut dyn FnMut(&str)) {
        match self {
            Self::Null => listener("null"),
            Self::Bool(flag) => listener(if *flag { "true" } else { "false" }),
            Self::Number(number) => listener(number.as_str()),
            Self::String(text) => listener(text),
            Self::Array(items) => items.iter().for_each(|item| item.tell(listener)),
            Self::Object(members) => members.iter().for_each(|(name, member)| {
                listener(name);
                member.tell(listener);
            }),
        }
    }

    /// Sorts the members of every object by name.
    pub(crate) fn sort(&mut self) {
        match self {
            Self::Array(items) => items.iter_mut().for_each(Self::sort),
            Self::Object(members) => {
                members.sort_keys();
                members.values_mut().for_each(Self::sort);
            }
            _ => {}
        }
    }

    /// Replaces every number.
    pub(crate) fn respell(&mut self, spell: fn(&Number) -> Self) {
        match self {
            Self::Number(number) => *self = spell(number),
            Self::Array(items) => items.iter_mut().for_each(|item| item.respell(spell)),
            Self::Object(members) => members.values_mut().for_each(|member| member.respell(spell)),
            _ => {}
        }
    }

    /// A text that is the same for equal values.
    pub(crate) fn identity(&self) -> String {
        let mut value = self.clone();
        value.sort();
        value.respell(|number| match number.as_str().parse::<i128>() {
            Ok(whole) => Self::Number(Number::of(whole.to_string())),
            Err(_) => Self::Number(Number::of(number.as_f64().to_string())),
        });
        value.to_string()
    }

    /// Like [`Self::identity`], and numbers must be equal in all their digits.
    pub(crate) fn exact_identity(&self) -> String {
        let mut value = self.clone();
        value.sort();
        value.respell(Number::canonical);
        value.to_string()
    }

    /// Whether the test holds for a number anywhere in it.
    pub(crate) fn has_number(&self, test: fn(&Number) -> bool) -> bool {
        match self {
            Self::Number(number) => test(number),
            Self::Array(items) => items.iter().any(|item| item.has_number(test)),
            Self::Object(members) => members.values().any(|member| member.has_number(test)),
            _ => false,
        }
    }

    /// Like `==`, and numbers must be equal in all their digits.
    pub(crate) fn is_exactly(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Number(one), Self::Number(other)) => one.order(other).is_eq(),
            (Self::Array(items), Self::Array(others)) => {
                items.len() == others.len() && items.iter().zip(others).all(|(item, other)| item.is_exactly(other))
            }
            (Self::Object(members), Self::Object(others)) => {
                let is_shared =
                    |(name, member): (&String, &Self)| others.get(name).is_some_and(|other| member.is_exactly(other));
                members.len() == others.len() && members.iter().all(is_shared)
            }
            _ => self == other,
        }
    }

    pub fn object<'a>(members: impl IntoIterator<Item = (&'a str, Self)>) -> Self {
        Self::Object(members.into_iter().map(|(name, member)| (name.to_owned(), member)).collect())
    }

    /// A few words for a message, whatever the value's size.
    pub(crate) fn brief(&self) -> String {
        match self {
            Self::Array(_) => "an array".to_owned(),
            Self::Object(_) => "an object".to_owned(),
            Self::String(text) => Self::String(format!("{text:.60}")).to_string(),
            other => format!("{:.60}", other.to_string()),
        }
    }

    pub(crate) fn is_not(&self, expected: impl fmt::Display) -> Error {
        misfit!("{} is not {expected}", self.brief())
    }

    fn write(&self, out: &mut fmt::Formatter<'_>, indent: Option<usize>) -> fmt::Result {
        let inner = indent.map(|columns| columns + 2);
        let separate = |out: &mut fmt::Formatter<'_>, comma: bool, indent: Option<usize>| {
            out.write_str(if comma { "," } else { "" })?;
            indent.map_or(Ok(()), |columns| write!(out, "\n{:columns$}", ""))
        };
        match self {
            Self::Null => out.write_str("null"),
            Self::Bool(flag) => write!(out, "{flag}"),
            Self::Number(number) => out.write_str(number.as_str()),
            Self::String(text) => write_string(out, text),
            Self::Array(items) => {
                out.write_char('[')?;
                for (index, item) in items.iter().enumerate() {
                    separate(out, index > 0, inner)?;
                    item.write(out, inner)?;
                }
                separate(out, false, indent.filter(|_| !items.is_empty()))?;
                out.write_char(']')
            }
            Self::Object(members) => {
                out.write_char('{')?;
                for (index, (name, value)) in members.iter().enumerate() {
                    separate(out, index > 0, inner)?;
                    write_string(out, name)?;
                    out.write_str(if indent.is_some() { ": " } else { ":" })?;
                    value.write(out, inner)?;
                }
                separate(out, false, indent.filter(|_| !members.is_empty()))?;
                out.write_char('}')
            }
        }
    }
}

/// Escapes as Jackson does, whose output the GUIDs depend on.
fn write_string(out: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    out.write_char('"')?;
    let mut rest = text;
    while let Some(at) = rest.bytes().position(|byte| byte < 0x20 || byte == b'"' || byte == b'\\') {
        let (plain, special) = rest.split_at(at);
        out.write_str(plain)?;
        let mut characters = special.chars();
        match characters.next().unwrap_or_default() {
            '\u{8}' => out.write_str("\\b")?,
            '\t' => out.write_str("\\t")?,
            '\n' => out.write_str("\\n")?,
            '\u{c}' => out.write_str("\\f")?,
            '\r' => out.write_str("\\r")?,
            quoted @ ('"' | '\\') => write!(out, "\\{quoted}")?,
            control => write!(out, "\\u{:04X}", u32::from(control))?,
        }
        rest = characters.as_str();
    }
    out.write_str(rest)?;
    out.write_char('"')
}

/// Compact. `{:#}` indents.
impl fmt::Display for Json {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(formatter, formatter.alternate().then_some(0))
    }
}

impl std::str::FromStr for Json {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        parse(text, Dialect::STANDARD)
    }
}

impl From<&str> for Json {
    fn from(text: &str) -> Self {
        Self::String(text.to_owned())
    }
}

impl From<String> for Json {
    fn from(text: String) -> Self {
        Self::String(text)
    }
}

impl From<bool> for Json {
    fn from(flag: bool) -> Self {
        Self::Bool(flag)
    }
}

impl From<i64> for Json {
    fn from(number: i64) -> Self {
        Self::Number(Number::of(number.to_string()))
    }
}

impl<T: Into<Self>> FromIterator<T> for Json {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        Self::Array(items.into_iter().map(Into::into).collect())
    }
}
