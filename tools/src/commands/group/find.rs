//! The groups of a cluster: every broker lists those that it coordinates.

use thalweg_client::coordinator::retry_while_moving;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::ListGroupsRequest;

use super::members;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::near::{note_unknown, suggestion};

/// The type of all groups on brokers that report none.
const CLASSIC: &str = "Classic";

/// A group as its coordinator lists it.
#[derive(Debug, Clone)]
pub(crate) struct Listed {
    pub(crate) group: String,
    /// Kafka's word: Classic, Consumer, Share or Streams.
    pub(crate) kind: String,
    /// The protocol type, such as `consumer`. Empty for a group that only commits.
    pub(crate) protocol: String,
    pub(crate) state: Option<String>,
    pub(crate) coordinator: i32,
}

impl Listed {
    /// The share coordinator has such a group's offsets.
    pub(crate) fn is_share(&self) -> bool {
        self.kind == "Share"
    }
}

/// Every group, by name.
pub(crate) fn all(cluster: &mut Cluster) -> Result<Vec<Listed>, Failure> {
    let brokers: Vec<i32> = cluster.metadata(Some(&[]))?.brokers.iter().map(|broker| broker.node_id.0).collect();
    let mut groups = Vec::new();
    for broker in brokers {
        let (code, answer) = retry_while_moving(cluster.timeout(), || {
            let answer = cluster.node(broker)?.call(&ListGroupsRequest::default())?;
            Ok((answer.error_code, answer))
        })?;
        if code != ErrorCode::None.code() {
            return Err(Failure::refused(format!("broker {broker} cannot list its groups"), code, None));
        }
        groups.extend(answer.groups.into_iter().map(|group| Listed {
            group: group.group_id.0.to_string(),
            kind: if group.group_type.is_empty() { CLASSIC.to_owned() } else { capitalized(&group.group_type) },
            protocol: group.protocol_type.to_string(),
            state: (!group.group_state.is_empty()).then(|| group.group_state.to_string()),
            coordinator: broker,
        }));
    }
    for listed in groups.iter_mut().filter(|listed| listed.state.is_none()) {
        // Brokers before Kafka 2.6 list no states. A user may be allowed to list a group, but not to describe it.
        listed.state = members::describe(cluster, listed).ok().map(|described| described.state);
    }
    groups.sort_by(|a, b| a.group.cmp(&b.group));
    Ok(groups)
}

/// One of the groups, or an error that names those with a similar name.
pub(crate) fn one<'a>(groups: &'a [Listed], name: &str) -> Result<&'a Listed, Failure> {
    groups.iter().find(|listed| listed.group == name).ok_or_else(|| unknown(groups, name))
}

/// A mistyped name would otherwise go unnoticed.
pub(crate) fn note_if_unknown(groups: &[Listed], name: &str, consequence: &str) {
    note_unknown("group", name, groups.iter().map(|listed| listed.group.as_str()), consequence);
}

/// The error for a missing group, with similar names.
pub(crate) fn unknown(groups: &[Listed], name: &str) -> Failure {
    let hint = suggestion(name, groups.iter().map(|listed| listed.group.as_str()))
        .unwrap_or_else(|| "`thalweg group list` shows all groups".to_owned());
    Failure::new(format!("there is no group `{name}`")).with_code(ErrorCode::GroupIdNotFound).hint(hint)
}

/// Brokers differ in the case of a group's type.
fn capitalized(word: &str) -> String {
    let mut letters = word.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::{Listed, capitalized, one};

    fn listed(name: &str) -> Listed {
        Listed { group: name.to_owned(), kind: "Classic".into(), protocol: String::new(), state: None, coordinator: 1 }
    }

    #[test]
    fn an_unknown_group_is_met_with_similar_ones() {
        let groups = [listed("billing"), listed("shipping")];
        assert_eq!(one(&groups, "billing").map(|group| group.group.as_str()), Ok("billing"));
        let failure = one(&groups, "biling").map(|_| ()).unwrap_err();
        assert_eq!(failure.to_string(), "there is no group `biling`");
    }

    #[test]
    fn types_are_shown_as_kafka_names_them() {
        assert_eq!(
            (capitalized("classic"), capitalized("Share"), capitalized("")),
            ("Classic".into(), "Share".into(), String::new())
        );
    }
}
