//! The pointers of Iceberg tables, and their holds on topics (ADR 0092).
//!
//! **Invariant:** a table's progress changes only from one version to the next, so it has one writer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use thalweg_messages::link::{Bounds, End};
use thalweg_messages::table::{FIELDS, KEY_FIELD, MODE, TableEvent, TableMode, TableSize, TableState, TableStatus};
use thalweg_protocol::TimestampMs;
use uuid::Uuid;

use super::{ClusterImage, Command, Forks, ImageRecord, Outcome, Rejection, Topic};
use crate::limits::TABLES_MAX;

/// The time that the nodes get to look at a new table, before their silence is its problem.
const HEARING_TIME_MS: u64 = 10_000;

#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Tables {
    /// By the names of their topics.
    pub named: OrdMap<Arc<str>, Arc<Table>>,
    /// The locations of dropped tables, until their files are deleted.
    pub dropped: OrdMap<Uuid, TableLocation>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Table {
    pub name: String,
    pub id: Uuid,
    pub mode: TableMode,
    /// The only fields that it has. `None` stands for all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fields: Option<BTreeSet<String>>,
    pub location: TableLocation,
    pub progress: TableProgress,
    /// The cut that it should reach.
    pub target: Option<TableTarget>,
    /// The reason why the last cut has left it out.
    pub obstacle: Option<String>,
    /// The reason why its writer has failed since the last commit.
    pub failure: Option<String>,
    /// A link has copied its topic's records without their schemas. The same ids mean others in this cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_foreign_schemas: bool,
    /// By node. The table gets no target while there is one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty", with = "super::json::pairs")]
    pub objections: BTreeMap<i32, Objection>,
    /// By partition: its [`Table::forks_in`] the topic that was deleted last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_forks: Vec<Forks>,
}

/// A reason against a table that lies in one node's own settings.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Objection {
    /// No catalog serves the table.
    MaskedFields,
    NoPlace,
    /// The node has not looked at the new table yet.
    Unheard,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TableLocation {
    /// `thalweg.tables.url` at the table's creation, without a final slash.
    pub url: String,
    pub folder: String,
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TableProgress {
    pub version: u64,
    /// `None` before the first commit.
    pub files: Option<TableFiles>,
    pub topic_id: Uuid,
    /// The ids that its topic had before its latest restores.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_topic_ids: Vec<Uuid>,
    /// The table has followed the forks up to this version of the metadata.
    pub metadata_version: u64,
    /// For each partition that it has begun to read, the end of the committed records that it has.
    pub ends: Vec<End>,
    /// The time of the last cut that it has reached. `None` also while it follows a fork.
    pub as_of_ms: Option<i64>,
    /// The topic waits for the table from this time on.
    pub held_since_ms: i64,
    pub size: TableSize,
    pub missed_offsets: u64,
    pub events: Vec<TableEvent>,
}

/// Paths within the table's folder.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TableFiles {
    /// The state from which a writer continues.
    pub state: String,
    /// Iceberg's metadata of the rows, and of the errors.
    pub rows: String,
    pub errors: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TableTarget {
    pub taken_ms: i64,
    /// The node that writes the table.
    pub node: i32,
    pub topic_id: Uuid,
    /// That of the image with which the cut has begun.
    pub metadata_version: u64,
    /// For each partition.
    pub bounds: Vec<Bounds>,
}

/// The records that a topic keeps for its table.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TableHold {
    pub since_ms: i64,
    offsets: Vec<i64>,
}

/// A change that names an id is ignored unless the table of its name has that id.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum TableChange {
    /// Ignored if the name has a table, or the cluster has no room for another.
    Create {
        table: Box<Table>,
    },
    /// Ignored if the table has a later target, or an objection.
    Aim {
        name: String,
        id: Uuid,
        target: TableTarget,
    },
    /// Takes the table's target away.
    Block {
        name: String,
        id: Uuid,
        obstacle: String,
    },
    SetForeign {
        name: String,
        id: Uuid,
        has_foreign_schemas: bool,
    },
    /// Sets or withdraws a node's objection.
    Object {
        name: String,
        id: Uuid,
        node: i32,
        objection: Option<Objection>,
    },
    /// Ignored unless its version is the next one.
    Commit {
        name: String,
        id: Uuid,
        progress: Box<TableProgress>,
    },
    /// Ignored unless the table is still at this version.
    Fail {
        name: String,
        id: Uuid,
        version: u64,
        failure: String,
    },
    Drop {
        name: String,
        id: Uuid,
    },
    /// Drops a table that has no commit yet, also a protected one.
    Discard {
        name: String,
        id: Uuid,
    },
    /// The files of a dropped table are deleted.
    Forget {
        id: Uuid,
    },
}

