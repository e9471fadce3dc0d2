//! Consumer groups of every kind: their list, members, offsets and lag, and resets of their offsets.

mod commit;
pub mod committed;
pub mod lag;
pub mod members;
pub mod reset;
pub mod share_offsets;
mod target;

use thalweg_client::coordinator::Key;
use thalweg_client::{Brokers, check, text};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse, GroupId, ListGroupsRequest};

use crate::Result;

/// The type of all groups on brokers that report none.
const CLASSIC: &str = "Classic";
const SHARE: &str = "Share";

/// A group as its coordinator lists it.
#[derive(Debug, Clone)]
pub struct Listed {
    pub group: String,
    /// Kafka's word: Classic, Consumer, Share or Streams.
    pub kind: String,
    /// The protocol type, such as `consumer`. Empty for a group that only commits.
    pub protocol: String,
    /// Brokers before Kafka 2.6 list none: see [`state`].
    pub state: Option<String>,
    pub coordinator: i32,
}

impl Listed {
    /// The share coordinator has such a group's offsets.
    pub fn is_share(&self) -> bool {
        self.kind == SHARE
    }
}

/// Every group, by name. Each broker lists those that it coordinates.
pub async fn all(brokers: &mut impl Brokers) -> Result<Vec<Listed>> {
    let mut groups = Vec::new();
    for node in brokers.running_nodes().await? {
        groups.extend(of_node(brokers, node).await?);
    }
    groups.sort_by(|a, b| a.group.cmp(&b.group));
    Ok(groups)
}

/// The groups that one broker coordinates.
pub async fn of_node(brokers: &mut impl Brokers, node: i32) -> Result<Vec<Listed>> {
    let answer = brokers.call_loaded(node, &ListGroupsRequest::default(), |answer| answer.error_code).await?;
    check(&format!("broker {node} cannot list its groups"), answer.error_code)?;
    let groups = answer.groups.into_iter().map(|group| Listed {
        group: group.group_id.0.to_string(),
        kind: if group.group_type.is_empty() { CLASSIC.to_owned() } else { capitalized(&group.group_type) },
        protocol: group.protocol_type.to_string(),
        state: (!group.group_state.is_empty()).then(|| group.group_state.to_string()),
        coordinator: node,
    });
    Ok(groups.collect())
}

/// Deletes a group and its offsets.
pub async fn delete(brokers: &mut impl Brokers, group: &str) -> thalweg_client::Result<()> {
    let code_of = |answer: &DeleteGroupsResponse| {
        answer.results.first().map_or(ErrorCode::UnknownServerError.code(), |result| result.error_code)
    };
    let request = DeleteGroupsRequest::default().with_groups_names(vec![GroupId(text(group))]);
    let answer = brokers.call_coordinator(Key::Group(group), &request, code_of).await?;
    check(&format!("cannot delete group `{group}`"), code_of(&answer))
}

/// A group's state, described if the list lacks it. A user may be allowed to list a group, but not to describe it.
pub async fn state(brokers: &mut impl Brokers, listed: &Listed) -> Option<String> {
    match &listed.state {
        Some(state) => Some(state.clone()),
        None => members::describe(brokers, listed).await.ok().map(|described| described.state),
    }
}

/// Brokers differ in the case of a group's type.
fn capitalized(word: &str) -> String {
    let mut letters = word.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}

#[cfg(test)]
mod tests {
    use super::capitalized;

    #[test]
    fn types_are_shown_as_kafka_names_them() {
        assert_eq!(
            (capitalized("classic"), capitalized("Share"), capitalized("")),
            ("Classic".into(), "Share".into(), String::new())
        );
    }
}
