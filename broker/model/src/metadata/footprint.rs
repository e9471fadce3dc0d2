//! The footprint of the metadata: an estimate of the memory for all that clients can add to it (ADR 0072).
//!
//! It omits the cluster's own topics and bookkeeping, which follow from the rest and are never refused.

use std::collections::BTreeMap;
use std::ops::Bound;

use thalweg_messages::link::{SET_ASIDE_SUFFIX, Stage, set_aside};
use thalweg_messages::space::Space;
use thalweg_messages::topics::{RETENTION_PAUSED, SCHEMAS_TOPIC};
use uuid::Uuid;

use super::{
    ClusterImage, Command, DelegationToken, ForkStep, Link, LinkChange, RemoteCommand, ScramCredential, SecurityChange,
    SpaceChange, Topic,
};
use crate::quota::find::QuotaEntity;
use crate::security::acl::Acl;

/// The structs and index entries of an item, such as a topic or an ACL, besides its texts.
const ITEM_BYTES: usize = 256;
/// The same for an element of an item, such as a setting or a replica.
const ELEMENT_BYTES: usize = 64;
const PARTITION_BYTES: usize = 512;

type Settings = BTreeMap<String, String>;

impl ClusterImage {
    /// Visits every item, so it belongs on a worker.
    pub fn footprint_bytes(&self) -> usize {
        let security = &self.security;
        let named = self.group_configs.iter().chain(&self.client_metrics);
        let kinds: [usize; 10] = [
            self.topics.values().filter(|topic| !topic.is_own()).map(|topic| of_topic(topic)).sum(),
            self.broker_configs.values().map(|settings| ITEM_BYTES + of_settings(settings)).sum(),
            named.map(|(name, settings)| ITEM_BYTES + name.len() + of_settings(settings)).sum(),
            security.acls.iter().map(|acl| of_acl(acl)).sum(),
            security.scram.iter().map(|((user, _), credential)| of_credential(user, credential)).sum(),
            security.quotas.iter().map(|(entity, quotas)| of_entity(entity) + of_settings(quotas)).sum(),
            security.tokens.values().map(|token| of_token(token)).sum(),
            self.links.values().map(|link| of_link(link)).sum(),
            self.spaces.iter().map(|info| of_space(&info.space)).sum(),
            self.moved.keys().map(|name| ITEM_BYTES + name.link.len() + name.topic.len()).sum(),
        ];
        kinds.iter().sum()
    }

    /// The bytes that a command adds to the footprint. It is zero for a command that keeps or shrinks the metadata,
    /// and for one that the cluster needs to stay available.
    pub fn growth_bytes(&self, command: &Command) -> usize {
        match command {
            Command::CreateTopic { name, internal, .. } if *internal || name == SCHEMAS_TOPIC => 0,
            Command::CreateTopic { name, assignments, .. } if assignments.len() == 1 && self.is_awaited(name) => 0,
            Command::CreateTopic { name, assignments, configs, .. }
            | Command::ChangeRemote { change: RemoteCommand::CreateTopic { name, assignments, configs, .. } } => {
                of_new_topic(name, assignments, configs)
            }
            Command::AddPartitions { assignments, .. } => of_assignments(assignments),
            Command::SetTopicConfigs { id, set, unset } => self.growth_of_topic(*id, set, unset),
            Command::SetBrokerConfigs { node_id, set, unset } => {
                growth_of_settings(self.broker_configs.get(node_id).map(|it| &**it), ITEM_BYTES, set, unset)
            }
            Command::SetGroupConfigs { group, set, unset } => {
                let current = self.group_configs.get(group.as_str());
                growth_of_settings(current.map(|it| &**it), ITEM_BYTES + group.len(), set, unset)
            }
            Command::SetClientMetrics { name, set, unset } => {
                let current = self.client_metrics.get(name.as_str());
                growth_of_settings(current.map(|it| &**it), ITEM_BYTES + name.len(), set, unset)
            }
            Command::IfUnchanged { change, .. } => self.growth_bytes(change),
            Command::Fork { step: ForkStep::Remote(change), .. } => {
                self.growth_bytes(&Command::from(RemoteCommand::clone(change)))
            }
            Command::ChangeSecurity { change } => self.growth_of_security(change),
            Command::ChangeLink { change } => self.growth_of_links(change),
            Command::ChangeSpace { change: SpaceChange::Set { space } | SpaceChange::Copy { space, .. } } => {
                of_space(space).saturating_sub(self.spaces.named(&space.name).map_or(0, |info| of_space(&info.space)))
            }
            Command::RegisterBroker { .. }
            | Command::ChangeSpace {
                change: SpaceChange::Delete { .. } | SpaceChange::DeleteCopy { .. } | SpaceChange::SetFull { .. },
            }
            | Command::UnregisterBroker { .. }
            | Command::SetNodeState { .. }
            | Command::SetNodeFull { .. }
            | Command::OweVote { .. }
            | Command::ChooseVoters { .. }
            | Command::LoseCores { .. }
            | Command::RecoverPartition { .. }
            | Command::ResumePartition { .. }
            | Command::Fork { .. }
            | Command::MarkAbsent { .. }
            | Command::KeepReplica { .. }
            | Command::GoOnAlone { .. }
            | Command::DeleteTopic { .. }
            | Command::ReassignPartition { .. }
            | Command::ChooseFactor { .. }
            | Command::ReleasePartition { .. }
            | Command::AdmitReplica { .. }
            | Command::ReseatReplica { .. }
            | Command::FinishReassignment { .. }
            | Command::SetFeatures { .. }
            | Command::RaiseLevel { .. }
            | Command::ChangeRemote { .. }
            | Command::ChangeTable { .. }
            | Command::SetSecretsKey { .. }
            | Command::SetSpared { .. }
            | Command::AllocateProducerIds { .. } => 0,
        }
    }

