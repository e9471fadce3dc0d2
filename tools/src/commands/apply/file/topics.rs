//! The section `topics`.

use thalweg_client::metadata;
use thalweg_protocol::check_topic_name;

use super::node::{Member, Node};
use super::settings::{self, Settings};
use super::{FileLine, Map, Result, Tree};
use crate::commands::config::Entry;

/// A part that is `None` gets the broker's default, and is left alone afterwards.
pub(crate) struct Topic {
    pub(crate) location: FileLine,
    pub(crate) partitions: Option<i32>,
    pub(crate) replicas: Option<i16>,
    pub(crate) config: Option<Settings>,
}

pub(super) fn read(Member { key: name, location, node }: &Member) -> Result<Topic> {
    check_topic_name(name).map_err(|why| location.fail(format_args!("invalid topic name: {why}")))?;
    let fields = node.fields(&["partitions", "replicas", "config"])?;
    Ok(Topic {
        location: location.clone(),
        partitions: fields.optional("partitions", Node::count)?,
        replicas: fields.optional("replicas", Node::count)?,
        config: fields.optional("config", settings::read)?,
    })
}

pub(crate) fn write(topic: &metadata::Topic, own: &[Entry]) -> Tree {
    let mut fields = Map::default();
    fields.put("partitions", topic.partitions.len());
    if topic.partitions.iter().all(|partition| partition.replicas.len() == topic.replication_factor()) {
        fields.put("replicas", topic.replication_factor());
    }
    fields.nest("config", settings::write(own));
    Tree::Map(fields)
}
