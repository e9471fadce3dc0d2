//! An event under construction. All text from a client passes through here, which bounds the size of a line.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::{SystemTime, UNIX_EPOCH};

use thalweg_messages::audit::{Actor, Event, OK};
use thalweg_model::config::Config;
use thalweg_model::security::Principal;
use thalweg_model::security::acl::{AclIndex, Operation, ResourceType, Subject};
use thalweg_protocol::error::ErrorCode;

use super::Stream;
use super::names::{operation_name, resource_type_name};

const TEXT_MAX_BYTES: usize = 1024;
const DETAILS_MAX_BYTES: usize = 16 * 1024;
/// The size that a detail is charged in addition to its text.
const DETAIL_OVERHEAD_BYTES: usize = 64;

/// An action on one resource. The result is success unless one is set.
#[derive(Clone, Debug)]
#[must_use]
pub(crate) struct Entry {
    action: &'static str,
    resource_type: &'static str,
    resource: String,
    result: ErrorCode,
    details: BTreeMap<String, String>,
    details_bytes: usize,
}

impl Entry {
    pub(crate) fn new(action: &'static str, resource_type: &'static str, resource: &str) -> Self {
        let (resource, details) = (clip(resource), BTreeMap::new());
        Self { action, resource_type, resource, result: ErrorCode::None, details, details_bytes: 0 }
    }

    pub(crate) fn topic(action: &'static str, name: &str) -> Self {
        Self::new(action, "topic", name)
    }

    pub(crate) fn group(action: &'static str, id: &str) -> Self {
        Self::new(action, "group", id)
    }

    pub(crate) fn node(action: &'static str, id: i32) -> Self {
        Self::new(action, "node", &id.to_string())
    }

    pub(crate) fn denial(
        rules: &AclIndex,
        subject: Subject<'_>,
        operation: Operation,
        resource: ResourceType,
        name: &str,
    ) -> Self {
        let entry = Self::new("access.deny", resource_type_name(resource as i8), name);
        let entry = entry.result(resource.refusal()).with("operation", operation_name(operation as i8));
        match rules.denying_group(subject, operation, resource, name) {
            Some(group) => entry.with("denied_for", group),
            None => entry,
        }
    }

    /// A successful login.
    pub(crate) fn login(action: &'static str, user: &Principal) -> Self {
        let entry = Self::new(action, "user", &user.name);
        if user.groups().is_empty() { entry } else { entry.with("groups", user.group_names().join(";")) }
    }

    pub(crate) fn result(self, result: ErrorCode) -> Self {
        Self { result, ..self }
    }

    /// Sets the result from a response's error code.
    pub(crate) fn code(self, code: i16) -> Self {
        self.result(ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError))
    }

    /// Adds a detail.
    pub(crate) fn with(mut self, name: &str, value: impl Display) -> Self {
        let (name, value) = if self.details_bytes < DETAILS_MAX_BYTES {
            (clip(name), clip(&value.to_string()))
        } else {
            ("truncated".to_owned(), "true".to_owned())
        };
        self.details_bytes += name.len() + value.len() + DETAIL_OVERHEAD_BYTES;
        self.details.insert(name, value);
        self
    }

    pub(super) fn stream(&self) -> Stream {
        // After a timeout or during a shutdown, the controller may still apply the change.
        let may_be_applied =
            matches!(self.result, ErrorCode::None | ErrorCode::RequestTimedOut | ErrorCode::BrokerNotAvailable);
        if may_be_applied && !self.action.starts_with("login.") { Stream::Changes } else { Stream::Access }
    }

    /// Stamps the entry with the current time. The text form of the time is left to `encode`, which repeats skip.
    pub(super) fn into_event(self, node: i32, client: Option<Actor>) -> Event {
        let time_ms = unix_ms(SystemTime::now());
        Event {
            time: String::new(),
            time_ms,
            node,
            action: self.action.to_owned(),
            resource_type: self.resource_type.to_owned(),
            resource: self.resource,
            result: if self.result.is_error() { self.result.name() } else { OK }.to_owned(),
            client,
            details: self.details,
            count: 1,
        }
    }
}

/// Those of the user's groups that can give or take a right. Most groups of a company's directory do neither.
pub(crate) fn groups_with_rules(user: &Principal, rules: &AclIndex, config: &Config) -> Vec<String> {
    let named = user.groups().iter().filter(|group| rules.has_rules_for(group) || config.super_users.contains(group));
    named.map(|group| clip(&group.to_string())).collect()
}

pub(super) fn unix_ms(time: SystemTime) -> i64 {
    i64::try_from(time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis()).unwrap_or(i64::MAX)
}

/// Shortens long text, and marks the cut with an ellipsis.
pub(crate) fn clip(text: &str) -> String {
    thalweg_protocol::shorten(text, TEXT_MAX_BYTES).into_owned()
}
