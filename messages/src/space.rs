//! Spaces: prefixes of topics, groups and subjects, with an owner, bounds and budgets (ADR 0089).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The key of a topic's number of partitions, among a space's defaults and bounds.
pub const PARTITIONS: &str = "partitions";
/// The key of a partition's number of replicas.
pub const REPLICAS: &str = "replicas";

/// A space as its operator defines it. The controller's log and snapshots store this form.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Space {
    pub name: String,
    /// No space's prefix begins with another's.
    pub prefix: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub owner: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub contact: String,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// The values of a new topic, by a setting's name, [`PARTITIONS`] or [`REPLICAS`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub defaults: BTreeMap<String, String>,
    /// By the same keys: a range such as `1..12`, or choices such as `delete|compact`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub bounds: BTreeMap<String, String>,
    /// The budget for the partitions of all its topics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_partitions: Option<u64>,
    /// The budget for one copy of its records, on drives and in the remote store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_bytes: Option<u64>,
    /// Its topics, groups and subjects cannot be deleted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_protected: bool,
}

impl Space {
    /// A space without rules, whose prefix is its name and a dot.
    pub fn named(name: &str) -> Self {
        Self { name: name.to_owned(), prefix: format!("{name}."), ..Self::default() }
    }

    /// Whether a topic, a group or a subject of this name belongs to the space.
    pub fn contains(&self, name: &str) -> bool {
        name.starts_with(&self.prefix)
    }

    /// The defaults that are a topic's settings.
    pub fn default_settings(&self) -> impl Iterator<Item = (&String, &String)> {
        self.defaults.iter().filter(|(key, _)| !is_count(key))
    }

    /// The default of [`PARTITIONS`] or [`REPLICAS`].
    pub fn default_count(&self, key: &str) -> Option<usize> {
        self.defaults.get(key)?.trim().parse().ok()
    }
}

/// Whether a key of a space's defaults or bounds is no setting's name.
pub fn is_count(key: &str) -> bool {
    matches!(key, PARTITIONS | REPLICAS)
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SpaceRequest {
    /// The spaces that the client may see.
    List,
    /// One space, with the topics that do not fit it.
    Describe { name: String },
    /// The parts of a space that otherwise only a user with rights on the cluster can list. `missing_topics` are
    /// those that the client would create.
    Contents { name: String, missing_topics: Vec<String> },
    /// Creates or replaces a space. It is refused unless `previous` is the present space of that name.
    Set { space: Box<Space>, previous: Option<Box<Space>>, is_dry: bool },
    /// Removes a space's rules. Its topics stay.
    Delete { name: String },
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SpaceList {
    /// In the order of their prefixes.
    pub spaces: Vec<SpaceStatus>,
    /// The cluster has further spaces, which the client may not see.
    pub has_hidden: bool,
}

/// Each list has only the names whose settings the client may read.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SpaceContents {
    /// The groups that have settings of their own.
    pub configured_groups: Vec<String>,
    /// Those of them whose settings a link copies.
    pub linked_groups: Vec<String>,
    /// This list has each mirror that the client may describe.
    pub mirrors: Vec<String>,
    /// Those of the missing topics that a link selects.
    pub awaited_topics: Vec<String>,
    pub has_linked_schemas: bool,
}

/// A space and its present use.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SpaceStatus {
    pub space: Space,
    pub partitions: u64,
    /// Its records have reached the budget of bytes, so producers are refused.
    pub is_full: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SpaceReport {
    pub status: SpaceStatus,
    /// `None` while a partition has no leader, and in the answer to a change.
    pub stored_bytes: Option<u64>,
    /// A sentence for each of the first bounds and budgets that existing topics break.
    pub misfits: Vec<String>,
    /// The number of further ones.
    pub further_misfits: usize,
}
