//! Describes recent metadata commands for operators.

use std::collections::BTreeMap;

use thalweg_model::metadata::{ClusterImage, Command, SecurityChange, SpaceChange};
use thalweg_protocol::records::BatchView;
use thalweg_protocol::{Quoted, TimestampMs, uuid_text};
use uuid::Uuid;

use super::log;

/// The time and description of a batch's changes to topics, settings and security. `None` for internal commands.
pub(crate) fn changes_in(batch: &[u8], image: &ClusterImage) -> Option<(TimestampMs, String)> {
    let at = BatchView::first(batch).ok()?.header.max_timestamp;
    let (_, commands) = log::commands(batch).ok()?;
    let told: Vec<String> = commands.iter().filter_map(|command| told(command, image)).collect();
    (!told.is_empty()).then(|| (at, told.join("; ")))
}

fn told(command: &Command, image: &ClusterImage) -> Option<String> {
    let topic = |id: &Uuid| image.names.get(id).map_or_else(|| uuid_text(id.as_bytes()), ToString::to_string);
    let node = |node: &Option<i32>| node.map_or_else(|| "all nodes".to_owned(), |node| format!("node {node}"));
    Some(match command {
        Command::CreateTopic { name, assignments, .. } => {
            format!("topic {name} created, partitions: {}", assignments.len())
        }
        Command::DeleteTopic { id } => format!("topic {} deleted", topic(id)),
        Command::AddPartitions { id, existing, assignments } => {
            format!("topic {} has {} partitions", topic(id), existing + assignments.len())
        }
        Command::ReassignPartition { id, partition, replicas, .. } => match replicas {
            Some(replicas) => format!("replicas of {}-{partition}: {replicas:?}", topic(id)),
            None => format!("replicas of {}-{partition} as before", topic(id)),
        },
        Command::SetTopicConfigs { id, set, unset } => format!("settings of topic {}: {}", topic(id), keys(set, unset)),
        Command::SetBrokerConfigs { node_id, set, unset } => {
            format!("settings of {}: {}", node(node_id), keys(set, unset))
        }
        Command::SetGroupConfigs { group, set, unset } => {
            format!("settings of group {}: {}", Quoted(group), keys(set, unset))
        }
        Command::SetClientMetrics { name, .. } => format!("subscription {} to clients' metrics", Quoted(name)),
        Command::IfUnchanged { change, .. } => told(change, image)?,
        Command::SetFeatures { levels } if !levels.is_empty() => format!("features: {levels:?}"),
        Command::SetNodeState { node_id, state } => format!("node {node_id}: {}", state.name()),
        Command::UnregisterBroker { node_id } => format!("node {node_id} unregistered"),
        Command::GoOnAlone { generation, .. } => format!("the metadata of node {} were kept", generation.node),
        Command::ChangeSecurity { change } => of_security(change),
        Command::ChangeSpace { change: SpaceChange::Set { space } | SpaceChange::Copy { space, .. } } => {
            format!("space {} set", space.name)
        }
        Command::ChangeSpace { change: SpaceChange::Delete { name } | SpaceChange::DeleteCopy { name, .. } } => {
            format!("space {name} deleted")
        }
        _ => return None,
    })
}

/// Includes names only, never credentials.
fn of_security(change: &SecurityChange) -> String {
    match change {
        SecurityChange::CreateAcls { acls } => format!("access rules created: {}", acls.len()),
        SecurityChange::DeleteAcls { acls } => format!("access rules deleted: {}", acls.len()),
        SecurityChange::SetScramCredential { user, .. } => format!("password of user {user} set"),
        SecurityChange::DeleteScramCredential { user, .. } => format!("password of user {user} deleted"),
        SecurityChange::SetQuotas { entity, .. } => format!("quotas of {entity:?}"),
        SecurityChange::SetToken { token } => format!("delegation token of {}", token.owner),
        SecurityChange::RenewToken { .. } => "delegation token renewed".to_owned(),
        SecurityChange::DeleteToken { .. } => "delegation token deleted".to_owned(),
        SecurityChange::LogOut { logout, .. } => format!("logout of user {}", logout.user),
    }
}

fn keys(set: &BTreeMap<String, String>, unset: &[String]) -> String {
    set.keys().chain(unset).map(String::as_str).collect::<Vec<_>>().join(", ")
}
