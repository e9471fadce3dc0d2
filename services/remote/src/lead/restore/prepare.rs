//! Turns a cut into the seed of a restore: settings that this cluster accepts, and no open transactions. Sans-IO.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::BytesMut;
use thalweg_messages::link::End;
use thalweg_messages::link::GroupOffset;
use thalweg_messages::loss::{Loss, LossKind, Losses};
use thalweg_model::config::alter::{self, BrokerTarget};
use thalweg_model::config::{BrokerLayers, Config, Overrides, TopicConfig};
use thalweg_model::metadata::{ClusterImage, ImageRecord, SecurityChange};
use thalweg_model::security::secrets::{SecretKeys, key_of};
use thalweg_protocol::records::{BatchHeader, Marker, control, stamp};
use thalweg_protocol::{KafkaOffset, LeaderEpoch, PartitionIndex, ProducerEpoch, ProducerId, TimestampMs};
use thalweg_storage::log::AbortedTransaction;
use thalweg_storage::object::{ObjectWriter, Part};

use super::inherit::{drop_needless, keep_defaults, shield_retention};
use super::omissions::naming;
use crate::point::{Point, SavedPartition, SavedTopic};
use crate::surroundings::topic_defaults;

const PAUSED: &str = thalweg_messages::topics::RETENTION_PAUSED;

/// Drops the settings that this cluster would refuse, and adds them to `losses`. Returns remarks on the other changes.
pub(super) fn adapt(point: &mut Point, image: &ClusterImage, config: &Config, losses: &mut Losses) -> Vec<String> {
    let mut remarks: Vec<_> = drop_unreadable(&mut point.records, &config.secret_keys).collect();

    // The layers as they are after the restore.
    let mut layers = config.layers.clone();
    for record in &mut point.records {
        if let ImageRecord::BrokerConfigs { configs, .. } = record {
            let check = |entries: &[_]| {
                alter::replace_broker(BrokerTarget::Default, &Overrides::new(), entries, config)
                    .map(drop)
                    .map_err(|it| it.to_string())
            };
            let dropped = keep_valid(configs, check);
            losses.extend(dropped.map(|detail| Loss::new(LossKind::UnknownSettings, "brokers' defaults", detail)));
            Arc::make_mut(&mut layers.dynamic_default).extend(configs.clone());
        }
    }

    if let Some(surroundings) = &point.surroundings {
        let mut configs: Vec<_> = point.topics.iter_mut().map(|topic| &mut topic.configs).collect();
        remarks.extend(keep_defaults(&mut configs, &surroundings.topic_defaults, &topic_defaults(&layers)));
    } else {
        losses.extend(point.topics.iter().filter_map(|topic| unknown_policy(topic, &layers)));
    }
    for topic in &mut point.topics {
        losses.extend(fit_settings(topic, &layers));
        let changes = adapt_topic(topic, image.brokers.len(), &layers);
        remarks.extend(changes.iter().map(|change| format!("topic `{}`: {change}", topic.name)));
    }
    fit_groups(point);
    remarks
}

/// The topic's schema ids belong to another cluster's registry, and so does its setting of trust.
pub(super) fn mark_as_copied(topic: &mut SavedTopic) {
    topic.has_copied_records = true;
    topic.configs.remove(thalweg_messages::table::TRUSTS_REGISTRY);
}

/// A cut of 0.3.0 lacks the defaults of its cluster. The pause of retention does not stop compaction.
fn unknown_policy(topic: &SavedTopic, layers: &BrokerLayers) -> Option<Loss> {
    let is_inherited = !topic.configs.contains_key("cleanup.policy");
    let compacts = TopicConfig::resolve_leniently(&topic.configs, layers).cleanup_policy.compact;
    let detail = "the cut lacks its cleanup.policy, and this cluster's default would compact it";
    (is_inherited && compacts).then(|| Loss::new(LossKind::UnknownSettings, format!("topic {}", topic.name), detail))
}

