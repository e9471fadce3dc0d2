//! Decides which of the source's topics get mirrors, and with which settings. Sans-IO.

use std::collections::BTreeMap;

use thalweg_client::metadata;
use thalweg_model::config::{Config, alter};
use thalweg_model::limits::PARTITIONS_PER_REQUEST_MAX;
use thalweg_model::metadata::{ClusterImage, Link, Topic};
use thalweg_model::selection::Selection;
use thalweg_protocol::link::SET_ASIDE_SUFFIX;

use crate::Settings;

pub(crate) const SCHEMAS_TOPIC: &str = "_schemas";
const ORIGIN: &str = "thalweg.mirror.origin";

/// These decide which records are kept, so the source's defaults count too.
const VITAL: [&str; 9] = [
    "cleanup.policy",
    "retention.ms",
    "retention.bytes",
    "delete.retention.ms",
    "min.compaction.lag.ms",
    "max.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.type",
    "compression.type",
];

/// These concern a cluster's own nodes and drives.
fn is_local(key: &str) -> bool {
    key.ends_with(".throttled.replicas")
        || ["remote.", "local.", "thalweg.leader.", "thalweg.backup.", "thalweg.retention."]
            .iter()
            .any(|prefix| key.starts_with(prefix))
        || ["min.insync.replicas", "unclean.leader.election.enable"].contains(&key)
}

pub(crate) fn is_mirrorable(name: &str) -> bool {
    !name.starts_with("__") && !name.ends_with(SET_ASIDE_SUFFIX)
}

/// The expression for all topics of a link.
pub(crate) fn expression(link: &Link) -> String {
    let topics = &link.spec.topics;
    if link.spec.follows.schemas { format!("{topics},{SCHEMAS_TOPIC}") } else { topics.clone() }
}

pub(crate) enum Verdict<'a> {
    Unselected,
    /// With the reason, unless it is in order.
    Skipped(Option<String>),
    Mirrored,
    New,
    /// The registry's own topic, which becomes the mirror if it is empty.
    Vacant(&'a Topic),
}

pub(crate) fn judge<'a>(
    link: &Link,
    selection: &Selection,
    image: &'a ClusterImage,
    topic: &metadata::Topic,
) -> Verdict<'a> {
    // A drill's link has the name of its topic.
    let is_eligible =
        !topic.internal && is_mirrorable(&topic.name) || topic.name == link.spec.name && topic.name.starts_with("__");
    let name = link.mirror_name(&topic.name);
    let local = image.topic(&name);
    let mirror = local.and_then(|local| local.mirror.as_ref());
    match local {
        Some(_) if mirror.is_some_and(|it| it.link == link.spec.name) => Verdict::Mirrored,
        _ if !is_eligible || !selection.has(&topic.name) => Verdict::Unselected,
        _ if topic.name == SCHEMAS_TOPIC && !link.spec.follows.schemas => Verdict::Skipped(None),
        Some(local) if name == SCHEMAS_TOPIC && mirror.is_none() => Verdict::Vacant(local),
        Some(_) => Verdict::Skipped(Some(format!("this cluster has a topic `{name}`; delete it, or use a prefix"))),
        None if topic.partitions.len() > PARTITIONS_PER_REQUEST_MAX => {
            Verdict::Skipped(Some(format!("it has more than {PARTITIONS_PER_REQUEST_MAX} partitions")))
        }
        // It is being created.
        None if topic.partitions.is_empty() => Verdict::Unselected,
        None => Verdict::New,
    }
}

/// Whether the topic is another link's prefixed copy that would go round in a circle.
pub(crate) fn is_loop(link: &Link, own_cluster: &str, settings: &Settings) -> bool {
    let origin = settings.get(ORIGIN).map_or("", |setting| setting.value.as_str());
    !origin.is_empty() && (origin == own_cluster || !link.spec.prefix.is_empty())
}

/// A mirror's settings, and the names of those that this cluster does not take.
pub(crate) fn settings(link: &Link, config: &Config, source: &Settings) -> (BTreeMap<String, String>, Vec<String>) {
    let (mut taken, mut dropped) = (BTreeMap::new(), Vec::new());
    for (key, setting) in source.iter().filter(|(key, it)| it.is_own && !is_local(key) || VITAL.contains(&key.as_str()))
    {
        let pair = (key.clone(), setting.value.clone());
        let entries: Vec<_> =
            taken.clone().into_iter().chain([pair.clone()]).map(|(key, it)| (key, Some(it))).collect();
        match alter::new_topic(&entries, &config.layers) {
            Ok(_) if !setting.is_own && config.topic_config(&[pair].into()) == config.topic_config_default() => {}
            Ok(all) => taken = all,
            Err(_) => dropped.push(key.clone()),
        }
    }
    if !link.spec.prefix.is_empty() {
        taken.insert(ORIGIN.to_owned(), link.source_cluster.clone());
    }
    (taken, dropped)
}

/// The settings to set and to unset, so that a mirror has `wanted` beside its local ones.
pub(crate) fn difference(
    current: &BTreeMap<String, String>,
    mut wanted: BTreeMap<String, String>,
) -> (BTreeMap<String, String>, Vec<String>) {
    let unset = current.keys().filter(|key| !is_local(key) && !wanted.contains_key(*key)).cloned().collect();
    wanted.retain(|key, value| current.get(key) != Some(value));
    (wanted, unset)
}

pub(crate) fn replication_factor(link: &Link, config: &Config, image: &ClusterImage, topic: &metadata::Topic) -> usize {
    let usual = topic.replication_factor().max(config.default_replication_factor.into()).min(image.brokers.len());
    link.spec.replication_factor.map_or(usual, usize::from)
}
