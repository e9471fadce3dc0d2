//! The section `topics`.

use std::collections::BTreeMap;

use thalweg_client::metadata;
use thalweg_protocol::check_topic_name;

use super::node::{Member, Node, without_exponent};
use super::{Map, Place, Placed, Result, Tree, by_name};
use crate::commands::apply::site::is_throttle;
use crate::commands::config::Entry;

/// A part that is `None` gets the broker's default, and is left alone afterwards.
pub(crate) struct Topic {
    pub(crate) place: Place,
    pub(crate) partitions: Option<i32>,
    pub(crate) replicas: Option<i16>,
    pub(crate) config: Option<BTreeMap<String, Placed<String>>>,
}

pub(super) fn read(Member { key: name, place, node }: &Member) -> Result<Topic> {
    check_topic_name(name).map_err(|why| place.fail(format_args!("invalid topic name: {why}")))?;
    let fields = node.fields(&["partitions", "replicas", "config"])?;
    Ok(Topic {
        place: place.clone(),
        partitions: fields.optional("partitions", Node::count)?,
        replicas: fields.optional("replicas", Node::count)?,
        config: fields.optional("config", |node| by_name(node, read_setting))?,
    })
}

fn read_setting(Member { key, place, node }: &Member) -> Result<Placed<String>> {
    if is_throttle(key) {
        return Err(place.fail(format_args!("`thalweg reassign` sets and removes {key}")));
    }
    let value = match node.list() {
        Ok(elements) => elements.iter().map(Node::text).collect::<Result<Vec<_>>>()?.join(","),
        Err(_) => without_exponent(node.text()?.trim()),
    };
    Ok(Placed { value, place: place.clone() })
}

pub(crate) fn write(topic: &metadata::Topic, settings: &[Entry]) -> Tree {
    let mut fields = Map::default();
    fields.put("partitions", topic.partitions.len());
    if topic.partitions.iter().all(|partition| partition.replicas.len() == topic.replication_factor()) {
        fields.put("replicas", topic.replication_factor());
    }

    let mut config = Map::default();
    for entry in settings {
        config.put(&entry.key, entry.value.as_deref().unwrap_or_default());
    }
    fields.nest("config", Tree::Map(config));
    Tree::Map(fields)
}