    /// Whether a switch may have to set records aside in a topic of this name, before it can finish.
    pub(super) fn is_awaited(&self, name: &str) -> bool {
        let Some(stem) = name.strip_suffix(SET_ASIDE_SUFFIX) else { return false };
        let from_stem = self.topics.range::<_, str>((Bound::Included(stem), Bound::Unbounded));
        let originals = from_stem.take_while(|(original, _)| set_aside::name_for(original) == name);
        let mut mirrors = originals.filter_map(|(_, topic)| topic.mirror.as_ref());
        mirrors.any(|mirror| matches!(mirror.stage, Stage::Returning | Stage::Cutting))
    }

    fn growth_of_topic(&self, id: Uuid, set: &Settings, unset: &[String]) -> usize {
        match self.topic_by_id(id) {
            Some(topic) if topic.is_own() => 0,
            topic => growth_of_settings(topic.map(|topic| &topic.configs), 0, set, unset),
        }
    }

    fn growth_of_security(&self, change: &SecurityChange) -> usize {
        let security = &self.security;
        match change {
            SecurityChange::CreateAcls { acls } => {
                acls.iter().filter(|acl| !security.acls.contains(*acl)).map(of_acl).sum()
            }
            SecurityChange::SetScramCredential { user, mechanism, credential } => {
                let current = security.scram_of(user).find(|(known, _)| known == mechanism);
                match current {
                    // The keys have a fixed length, but the stored ones may be encrypted.
                    Some((_, current)) => credential.salt.len().saturating_sub(current.salt.len()),
                    None => of_credential(user, credential),
                }
            }
            SecurityChange::SetQuotas { entity, set, unset } => {
                growth_of_settings(security.quotas.get(entity).map(|it| &**it), of_entity(entity), set, unset)
            }
            SecurityChange::SetToken { token } => of_token(token),
            SecurityChange::DeleteAcls { .. }
            | SecurityChange::DeleteScramCredential { .. }
            | SecurityChange::RenewToken { .. }
            | SecurityChange::DeleteToken { .. }
            | SecurityChange::LogOut { .. } => 0,
        }
    }

    /// A switch always passes. A failback creates a link, and the number of links has a limit of its own.
    fn growth_of_links(&self, change: &LinkChange) -> usize {
        match change {
            LinkChange::Alter { link } => {
                let current = self.links.get(link.spec.name.as_str());
                of_link(link).saturating_sub(current.map_or(0, |current| of_link(current)))
            }
            LinkChange::AddMirror { mirror, .. } if !mirror.assignments.is_empty() => {
                of_new_topic(&mirror.name, &mirror.assignments, &mirror.configs)
            }
            LinkChange::Extend { assignments, .. } => of_assignments(assignments),
            LinkChange::Configure { id, settings } => self.growth_of_topic(*id, settings, &[]),
            _ => 0,
        }
    }
}

/// `owner_bytes` counts only with the owner's first settings.
fn growth_of_settings(current: Option<&Settings>, owner_bytes: usize, set: &Settings, unset: &[String]) -> usize {
    let Some(current) = current else {
        return if set.is_empty() { 0 } else { owner_bytes + of_settings(set) };
    };
    let replaced = set.keys().chain(unset).filter_map(|key| current.get_key_value(key));
    of_settings(set).saturating_sub(replaced.map(|(key, value)| of_setting(key, value)).sum())
}

fn of_settings(settings: &Settings) -> usize {
    settings.iter().map(|(key, value)| of_setting(key, value)).sum()
}

/// A pause of retention protects records, so it must always be possible.
fn of_setting(key: &str, value: &str) -> usize {
    if key == RETENTION_PAUSED { 0 } else { ELEMENT_BYTES + key.len() + value.len() }
}

fn of_topic(topic: &Topic) -> usize {
    let partitions: usize = topic.partitions.iter().map(|info| of_partition(&info.replicas)).sum();
    of_new_topic(&topic.name, &[], &topic.configs) + topic.marks.mirror_origin.len() + partitions
}

fn of_new_topic(name: &str, assignments: &[Vec<i32>], settings: &Settings) -> usize {
    ITEM_BYTES + name.len() + of_assignments(assignments) + of_settings(settings)
}

fn of_assignments(assignments: &[Vec<i32>]) -> usize {
    assignments.iter().map(|replicas| of_partition(replicas)).sum()
}

