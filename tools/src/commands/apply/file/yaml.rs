//! Builds a document's nodes from the parser's events, with anchors and merge keys.

use std::collections::{HashMap, HashSet};
use std::rc::Rc;

use saphyr_parser::{Event, Parser, ScalarStyle, StrInput};
use thalweg_protocol::unicode;

use super::Result;
use super::document::{DEPTH_MAX, NODES_MAX};
use super::node::{FileLine, Member, Node, Value};

const MERGE_KEY: &str = "<<";

struct Builder<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// Of the latest event.
    location: FileLine,
    /// Whether the latest event is `<<` without quotes.
    is_merge_key: bool,
    anchors: HashMap<usize, Anchored>,
    nodes: usize,
}

struct Anchored {
    node: Node,
    nodes: usize,
}

pub(super) fn parse(file: &str, text: &str) -> Result<Node> {
    let location = FileLine { file: file.into(), line: 1 };
    // The parser would take it for the end, and `--prune` would delete all that follows.
    if let Some(index) = text.lines().position(|line| line.contains('\0')) {
        return Err(FileLine { line: index + 1, ..location }.fail("the file has a zero byte: save it as UTF-8 text"));
    }

    let mut builder = Builder {
        parser: Parser::new_from_str(text),
        location: location.clone(),
        is_merge_key: false,
        anchors: HashMap::new(),
        nodes: 0,
    };
    let mut document = None;
    while let Some(node) = builder.node(0)? {
        match (&*node.value, &document) {
            (Value::Null, _) => {}
            (_, None) => document = Some(node),
            (_, Some(_)) => return Err(node.location.fail("a second document begins: put all into one")),
        }
    }
    document.ok_or_else(|| location.fail("the file is empty"))
}

/// The line of the first key or value with an undecodable byte. [`parse`] reports any other mistake.
pub(super) fn undecodable_line(text: &str) -> Option<usize> {
    Parser::new_from_str(text).map_while(Result::ok).find_map(|(event, span)| match event {
        Event::Scalar(scalar, ..) if unicode::has_undecodable(&scalar) => Some(span.start.line()),
        _ => None,
    })
}

impl<'a> Builder<'a> {
    fn event(&mut self) -> Result<Event<'a>> {
        for parsed in self.parser.by_ref() {
            let (event, span) = parsed.map_err(|error| {
                let location = FileLine { line: error.marker().line(), ..self.location.clone() };
                location
                    .fail(error.info())
                    .hint("indent with spaces, and put quotes around a value that begins with `*` or has `: `")
            })?;
            self.location.line = span.start.line();
            self.is_merge_key = matches!(&event, Event::Scalar(text, ScalarStyle::Plain, ..) if text == MERGE_KEY);
            if !matches!(event, Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd) {
                return Ok(event);
            }
        }
        Ok(Event::StreamEnd)
    }

    /// `None` at the end of the enclosing list, map or stream.
    fn node(&mut self, depth: usize) -> Result<Option<Node>> {
        let event = self.event()?;
        let location = self.location.clone();
        if depth > DEPTH_MAX || self.nodes > NODES_MAX {
            return Err(location.fail(format_args!("the file has more than {DEPTH_MAX} levels or {NODES_MAX} values")));
        }
        let nodes_before = self.nodes;
        self.nodes += 1;

        let (value, anchor) = match event {
            Event::Scalar(.., Some(tag)) | Event::SequenceStart(_, Some(tag)) | Event::MappingStart(_, Some(tag))
                if !tag.is_yaml_core_schema() =>
            {
                return Err(location.fail("tags such as `!include` are not supported"));
            }
            Event::Scalar(text, ScalarStyle::Plain, anchor, None) if ["", "~", "null"].contains(&&*text) => {
                (Value::Null, anchor)
            }
            Event::Scalar(text, _, anchor, _) => (Value::Text(text.into_owned()), anchor),
            Event::SequenceStart(anchor, _) => (self.list(depth + 1)?, anchor),
            Event::MappingStart(anchor, _) => (self.map(depth + 1)?, anchor),
            Event::Alias(anchor) => {
                let anchored =
                    self.anchors.get(&anchor).ok_or_else(|| location.fail("the alias lies within its own anchor"))?;
                self.nodes += anchored.nodes;
                return Ok(Some(anchored.node.clone()));
            }
            _ => return Ok(None),
        };

        let node = Node { location, value: Rc::new(value) };
        if anchor != 0 {
            self.anchors.insert(anchor, Anchored { node: node.clone(), nodes: self.nodes - nodes_before });
        }
        Ok(Some(node))
    }

    fn list(&mut self, depth: usize) -> Result<Value> {
        std::iter::from_fn(|| self.node(depth).transpose()).collect::<Result<_>>().map(Value::List)
    }

    fn map(&mut self, depth: usize) -> Result<Value> {
        let mut members = Vec::new();
        let mut keys = HashSet::new();
        let mut merged = Vec::new();
        while let Some(key_node) = self.node(depth)? {
            let is_merge_key = self.is_merge_key;
            let key = key_node.name()?;
            let location = key_node.location;
            let mut node = self.node(depth)?.ok_or_else(|| location.fail("the key has no value"))?;
            if !keys.insert(key.clone()) {
                return Err(location.fail(format_args!("`{key:.200}` stands twice")));
            }
            if matches!(*node.value, Value::Null) {
                node.location = location.clone();
            }

            if is_merge_key {
                merged = node.list().unwrap_or(std::slice::from_ref(&node)).to_vec();
            } else {
                members.push(Member { key, location, node });
            }
        }

        for other in merged {
            members.extend(other.members()?.iter().filter(|member| keys.insert(member.key.clone())).cloned());
        }
        Ok(Value::Map(members))
    }
}
