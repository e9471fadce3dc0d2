//! A node's reasons against tables. Only it knows its masks and its place, so it tells the others through the metadata.

use thalweg_model::metadata::{ClusterImage, Objection, Table, TableChange};
use thalweg_service::cluster::Cluster as _;

use crate::{Site, TablesSettings};

/// The changes that bring this node's objections up to date.
pub(crate) fn of_this_node(site: &impl Site, image: &ClusterImage) -> Vec<TableChange> {
    let has_place = site.settings().service::<TablesSettings>().url.is_some();
    let changes = image.tables.named.values().filter_map(|table| {
        let present = table.objections.get(&site.node()).copied();
        // The masks of a dead-letter queue follow from its settings, which are deleted with it.
        let has_topic = image.topic(&table.name).is_some_and(|topic| table.is_of(topic));
        let is_masked = site.has_masked_fields(table) || (!has_topic && present == Some(Objection::MaskedFields));

        let due = is_masked.then_some(Objection::MaskedFields).or((!has_place).then_some(Objection::NoPlace));
        (due != present).then(|| change(table, site.node(), due))
    });
    changes.collect()
}

pub(crate) fn of_removed_nodes(image: &ClusterImage) -> Vec<TableChange> {
    let all = image.tables.named.values().flat_map(|table| table.objections.keys().map(move |node| (table, *node)));
    all.filter(|(_, node)| !image.brokers.contains_key(node)).map(|(table, node)| change(table, node, None)).collect()
}

fn change(table: &Table, node: i32, objection: Option<Objection>) -> TableChange {
    TableChange::Object { name: table.name.clone(), id: table.id, node, objection }
}
