//! The section `spaces`, and the key `space`, which confines a file to one of them.

use std::collections::BTreeMap;

use thalweg_messages::space::Space;

use super::node::{Fields, Member, Node, without_exponent};
use super::{Map, Placed, Result, Tree, by_name};
use crate::rate;

/// The sections that concern the whole cluster.
const OF_CLUSTER: [&str; 5] = ["spaces", "users", "rules", "roles", "quotas"];

/// The file has a space's whole definition.
pub(super) fn read(Member { key: name, location, node }: &Member) -> Result<Placed<Space>> {
    let fields = node.fields(&[
        "prefix",
        "owner",
        "contact",
        "labels",
        "defaults",
        "bounds",
        "max_partitions",
        "max_bytes",
        "protected",
    ])?;
    let text = |key| fields.optional(key, |node| node.text().map(str::to_owned));
    let map = |key| fields.optional(key, read_map).map(Option::unwrap_or_default);
    let number = |text: &str| without_exponent(text).parse::<u64>().map_err(|_| "expected a whole number");

    let named = Space::named(name);
    let space = Space {
        prefix: text("prefix")?.unwrap_or(named.prefix),
        name: named.name,
        owner: text("owner")?.unwrap_or_default(),
        contact: text("contact")?.unwrap_or_default(),
        labels: map("labels")?,
        defaults: map("defaults")?,
        bounds: map("bounds")?,
        max_partitions: fields.optional("max_partitions", |node| node.parse(number))?,
        max_bytes: fields
            .optional("max_bytes", |node| node.parse(|text| number(text).or_else(|_| rate::parse_size(text))))?,
        is_protected: fields.optional("protected", |node| node.parse(str::parse))?.unwrap_or(false),
    };
    Ok(Placed { value: space, location: location.clone() })
}

fn read_map(node: &Node) -> Result<BTreeMap<String, String>> {
    by_name(node, |member| member.node.text().map(without_exponent))
}

/// The name of the space that the file is confined to.
pub(super) fn read_scope(sections: &Fields<'_>) -> Result<Option<Placed<String>>> {
    let Some(node) = sections.get("space") else { return Ok(None) };
    for section in OF_CLUSTER {
        if let Some(found) = sections.get(section) {
            let problem = format!("a file that names its space cannot have the section `{section}`");
            return Err(found.location.fail(problem).hint("keep it in the file of the cluster's operators"));
        }
    }
    Ok(Some(Placed { value: node.name()?, location: node.location.clone() }))
}

pub(crate) fn write(space: &Space) -> Tree {
    let mut fields = Map::default();
    for (key, text) in [("prefix", &space.prefix), ("owner", &space.owner), ("contact", &space.contact)] {
        if !text.is_empty() {
            fields.put(key, text.as_str());
        }
    }
    for (key, entries) in [("labels", &space.labels), ("defaults", &space.defaults), ("bounds", &space.bounds)] {
        let mut map = Map::default();
        entries.iter().for_each(|(key, value)| map.put(key, value.as_str()));
        if !entries.is_empty() {
            fields.nest(key, Tree::Map(map));
        }
    }
    for (key, budget) in [("max_partitions", space.max_partitions), ("max_bytes", space.max_bytes)] {
        budget.into_iter().for_each(|budget| fields.put(key, budget));
    }
    if space.is_protected {
        fields.put("protected", true);
    }
    Tree::Map(fields)
}
