//! Consumer groups of every kind: their list, members, offsets and lag, and resets of their offsets.

mod commit;
pub mod committed;
pub mod lag;
pub mod members;
pub mod reset;
pub mod retry;
pub mod share_offsets;
mod target;

use thalweg_client::{Brokers, check, text};
use thalweg_protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse, GroupId, ListGroupsRequest};

use crate::coordinators::{self, Answers, ListRequest};
use crate::{Error, Result};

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
    /// Brokers before Kafka 2.6 list none: see [`states`].
    pub state: Option<String>,
    pub coordinator: i32,
}

impl Listed {
    /// The share coordinator has such a group's offsets.
    pub fn is_share(&self) -> bool {
        self.kind == SHARE
    }
}

/// The groups of the brokers that have answered.
#[derive(Debug, Default)]
pub struct Listing {
    /// By name.
    pub groups: Vec<Listed>,
    /// The first broker's failure. A node that has just died still counts as running.
    pub failure: Option<Error>,
}

/// Asks each broker for the groups that it coordinates.
pub async fn list(brokers: &mut impl Brokers) -> Result<Listing> {
    let mut listing = Listing::default();
    for node in brokers.running_nodes().await? {
        match of_node(brokers, node).await {
            Ok(groups) => listing.groups.extend(groups),
            Err(error) => listing.failure = listing.failure.or(Some(error)),
        }
    }

    listing.groups.sort_by(|a, b| a.group.cmp(&b.group));
    Ok(listing)
}

/// Every group, by name. Fails unless all brokers answer.
pub async fn all(brokers: &mut impl Brokers) -> Result<Vec<Listed>> {
    let Listing { groups, failure } = list(brokers).await?;
    failure.map_or(Ok(groups), Err)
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

/// Deletes groups and their offsets.
pub async fn delete(brokers: &mut impl Brokers, groups: &[&str]) -> Vec<Result<()>> {
    let answers = coordinators::ask::<DeleteGroupsRequest>(brokers, groups).await;
    groups.iter().map(|group| answer_of(&answers, group).copied()).collect()
}

impl ListRequest for DeleteGroupsRequest {
    type Answer = ();

    fn naming(groups: &[&str], _: i16) -> Self {
        Self::default().with_groups_names(ids(groups))
    }

    fn answers(response: DeleteGroupsResponse, _: &[&str]) -> Vec<(String, thalweg_client::Result<()>)> {
        let answers = response.results.iter().map(|result| {
            let group = result.group_id.as_str();
            (
                group.to_owned(),
                thalweg_client::check_with_message(
                    &format!("cannot delete group `{group}`"),
                    result.error_code,
                    result.error_message.as_deref(),
                ),
            )
        });
        answers.collect()
    }
}

/// Each group's state, described if the list lacks it. A user may be allowed to list a group, but not to describe it.
pub async fn states(brokers: &mut impl Brokers, groups: &[&Listed]) -> Vec<Option<String>> {
    let stateless: Vec<&Listed> = groups.iter().copied().filter(|listed| listed.state.is_none()).collect();
    let mut described = members::describe(brokers, &stateless).await.into_iter();
    groups.iter().map(|listed| listed.state.clone().or_else(|| Some(described.next()?.ok()?.state))).collect()
}

fn ids(groups: &[&str]) -> Vec<GroupId> {
    groups.iter().map(|group| GroupId(text(group))).collect()
}

fn answer_of<'a, T>(answers: &'a Answers<T>, group: &str) -> Result<&'a T> {
    let answer = answers.get(group).ok_or_else(|| Error::GroupOmitted { group: group.to_owned() })?;
    answer.as_ref().map_err(|error| error.clone().into())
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
