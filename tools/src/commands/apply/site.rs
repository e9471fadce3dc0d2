//! The cluster and its registry, and the parts of their state that `apply` and `export` both read.

use std::collections::{BTreeMap, BTreeSet};

use regex::Regex;
use thalweg_admin::access::rules::{self, Rules};
use thalweg_admin::{nodes, reassign, spaces};
use thalweg_client::To;
use thalweg_client::metadata::Topic;
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::link::{LinkReply, LinkRequest, LinkStatus, SET_ASIDE_SUFFIX, Stage, alternatives};
use thalweg_messages::space::Space;
use thalweg_messages::topics::is_mark;
use thalweg_protocol::ErrorCode;

use super::Result;
use crate::cli::Global;
use crate::client::Overrides;
use crate::cluster::{Cluster, wait};
use crate::commands::config::{self, Documentation, Entry, Resource};
use crate::failure::Failure;
use crate::files;
use crate::registry::{self, Address, Registry};

pub(super) struct Site {
    pub(super) cluster: Cluster,
    pub(super) registry: Registry,
    /// Otherwise the registry's address is a guess.
    pub(super) is_registry_named: bool,
    pub(super) timeout_ms: i32,
    /// With a space, the site has only its topics, groups and subjects, and needs no right on the cluster.
    pub(super) scope: Option<Space>,
}

impl Site {
    pub(super) fn connect(global: &Global, address: &Address) -> Result<Self> {
        let properties = global.command_config.as_deref().map(files::read_properties).transpose()?.unwrap_or_default();
        Ok(Self {
            is_registry_named: address.registry.is_some() || files::value_of(&properties, registry::URL).is_some(),
            cluster: Cluster::connect(global)?,
            registry: Registry::open(global, address, &Overrides::default())?,
            timeout_ms: global.timeout_ms(),
            scope: None,
        })
    }

    pub(super) fn confine_to(&mut self, name: &str) -> Result<&Space> {
        let Some(space) = self.spaces()?.into_iter().find(|space| space.name == name) else {
            return Err(Failure::new(format!("there is no space `{name}` that you may see"))
                .hint("`thalweg space list` shows them"));
        };
        Ok(self.scope.insert(space))
    }

    /// Whether a topic or a subject of this name belongs to the site. A subject's context does not matter.
    pub(super) fn has(&self, name: &str) -> bool {
        self.scope.as_ref().is_none_or(|space| space.contains(registry::without_context(name)))
    }

    pub(super) fn spaces(&mut self) -> Result<Vec<Space>> {
        let list = wait(spaces::list(self.cluster.brokers()))?;
        Ok(list.spaces.into_iter().map(|status| status.space).collect())
    }

    /// The default port may be another cluster's.
    pub(super) fn require_own_registry(&mut self) -> Result<()> {
        if self.is_registry_named {
            return Ok(());
        }
        let (own, _) = self.cluster.nodes()?;
        let other = self.registry.cluster_id()?;
        if other != own {
            let problem =
                format!("the schema registry on the default port belongs to cluster {other}, and this is {own}");
            return Err(Failure::new(problem).hint("name this cluster's registry with --registry URL"));
        }
        Ok(())
    }

    /// By name. A moving partition has the replicas of its destination, unless the user may not see moves.
    pub(super) fn topics(&mut self) -> Result<BTreeMap<String, Topic>> {
        // In this order, a move that ends in between is still counted right.
        let moves = unless_denied(wait(reassign::ongoing(self.cluster.brokers())))?;
        let mut topics: BTreeMap<_, _> =
            self.cluster.topics()?.into_iter().map(|topic| (topic.name.clone(), topic)).collect();
        topics.retain(|name, _| self.has(name));

        for moving in moves.into_values() {
            let mut partitions = topics.get_mut(&moving.topic).into_iter().flat_map(|topic| &mut topic.partitions);
            if let Some(partition) = partitions.find(|partition| partition.index == moving.partition) {
                partition.replicas = moving.to;
            }
        }
        Ok(topics)
    }

    /// The settings that each topic has itself and its marks, without the throttles that moves set and remove.
    pub(super) fn own_settings(&mut self, topics: &[String]) -> Result<BTreeMap<String, Vec<Entry>>> {
        let mut all = config::describe_topics(&mut self.cluster, &topics.iter().cloned().collect(), &[])?;
        for entries in all.values_mut() {
            entries.retain(|entry| entry.is_set_on_topic() && !is_throttle(&entry.key) || is_mark(&entry.key));
        }
        Ok(all)
    }

    pub(super) fn configured_groups(&mut self) -> Result<Vec<String>> {
        match &self.scope {
            Some(space) => Ok(wait(spaces::contents(self.cluster.brokers(), &space.name, &[]))?.configured_groups),
            None => config::configured_groups(&mut self.cluster),
        }
    }

