//! The audit log's events, and the admin request that reads them. `docs/security/audit.md` describes the fields.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::pattern::NamePattern;

/// The internal topic that receives the events if `thalweg.audit.topic.enable` is set.
pub const TOPIC: &str = "__thalweg_audit";

/// The result of an action that succeeded. Every other result is the name of a Kafka error.
pub const OK: &str = "OK";

/// The categories that `thalweg.audit.categories` selects from. An action's name begins with its category.
pub const CATEGORIES: &[&str] = &[
    "login",
    "access",
    "topic",
    "config",
    "acl",
    "user",
    "token",
    "quota",
    "group",
    "partition",
    "quarantine",
    "transaction",
    "cluster",
    "node",
    "schema",
    "link",
    "backup",
    "connector",
    "space",
    "table",
];

/// All actions.
#[rustfmt::skip]
pub const ACTIONS: &[&str] = &[
    "login.sasl", "login.tls", "login.http", "access.deny",
    "topic.create", "topic.delete", "topic.add_partitions", "topic.delete_records", "topic.invalid_records",
    "space.set", "space.delete", "table.drop",
    "config.alter", "config.replace", "acl.create", "acl.delete", "user.set", "user.delete",
    "token.create", "token.renew", "token.expire", "quota.alter",
    "group.delete", "group.set_offsets", "group.rewind", "group.delete_offsets", "group.remove_member",
    "group.initialize_state", "group.write_state", "group.delete_state",
    "partition.reassign", "partition.move", "partition.elect", "partition.recover", "partition.release",
    "quarantine.read", "quarantine.offer", "quarantine.delete",
    "transaction.abort", "transaction.commit",
    "cluster.set_feature", "cluster.rebalance", "cluster.recover_metadata", "cluster.release_spared",
    "node.start", "node.stop", "node.join", "node.set_state", "node.unregister", "node.add_voter", "node.remove_voter",
    "node.set_log_level", "node.collect",
    "link.create", "link.alter", "link.delete", "link.promote", "link.cancel", "link.failover", "link.failback",
    "link.follow", "link.resume", "link.hand-back", "link.fence", "link.unfence", "link.drill",
    "backup.create", "backup.delete", "backup.forget_cluster", "backup.reset_store", "cluster.restore", "topic.restore",
    "backup.claim_folder", "backup.expire_unnamed", "backup.cancel_job",
    "schema.register", "schema.delete", "schema.set_config", "schema.delete_config", "schema.set_mode",
    "schema.delete_mode", "schema.delete_context", "schema.associate", "schema.dissociate",
    "connector.pause", "connector.resume", "connector.restart",
    LOST,
];

/// The action that reports dropped events.
pub const LOST: &str = "audit.lost";

/// One line of the audit log.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Event {
    /// RFC 3339, in UTC.
    pub time: String,
    pub time_ms: i64,
    pub node: i32,
    /// `category.verb`, such as `topic.delete`.
    pub action: String,
    pub resource_type: String,
    pub resource: String,
    pub result: String,
    /// Absent for a node's own actions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<Actor>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub details: BTreeMap<String, String>,
    /// The number of events that this line stands for.
    pub count: u64,
}

/// The client that caused an event.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Actor {
    pub principal: String,
    /// Those of the user's groups that a rule or `super.users` names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
    pub address: String,
    pub port: u16,
    /// The client id. The client chooses it freely.
    pub id: String,
    pub listener: String,
}

impl Event {
    pub fn category(&self) -> &str {
        self.action.split('.').next().unwrap_or_default()
    }

    /// The topic that the event concerns: its resource, or the topic of a group's offsets.
    pub fn topic(&self) -> Option<&str> {
        self.resource_of("topic").or_else(|| self.details.get("topic").map(String::as_str))
    }

    fn resource_of(&self, resource_type: &str) -> Option<&str> {
        (self.resource_type == resource_type).then_some(&self.resource)
    }

    /// Whether the user caused the event, or is the subject of a failed login.
    fn is_by(&self, user: &str) -> bool {
        let name = user.strip_prefix("User:").unwrap_or(user);
        self.client.as_ref().is_some_and(|client| client.principal.strip_prefix("User:") == Some(name))
            || (self.category() == "login" && self.resource == name)
    }
}

/// Whether `wanted` is the action, its category or its verb.
pub fn matches_action(wanted: &str, action: &str) -> bool {
    action == wanted || action.split('.').any(|part| part == wanted)
}

/// A selection of events. An event must meet every condition that is set.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Filter {
    pub topic: Option<NamePattern>,
    pub group: Option<NamePattern>,
    pub user: Option<String>,
    /// An action, its category or its verb.
    pub action: Option<String>,
    pub since_ms: Option<i64>,
    pub until_ms: Option<i64>,
    pub failed: bool,
}

impl Filter {
    pub fn covers_time(&self, time_ms: i64) -> bool {
        self.since_ms.is_none_or(|since| since <= time_ms) && self.until_ms.is_none_or(|until| time_ms < until)
    }

    pub fn matches(&self, event: &Event) -> bool {
        let names = |pattern: &Option<NamePattern>, name: Option<&str>| {
            pattern.as_ref().is_none_or(|pattern| name.is_some_and(|name| pattern.matches(name)))
        };
        self.covers_time(event.time_ms)
            && names(&self.topic, event.topic())
            && names(&self.group, event.resource_of("group"))
            && self.user.as_deref().is_none_or(|user| event.is_by(user))
            && self.action.as_deref().is_none_or(|wanted| matches_action(wanted, &event.action))
            && !(self.failed && event.result == OK)
    }
}

/// The start of a line in a series of numbered files.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Position {
    pub file: u64,
    pub offset: u64,
}

/// A reader's place in a node's two streams. The default is their beginning.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Cursor {
    pub changes: Position,
    pub access: Position,
}

/// A request for the next page of one node's audit files.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Query {
    pub filter: Filter,
    pub from: Cursor,
}

/// The matches in a bounded part of the files. A page can be empty although more follow.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Page {
    pub events: Vec<Event>,
    pub next: Cursor,
    pub has_more: bool,
    /// The number of events in this part that were dropped or are unreadable.
    pub lost: u64,
    /// The reason that the node cannot write its newest events.
    pub write_error: Option<String>,
}

/// An event without a category would pass no filter.
#[test]
fn every_action_has_a_category() {
    for action in ACTIONS.iter().filter(|action| **action != LOST) {
        let event = Event { action: (*action).to_owned(), ..Event::default() };
        assert!(CATEGORIES.contains(&event.category()), "{action}");
    }
}
