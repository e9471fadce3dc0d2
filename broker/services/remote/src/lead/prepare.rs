//! Turns a cut into the seed of a restore: settings that this cluster accepts, and no open transactions. Sans-IO.

use std::collections::BTreeMap;

use bytes::BytesMut;
use thalweg_model::config::alter::{self, BrokerTarget};
use thalweg_model::config::{Config, Overrides};
use thalweg_model::metadata::{ClusterImage, ImageRecord, SecurityChange};
use thalweg_model::security::secrets::{SecretKeys, key_of};
use thalweg_protocol::lean::{LeanCollect as _, LeanSort as _};
use thalweg_protocol::records::{BatchHeader, Marker, control, stamp};
use thalweg_protocol::{KafkaOffset, LeaderEpoch, PartitionIndex, ProducerEpoch, ProducerId, TimestampMs};
use thalweg_storage::log::AbortedTransaction;
use thalweg_storage::object::{ObjectWriter, Part};

use crate::point::{Point, SavedPartition};

const PAUSED: &str = "thalweg.retention.paused";

/// Drops what this cluster would refuse, and says so. A topic's records matter more than one of its settings.
pub(super) fn adapt(point: &mut Point, image: &ClusterImage, config: &Config) -> Vec<String> {
    let mut remarks = Vec::new();
    for topic in &mut point.topics {
        // Throttles name the old cluster's nodes.
        topic.configs.retain(|key, _| !key.ends_with(".throttled.replicas"));
        let check = |entries: &[_]| alter::new_topic(entries, &config.layers).map(drop).map_err(|it| it.to_string());
        remarks.extend(keep_valid(&mut topic.configs, check).map(|it| format!("topic `{}`: {it}", topic.name)));
        let has_records = topic.partitions.iter().any(|partition| partition.start < partition.end);
        if has_records && config.topic_config(&topic.configs).cleanup_policy.delete {
            topic.configs.insert(PAUSED.to_owned(), "true".to_owned());
        }
        if topic.replication_factor > image.brokers.len() {
            let (had, nodes) = (topic.replication_factor, image.brokers.len());
            remarks.push(format!("topic `{}`: the replication factor is {nodes} instead of {had}", topic.name));
            topic.replication_factor = nodes;
        }
    }
    remarks.extend(drop_unreadable(&mut point.records, &config.secret_keys));
    for record in &mut point.records {
        if let ImageRecord::BrokerConfigs { configs, .. } = record {
            let check = |entries: &[_]| {
                alter::replace_broker(BrokerTarget::Default, &Overrides::new(), entries, config)
                    .map(drop)
                    .map_err(|it| it.to_string())
            };
            remarks.extend(keep_valid(configs, check).map(|it| format!("brokers' defaults: {it}")));
        }
    }
    // A group may have committed an offset while the cut was taken.
    let ends: BTreeMap<_, _> = point.topics.iter().map(|topic| (&topic.name, &topic.partitions)).lean_collect();
    for topics in point.groups.values_mut() {
        topics.retain(|name, _| ends.contains_key(name));
        for (name, offsets) in topics {
            let end = |index: i32| Some(ends.get(name)?.get(usize::try_from(index).ok()?)?.end);
            offsets.retain(|index, at| end(*index).map(|end| at.offset = at.offset.min(end)).is_some());
        }
    }
    point.groups.retain(|_, topics| !topics.is_empty());
    remarks
}

/// Drops the users and passwords whose key this cluster lacks. They would replace usable ones.
fn drop_unreadable(records: &mut Vec<ImageRecord>, keys: &SecretKeys) -> impl Iterator<Item = String> + use<> {
    let mut lacking = BTreeMap::<String, usize>::new();
    let mut is_readable = |text: &str| {
        let id = key_of(text).filter(|id| keys.get(id).is_none());
        id.map(|id| *lacking.entry(id.to_owned()).or_default() += 1).is_none()
    };
    records.retain_mut(|record| match record {
        ImageRecord::Security { change: SecurityChange::SetScramCredential { credential, .. } } => {
            is_readable(&credential.stored_key)
        }
        ImageRecord::BrokerConfigs { configs, .. } => {
            configs.retain(|_, text| is_readable(text));
            true
        }
        _ => true,
    });
    lacking
        .into_iter()
        .map(|(id, count)| format!("thalweg.secrets.key.file lacks the key {id}; passwords that are left out: {count}"))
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
    open.lean_sort_by_key(|(_, first)| *first);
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
    saved.segments.iter_mut().for_each(|it| it.stable_offset = it.stable_offset.min(KafkaOffset(*oldest)));
    let (topic_id, partition) = ([0; 16], PartitionIndex(index as i32));
    let part = Part { topic_id, partition, offsets: base..end, aborted, stable_offset: end, created: now };
    saved.segments.push(writer.end_part(part));
    saved.end = end.0;
}

#[cfg(test)]
mod tests {
    use super::*;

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
