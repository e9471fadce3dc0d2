//! What a restore or a switch has brought to a cluster. `thalweg apply --prune` spares it until a file has named it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// One thing that `--prune` could delete. The metadata stores it in this form.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum SparedItem {
    Topic {
        name: String,
    },
    TopicSetting {
        topic: String,
        key: String,
    },
    User {
        name: String,
    },
    /// An ACL, with the numbers of Kafka's protocol.
    Rule {
        resource_type: i8,
        resource_name: String,
        pattern_type: i8,
        principal: String,
        host: String,
        operation: i8,
        permission: i8,
    },
    Quota {
        entity: BTreeMap<String, Option<String>>,
        key: String,
    },
    GroupSetting {
        group: String,
        key: String,
    },
    /// Every schema whose record lies before this offset of `_schemas`. The controller cannot read that topic, so a node
    /// replaces this item by the versions when a file first names one.
    Schemas {
        end_offset: i64,
    },
    Schema {
        subject: String,
        version: i32,
        /// The topic whose ACLs apply to the subject.
        topic: String,
    },
}

/// Neither request needs a right on the cluster: each item is checked by itself.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SparedRequest {
    /// The items that the user may see. The reply has [`SparedItem::Schemas`] only if the versions were not asked
    /// for, or cannot be read.
    List { with_versions: bool },
    /// A file has named these items. Those that the user may not change stay spared.
    Release { items: Vec<SparedItem> },
}
