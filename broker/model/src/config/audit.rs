//! The typed `thalweg.audit.` settings.

use std::collections::BTreeSet;
use std::path::PathBuf;

use thalweg_messages::audit::Event;
use thalweg_messages::pattern::{Alphabet, NamePattern};

use super::{BrokerTable, Overrides, ReplicationFactor, scope, tables};

/// Each field is the key of the same name; see `tables/audit.rs`.
#[derive(Clone, PartialEq, Debug)]
pub struct AuditSettings {
    pub categories: Vec<String>,
    pub exclude_principals: BTreeSet<String>,
    pub exclude_topics: Vec<NamePattern>,
    pub file_enable: bool,
    pub file_dir: Option<PathBuf>,
    pub file_bytes: u64,
    pub files_max: usize,
    pub topic_enable: bool,
    pub topic_replication_factor: ReplicationFactor,
    pub topic_retention_ms: i64,
    pub topic_retention_bytes: i64,
}

impl AuditSettings {
    /// An entry that is no pattern excludes nothing, so its topics' events are recorded.
    pub(super) fn excluded_topics(entries: &[String]) -> Vec<NamePattern> {
        entries.iter().filter_map(|entry| NamePattern::parse_prefix(entry, Alphabet::Topics).ok()).collect()
    }

    pub fn is_enabled(&self) -> bool {
        self.file_enable || self.topic_enable
    }

    /// Whether an event passes the filters. The filters are broker settings, and must not hide their own change.
    pub fn admits(&self, event: &Event) -> bool {
        if event.resource_type == "broker" {
            return true;
        }
        let is_excluded = |topic| self.exclude_topics.iter().any(|pattern| pattern.matches(topic));
        self.categories.iter().any(|category| category == event.category())
            && !event.client.as_ref().is_some_and(|client| self.exclude_principals.contains(&client.principal))
            && !event.topic().is_some_and(is_excluded)
    }

    /// The audit topic's settings. They override the dynamic broker defaults that could erase or refuse its records.
    pub fn topic_configs(&self) -> Overrides {
        let settings = [
            ("cleanup.policy", "delete"),
            ("compression.type", "producer"),
            ("max.message.bytes", "1048588"),
            ("message.timestamp.type", "LogAppendTime"),
            ("retention.bytes", &self.topic_retention_bytes.to_string()),
            ("retention.ms", &self.topic_retention_ms.to_string()),
            ("segment.bytes", "67108864"),
        ];
        settings.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }
}

/// Whether a setting's value may be recorded. An unknown key may be a misspelt secret, and a URL may hold credentials.
pub fn is_public(table: BrokerTable, name: &str, value: &str) -> bool {
    let key = scope::row(table, name).or_else(|| tables::topic_key(name)).or_else(|| tables::group_key(name));
    key.is_some_and(|key| !key.is_sensitive()) && !(value.contains("://") && value.contains(['@', '?']))
}