impl From<TableChange> for Command {
    fn from(change: TableChange) -> Self {
        Self::ChangeTable { change }
    }
}

impl std::fmt::Display for TableLocation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.url, self.folder)
    }
}

impl TableTarget {
    /// Whether its bounds are of this topic's present history.
    pub fn is_of(&self, topic: &Topic) -> bool {
        let mut forks = topic.partitions.iter().map(|info| info.forks.last_number());
        topic.id == self.topic_id && forks.all(|fork| fork.0 <= self.metadata_version)
    }
}

impl TableHold {
    /// The first offset that the table may still need.
    pub fn offset(&self, partition: usize) -> i64 {
        self.offsets.get(partition).copied().unwrap_or(0)
    }
}

impl Topic {
    /// The table that its settings ask for.
    pub fn table_mode(&self) -> Option<TableMode> {
        match self.configs.get(MODE)?.trim() {
            "append" => Some(TableMode::Append),
            "upsert" => Some(TableMode::Upsert),
            _ => None,
        }
    }

    /// Whether a link has brought some of its records, also before a restore. Their schema ids are another cluster's.
    pub fn has_copied_records(&self) -> bool {
        let was_copy = self.origin.as_ref().is_some_and(|origin| origin.has_copied_records);
        was_copy || self.mirror.is_some() || self.succession.copy_end.is_some()
    }

    /// The only names that its table should have. A path stands for each name on it.
    pub fn table_fields(&self) -> Option<BTreeSet<String>> {
        let list = self.configs.get(FIELDS).filter(|list| !list.trim().is_empty())?;
        let paths = list.split(',').map(str::trim);
        let names = paths.flat_map(|path| path.split('.').filter(move |_| path != KEY_FIELD).chain([path]));
        Some(names.filter(|name| !name.is_empty()).map(str::to_owned).collect())
    }
}

impl Objection {
    fn describe(self, node: i32) -> String {
        match self {
            Self::MaskedFields => {
                format!("the console masks fields of its topic on node {node}: list only the others in {FIELDS}")
            }
            Self::NoPlace => format!("node {node} lacks the setting thalweg.tables.url"),
            Self::Unheard => format!("node {node} has not said whether it masks its topic: start or remove that node"),
        }
    }
}

impl Table {
    pub fn has_reached_target(&self) -> bool {
        self.target.as_ref().is_none_or(|target| self.progress.as_of_ms >= Some(target.taken_ms))
    }

    /// Whether it has the rows of this topic, or of the one from which that was restored.
    pub fn is_of(&self, topic: &Topic) -> bool {
        let TableProgress { topic_id, earlier_topic_ids, .. } = &self.progress;
        let restored = topic.origin.as_ref().and_then(|origin| origin.topic_id);
        topic.id == *topic_id || restored.is_some_and(|id| id == *topic_id || earlier_topic_ids.contains(&id))
    }

    /// The forks of a partition, after those that it had in the topics that restores have replaced.
    pub fn forks_in(&self, topic: &Topic, partition: usize) -> Forks {
        let former = self.former_forks.get(partition).cloned().unwrap_or_default();
        let Some(info) = topic.partitions.get(partition) else { return former };
        let Some(cut) = topic.origin.as_ref().and_then(|origin| origin.cut.as_ref()) else { return info.forks.clone() };
        let cut_end = cut.ends.get(partition).copied();
        former.continued_by(&info.forks, TimestampMs(cut.date_ms), cut_end)
    }

    pub fn status(&self, image: &ClusterImage, now_ms: i64) -> TableStatus {
        let progress = &self.progress;
        let is_new = now_ms.abs_diff(progress.held_since_ms) < HEARING_TIME_MS;
        let objection = self.objections.iter().find(|(_, objection)| !is_new || **objection != Objection::Unheard);
        let objection = objection.map(|(node, objection)| objection.describe(*node));
        let problem = objection.as_ref().or(self.obstacle.as_ref()).or(self.failure.as_ref());
        let topic = image.topic(&self.name).filter(|topic| self.is_of(topic) || topic.table_mode().is_some());
        let state = match topic.map(|topic| topic.table_mode()) {
            None => TableState::Detached,
            Some(None) => TableState::Paused,
            Some(Some(_)) if problem.is_some() => TableState::Blocked,
            Some(Some(_)) if progress.as_of_ms.is_none() => TableState::Filling,
            Some(Some(_)) => TableState::Following,
        };

        let should_follow = !matches!(state, TableState::Detached | TableState::Paused);
        let lag_ms = now_ms.saturating_sub(progress.as_of_ms.unwrap_or(progress.held_since_ms));
        TableStatus {
            name: self.name.clone(),
            id: self.id,
            mode: self.mode,
            state,
            as_of_ms: progress.as_of_ms,
            lag_ms: should_follow.then(|| u64::try_from(lag_ms).unwrap_or(0)),
            size: progress.size,
            missed_offsets: progress.missed_offsets,
            location: self.location.to_string(),
            node: self.target.as_ref().map(|target| target.node),
            problem: problem.filter(|_| should_follow).cloned(),
            events: progress.events.clone(),
        }
    }
}

