//! Decides which of the source's topics get mirrors, and with which settings. Sans-IO.

use std::collections::BTreeMap;

use thalweg_admin::expiry::{Retention, RetentionReduction};
use thalweg_client::metadata;
use thalweg_messages::link::LeftBehind;
use thalweg_messages::topics::RETENTION_PAUSED;
use thalweg_model::config::{Config, TopicConfig, alter};
use thalweg_model::limits::PARTITIONS_PER_REQUEST_MAX;
use thalweg_model::metadata::{ClusterImage, Link, Mirror, Topic, is_local_setting, is_mirrorable};
use thalweg_model::selection::Selection;

use crate::Settings;

pub(crate) const SCHEMAS_TOPIC: &str = thalweg_messages::topics::SCHEMAS_TOPIC;
const ORIGIN: &str = thalweg_messages::topics::MIRROR_ORIGIN;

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

const CLEANUP_POLICY: &str = "cleanup.policy";
const RETENTION_BYTES: &str = "retention.bytes";
const RETENTION_MS: &str = "retention.ms";
const NO_LIMIT: &str = "-1";
/// A mirror gets each of these whose value at the source is unknown. They delete nothing.
const KEEP_EVERYTHING: [(&str, &str); 3] =
    [(CLEANUP_POLICY, "delete"), (RETENTION_BYTES, NO_LIMIT), (RETENTION_MS, NO_LIMIT)];

/// The expression for all topics of a link.
pub(crate) fn expression(link: &Link) -> String {
    let topics = &link.spec.topics;
    if link.spec.follows.schemas { format!("{topics},{SCHEMAS_TOPIC}") } else { topics.clone() }
}

/// The reason why a matching topic has no mirror.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum Skip {
    /// Such as the other site's copy of this site's topic.
    #[error("it is not meant to be copied")]
    Unwanted,
    #[error("the link ignores new topics")]
    Ignored,
    #[error("it was promoted here and deleted; `thalweg link follow --topics` copies it again")]
    Moved,
    #[error("the link's user cannot see it")]
    Hidden,
    #[error("one of its partitions has no leader yet")]
    Leaderless,
    #[error("its settings cannot be read: {0}")]
    Undescribed(String),
    #[error("this cluster has a topic `{0}`; delete it, or use a prefix")]
    Taken(String),
    #[error("this cluster has a topic `{0}` with the same origin; `thalweg link follow` makes it a mirror")]
    Related(String),
    #[error("this cluster's registry has schemas")]
    OwnSchemas,
    #[error("it has more than {PARTITIONS_PER_REQUEST_MAX} partitions")]
    TooLarge,
    #[error("{0}")]
    Unplaced(String),
    #[error("it may be a mirror of this cluster, and the link's user may not read its settings")]
    Unidentified,
    #[error("it was found after the link's switch")]
    Late,
}

impl Skip {
    /// The next discovery is likely to mirror it.
    pub(crate) const fn is_passing(&self) -> bool {
        matches!(self, Self::Leaderless | Self::Undescribed(_))
    }

    pub(crate) const fn is_problem(&self) -> bool {
        !matches!(self, Self::Unwanted | Self::Ignored | Self::Moved)
    }

    pub(crate) fn left_behind(&self) -> Option<LeftBehind> {
        let is_intended = matches!(self, Self::Ignored | Self::Moved | Self::Hidden);
        (*self != Self::Unwanted).then(|| LeftBehind { reason: self.to_string(), is_intended })
    }
}

pub(crate) enum Verdict<'a> {
    Unselected,
    Skipped(Skip),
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
        _ if topic.name == SCHEMAS_TOPIC && !link.spec.follows.schemas => Verdict::Skipped(Skip::Unwanted),
        _ if image.has_moved(&link.spec.name, &name) => Verdict::Skipped(Skip::Moved),
        Some(local) if name == SCHEMAS_TOPIC && mirror.is_none() => Verdict::Vacant(local),
        Some(local) if local.id == topic.id && local.active_mirror().is_none() => Verdict::Skipped(Skip::Related(name)),
        Some(_) => Verdict::Skipped(Skip::Taken(name)),
        None if topic.partitions.len() > PARTITIONS_PER_REQUEST_MAX => Verdict::Skipped(Skip::TooLarge),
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
pub(crate) fn settings(
    link: &Link,
    config: &Config,
    topic: &str,
    source: &Settings,
) -> (BTreeMap<String, String>, Vec<String>) {
    let mut taken = BTreeMap::new();
    let mut dropped = Vec::new();
    for (key, setting) in source {
        let is_followed = setting.is_own && !is_local_setting(key) || VITAL.contains(&key.as_str());
        // Without the pause, a switch would delete the restored records that the source keeps.
        let is_pause = key == RETENTION_PAUSED && setting.value == "true";
        if !is_followed && !is_pause {
            continue;
        }

        let pair = (key.clone(), setting.value.clone());
        let entries: Vec<_> =
            taken.clone().into_iter().chain([pair.clone()]).map(|(key, value)| (key, Some(value))).collect();
        match alter::new_topic(&entries, &config.layers) {
            Ok(_) if !setting.is_own && config.topic_config(&[pair].into()) == config.topic_config_default() => {}
            Ok(all) => taken = all,
            Err(_) => dropped.push(key.clone()),
        }
    }

    for (key, value) in keeping_everything(topic) {
        if !source.contains_key(&key) || dropped.contains(&key) {
            taken.insert(key, value);
        }
    }

    if !link.spec.prefix.is_empty() {
        taken.insert(ORIGIN.to_owned(), link.source_cluster.clone());
    }
    (taken, dropped)
}

