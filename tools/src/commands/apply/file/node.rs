//! The values of a YAML document, each with its line.

use std::fmt::{self, Display};
use std::rc::Rc;

use super::Result;
use crate::failure::Failure;
use crate::near::suggestion;

#[derive(Clone)]
pub(crate) struct FileLine {
    pub(super) file: Rc<str>,
    pub(super) line: usize,
}

impl Display for FileLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.line)
    }
}

impl FileLine {
    pub(crate) fn fail(&self, problem: impl Display) -> Failure {
        Failure::new(format!("{self}: {problem}")).hint("docs/cli/apply.md describes the file")
    }

    /// For `map_err`: names this line as a failure's cause.
    pub(crate) fn blame<E: Into<Failure>>(&self) -> impl Fn(E) -> Failure {
        move |error| error.into().into_failed().context(self)
    }
}

#[derive(Clone)]
pub(super) struct Node {
    pub(super) location: FileLine,
    pub(super) value: Rc<Value>,
}

/// A scalar stays text, so a topic may be called `no` or `1.10`.
pub(super) enum Value {
    Null,
    Text(String),
    List(Vec<Node>),
    Map(Vec<Member>),
}

#[derive(Clone)]
pub(super) struct Member {
    pub(super) key: String,
    /// The key's.
    pub(super) location: FileLine,
    pub(super) node: Node,
}

impl Node {
    pub(super) fn text(&self) -> Result<&str> {
        match &*self.value {
            Value::Text(text) => Ok(text),
            _ => Err(self.unexpected("a single value")),
        }
    }

    pub(super) fn parse<T, E: Display>(&self, parse: impl Fn(&str) -> Result<T, E>) -> Result<T> {
        match self.text()? {
            "" => Err(self.location.fail("the value is empty")),
            text => parse(text).map_err(|why| self.location.fail(format_args!("`{text:.200}`: {why}"))),
        }
    }

    pub(super) fn name(&self) -> Result<String> {
        self.parse(str::parse)
    }

    /// A whole number from 1 on.
    pub(super) fn count<T: TryFrom<i64>>(&self) -> Result<T> {
        self.parse(|text| match text.parse::<i64>() {
            Ok(number @ 1..) => T::try_from(number).map_err(|_| "the number is too large"),
            _ => Err("expected a whole number from 1 on"),
        })
    }

    /// Case does not matter.
    pub(super) fn one_of<T: Copy>(&self, choices: &[T], name: impl Fn(T) -> &'static str) -> Result<T> {
        self.parse(|text| {
            let names = || choices.iter().map(|choice| name(*choice)).collect::<Vec<_>>().join(", ");
            let chosen = choices.iter().find(|choice| name(**choice).eq_ignore_ascii_case(text));
            chosen.copied().ok_or_else(|| format!("expected one of {}", names()))
        })
    }

    pub(super) fn list(&self) -> Result<&[Self]> {
        match &*self.value {
            Value::List(elements) => Ok(elements),
            _ => Err(self.unexpected("a list, or [] for an empty one")),
        }
    }

    pub(super) fn members(&self) -> Result<&[Member]> {
        match &*self.value {
            Value::Map(members) => Ok(members),
            _ => Err(self.unexpected("names with values, or {} for none")),
        }
    }

    /// A map that may have only these keys, and those with `x-` for anchors. A missing value has none of them.
    pub(super) fn fields(&self, known: &[&str]) -> Result<Fields<'_>> {
        let members = if matches!(*self.value, Value::Null) { &[] } else { self.members()? };
        let is_known = |key: &str| known.contains(&key) || key.starts_with("x-");
        match members.iter().find(|member| !is_known(&member.key)) {
            None => Ok(Fields { location: &self.location, members }),
            Some(Member { key, location, .. }) => {
                let hint = suggestion(key, known.iter().copied())
                    .unwrap_or_else(|| format!("the keys here are {}", known.join(", ")));
                Err(location.fail(format_args!("unknown key `{key:.200}`")).hint(hint))
            }
        }
    }

    fn unexpected(&self, expected: &str) -> Failure {
        let found = match *self.value {
            Value::Null => "nothing",
            Value::Text(_) => "a single value",
            Value::List(_) => "a list",
            Value::Map(_) => "names with values",
        };
        self.location.fail(format_args!("expected {expected}; found {found}"))
    }
}

pub(super) struct Fields<'a> {
    pub(super) location: &'a FileLine,
    members: &'a [Member],
}

impl<'a> Fields<'a> {
    pub(super) fn get(&self, key: &str) -> Option<&'a Node> {
        self.members.iter().find(|member| member.key == key).map(|member| &member.node)
    }

    pub(super) fn required(&self, key: &str) -> Result<&'a Node> {
        self.get(key).ok_or_else(|| self.location.fail(format_args!("`{key}` is missing")))
    }

    pub(super) fn optional<T>(&self, key: &str, read: impl FnOnce(&'a Node) -> Result<T>) -> Result<Option<T>> {
        self.get(key).map(read).transpose()
    }

    /// Whether the entry has `pattern: literal`, so that its names are not checked for mistakes.
    pub(super) fn is_literal(&self) -> Result<bool> {
        Ok(self.optional("pattern", |node| node.one_of(&["literal"], |word| word))?.is_some())
    }

    /// The elements of a list, which may be absent.
    pub(super) fn each<T>(&self, key: &str, read: impl FnMut(&'a Node) -> Result<T>) -> Result<Vec<T>> {
        self.optional(key, Node::list)?.unwrap_or_default().iter().map(read).collect()
    }
}

/// Helm writes 604800000 as 6.048e+08. Any other text stays as it is.
pub(super) fn without_exponent(text: &str) -> String {
    match text.parse::<f64>() {
        Ok(number) if text.contains("e+") && number.fract() == 0.0 && number.abs() <= i64::MAX as f64 => {
            (number as i64).to_string()
        }
        _ => text.to_owned(),
    }
}
