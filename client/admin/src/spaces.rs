//! Lists, describes and changes spaces.

use thalweg_client::Brokers;
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::space::{Space, SpaceContents, SpaceList, SpaceReport, SpaceRequest};

use crate::nodes::call_thalweg;
use crate::{Error, Result};

/// Whether a change is made, or only checked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    Validate,
    Apply,
}

/// The spaces that the user may see. Kafka and earlier releases have none.
pub async fn list(brokers: &mut impl Brokers) -> Result<SpaceList> {
    match call(brokers, SpaceRequest::List).await {
        Ok(AdminReply::Spaces(list)) => Ok(list),
        Ok(_) | Err(Error::Unsupported) => Ok(SpaceList::default()),
        Err(error) => Err(error),
    }
}

pub async fn describe(brokers: &mut impl Brokers, name: &str) -> Result<SpaceReport> {
    report_in(call(brokers, SpaceRequest::Describe { name: name.to_owned() }).await?)
}

pub async fn contents(brokers: &mut impl Brokers, name: &str, missing_topics: &[String]) -> Result<SpaceContents> {
    let request = SpaceRequest::Contents { name: name.to_owned(), missing_topics: missing_topics.to_vec() };
    match call(brokers, request).await? {
        AdminReply::SpaceContents(contents) => Ok(contents),
        _ => Err(Error::Unsupported),
    }
}

/// Creates a space, or replaces `previous`. It fails if somebody else has changed the space meanwhile.
pub async fn set(
    brokers: &mut impl Brokers,
    space: &Space,
    previous: Option<&Space>,
    effect: Effect,
) -> Result<SpaceReport> {
    let space = Box::new(space.clone());
    let previous = previous.cloned().map(Box::new);
    report_in(call(brokers, SpaceRequest::Set { space, previous, is_dry: effect == Effect::Validate }).await?)
}

/// Removes a space's rules. Its topics stay.
pub async fn delete(brokers: &mut impl Brokers, name: &str) -> Result<()> {
    call(brokers, SpaceRequest::Delete { name: name.to_owned() }).await.map(drop)
}

async fn call(brokers: &mut impl Brokers, request: SpaceRequest) -> Result<AdminReply> {
    call_thalweg(brokers, &AdminRequest::Space(request)).await
}

fn report_in(reply: AdminReply) -> Result<SpaceReport> {
    match reply {
        AdminReply::Space(report) => Ok(*report),
        _ => Err(Error::Unsupported),
    }
}

/// One part of a space's definition that differs between two versions.
pub struct Difference {
    /// Such as `owner` or `bound retention.ms`.
    pub part: String,
    pub before: Option<String>,
    pub after: Option<String>,
}

/// The parts of a definition that are set, with their values.
pub fn parts(space: &Space) -> Vec<(String, String)> {
    let mut parts = Vec::new();
    let mut add = |part: String, value: Option<String>| parts.extend(value.map(|value| (part, value)));
    let text = |text: &String| (!text.is_empty()).then(|| text.clone());

    add("prefix".to_owned(), text(&space.prefix));
    add("owner".to_owned(), text(&space.owner));
    add("contact".to_owned(), text(&space.contact));
    add("protected".to_owned(), space.is_protected.then(|| true.to_string()));
    add("max partitions".to_owned(), space.max_partitions.map(|max| max.to_string()));
    add("max bytes".to_owned(), space.max_bytes.map(|max| max.to_string()));
    for (kind, map) in [("label", &space.labels), ("default", &space.defaults), ("bound", &space.bounds)] {
        map.iter().for_each(|(key, value)| add(format!("{kind} {key}"), Some(value.clone())));
    }
    parts
}

/// `before` is `None` for a new space.
pub fn differences(before: Option<&Space>, after: &Space) -> Vec<Difference> {
    let mut old = before.map(parts).unwrap_or_default();
    let mut differences = Vec::new();
    for (part, after) in parts(after) {
        let before = old.extract_if(.., |(other, _)| *other == part).next().map(|(_, value)| value);
        if before.as_ref() != Some(&after) {
            differences.push(Difference { part, before, after: Some(after) });
        }
    }
    differences.extend(old.into_iter().map(|(part, value)| Difference { part, before: Some(value), after: None }));
    differences
}

impl std::fmt::Display for Difference {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (&self.before, &self.after) {
            (Some(before), after) => write!(f, "{}: {before} -> {}", self.part, after.as_deref().unwrap_or("(none)")),
            (None, after) => write!(f, "{}: {}", self.part, after.as_deref().unwrap_or_default()),
        }
    }
}