/// Returns a loss for each setting that is left out.
fn fit_settings(topic: &mut SavedTopic, layers: &BrokerLayers) -> Vec<Loss> {
    // Throttles name the old cluster's nodes.
    topic.configs.retain(|key, _| !key.ends_with(".throttled.replicas"));
    let check = |entries: &[_]| alter::new_topic(entries, layers).map(drop).map_err(|error| error.to_string());

    let added = shield_retention(&mut topic.configs);
    let dropped = keep_valid(&mut topic.configs, check);
    drop_needless(&mut topic.configs, &added, layers);
    dropped.map(|detail| Loss::new(LossKind::UnknownSettings, format!("topic {}", topic.name), detail)).collect()
}

fn adapt_topic(topic: &mut SavedTopic, node_count: usize, layers: &BrokerLayers) -> Vec<String> {
    let mut changes = Vec::new();
    let has_records = topic.partitions.iter().any(|partition| partition.start < partition.end);
    if has_records && TopicConfig::resolve_leniently(&topic.configs, layers).cleanup_policy.delete {
        topic.configs.insert(PAUSED.to_owned(), "true".to_owned());
    }
    if topic.replication_factor > node_count {
        changes.push(format!("the replication factor is {node_count} instead of {}", topic.replication_factor));
        topic.replication_factor = node_count;
    }
    changes
}

/// Keeps the groups' offsets within the restored partitions.
fn fit_groups(point: &mut Point) {
    let by_name: BTreeMap<_, _> = point.topics.iter().map(|topic| (&topic.name, topic)).collect();
    point.groups.retain(|_, topics| {
        topics.retain(|name, offsets| by_name.get(name).is_some_and(|topic| fit_offsets(offsets, topic)));
        !topics.is_empty()
    });

    let Some(surroundings) = &mut point.surroundings else { return };
    let by_id: BTreeMap<_, _> = point.topics.iter().filter_map(|topic| Some((topic.id?, topic))).collect();
    surroundings.share_groups.retain(|_, topics| {
        topics.retain(|id, offsets| by_id.get(id).is_some_and(|topic| fit_offsets(offsets, topic)));
        !topics.is_empty()
    });
}

/// Returns whether an offset is left.
fn fit_offsets(offsets: &mut BTreeMap<i32, GroupOffset>, topic: &SavedTopic) -> bool {
    offsets.retain(|index, committed| {
        let Some(partition) = usize::try_from(*index).ok().and_then(|index| topic.partitions.get(index)) else {
            return false;
        };
        committed.offset = committed.offset.min(partition.end);
        true
    });
    !offsets.is_empty()
}

/// Drops the users' passwords whose key this cluster lacks. They would replace usable ones.
fn drop_unreadable(records: &mut Vec<ImageRecord>, keys: &SecretKeys) -> impl Iterator<Item = String> + use<> {
    let mut users_by_key = BTreeMap::<String, BTreeSet<String>>::new();
    records.retain(|record| {
        if let ImageRecord::Security { change: SecurityChange::SetScramCredential { user, credential, .. } } = record
            && let Some(id) = key_of(&credential.stored_key)
            && keys.get(id).is_none()
        {
            users_by_key.entry(id.to_owned()).or_default().insert(user.clone());
            return false;
        }
        true
    });
    users_by_key.into_iter().filter_map(|(id, users)| {
        let subject = format!("thalweg.secrets.key.file lacks the key {id}; users whose passwords are left out");
        naming(&subject, users.iter().collect())
    })
}

