//! The `config` of a topic or a group.

use std::collections::BTreeMap;

use thalweg_messages::topics::is_mark;

use super::node::{Member, Node, without_exponent};
use super::{Map, Placed, Result, Tree, by_name};
use crate::commands::apply::site::is_throttle;
use crate::commands::config::Entry;

pub(crate) type Settings = BTreeMap<String, Placed<String>>;

pub(super) fn read(node: &Node) -> Result<Settings> {
    by_name(node, read_setting)
}

fn read_setting(Member { key, location, node }: &Member) -> Result<Placed<String>> {
    if is_throttle(key) {
        return Err(location.fail(format_args!("`thalweg reassign` sets and removes {key}")));
    }
    let value = match node.list() {
        Ok(elements) => elements.iter().map(Node::text).collect::<Result<Vec<_>>>()?.join(","),
        Err(_) => without_exponent(node.text()?.trim()),
    };
    Ok(Placed { value, location: location.clone() })
}

pub(super) fn write(own: &[Entry]) -> Tree {
    let mut config = Map::default();
    for entry in own.iter().filter(|entry| !is_mark(&entry.key)) {
        config.put(&entry.key, entry.value.as_deref().unwrap_or_default());
    }
    Tree::Map(config)
}
