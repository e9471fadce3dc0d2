//! Keeps `--prune` from what a restore or a switch has brought, until a file has named it once.
//!
//! The cluster lists these items. A run that is not dry tells it which of them the file names.

use std::collections::BTreeSet;

use thalweg_admin::access::quotas::Entity;
use thalweg_admin::access::rules::Rule;
use thalweg_admin::nodes;
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::spared::{SparedItem, SparedRequest};
use thalweg_protocol::ErrorCode;

use super::{Action, Difference, File, Result, Site};
use crate::cluster::wait;

const ITEMS_PER_REQUEST_MAX: usize = 10_000;

#[derive(Default)]
pub(super) struct Spared {
    items: BTreeSet<SparedItem>,
    /// The registry could not say which versions were brought, so all are spared.
    has_all_schemas: bool,
    /// The items that the file lacks, and that the plan would have deleted.
    kept: BTreeSet<SparedItem>,
}

impl Spared {
    /// Must follow the listing of the topics and of the links. A restore or a switch in between is then included.
    pub(super) fn read(file: &File, site: &mut Site) -> Result<Self> {
        let request = AdminRequest::Spared(SparedRequest::List { with_versions: file.schemas.is_some() });
        let items = match wait(nodes::call_admin(site.cluster.brokers(), &request)) {
            Ok(Some(AdminReply::Spared(items))) => items,
            // Kafka, or a release without the request.
            Ok(_) => Vec::new(),
            Err(failure) if failure.code() == Some(ErrorCode::InvalidRequest) => Vec::new(),
            Err(failure) => return Err(failure.context("cannot list what restores and switches have brought")),
        };

        let has_all_schemas = items.iter().any(|item| matches!(item, SparedItem::Schemas { .. }));
        Ok(Self { items: items.into_iter().collect(), has_all_schemas, kept: BTreeSet::new() })
    }

    fn keeps(&mut self, item: SparedItem) -> bool {
        let is_spared = self.items.contains(&item);
        if is_spared {
            self.kept.insert(item);
        }
        is_spared
    }

    pub(super) fn keeps_topic(&mut self, name: &str) -> bool {
        self.keeps(SparedItem::Topic { name: name.to_owned() })
    }

    pub(super) fn keeps_topic_setting(&mut self, topic: &str, key: &str) -> bool {
        self.keeps(SparedItem::TopicSetting { topic: topic.to_owned(), key: key.to_owned() })
    }

    pub(super) fn keeps_group_setting(&mut self, group: &str, key: &str) -> bool {
        self.keeps(SparedItem::GroupSetting { group: group.to_owned(), key: key.to_owned() })
    }

    pub(super) fn keeps_user(&mut self, name: &str) -> bool {
        self.keeps(SparedItem::User { name: name.to_owned() })
    }

    /// Does not add the rule to the report.
    pub(super) fn has_rule(&self, rule: &Rule) -> bool {
        self.items.contains(&item_of(rule))
    }

    pub(super) fn keeps_rule(&mut self, rule: &Rule) -> bool {
        self.keeps(item_of(rule))
    }

    pub(super) fn keeps_quota(&mut self, entity: &Entity, key: &str) -> bool {
        self.keeps(SparedItem::Quota { entity: entity.clone(), key: key.to_owned() })
    }

    pub(super) fn keeps_schema(&mut self, subject: &str, version: i32) -> bool {
        // Only the broker knows a subject's topic, which sorts last.
        let first = SparedItem::Schema { subject: subject.to_owned(), version, topic: String::new() };
        if self.has_all_schemas {
            self.kept.insert(first);
            return true;
        }
        let is_same = |item: &&SparedItem| match item {
            SparedItem::Schema { subject: other, version: number, .. } => other == subject && *number == version,
            _ => false,
        };
        let found = self.items.range(first..).next().filter(is_same).cloned();
        found.is_some_and(|item| self.keeps(item))
    }

    /// The deletions that the plan leaves out.
    pub(super) fn differences(&self) -> Vec<Difference> {
        self.kept.iter().map(deletion_of).collect()
    }

    /// Tells the cluster which items the file names.
    pub(super) fn release(&self, file: &File, site: &mut Site) -> Result<()> {
        let mut rules: BTreeSet<_> = file.rules.iter().flat_map(|rules| &rules.value).map(item_of).collect();
        if let Some(roles) = &file.roles {
            rules.extend(roles.value.acls().iter().map(item_of));
        }

        let is_named = |item: &&SparedItem| rules.contains(*item) || names(file, item);
        let named: Vec<_> = self.items.difference(&self.kept).filter(is_named).cloned().collect();
        for items in named.chunks(ITEMS_PER_REQUEST_MAX) {
            site.cluster.admin(&AdminRequest::Spared(SparedRequest::Release { items: items.to_vec() }))?;
        }
        Ok(())
    }
}

/// Whether the file names an item other than a rule. A subject stands for its versions up to the last listed one.
fn names(file: &File, item: &SparedItem) -> bool {
    let topic_of = |name: &str| file.topics.as_ref()?.get(name);
    match item {
        SparedItem::Topic { name } => topic_of(name).is_some(),
        SparedItem::TopicSetting { topic, key } => {
            topic_of(topic).and_then(|topic| topic.config.as_ref()).is_some_and(|config| config.contains_key(key))
        }
        SparedItem::User { name } => file.users.as_ref().is_some_and(|users| users.contains_key(name)),
        SparedItem::Quota { entity, key } => {
            let limits = file.quotas.as_ref().and_then(|quotas| quotas.get(entity));
            limits.is_some_and(|limits| limits.value.contains_key(key.as_str()))
        }
        SparedItem::Schema { subject, .. } => file.schemas.as_ref().is_some_and(|all| all.contains_key(subject)),
        SparedItem::GroupSetting { group, key } => {
            let group = file.groups.as_ref().and_then(|groups| groups.get(group));
            group.and_then(|group| group.config.as_ref()).is_some_and(|config| config.contains_key(key))
        }
        SparedItem::Rule { .. } | SparedItem::Schemas { .. } => false,
    }
}

fn item_of(rule: &Rule) -> SparedItem {
    SparedItem::Rule {
        resource_type: rule.resource.kind as i8,
        resource_name: rule.resource.name.clone(),
        pattern_type: rule.resource.pattern as i8,
        principal: rule.principal.clone(),
        host: rule.host.clone(),
        operation: rule.operation as i8,
        permission: rule.permission as i8,
    }
}

fn deletion_of(item: &SparedItem) -> Difference {
    match item {
        SparedItem::Topic { name } => Action::Delete.of("topic", name, ""),
        SparedItem::TopicSetting { topic, key } => Action::Delete.of("setting", topic, key),
        SparedItem::User { name } => Action::Delete.of("user", name, ""),
        SparedItem::Rule { principal, resource_name, .. } => {
            Action::Delete.of("rule", principal, format!("on {resource_name}"))
        }
        SparedItem::Quota { entity, key } => {
            Action::Delete.of("quota", &super::quotas::name(entity), super::quotas::in_file(key))
        }
        SparedItem::GroupSetting { group, key } => Action::Delete.of("group", group, key),
        SparedItem::Schemas { .. } => Action::Delete.of("schema", "*", ""),
        SparedItem::Schema { subject, version, .. } => {
            Action::Delete.of("schema", subject, format!("version {version}"))
        }
    }
}