const fn of_partition(replicas: &[i32]) -> usize {
    PARTITION_BYTES + replicas.len() * ELEMENT_BYTES
}

fn of_acl(acl: &Acl) -> usize {
    ITEM_BYTES + acl.resource_name.len() + acl.principal.len() + acl.host.len()
}

fn of_credential(user: &str, credential: &ScramCredential) -> usize {
    ITEM_BYTES + user.len() + credential.salt.len() + credential.stored_key.len() + credential.server_key.len()
}

fn of_entity(entity: &QuotaEntity) -> usize {
    ITEM_BYTES + entity.values().map(|name| ELEMENT_BYTES + name.as_ref().map_or(0, String::len)).sum::<usize>()
}

fn of_token(token: &DelegationToken) -> usize {
    let names = token.renewers.iter().chain([&token.owner, &token.requester]);
    ITEM_BYTES + names.map(|name| ELEMENT_BYTES + name.len()).sum::<usize>()
}

fn of_space(space: &Space) -> usize {
    let texts = [&space.name, &space.prefix, &space.owner, &space.contact].map(String::len);
    let maps = [&space.labels, &space.defaults, &space.bounds].map(of_settings);
    ITEM_BYTES + texts.iter().chain(&maps).sum::<usize>()
}

fn of_link(link: &Link) -> usize {
    let login_bytes = link.login.as_ref().map_or(0, |login| login.text.len());
    ITEM_BYTES + link.spec.from.len() + link.spec.topics.len() + link.spec.groups.len() + login_bytes
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::metadata::ScramMechanism;

    const ID: Uuid = Uuid::from_u128(1);

    fn set(value: &str) -> Settings {
        Settings::from([("key".to_owned(), value.to_owned())])
    }

    /// One command of each kind that adds something. Each has `text` as a name or a value.
    fn additions(text: &str) -> Vec<Command> {
        let acl = Acl {
            resource_type: 2,
            resource_name: text.to_owned(),
            pattern_type: 3,
            principal: "User:alice".to_owned(),
            host: "*".to_owned(),
            operation: 3,
            permission: 3,
        };
        let credential = ScramCredential {
            salt: text.to_owned(),
            stored_key: "a2V5".to_owned(),
            server_key: "a2V5".to_owned(),
            iterations: 4096,
            incarnation: None,
        };
        let entity = QuotaEntity::from([("user".to_owned(), Some("alice".to_owned()))]);
        let mechanism = ScramMechanism::Sha256;
        vec![
            Command::SetTopicConfigs { id: ID, set: set(text), unset: Vec::new() },
            Command::SetBrokerConfigs { node_id: None, set: set(text), unset: Vec::new() },
            Command::SetGroupConfigs { group: "group".to_owned(), set: set(text), unset: Vec::new() },
            Command::SetClientMetrics { name: "all".to_owned(), set: set(text), unset: Vec::new() },
            SecurityChange::SetScramCredential { user: "alice".to_owned(), mechanism, credential }.into(),
            SecurityChange::SetQuotas { entity, set: set(text), unset: Vec::new() }.into(),
            SecurityChange::CreateAcls { acls: vec![acl] }.into(),
        ]
    }

    fn filled() -> ClusterImage {
        let name = "orders".to_owned();
        let token = DelegationToken {
            token_id: "token".to_owned(),
            owner: "User:alice".to_owned(),
            requester: "User:alice".to_owned(),
            renewers: vec!["User:bob".to_owned()],
            issue_timestamp_ms: 1,
            max_timestamp_ms: 3,
            expiry_timestamp_ms: 2,
        };
        let mut commands = vec![
            Command::CreateTopic { name, id: ID, internal: false, assignments: vec![vec![1]], configs: set("a") },
            Command::AddPartitions { id: ID, existing: 1, assignments: vec![vec![1, 2]] },
            SecurityChange::SetToken { token }.into(),
        ];
        commands.extend(additions("short"));
        commands.extend(additions("a longer text"));

        let mut image = ClusterImage::default();
        for command in commands {
            let before = image.footprint_bytes();
            let growth = image.growth_bytes(&command);
            image.apply(command.clone()).unwrap();
            assert!(growth > 0, "{command:?}");
            assert_eq!(image.footprint_bytes(), before + growth, "{command:?}");
        }
        image
    }

    #[test]
    fn growth_is_exact_and_a_change_that_keeps_or_shrinks_has_none() {
        let image = filled();
        let mut commands = [additions("a longer text"), additions("short")].concat();
        commands.extend([
            Command::SetGroupConfigs { group: "unknown".to_owned(), set: Settings::new(), unset: vec!["key".into()] },
            Command::SetTopicConfigs { id: ID, set: [("new".into(), "a".into())].into(), unset: vec!["key".into()] },
            Command::SetTopicConfigs { id: ID, set: [(RETENTION_PAUSED.into(), "true".into())].into(), unset: vec![] },
            Command::DeleteTopic { id: ID },
        ]);
        for command in commands {
            assert_eq!(image.growth_bytes(&command), 0, "{command:?}");
        }
    }
}
