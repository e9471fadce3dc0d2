//! The decisions of the controller's leader. Sans-IO.

use std::collections::BTreeMap;
use std::time::Duration;

use thalweg_messages::table::{FIELDS, KEY_FIELD, TableMode};
use thalweg_messages::topics::SCHEMAS_TOPIC;
use thalweg_model::metadata::{ClusterImage, Objection, Table, TableLocation, TableProgress, Topic};
use thalweg_protocol::NodeId;
use uuid::Uuid;

/// A cut waits this long beyond its interval for the tables that are on their way to the previous one. Tables that
/// skipped different cuts would have no time in common.
const STRAGGLER_TIME_MAX: Duration = Duration::from_secs(30);
/// The interval between cuts while one has left a table out, if the usual one is longer.
const OBSTACLE_INTERVAL: Duration = Duration::from_secs(5);
/// Likewise while a table is new, or its topic has changed.
const NEWS_INTERVAL: Duration = Duration::from_millis(500);
/// A file system allows 255 bytes for a folder's name.
const FOLDER_NAME_CHARACTERS_MAX: usize = 100;

/// A table's action at the next cut.
#[derive(PartialEq, Eq, Debug)]
pub(super) enum Course {
    Follow,
    /// It only keeps its files in shape.
    Rest,
    Blocked(String),
}

/// It begins once each node has withdrawn its objection. One that is down may have masks.
pub(super) fn new_table(image: &ClusterImage, topic: &Topic, id: Uuid, url: &str, now_ms: i64) -> Option<Table> {
    Some(Table {
        name: topic.name.to_string(),
        id,
        mode: topic.table_mode()?,
        fields: topic.table_fields(),
        location: TableLocation {
            url: url.to_owned(),
            folder: format!("{:.FOLDER_NAME_CHARACTERS_MAX$}-{}", topic.name, id.simple()),
        },
        progress: TableProgress { topic_id: topic.id, held_since_ms: now_ms, ..TableProgress::default() },
        target: None,
        obstacle: None,
        failure: None,
        has_foreign_schemas: topic.has_copied_records(),
        former_forks: Vec::new(),
        objections: image.brokers.keys().map(|node| (*node, Objection::Unheard)).collect(),
    })
}

/// Whether the table has never had a row, and its topic now asks for another one.
pub(super) fn is_outdated_draft(table: &Table, image: &ClusterImage) -> bool {
    let wanted = image.topic(&table.name).and_then(|topic| Some((topic.id, topic.table_mode()?, topic.table_fields())));
    table.progress.files.is_none()
        && wanted.is_some_and(|wanted| wanted != (table.progress.topic_id, table.mode, table.fields.clone()))
}

/// Whether the registry is no copy of that at its topic's source. Without a link, the table keeps what it knows.
pub(super) fn has_foreign_schemas(table: &Table, image: &ClusterImage) -> bool {
    let source_of = |name: &str| {
        let mirror = image.topic(name)?.mirror.as_ref()?;
        Some(&image.links.get(mirror.link.as_str())?.source_cluster)
    };
    source_of(&table.name).map_or(table.has_foreign_schemas, |source| source_of(SCHEMAS_TOPIC) != Some(source))
}

pub(super) fn course_of(table: &Table, image: &ClusterImage) -> Course {
    let topic = image.topic(&table.name);
    let Some((topic, mode)) = topic.and_then(|topic| Some((topic, topic.table_mode()?))) else { return Course::Rest };
    let remedy = format!("`thalweg table drop {}` lets a new one begin", table.name);
    if topic.is_own() {
        Course::Blocked("the cluster's own topics have no tables".to_owned())
    } else if table.fields != topic.table_fields() {
        Course::Blocked(format!("the table began with another value of {FIELDS}: {remedy}"))
    } else if table.fields.as_ref().is_some_and(|fields| fields.iter().all(|name| name == KEY_FIELD)) {
        Course::Blocked(format!("{FIELDS} names no field of the values"))
    } else if mode == TableMode::Upsert && table.fields.as_ref().is_some_and(|fields| !fields.contains(KEY_FIELD)) {
        Course::Blocked(format!("the mode upsert needs `{KEY_FIELD}` in {FIELDS}"))
    } else if !table.is_of(topic) {
        Course::Blocked(format!("the table has the rows of an earlier topic of this name: {remedy}"))
    } else if mode != table.mode {
        Course::Blocked(format!("the table began with the mode {}: {remedy}", table.mode.name()))
    } else {
        Course::Follow
    }
}

