//! The link of a topic's keys or values to a subject.

use serde::{Deserialize, Serialize};

use super::Subject;
use super::lenient::named;

named!(Lifecycle {
    /// The subject belongs to the resource alone, and can be deleted with it.
    Strong = "STRONG",
    Weak = "WEAK",
});

/// The members are in the order of the record's key, and of the API's lists.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AssociationKey {
    pub(crate) resource_name: String,
    pub(crate) resource_namespace: String,
    pub(crate) resource_type: String,
    /// `key` or `value`.
    pub(crate) association_type: String,
    pub(crate) subject: Subject,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Association {
    #[serde(flatten)]
    pub(crate) key: AssociationKey,
    pub(crate) guid: String,
    pub(crate) resource_id: String,
    pub(crate) lifecycle: Lifecycle,
    #[serde(default)]
    pub(crate) frozen: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) create_ts: Option<i64>,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub(crate) update_ts: Option<i64>,
}

impl Association {
    /// An estimate of its memory, with its key in the map.
    pub(super) fn size_bytes(&self) -> usize {
        let key = &self.key;
        let texts = [&key.resource_name, &key.resource_namespace, &key.resource_type, &key.association_type];
        let key_bytes = texts.into_iter().map(String::len).sum::<usize>() + key.subject.as_str().len();
        2 * key_bytes + self.guid.len() + self.resource_id.len()
    }
}
