//! The items that restores and switches have brought, until a file of `thalweg apply` names them (ADR 0068).
//!
//! An item enters the set with the command that brings it, so no run of `--prune` can fall between the two. It leaves
//! when a file names it, or when it is deleted. The set is empty below cluster level 7.

use std::collections::BTreeMap;

use imbl::OrdSet;
use thalweg_messages::link::LinkState;
use thalweg_messages::spared::SparedItem;
use thalweg_messages::topics::{SCHEMAS_TOPIC, is_mark};
use uuid::Uuid;

use super::{ClusterImage, ClusterLevel, ImageRecord, Link, SecurityChange, Topic};
use crate::limits::ACLS_PER_COMMAND_MAX;
use crate::security::acl::Acl;

/// The most items in one command or one record of a snapshot. The largest items are ACLs.
pub const SPARED_PER_COMMAND_MAX: usize = ACLS_PER_COMMAND_MAX;

impl ClusterImage {
    /// Below cluster level 7, which records no naming, it has all that the metadata shows as brought.
    pub fn spared(&self) -> OrdSet<SparedItem> {
        if self.level >= ClusterLevel::SAFEGUARDS {
            return self.spared.clone();
        }

        let topics = self.topics.values().flat_map(|topic| items_of_topic(topic));
        let switched = self.links.values().filter(|link| link.state != LinkState::Active);
        topics.chain(switched.flat_map(|link| self.items_of_link(link))).collect()
    }

    pub(super) fn spare(&mut self, items: Vec<SparedItem>) {
        if self.level >= ClusterLevel::SAFEGUARDS {
            self.spared.extend(items);
        }
    }

    pub(super) fn release(&mut self, items: &[SparedItem]) {
        for item in items {
            self.spared.remove(item);
        }
    }

    /// Follows a topic's restore or promotion.
    pub(super) fn spare_topic(&mut self, id: Uuid) {
        let items = self.topic_by_id(id).map(|topic| items_of_topic(topic)).unwrap_or_default();
        self.spare(items);
    }

    /// Follows a link's switch.
    pub(super) fn spare_entries_of(&mut self, link: &str) {
        let items = self.links.get(link).map(|link| self.items_of_link(link)).unwrap_or_default();
        self.spare(items);
    }

    /// A restore brings users, rules, quotas and groups' settings with the commands that clients' requests use.
    fn spare_if_restoring(&mut self, items: impl Iterator<Item = SparedItem>) {
        if self.remote.restoring.is_some() {
            self.spare(items.collect());
        }
    }

    /// A link's record of the entries that it has written is not in the metadata, so all of each followed kind count.
    fn items_of_link(&self, link: &Link) -> Vec<SparedItem> {
        let follows = link.spec.follows;
        let mut items = Vec::new();
        if follows.rules {
            items.extend(self.security.acls.iter().map(|acl| rule(acl)));
        }
        if follows.quotas {
            for (entity, limits) in &self.security.quotas {
                items.extend(limits.keys().map(|key| quota(entity, key)));
            }
        }
        if follows.offsets {
            for (group, settings) in &self.group_configs {
                items.extend(settings.keys().map(|key| group_setting(group, key)));
            }
        }
        items
    }

    pub(super) fn release_deleted_topic(&mut self, name: &str) {
        let mut items = vec![SparedItem::Topic { name: name.to_owned() }];

        let is_setting = |item: &&SparedItem| matches!(item, SparedItem::TopicSetting { topic, .. } if topic == name);
        items.extend(self.spared.range(topic_setting(name, "")..).take_while(is_setting).cloned());
        if name == SCHEMAS_TOPIC {
            let is_schema = |item: &&SparedItem| matches!(item, SparedItem::Schemas { .. } | SparedItem::Schema { .. });
            items.extend(self.spared.iter().filter(is_schema).cloned());
        }
        self.release(&items);
    }

    pub(super) fn release_topic_settings(&mut self, id: Uuid, unset: &[String]) {
        let Some(name) = self.names.get(&id) else { return };
        let items: Vec<_> = unset.iter().map(|key| topic_setting(name, key)).collect();
        self.release(&items);
    }

    pub(super) fn note_group_change(&mut self, group: &str, set: &BTreeMap<String, String>, unset: &[String]) {
        self.spare_if_restoring(set.keys().map(|key| group_setting(group, key)));
        self.release(&unset.iter().map(|key| group_setting(group, key)).collect::<Vec<_>>());
    }

    /// Precedes the change itself.
    pub(super) fn note_security_change(&mut self, change: &SecurityChange) {
        match change {
            SecurityChange::CreateAcls { acls } => self.spare_if_restoring(acls.iter().map(rule)),
            SecurityChange::DeleteAcls { acls } => self.release(&acls.iter().map(rule).collect::<Vec<_>>()),
            SecurityChange::SetScramCredential { user, .. } => {
                self.spare_if_restoring(std::iter::once(SparedItem::User { name: user.clone() }));
            }
            SecurityChange::DeleteScramCredential { user, mechanism } => {
                let is_last = self.security.scram_of(user).all(|(other, _)| other == *mechanism);
                if is_last {
                    self.release(&[SparedItem::User { name: user.clone() }]);
                }
            }
            SecurityChange::SetQuotas { entity, set, unset } => {
                self.spare_if_restoring(set.keys().map(|key| quota(entity, key)));
                self.release(&unset.iter().map(|key| quota(entity, key)).collect::<Vec<_>>());
            }
            SecurityChange::SetToken { .. }
            | SecurityChange::RenewToken { .. }
            | SecurityChange::DeleteToken { .. }
            | SecurityChange::LogOut { .. } => {}
        }
    }
}