/// The settings of a mirror whose source no longer describes them, or never has. An operator's own values stay.
pub(crate) fn undescribed_settings(topic: &Topic, mirror: &Mirror) -> BTreeMap<String, String> {
    let mut settings = mirror.settings.as_ref().unwrap_or(&topic.configs).clone();
    for (key, value) in keeping_everything(&topic.name) {
        let written = settings.get(&key);
        let is_operators = topic.configs.get(&key) != written;
        let is_known_policy = key == CLEANUP_POLICY && written.is_some();
        if !is_operators && !is_known_policy {
            settings.insert(key, value);
        }
    }
    settings
}

/// What a topic keeps, apart from a pause and from the remote store.
pub(crate) fn retention(config: &TopicConfig) -> Retention {
    let limit = |value: i64| u64::try_from(value).ok().filter(|_| config.cleanup_policy.delete);
    Retention {
        age_ms: limit(config.retention_ms),
        size_bytes: limit(config.retention_bytes),
        is_paused: false,
        is_tiered: false,
        is_compacted: config.cleanup_policy.compact,
        compaction_lag_ms: config.min_compaction_lag_ms.unsigned_abs(),
        tombstone_age_ms: config.delete_retention_ms.unsigned_abs(),
    }
}

/// Takes out of the source's `settings` those changes that would make the mirror keep less.
pub(crate) fn keep_retention(config: &Config, topic: &Topic, mirror: &Mirror, settings: &mut BTreeMap<String, String>) {
    let (own, source) = (config.topic_config(&topic.configs), config.topic_config(settings));
    let reductions = retention(&own).reductions_to(&retention(&source));
    let pause = (!source.retention_paused).then_some(RETENTION_PAUSED);

    // A value that the link has written before changes nothing.
    let written = mirror.settings.as_ref().unwrap_or(&topic.configs);
    for key in reductions.iter().filter_map(setting_of).chain(pause) {
        settings.remove(key);
        settings.extend(written.get(key).map(|value| (key.to_owned(), value.clone())));
    }

    // One of the two policies has no limits, so any limit would delete records that it keeps.
    let is_new_policy = config.topic_config(written).cleanup_policy != source.cleanup_policy;
    if is_new_policy && own.cleanup_policy.delete != source.cleanup_policy.delete && !reductions.is_empty() {
        settings.extend([RETENTION_BYTES, RETENTION_MS].map(|key| (key.to_owned(), NO_LIMIT.to_owned())));
    }
}

/// The copied setting that causes the reduction.
const fn setting_of(reduction: &RetentionReduction) -> Option<&'static str> {
    match reduction {
        RetentionReduction::Age { .. } => Some(RETENTION_MS),
        RetentionReduction::Size { .. } => Some(RETENTION_BYTES),
        RetentionReduction::Compaction => Some(CLEANUP_POLICY),
        RetentionReduction::CompactionLag { .. } => Some("min.compaction.lag.ms"),
        RetentionReduction::Tombstones => Some("delete.retention.ms"),
        RetentionReduction::RemoteRecords | RetentionReduction::Unknown(_) => None,
    }
}

/// The registry's topic is compacted at every site.
fn keeping_everything(topic: &str) -> impl Iterator<Item = (String, String)> + use<> {
    let settings: &[(&str, &str)] = if topic == SCHEMAS_TOPIC { &[] } else { &KEEP_EVERYTHING };
    settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
}

pub(crate) fn replication_factor(link: &Link, config: &Config, image: &ClusterImage, topic: &metadata::Topic) -> usize {
    let nodes = image.staying_nodes().count();
    let usual = topic.replication_factor().max(config.default_replication_factor.among(nodes)).min(nodes);
    link.spec.replication_factor.map_or(usual, usize::from)
}

pub(crate) fn is_tiered(settings: &Settings) -> bool {
    ["remote.storage.enable", "redpanda.remote.write"]
        .iter()
        .any(|key| settings.get(*key).is_some_and(|it| it.value == "true"))
}
