//! JSON as text. No tree is built, so numbers keep their digits and members their order.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;

use memchr::{memchr, memchr2};
use serde::de::{Error as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use thalweg_protocol::Quoted;

use crate::limits::LIST_ITEMS_MAX;

pub(crate) fn write(out: &mut Vec<u8>, value: &impl Serialize) {
    serde_json::to_writer(out, value).expect("responses have only text as keys");
}

pub(crate) fn bytes(value: &impl Serialize) -> Vec<u8> {
    let mut out = Vec::with_capacity(256);
    write(&mut out, value);
    out
}

/// `None` for another type of value.
pub(crate) fn string(value: &RawValue) -> Option<Cow<'_, str>> {
    let inner = value.get().strip_prefix('"')?.strip_suffix('"')?;
    match memchr(b'\\', inner.as_bytes()) {
        None => Some(inner.into()),
        Some(_) => serde_json::from_str(value.get()).ok().map(Cow::Owned),
    }
}

/// Appends a value without white space and without needless escapes. Equal keys then reach the same partition.
pub(crate) fn write_compact(out: &mut Vec<u8>, value: &RawValue) {
    let mut rest = value.get().as_bytes();
    while let Some((&byte, after)) = rest.split_first() {
        if byte != b'"' {
            out.extend((!byte.is_ascii_whitespace()).then_some(byte));
            rest = after;
            continue;
        }

        let mut end = 1;
        let mut has_escapes = false;
        while let Some(next) = rest.get(end..).and_then(|tail| memchr2(b'"', b'\\', tail)) {
            end += next + 1;
            if rest.get(end - 1) == Some(&b'"') {
                break;
            }
            has_escapes = true;
            end += 1;
        }
        let (quoted, after) = rest.split_at(end);
        // Half of a surrogate pair has no other spelling.
        match has_escapes.then(|| serde_json::from_slice::<String>(quoted)) {
            Some(Ok(text)) => write(out, &text),
            _ => out.extend_from_slice(quoted),
        }
        rest = after;
    }
}

/// A list of limited length. `{}` takes three bytes in a request, and a hundred in memory. Null counts as empty.
pub(crate) struct List<T>(pub(crate) Vec<T>);

impl<T> Default for List<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for List<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ListVisitor(PhantomData))
    }
}

struct ListVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for ListVisitor<T> {
    type Value = List<T>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list")
    }

    fn visit_unit<E>(self) -> Result<List<T>, E> {
        Ok(List::default())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<List<T>, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element()? {
            if list.len() == LIST_ITEMS_MAX {
                return Err(A::Error::custom(format_args!("a list has more than {LIST_ITEMS_MAX} items")));
            }
            list.push(item);
        }
        Ok(List(list))
    }
}

/// A scalar, with or without quotes. Clients of Confluent's proxy send both.
#[derive(Clone, Copy)]
pub(crate) struct Loose<T>(pub(crate) T);

impl<'de, T: std::str::FromStr> Deserialize<'de> for Loose<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = <&RawValue>::deserialize(deserializer)?;
        let is_scalar = !value.get().starts_with(['{', '[']);
        match string(value).unwrap_or(value.get().into()).parse() {
            Ok(parsed) if is_scalar => Ok(Self(parsed)),
            _ => Err(D::Error::custom(format_args!("{} is not valid", Quoted(value.get())))),
        }
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn compact_json_keeps_digits_order_and_the_inside_of_strings() {
        for (given, expected) in [
            ("{ \"z\" : 1.10 ,\n\"a\": [1e400, -0 ] }", r#"{"z":1.10,"a":[1e400,-0]}"#),
            (r#"[ "a \" b\\", " " , "" ]"#, r#"["a \" b\\"," ",""]"#),
            (r#""gr\u00fc\/\n""#, r#""grü/\n""#),
            (r#""\ud800""#, r#""\ud800""#),
        ] {
            let mut out = Vec::new();
            write_compact(&mut out, serde_json::from_str(given).unwrap());
            assert_eq!(String::from_utf8(out).unwrap(), expected);
        }
    }
}