/// The records of a snapshot. An oversized record could not be read back.
pub(super) fn records(spared: &OrdSet<SparedItem>) -> impl Iterator<Item = ImageRecord> {
    let mut rest = spared.iter();
    std::iter::from_fn(move || {
        let items: Vec<_> = rest.by_ref().take(SPARED_PER_COMMAND_MAX).cloned().collect();
        (!items.is_empty()).then_some(ImageRecord::Spared { items })
    })
}

/// Empty unless a restore or a switch has brought the topic.
fn items_of_topic(topic: &Topic) -> Vec<SparedItem> {
    let restored_end = topic.origin.as_ref().and_then(|origin| origin.ends.first().copied());
    let Some(end_offset) = topic.succession.copy_end.or(restored_end) else { return Vec::new() };
    if *topic.name == *SCHEMAS_TOPIC {
        return vec![SparedItem::Schemas { end_offset }];
    }

    let mut items = vec![SparedItem::Topic { name: topic.name.to_string() }];
    let keys = topic.configs.keys().filter(|key| !is_mark(key));
    items.extend(keys.map(|key| topic_setting(&topic.name, key)));
    items
}

fn topic_setting(topic: &str, key: &str) -> SparedItem {
    SparedItem::TopicSetting { topic: topic.to_owned(), key: key.to_owned() }
}

fn group_setting(group: &str, key: &str) -> SparedItem {
    SparedItem::GroupSetting { group: group.to_owned(), key: key.to_owned() }
}

fn quota(entity: &BTreeMap<String, Option<String>>, key: &str) -> SparedItem {
    SparedItem::Quota { entity: entity.clone(), key: key.to_owned() }
}

fn rule(acl: &Acl) -> SparedItem {
    let Acl { resource_type, resource_name, pattern_type, principal, host, operation, permission } = acl.clone();
    SparedItem::Rule { resource_type, resource_name, pattern_type, principal, host, operation, permission }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::metadata::{Command, Origin, RemoteCommand};

    const ID: Uuid = Uuid::from_u128(1);
    const SEED: u64 = 5;

    fn set_group(group: &str) -> Command {
        let set = [("share.isolation.level".to_owned(), "read_committed".to_owned())].into();
        Command::SetGroupConfigs { group: group.to_owned(), set, unset: Vec::new() }
    }

    /// The restore brings the topic `t` with one setting, and the group `brought`.
    fn restored(level: ClusterLevel) -> ClusterImage {
        let mut image = ClusterImage { level, ..ClusterImage::default() };
        let token = Uuid::from_u128(2);
        let create = RemoteCommand::CreateTopic {
            name: "t".to_owned(),
            id: ID,
            assignments: Vec::new(),
            configs: [("retention.ms".to_owned(), "-1".to_owned())].into(),
            origin: Origin {
                seed: SEED,
                ends: vec![9],
                epoch: 0,
                topic_id: None,
                cut: None,
                has_copied_records: false,
            },
        };
        let commands = [
            set_group("earlier"),
            RemoteCommand::Begin { token, now_ms: SEED }.into(),
            RemoteCommand::Restore { token, producer_ids: None }.into(),
            set_group("brought"),
            create.into(),
            RemoteCommand::EndRestore { seed: SEED }.into(),
            set_group("later"),
        ];
        for command in commands {
            image.apply(command).unwrap();
        }
        image
    }

    fn listed(image: &ClusterImage) -> Vec<SparedItem> {
        image.spared().into_iter().collect()
    }

    fn of_topic() -> [SparedItem; 2] {
        [SparedItem::Topic { name: "t".to_owned() }, topic_setting("t", "retention.ms")]
    }

    #[test]
    fn what_a_restore_brings_is_spared_until_it_is_named_or_deleted() {
        let mut image = restored(ClusterLevel::SAFEGUARDS);
        let group = group_setting("brought", "share.isolation.level");
        assert_eq!(listed(&image), [&of_topic()[..], std::slice::from_ref(&group)].concat());

        let mut reloaded = ClusterImage::default();
        let text = serde_json::to_string(&image.records().collect::<Vec<_>>()).unwrap();
        let records: Vec<ImageRecord> = serde_json::from_str(&text).unwrap();
        records.into_iter().for_each(|record| reloaded.restore(record));
        assert_eq!(listed(&reloaded), listed(&image));

        image.apply(Command::SetSpared { spare: Vec::new(), release: vec![group] }).unwrap();
        assert_eq!(listed(&image), of_topic());
        image.apply(Command::DeleteTopic { id: ID }).unwrap();
        assert_eq!(listed(&image), []);
    }

    #[test]
    fn a_topic_that_was_restored_at_level_6_is_spared_at_both_levels() {
        let mut image = restored(ClusterLevel::IDENTITIES);
        assert_eq!(listed(&image), of_topic());
        assert_eq!(records(&image.spared).count(), 0, "release 0.4.0 refuses the record");

        let raise = Command::RaiseLevel { level: ClusterLevel::SAFEGUARDS };
        image.apply(raise.clone()).unwrap();
        assert_eq!(listed(&image), of_topic());

        image.apply(Command::SetSpared { spare: Vec::new(), release: of_topic().to_vec() }).unwrap();
        image.apply(raise).unwrap();
        assert_eq!(listed(&image), []);
    }
}
