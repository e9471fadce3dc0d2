//! A document to write, as YAML or JSON. It keeps the order of its keys.

use std::fmt::Write as _;

use serde::{Serialize, Serializer};
use serde_json::Value;

use crate::escape::{printable_json, printable_lines};

/// YAML 1.1, which Helm and Ansible read, takes these for something other than text.
const RESERVED_WORDS: [&str; 9] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];

#[derive(Default)]
pub(crate) struct Map(Vec<(String, Tree)>);

pub(crate) enum Tree {
    /// It stands on one line, unless it is a text of several.
    Plain(Value),
    Map(Map),
    List(Vec<Map>),
}

impl Map {
    pub(crate) fn put(&mut self, key: &str, value: impl Into<Value>) {
        self.nest(key, Tree::Plain(value.into()));
    }

    /// Marks an entry whose names would otherwise be refused or misread.
    pub(crate) fn put_literal(&mut self) {
        self.put("pattern", "literal");
    }

    pub(crate) fn nest(&mut self, key: &str, tree: Tree) {
        self.0.push((key.to_owned(), tree));
    }

    pub(crate) fn yaml(&self) -> String {
        let mut text = String::new();
        self.write(&mut text, "", "");
        if text.is_empty() { "{}".to_owned() } else { text }
    }

    /// The first line of a list's element has a dash in its indentation.
    fn write(&self, out: &mut String, first_indent: &str, indent: &str) {
        let deeper = format!("{indent}  ");
        for (index, (key, tree)) in self.0.iter().enumerate() {
            _ = write!(out, "{}{}:", if index == 0 { first_indent } else { indent }, scalar(key));
            match tree {
                Tree::Plain(Value::String(text)) if suits_a_block(text) => {
                    *out += if text.ends_with('\n') { " |\n" } else { " |-\n" };
                    text.lines()
                        .for_each(|line| _ = writeln!(out, "{}{line}", if line.is_empty() { "" } else { &deeper }));
                }
                Tree::Plain(value) => _ = writeln!(out, " {}", inline(value)),
                Tree::Map(map) if map.0.is_empty() => *out += " {}\n",
                Tree::List(list) if list.is_empty() => *out += " []\n",
                Tree::Map(map) => {
                    out.push('\n');
                    map.write(out, &deeper, &deeper);
                }
                Tree::List(list) => {
                    out.push('\n');
                    list.iter().for_each(|map| map.write(out, &format!("{deeper}- "), &format!("{deeper}  ")));
                }
            }
        }
    }
}

fn suits_a_block(text: &str) -> bool {
    text.contains(['\n', '"'])
        && text.trim() == text.strip_suffix('\n').unwrap_or(text)
        && !text.starts_with('\n')
        && !text.contains(['\r', '\u{2028}', '\u{2029}'])
        && printable_lines(text) == text
}

fn inline(value: &Value) -> String {
    match value {
        Value::String(text) => scalar(text),
        Value::Array(elements) => format!("[{}]", elements.iter().map(inline).collect::<Vec<_>>().join(", ")),
        other => other.to_string(),
    }
}

fn scalar(text: &str) -> String {
    let is_plain = text.starts_with(|first: char| first.is_ascii_alphabetic())
        && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-/@".contains(letter))
        && !RESERVED_WORDS.contains(&text.to_ascii_lowercase().as_str());
    if is_plain { text.to_owned() } else { printable_json(&Value::from(text).to_string()) }
}

impl Serialize for Map {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(key, tree)| (key, tree)))
    }
}

impl Serialize for Tree {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Plain(value) => value.serialize(serializer),
            Self::Map(map) => map.serialize(serializer),
            Self::List(list) => list.serialize(serializer),
        }
    }
}