/// The time from one cut to the next.
pub(super) fn pause_before_cut(image: &ClusterImage, interval: Duration) -> Duration {
    let tables = || image.tables.named.values();
    // A writer gives its target up if the topic is deleted, or forks.
    let is_following = |table: &Table| {
        let aimed = table.target.as_ref().zip(image.topic(&table.name));
        aimed.is_some_and(|(target, topic)| !target.bounds.is_empty() && target.is_of(topic))
    };
    let is_straggler = |table: &Table| {
        is_following(table)
            && !table.has_reached_target()
            && table.progress.as_of_ms.is_some()
            && table.failure.is_none()
    };

    if tables().any(|table| is_straggler(table)) {
        interval + STRAGGLER_TIME_MAX
    } else if tables().any(|table| has_news(table, image)) {
        interval.min(NEWS_INTERVAL)
    } else if tables().any(|table| table.obstacle.is_some()) {
        interval.min(OBSTACLE_INTERVAL)
    } else {
        interval
    }
}

/// Whether the table should follow its topic, and has no target in that topic's present history.
fn has_news(table: &Table, image: &ClusterImage) -> bool {
    let topic = image
        .topic(&table.name)
        .filter(|topic| topic.table_mode().is_some() && table.obstacle.is_none() && table.objections.is_empty());
    topic.is_some_and(|topic| {
        let target = table.target.as_ref().filter(|target| !target.bounds.is_empty() && target.topic_id == topic.id);
        let last_fork = topic.partitions.iter().map(|info| info.forks.last_number().0).max();
        target.is_none_or(|target| last_fork > Some(target.metadata_version))
    })
}

/// Later than every earlier cut, with a millisecond between them for the snapshots on the way to it.
pub(super) fn time_of_cut(image: &ClusterImage, now_ms: i64) -> i64 {
    let of_table = |table: &Table| table.progress.as_of_ms.max(table.target.as_ref().map(|target| target.taken_ms));
    image.tables.named.values().filter_map(|table| of_table(table)).max().map_or(now_ms, |last| now_ms.max(last + 2))
}

/// Chooses the tables' writers. A table keeps its writer while it can, because another must read its keys first.
pub(super) struct Writers {
    /// The number of tables of each node that may write.
    loads: BTreeMap<i32, usize>,
}

impl Writers {
    pub(super) fn among(image: &ClusterImage, up: &[i32]) -> Self {
        let is_active = |node: &i32| image.may_lead(NodeId(*node));
        let has_active = up.iter().any(is_active);
        let mut loads: BTreeMap<_, _> =
            up.iter().filter(|node| is_active(node) || !has_active).map(|node| (*node, 0)).collect();
        for target in image.tables.named.values().filter_map(|table| table.target.as_ref()) {
            loads.entry(target.node).and_modify(|load| *load += 1);
        }
        Self { loads }
    }

    pub(super) fn choose(&mut self, present: Option<i32>) -> Option<i32> {
        let (idlest, least) = self.loads.iter().map(|(node, load)| (*node, *load)).min_by_key(|(_, load)| *load)?;
        match present.and_then(|node| self.loads.get_mut(&node)) {
            Some(load) if *load <= least + 1 => return present,
            Some(load) => *load -= 1,
            None => {}
        }
        self.loads.insert(idlest, least + 1);
        Some(idlest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_move_only_from_nodes_that_are_gone_or_have_too_many() {
        let mut writers = Writers { loads: [(1, 3), (2, 0)].into() };
        let chosen = [Some(1), Some(1), Some(1), Some(7), None].map(|present| writers.choose(present));
        assert_eq!(chosen, [2, 1, 1, 2, 1].map(Some));
    }
}