/// Keeps as many settings as pass together, and returns a remark for each other one.
fn keep_valid(
    configs: &mut BTreeMap<String, String>,
    check: impl Fn(&[(String, Option<String>)]) -> Result<(), String>,
) -> std::vec::IntoIter<String> {
    let mut left: Vec<_> = configs.iter().map(|(key, value)| (key.clone(), Some(value.clone()))).collect();
    let (mut kept, mut refused) = (Vec::new(), Vec::new());
    // One setting may be valid only beside another, so the refused ones get further passes.
    while check(&[kept.as_slice(), &left].concat()).is_err() {
        let count = kept.len();
        refused.clear();
        left.retain(|entry| {
            kept.push(entry.clone());
            check(&kept).map_err(|why| refused.extend(kept.pop().map(|(key, _)| (key, why)))).is_err()
        });
        if kept.len() == count {
            refused.iter().for_each(|(key, _)| drop(configs.remove(key)));
            return refused
                .iter()
                .map(|(key, why)| format!("{key} is left out: {why}"))
                .collect::<Vec<_>>()
                .into_iter();
        }
    }
    Vec::new().into_iter()
}

/// Appends an abort marker for each open transaction, as a part of `writer`'s object.
pub(super) fn abort_open(saved: &mut SavedPartition, index: usize, writer: &mut ObjectWriter, now: TimestampMs) {
    let mut open = std::mem::take(&mut saved.open);
    open.sort_by_key(|(_, first)| *first);
    saved.cut_end = open.first().map(|(_, oldest)| End { offset: saved.end, stable: *oldest });
    let (base, epoch) = (KafkaOffset(saved.end), LeaderEpoch(saved.epochs.last().map_or(0, |(epoch, _)| *epoch)));
    let (end, mut aborted) = (base.plus(open.len() as i64), Vec::new());
    for (at, (producer, first)) in open.iter().enumerate() {
        let (producer, last_offset) = (ProducerId(*producer), base.plus(at as i64));
        let marker = control::marker_batch(Marker::Abort, 0, producer, ProducerEpoch(0), now);
        let mut marker = BytesMut::from(marker.expect("one small record fits a batch"));
        stamp(&mut marker, last_offset, epoch);
        writer.push(&BatchHeader::parse(&marker).expect("the marker was just built"), &marker);
        let last_stable_offset = open.get(at + 1).map_or(end, |(_, first)| KafkaOffset(*first));
        aborted.push(AbortedTransaction {
            producer,
            first_offset: KafkaOffset(*first),
            last_offset,
            last_stable_offset,
        });
    }
    let Some((_, oldest)) = open.first() else { return };
    // A transaction may have been committed after the cut, and before a segment's upload.
    saved.segments.cap_stable_offsets(KafkaOffset(*oldest));
    let (topic_id, partition) = ([0; 16], PartitionIndex(index as i32));
    let part = Part { topic_id, partition, offsets: base..end, aborted, stable_offset: end, created: now };
    saved.segments.push(writer.end_part(part));
    saved.end = end.0;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_setting_is_a_loss_and_the_others_stay_as_they_are() {
        let configs = [("retention.ms", "5"), ("of.a.later.release", "1")];
        let configs = configs.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let mut topic = SavedTopic { configs, ..SavedTopic::default() };

        let losses = fit_settings(&mut topic, &BrokerLayers::default());

        assert_eq!(losses.iter().map(|loss| loss.kind).collect::<Vec<_>>(), [LossKind::UnknownSettings]);
        assert_eq!(topic.configs.keys().collect::<Vec<_>>(), ["retention.ms"]);
    }

    /// Situation 19.
    #[test]
    fn only_the_settings_that_cannot_pass_are_left_out() {
        let mut configs = ["a", "b", "c"].map(|key| (key.to_owned(), String::new())).into();
        let check = |entries: &[(String, Option<String>)]| {
            let has = |name: &str| entries.iter().any(|(key, _)| key == name);
            if has("b") || has("a") && !has("c") { Err("no".to_owned()) } else { Ok(()) }
        };
        assert_eq!(keep_valid(&mut configs, check).collect::<Vec<_>>(), ["b is left out: no"]);
        assert_eq!(configs.keys().collect::<Vec<_>>(), ["a", "c"]);
    }
}