    pub(super) fn own_settings_of_groups(&mut self, names: &[&str]) -> Vec<Result<Vec<Entry>>> {
        let resources: Vec<_> = names.iter().map(|name| Resource::Group((*name).to_owned())).collect();
        let mut all = config::describe_each(&mut self.cluster, &resources, &[], Documentation::Omitted);
        all.iter_mut().flatten().for_each(|entries| entries.retain(Entry::is_set_on_group));
        all
    }

    /// `None` without an authorizer.
    pub(super) fn rules(&mut self) -> Result<Option<Rules>> {
        match wait(rules::list(self.cluster.brokers(), To::Any)) {
            Err(failure) if failure.code() == Some(ErrorCode::SecurityDisabled) => Ok(None),
            listed => listed.map(Some),
        }
    }

    /// `missing` has the topics that the caller would create.
    pub(super) fn linked(&mut self, missing: &[String]) -> Result<Linked> {
        let Some(space) = self.scope.clone() else { return self.list_links() };
        let mut linked = unless_denied(self.list_links())?;
        let contents = wait(spaces::contents(self.cluster.brokers(), &space.name, missing))?;
        linked.mirrors.extend(contents.mirrors);
        linked.awaited.extend(contents.awaited_topics);
        linked.has_schemas |= contents.has_linked_schemas;
        linked.group_names.extend(contents.linked_groups);
        Ok(linked)
    }

    fn list_links(&mut self) -> Result<Linked> {
        let request = AdminRequest::Link(Box::new(LinkRequest::Status { name: None }));
        let reply = match wait(nodes::call_admin(self.cluster.brokers(), &request)) {
            // A release without links.
            Err(failure) if failure.code() == Some(ErrorCode::InvalidRequest) => None,
            reply => reply.map_err(|failure| failure.context("cannot list the links"))?,
        };

        let mut linked = Linked::default();
        if let Some(AdminReply::Link(reply)) = reply
            && let LinkReply::Status(links) = *reply
        {
            links.iter().for_each(|link| linked.add(link));
        }
        Ok(linked)
    }
}

/// The things that links copy from another cluster.
#[derive(Default)]
pub(super) struct Linked {
    pub(super) mirrors: BTreeSet<String>,
    /// The prefix and the topics of each link that copies further topics.
    selections: Vec<(String, Regex)>,
    /// Such topics, for a user who may not list the links.
    awaited: BTreeSet<String>,
    /// The groups of each link that copies their settings.
    groups: Vec<Regex>,
    /// Such groups, for a user who may not list the links.
    group_names: BTreeSet<String>,
    pub(super) has_rules: bool,
    pub(super) has_quotas: bool,
    pub(super) has_schemas: bool,
}

impl Linked {
    fn add(&mut self, link: &LinkStatus) {
        let mirrors: Vec<_> = link.mirrors.iter().filter(|mirror| mirror.stage != Stage::Promoted).collect();
        let has_ended = mirrors.is_empty() && !link.mirrors.is_empty();
        if has_ended {
            return;
        }
        self.mirrors.extend(mirrors.iter().map(|mirror| mirror.name.clone()));
        if link.spec.follows.topics {
            self.selections.extend(selection(&link.spec.topics).map(|topics| (link.spec.prefix.clone(), topics)));
        }
        if link.spec.follows.offsets {
            self.groups.extend(selection(&link.spec.groups));
        }
        self.has_rules |= link.spec.follows.rules;
        self.has_quotas |= link.spec.follows.quotas;
        self.has_schemas |= link.spec.follows.schemas;
    }

    /// Whether a link would make a mirror of this name. A local topic would block it.
    pub(super) fn awaits(&self, name: &str) -> bool {
        let selects =
            |(prefix, topics): &(String, Regex)| name.strip_prefix(prefix).is_some_and(|it| topics.is_match(it));
        self.awaited.contains(name) || self.selections.iter().any(selects)
    }

    pub(super) fn copies_group(&self, name: &str) -> bool {
        self.group_names.contains(name) || self.groups.iter().any(|groups| groups.is_match(name))
    }

    /// Whether a broker, a service or a link has made the topic. Such a topic is neither exported nor pruned.
    pub(super) fn is_reserved(&self, topic: &Topic) -> bool {
        topic.internal
            || topic.name.starts_with('_')
            || topic.name.contains(SET_ASIDE_SUFFIX)
            || self.mirrors.contains(&topic.name)
    }
}

/// The text as a link reads it: regular expressions for whole names, separated by commas.
pub(super) fn selection(text: &str) -> Option<Regex> {
    Regex::new(&format!("^(?:{})$", alternatives(text))).ok()
}

pub(super) fn is_throttle(key: &str) -> bool {
    key.ends_with(".replication.throttled.replicas")
}

/// A team may have rights on its own topics, and none on the cluster.
pub(super) fn unless_denied<T: Default>(outcome: Result<T>) -> Result<T> {
    match outcome {
        Err(failure) if failure.code() == Some(ErrorCode::ClusterAuthorizationFailed) => Ok(T::default()),
        outcome => outcome,
    }
}