impl Tables {
    pub(super) fn records(&self) -> impl Iterator<Item = ImageRecord> {
        let named = self.named.values().map(|table| ImageRecord::Table { table: Box::new(Table::clone(table)) });
        let dropped = self.dropped.iter();
        named.chain(dropped.map(|(id, location)| ImageRecord::DroppedTable { id: *id, location: location.clone() }))
    }

    pub fn has_room(&self) -> bool {
        self.named.len() + self.dropped.len() < TABLES_MAX
    }

    fn get_mut(&mut self, name: &str, id: Uuid) -> Option<&mut Table> {
        self.named.get_mut(name).filter(|table| table.id == id).map(Arc::make_mut)
    }
}

impl ClusterImage {
    pub(super) fn change_table(&mut self, change: TableChange) -> Result<Outcome, Rejection> {
        match change {
            TableChange::Create { table } => {
                let is_known = self.tables.named.contains_key(table.name.as_str());
                if !is_known && !self.tables.dropped.contains_key(&table.id) && self.tables.has_room() {
                    self.insert_table(*table);
                }
            }
            TableChange::Aim { name, id, target } => {
                if let Some(table) = self.tables.get_mut(&name, id)
                    && table.objections.is_empty()
                    && table.target.as_ref().is_none_or(|present| present.taken_ms <= target.taken_ms)
                {
                    table.target = Some(target);
                    table.obstacle = None;
                }
            }
            TableChange::Block { name, id, obstacle } => {
                if let Some(table) = self.tables.get_mut(&name, id) {
                    table.target = None;
                    table.obstacle = Some(obstacle);
                }
            }
            TableChange::SetForeign { name, id, has_foreign_schemas } => {
                if let Some(table) = self.tables.get_mut(&name, id) {
                    table.has_foreign_schemas = has_foreign_schemas;
                }
            }
            TableChange::Object { name, id, node, objection } => {
                if let Some(table) = self.tables.get_mut(&name, id) {
                    table.objections.remove(&node);
                    table.objections.extend(objection.map(|objection| (node, objection)));
                    table.target.take_if(|_| objection.is_some());
                }
            }
            TableChange::Commit { name, id, progress } => {
                if let Some(table) = self.tables.get_mut(&name, id)
                    && table.progress.version + 1 == progress.version
                {
                    table.progress = *progress;
                    table.failure = None;
                    self.renew_hold(&name);
                }
            }
            TableChange::Fail { name, id, version, failure } => {
                if let Some(table) = self.tables.get_mut(&name, id).filter(|table| table.progress.version == version) {
                    table.failure = Some(failure);
                }
            }
            TableChange::Drop { name, id } => {
                if self.tables.get_mut(&name, id).is_some() {
                    self.check_table_unprotected(&name)?;
                    self.drop_table(&name);
                }
            }
            TableChange::Discard { name, id } => {
                if self.tables.get_mut(&name, id).is_some_and(|table| table.progress.files.is_none()) {
                    self.drop_table(&name);
                }
            }
            TableChange::Forget { id } => _ = self.tables.dropped.remove(&id),
        }
        Ok(Outcome::Done)
    }

    /// Must precede a topic's deletion. A restore may bring any of its histories back.
    pub(super) fn leave_forks_to_table(&mut self, topic: &Topic) {
        let Some(table) = self.tables.named.get_mut(&topic.name).filter(|table| table.is_of(topic)) else { return };
        let partitions = topic.partitions.len().max(table.former_forks.len());
        let forks: Vec<Forks> = (0..partitions).map(|partition| table.forks_in(topic, partition)).collect();
        if !forks.iter().all(Forks::is_empty) {
            Arc::make_mut(table).former_forks = forks;
        }
    }

    fn drop_table(&mut self, name: &str) {
        if let Some(table) = self.tables.named.remove(name) {
            self.tables.dropped.insert(table.id, table.location.clone());
            self.renew_hold(name);
        }
    }

    /// A table can have records that its topic no longer has, so the topic's protection covers it.
    fn check_table_unprotected(&self, name: &str) -> Result<(), Rejection> {
        match self.topic(name) {
            Some(topic) => self.check_unprotected(topic),
            None => self.spaces.check_deletion("table", name),
        }
    }

