//! The language of filters: comparisons, joined by `and`, `or` and `not`. It has no loops and no patterns, so a record
//! takes a time that is linear in its size.

mod field;
mod parse;
mod record;

use std::cmp::Ordering;

use memchr::memmem::Finder;
use thalweg_schema::json::{Json, Number};

pub use self::field::{Field, Operand};
pub use self::record::{Content, Encoded, Searchable, as_integer, as_text};

#[derive(Clone)]
pub enum Filter {
    /// In the key, the value or a header.
    Anywhere(Literal),
    Compare(Field, Operator, Literal),
    Exists(Field),
    Not(Box<Self>),
    All(Vec<Self>),
    Any(Vec<Self>),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Operator {
    Equal,
    Less,
    AtMost,
    Greater,
    AtLeast,
    Contains,
    Starts,
    Ends,
}

#[derive(Clone)]
pub struct Literal {
    text: Box<Finder<'static>>,
    /// Also for a number in quotes, because formats differ in which of the two a 64-bit number is.
    number: Option<Number>,
    is_null: bool,
    /// It has none of JSON's punctuation, so it lies within one name or scalar.
    is_word: bool,
}

fn number(text: &[u8]) -> Option<Number> {
    let is_numeric = text.first().is_some_and(|first| first.is_ascii_digit() || *first == b'-');
    if let Ok(Json::Number(number)) = str::from_utf8(text).ok().filter(|_| is_numeric)?.parse() {
        Some(number)
    } else {
        None
    }
}

impl Literal {
    fn new(text: &str, is_quoted: bool) -> Self {
        Self {
            text: Box::new(Finder::new(text).into_owned()),
            number: number(text.as_bytes()),
            is_null: !is_quoted && text == "null",
            is_word: !text.is_empty() && !text.contains(['"', '\\', ',', ':', '{', '}', '[', ']']),
        }
    }

    fn is_in(&self, text: &[u8]) -> bool {
        self.text.find(text).is_some()
    }

    /// Rules a value out without decoding it.
    fn may_be_in_value(&self, record: &impl Searchable) -> bool {
        let Some(Encoded { schema, framed, budget }) = self.is_word.then(|| record.encoded_value()).flatten() else {
            return true;
        };
        let mut is_found = false;
        schema.each_word(&framed, budget, &mut |word| is_found |= self.is_in(word.as_bytes())).is_err() || is_found
    }

    /// Text is ordered as a number only against a number. `007` therefore equals only `007`.
    fn order(&self, operand: &Operand<'_>, operator: Operator) -> Option<Ordering> {
        match (operand, &self.number) {
            (Operand::Number(own), Some(other)) => Some(own.order(other)),
            (Operand::Text(text), Some(other)) if operator != Operator::Equal => Some(number(text)?.order(other)),
            (Operand::Text(text), _) if !self.is_null => Some((**text).cmp(self.text.needle())),
            (Operand::Null, _) => self.is_null.then_some(Ordering::Equal),
            _ => None,
        }
    }
}

impl Filter {
    pub fn matches(&self, record: &impl Searchable) -> bool {
        match self {
            Self::Anywhere(literal) => {
                let is_in = |text: Option<&[u8]>| text.is_some_and(|text| literal.is_in(text));
                is_in(record.key().text().as_deref())
                    || literal.may_be_in_value(record) && is_in(record.value().text().as_deref())
                    || record.headers().any(|(name, value)| is_in(Some(name)) || is_in(value.as_deref()))
            }
            Self::Compare(field, operator, literal) => compare(&field.of(record), *operator, literal),
            Self::Exists(field) => !matches!(field.of(record), Operand::Missing | Operand::Null),
            Self::Not(filter) => !filter.matches(record),
            Self::All(filters) => filters.iter().all(|filter| filter.matches(record)),
            Self::Any(filters) => filters.iter().any(|filter| filter.matches(record)),
        }
    }
}

fn compare(operand: &Operand<'_>, operator: Operator, literal: &Literal) -> bool {
    let (order, needle) = (|| literal.order(operand, operator), literal.text.needle());
    match operator {
        Operator::Equal => order().is_some_and(Ordering::is_eq),
        Operator::Less => order().is_some_and(Ordering::is_lt),
        Operator::AtMost => order().is_some_and(Ordering::is_le),
        Operator::Greater => order().is_some_and(Ordering::is_gt),
        Operator::AtLeast => order().is_some_and(Ordering::is_ge),
        Operator::Contains => operand.text().is_some_and(|text| literal.is_in(text)),
        Operator::Starts => operand.text().is_some_and(|text| text.starts_with(needle)),
        Operator::Ends => operand.text().is_some_and(|text| text.ends_with(needle)),
    }
}
