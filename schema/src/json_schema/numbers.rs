//! The rules that compare numbers. The `jsonschema` crate would compare those beyond 64 bits as doubles.
//!
//! The rewritten schema has them under one keyword of our own, as JSON in a string, which keeps their digits.

use std::cmp::Ordering;
use std::collections::HashSet;

use jsonschema::paths::Location;
use jsonschema::{Keyword, ValidationError};
use serde_json::{Map, Value};

use super::documents::Draft;
use super::instance::ExactJson;
use crate::json::{Json, Members, Number};

pub(super) const KEYWORD: &str = "exactNumbers";

/// Whether a keyword belongs under [`KEYWORD`]. The library reports one that has a value of the wrong type.
pub(super) fn takes(keyword: &str, value: &Json, draft: Draft) -> bool {
    match (keyword, value) {
        ("minimum" | "maximum", Json::Number(_)) => true,
        ("exclusiveMinimum" | "exclusiveMaximum", Json::Number(_)) => draft > Draft::Four,
        ("exclusiveMinimum" | "exclusiveMaximum", Json::Bool(_)) => draft == Draft::Four,
        ("multipleOf", Json::Number(divisor)) => divisor.as_f64() > 0.0,
        ("const", _) => draft > Draft::Four && value.has_number(|_| true),
        ("enum", Json::Array(_)) => value.has_number(|_| true),
        _ => false,
    }
}

/// The value of [`KEYWORD`].
pub(super) fn pack(rules: Members) -> Value {
    Json::Object(rules).to_string().into()
}

pub(super) fn compile<'a>(
    _: &'a Map<String, Value>,
    packed: &'a Value,
    _: Location,
) -> Result<Box<dyn for<'i> Keyword<'i, ExactJson>>, ValidationError<'a>> {
    let keywords = packed.as_str().unwrap_or_default().parse::<Json>();
    let keywords = keywords.map_err(|error| ValidationError::custom(error.to_string()))?;
    let members = keywords.as_object().into_iter().flatten();
    Ok(Box::new(Rules(members.filter_map(|(keyword, value)| Rule::of(keyword, value, &keywords)).collect())))
}

struct Rules(Vec<Rule>);

enum Rule {
    Bound {
        limit: Number,
        /// The side of the limit that is forbidden.
        beyond: Ordering,
        is_exclusive: bool,
    },
    MultipleOf(Number),
    /// The allowed values, by their [`Json::exact_identity`].
    Among {
        identities: HashSet<String>,
        shown: String,
    },
}

impl Rule {
    /// `None` for draft 4's flags, which belong to the bound beside them.
    fn of(keyword: &str, value: &Json, siblings: &Json) -> Option<Self> {
        let has_flag = |name| siblings.get(name) == Some(&Json::Bool(true));
        let bound =
            |beyond, is_exclusive| Some(Self::Bound { limit: value.as_number()?.clone(), beyond, is_exclusive });
        let among = |values: &[Json]| Self::Among {
            identities: values.iter().map(Json::exact_identity).collect(),
            shown: format!("{:.200}", values.iter().cloned().collect::<Json>().to_string()),
        };
        match keyword {
            "minimum" => bound(Ordering::Less, has_flag("exclusiveMinimum")),
            "maximum" => bound(Ordering::Greater, has_flag("exclusiveMaximum")),
            "exclusiveMinimum" => bound(Ordering::Less, true),
            "exclusiveMaximum" => bound(Ordering::Greater, true),
            "multipleOf" => value.as_number().cloned().map(Self::MultipleOf),
            "const" => Some(among(std::slice::from_ref(value))),
            "enum" => value.as_array().map(among),
            _ => None,
        }
    }

    fn allows(&self, value: &Json) -> bool {
        match (self, value) {
            (Self::Bound { limit, beyond, is_exclusive }, Json::Number(number)) => match number.order(limit) {
                Ordering::Equal => !is_exclusive,
                side => side != *beyond,
            },
            (Self::MultipleOf(divisor), Json::Number(number)) => number.is_multiple_of(divisor),
            (Self::Among { identities, .. }, _) => identities.contains(&value.exact_identity()),
            _ => true,
        }
    }

    /// Continues a sentence that begins with the value.
    fn complaint(&self) -> String {
        match self {
            Self::Bound { limit, beyond, is_exclusive } => {
                let (side, name) = if beyond.is_lt() { ("less", "minimum") } else { ("greater", "maximum") };
                let or_equal = if *is_exclusive { " or equal to" } else { "" };
                format!("is {side} than{or_equal} the {name} of {}", limit.as_str())
            }
            Self::MultipleOf(divisor) => format!("is not a multiple of {}", divisor.as_str()),
            Self::Among { shown, .. } => format!("is not one of {shown}"),
        }
    }
}

impl<'i> Keyword<'i, ExactJson> for Rules {
    fn validate(&self, value: &'i Json) -> Result<(), ValidationError<'i>> {
        match self.0.iter().find(|rule| !rule.allows(value)) {
            Some(broken) => Err(ValidationError::custom(format!("{} {}", value.brief(), broken.complaint()))),
            None => Ok(()),
        }
    }

    fn is_valid(&self, value: &'i Json) -> bool {
        self.0.iter().all(|rule| rule.allows(value))
    }
}
