//! The values that a space allows for one setting or count.

use std::cmp::Ordering;

use crate::config::value::Value;

/// The number for a retention without a limit. It lies above every other one.
pub(super) const ENDLESS: Value = Value::Integer(i64::MAX);

#[derive(Clone, PartialEq, Debug)]
pub(super) enum Bound {
    /// `MIN..MAX`, both included. Either may be left out.
    Range { min: Option<Value>, max: Option<Value> },
    /// `A|B|C`. A list must have some of these, and no others.
    Choices(Vec<Value>),
}

impl Bound {
    /// `parse` reads one value of the key.
    pub(super) fn parse(text: &str, parse: impl Fn(&str) -> Result<Value, String>) -> Result<Self, String> {
        let Some((min, max)) = text.split_once("..") else {
            return text.split('|').map(parse).collect::<Result<_, _>>().map(Self::Choices);
        };

        let end = |text: &str| (!text.trim().is_empty()).then(|| parse(text)).transpose();
        let min = end(min)?;
        let max = end(max)?;
        if min.is_none() && max.is_none() {
            return Err("a range needs at least one end".to_owned());
        }
        if min.iter().chain(&max).any(|end| compare(end, end).is_none()) {
            return Err("only numbers have a range; separate choices by `|`".to_owned());
        }
        if min.as_ref().zip(max.as_ref()).is_some_and(|(min, max)| compare(min, max) == Some(Ordering::Greater)) {
            return Err("the range is empty".to_owned());
        }
        Ok(Self::Range { min, max })
    }

    pub(super) fn allows(&self, value: &Value) -> bool {
        match (self, value) {
            (Self::Range { min, max }, _) => {
                min.iter().all(|min| compare(min, value).is_some_and(Ordering::is_le))
                    && max.iter().all(|max| compare(value, max).is_some_and(Ordering::is_le))
            }
            (Self::Choices(choices), Value::List(elements)) if !elements.is_empty() => {
                let has = |choice: &Value, element| matches!(choice, Value::List(list) if list.contains(element));
                elements.iter().all(|element| choices.iter().any(|choice| has(choice, element)))
            }
            (Self::Choices(choices), _) => choices.contains(value),
        }
    }
}

/// `None` unless both are numbers of one kind.
fn compare(left: &Value, right: &Value) -> Option<Ordering> {
    match (left, right) {
        (Value::Integer(left), Value::Integer(right)) => Some(left.cmp(right)),
        (Value::Double(left), Value::Double(right)) => left.partial_cmp(right),
        _ => None,
    }
}
