//! Lets the `jsonschema` crate read our [`Json`], whose numbers have all their digits.

use std::borrow::Cow;
use std::collections::HashSet;

use jsonschema::JsonType;
use jsonschema::json::{self as view, JsonNumber, NodeIdentity};
use serde_json::Value;

use super::standard::value_of;
use crate::json::{Json, Members, Number};

/// Names this representation to the library.
pub(super) struct ExactJson;

impl view::Json for ExactJson {
    type Node<'a> = &'a Json;
    type PreparedKey = String;
    type StringBuffer = ();

    const ACYCLIC: bool = true;

    fn prepare_key(key: &str) -> String {
        key.to_owned()
    }

    fn with_string_node<T>((): &mut (), string: &str, visit: impl FnOnce(&Json) -> T) -> T {
        visit(&string.into())
    }
}

impl<'a> view::Node<'a, ExactJson> for &'a Json {
    type Object = &'a Members;
    type Array = &'a [Json];
    type Number = &'a Number;

    fn as_object(&self) -> Option<&'a Members> {
        Json::as_object(self)
    }

    fn as_array(&self) -> Option<&'a [Json]> {
        Json::as_array(self)
    }

    fn as_string(&self) -> Option<Cow<'a, str>> {
        Json::as_str(self).map(Cow::Borrowed)
    }

    fn as_number(&self) -> Option<&'a Number> {
        Json::as_number(self)
    }

    fn as_boolean(&self) -> Option<bool> {
        self.as_bool()
    }

    fn is_null(&self) -> bool {
        matches!(self, Json::Null)
    }

    fn json_type(&self) -> JsonType {
        match self {
            Json::Null => JsonType::Null,
            Json::Bool(_) => JsonType::Boolean,
            Json::Number(_) => JsonType::Number,
            Json::String(_) => JsonType::String,
            Json::Array(_) => JsonType::Array,
            Json::Object(_) => JsonType::Object,
        }
    }

    /// Copies the value only if it has the constant's type.
    fn equals_value(&self, expected: &Value) -> bool {
        match (self, expected) {
            (Json::String(text), _) => expected.as_str() == Some(text.as_str()),
            (Json::Array(_), _) if !expected.is_array() => false,
            (Json::Object(_), _) if !expected.is_object() => false,
            _ => view::cmp::equal(&value_of(self), expected),
        }
    }

    fn to_value(&self) -> Cow<'a, Value> {
        Cow::Owned(value_of(self))
    }

    fn identity(&self) -> Option<NodeIdentity> {
        Some(NodeIdentity::new(std::ptr::from_ref::<Json>(self).addr()))
    }
}

impl<'a> view::Object<'a, ExactJson> for &'a Members {
    type Node = &'a Json;
    type MemberName = &'a String;
    type MembersIter = indexmap::map::Iter<'a, String, Json>;

    fn len(&self) -> usize {
        Members::len(self)
    }

    fn get(&self, key: &String) -> Option<&'a Json> {
        Members::get(self, key)
    }

    fn members(&self) -> Self::MembersIter {
        Members::iter(self)
    }
}

impl<'a> view::Array<'a, ExactJson> for &'a [Json] {
    type Node = &'a Json;
    type ElementsIter = std::slice::Iter<'a, Json>;

    fn len(&self) -> usize {
        <[Json]>::len(self)
    }

    fn elements(&self) -> Self::ElementsIter {
        <[Json]>::iter(self)
    }

    fn is_unique(&self) -> bool {
        let mut seen = HashSet::new();
        <[Json]>::len(self) < 2 || self.iter().all(|item| seen.insert(item.exact_identity()))
    }
}

impl JsonNumber for &Number {
    fn as_u64(&self) -> Option<u64> {
        Number::as_str(self).parse().ok()
    }

    fn as_i64(&self) -> Option<i64> {
        Number::as_str(self).parse().ok()
    }

    fn as_f64(&self) -> Option<f64> {
        Some(Number::as_f64(self))
    }

    fn as_str(&self) -> Cow<'_, str> {
        Cow::Borrowed(Number::as_str(self))
    }

    fn to_number(&self) -> Cow<'_, serde_json::Number> {
        Cow::Owned(nearest(self))
    }

    fn is_integer(&self) -> bool {
        self.is_whole()
    }
}

/// Integers of up to 64 bits stay exact, and other numbers become doubles.
pub(super) fn nearest(number: &Number) -> serde_json::Number {
    number.as_str().parse().unwrap_or_else(|_| {
        let finite = number.as_f64().clamp(f64::MIN, f64::MAX);
        serde_json::Number::from_f64(finite).expect("a JSON number is no NaN")
    })
}