    pub(super) fn insert_table(&mut self, table: Table) {
        let name: Arc<str> = table.name.as_str().into();
        self.tables.named.insert(Arc::clone(&name), Arc::new(table));
        self.renew_hold(&name);
    }

    pub(super) fn renew_hold(&mut self, name: &str) {
        let Some(topic) = self.topics.get_mut(name) else { return };
        let progress = self.tables.named.get(name).filter(|table| table.is_of(topic)).map(|table| &table.progress);
        let hold = progress.map(|progress| {
            // After a fork in any partition, the table may read them all again.
            let forks = topic.partitions.iter().filter_map(|info| info.forks.last());
            let forked_ms =
                forks.filter(|fork| fork.number.0 > progress.metadata_version).map(|fork| fork.date.0).max();
            match forked_ms {
                Some(forked_ms) => TableHold { since_ms: progress.held_since_ms.max(forked_ms), offsets: Vec::new() },
                None => {
                    let offsets = progress.ends.iter().map(|end| end.stable).collect();
                    TableHold { since_ms: progress.held_since_ms, offsets }
                }
            }
        });
        Arc::make_mut(topic).table_hold = hold.map(Arc::new);
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use thalweg_messages::topics::DELETION_PROTECTION;

    use super::*;

    const TOPIC: Uuid = Uuid::from_u128(1);
    const TABLE: Uuid = Uuid::from_u128(2);

    fn with_table() -> ClusterImage {
        let mut image = ClusterImage::default();
        image.create_topic("t".to_owned(), TOPIC, false, vec![vec![1]; 2], BTreeMap::new()).unwrap();
        let table = Table {
            name: "t".to_owned(),
            id: TABLE,
            mode: TableMode::Append,
            fields: None,
            location: TableLocation { url: "file:///tables".to_owned(), folder: "t-2".to_owned() },
            progress: TableProgress { topic_id: TOPIC, ..TableProgress::default() },
            target: None,
            obstacle: None,
            failure: None,
            has_foreign_schemas: false,
            objections: BTreeMap::new(),
            former_forks: Vec::new(),
        };
        image.apply(TableChange::Create { table: Box::new(table) }.into()).unwrap();
        image
    }

    fn commit(image: &mut ClusterImage, version: u64, stable: i64) {
        let ends = vec![End { offset: stable + 5, stable }];
        let progress = Box::new(TableProgress { version, topic_id: TOPIC, ends, ..TableProgress::default() });
        image.apply(TableChange::Commit { name: "t".to_owned(), id: TABLE, progress }.into()).unwrap();
    }

    fn held(image: &ClusterImage) -> Option<[i64; 2]> {
        image.topic("t").unwrap().table_hold.as_ref().map(|hold| [0, 1].map(|partition| hold.offset(partition)))
    }

    #[test]
    fn one_of_two_writers_commits_and_moves_the_hold() {
        let mut image = with_table();
        assert_eq!(held(&image), Some([0, 0]));
        for (version, stable) in [(1, 10), (1, 20), (3, 30)] {
            commit(&mut image, version, stable);
            assert_eq!(held(&image), Some([10, 0]));
        }

        let mut restored = ClusterImage::default();
        image.records().for_each(|record| restored.restore(record));
        assert_eq!(restored.tables, image.tables);
        assert_eq!(held(&restored), Some([10, 0]));
    }

    #[test]
    fn a_snapshot_with_an_objection_can_be_read() {
        let mut image = with_table();
        let object =
            TableChange::Object { name: "t".to_owned(), id: TABLE, node: 3, objection: Some(Objection::NoPlace) };
        image.apply(object.into()).unwrap();

        let mut restored = ClusterImage::default();
        for record in image.records() {
            restored.restore(crate::metadata::json::record(&serde_json::to_vec(&record).unwrap()).unwrap());
        }
        assert_eq!(restored.tables, image.tables);
    }

    #[test]
    fn a_drop_obeys_the_topics_protection_and_ends_the_hold() {
        let mut image = with_table();
        let drop = Command::from(TableChange::Drop { name: "t".to_owned(), id: TABLE });
        for (protection, is_dropped) in [("true", false), ("false", true)] {
            let set = [(DELETION_PROTECTION.to_owned(), protection.to_owned())].into();
            image.apply(Command::SetTopicConfigs { id: TOPIC, set, unset: Vec::new() }).unwrap();
            assert_eq!(image.apply(drop.clone()).is_ok(), is_dropped);
            assert_eq!(held(&image).is_none(), is_dropped);
        }

        commit(&mut image, 1, 10);
        assert!(image.tables.named.is_empty() && image.tables.dropped.contains_key(&TABLE));
    }
}
