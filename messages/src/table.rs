//! Topics as Iceberg tables, as operators see them (docs/applications/tables.md).

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The topic setting that asks for a table.
pub const MODE: &str = "thalweg.table.mode";
/// The topic setting with the only fields that its table has.
pub const FIELDS: &str = "thalweg.table.fields";
/// The topic setting by which an operator says that copied records have the ids of this cluster's registry.
pub const TRUSTS_REGISTRY: &str = "thalweg.table.trust.registry";
/// The user whose rights a table has on the schemas of other topics.
pub const SCHEMA_USER: &str = "thalweg-tables";
/// The name in that list for a record's key.
pub const KEY_FIELD: &str = "kafka.key";
/// The catalog's namespace for the topics' rows.
pub const NAMESPACE: &str = "thalweg";
/// Its namespace for the records that could not become rows.
pub const ERRORS_NAMESPACE: &str = "thalweg_errors";

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TableMode {
    /// A row for each record.
    Append,
    /// A row for each key.
    Upsert,
}

impl TableMode {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Append => "append",
            Self::Upsert => "upsert",
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TableState {
    /// It has not reached a cut since it began, or since its topic's history has changed.
    Filling,
    Following,
    /// A problem keeps it from following its topic.
    Blocked,
    /// Its topic has no mode any more.
    Paused,
    /// Its topic was deleted.
    Detached,
}

impl TableState {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Filling => "filling",
            Self::Following => "following",
            Self::Blocked => "blocked",
            Self::Paused => "paused",
            Self::Detached => "detached",
        }
    }
}

/// The size of a table's current snapshot.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TableSize {
    pub rows: u64,
    /// The rows in its table of errors.
    pub errors: u64,
    pub files: u64,
    pub size_bytes: u64,
}

/// A gap, or a correction after a fork.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TableEvent {
    pub date_ms: i64,
    pub text: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TableStatus {
    pub name: String,
    pub id: Uuid,
    pub mode: TableMode,
    pub state: TableState,
    /// The time of the last cut that it has reached.
    pub as_of_ms: Option<i64>,
    /// The time since then, or since its creation. `None` unless it should follow a topic.
    pub lag_ms: Option<u64>,
    #[serde(flatten)]
    pub size: TableSize,
    /// The offsets that its topic had deleted before the table could read them.
    pub missed_offsets: u64,
    /// The folder of its files.
    pub location: String,
    /// The node that writes it.
    pub node: Option<i32>,
    pub problem: Option<String>,
    /// The latest ones, oldest first.
    pub events: Vec<TableEvent>,
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TableList {
    /// Those whose topics the client may describe.
    pub tables: Vec<TableStatus>,
    /// The topics that have a mode, and no table yet.
    pub waiting: Vec<String>,
    /// The URL of the answering node's catalog, if it has one.
    pub catalog: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TableRequest {
    List,
    /// Deletes the table and its files, if it still has this id.
    Drop {
        name: String,
        id: Uuid,
    },
}
