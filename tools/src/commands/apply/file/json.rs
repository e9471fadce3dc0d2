//! Builds a document's nodes from JSON. `serde_json` hands out each value's text, whose address gives its line.

use std::collections::HashSet;
use std::fmt;
use std::rc::Rc;

use serde::Deserializer as _;
use serde::de::{MapAccess, Visitor};
use serde_json::value::RawValue;

use super::Result;
use super::document::{DEPTH_MAX, NODES_MAX};
use super::node::{FileLine, Member, Node, Value};

struct Builder<'a> {
    /// The text from the latest node on.
    rest: &'a str,
    /// Of the latest node.
    location: FileLine,
    nodes: usize,
}

pub(super) fn parse(file: &str, text: &str) -> Result<Node> {
    let location = FileLine { file: file.into(), line: 1 };
    let document = serde_json::from_str(text).map_err(|error| {
        FileLine { line: error.line(), ..location.clone() }.fail(format_args!("the file is not JSON: {error}"))
    })?;
    Builder { rest: text, location, nodes: 0 }.node(document, 0)
}

impl Builder<'_> {
    /// The values must come in the order of the text.
    fn node(&mut self, raw: &RawValue, depth: usize) -> Result<Node> {
        let text = raw.get();
        let (passed, rest) = self.rest.split_at(text.as_ptr().addr() - self.rest.as_ptr().addr());
        self.rest = rest;
        self.location.line += passed.matches('\n').count();
        let location = self.location.clone();

        self.nodes += 1;
        if depth > DEPTH_MAX || self.nodes > NODES_MAX {
            return Err(location.fail(format_args!("the file has more than {DEPTH_MAX} levels or {NODES_MAX} values")));
        }

        let invalid = |_| location.fail("the JSON has half of a character: write both of its `\\u` escapes");
        let value = match text.as_bytes() {
            b"null" => Value::Null,
            [b'"', ..] => Value::Text(serde_json::from_str(text).map_err(invalid)?),
            [b'[', ..] => self.list(serde_json::from_str(text).map_err(invalid)?, depth + 1)?,
            [b'{', ..] => {
                let pairs = serde_json::Deserializer::from_str(text).deserialize_map(Pairs);
                self.map(pairs.map_err(invalid)?, depth + 1)?
            }
            _ => Value::Text(text.to_owned()),
        };
        Ok(Node { location, value: Rc::new(value) })
    }

    fn list(&mut self, elements: Vec<&RawValue>, depth: usize) -> Result<Value> {
        elements.into_iter().map(|element| self.node(element, depth)).collect::<Result<_>>().map(Value::List)
    }

    fn map(&mut self, pairs: Vec<(&RawValue, &RawValue)>, depth: usize) -> Result<Value> {
        let mut members = Vec::new();
        let mut keys = HashSet::new();
        for (key, value) in pairs {
            let key_node = self.node(key, depth)?;
            let key = key_node.name()?;
            if !keys.insert(key.clone()) {
                return Err(key_node.location.fail(format_args!("`{key:.200}` stands twice")));
            }
            members.push(Member { key, location: key_node.location, node: self.node(value, depth)? });
        }
        Ok(Value::Map(members))
    }
}

/// Reads the members of an object in their order, and with repeated keys.
struct Pairs;

impl<'a> Visitor<'a> for Pairs {
    type Value = Vec<(&'a RawValue, &'a RawValue)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<M: MapAccess<'a>>(self, mut map: M) -> Result<Self::Value, M::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}
