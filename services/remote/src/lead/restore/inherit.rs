//! Keeps the settings that topics inherited from the old cluster's nodes. Sans-IO.

use thalweg_model::config::{BrokerLayers, Overrides, alter};

/// These decide which records a topic accepts and keeps. The others depend on the nodes' number and drives.
const KEPT: [&str; 12] = [
    "cleanup.policy",
    "compression.type",
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "max.decompressed.message.bytes",
    "max.message.bytes",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "message.timestamp.type",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
];

/// The limits of a tiered topic's drives, with values that agree with every retention.
const LOCAL_LIMITS: [(&str, &str); 4] = [
    ("remote.copy.lag.bytes", "-1"),
    ("remote.copy.lag.ms", "0"),
    ("local.retention.bytes", "-2"),
    ("local.retention.ms", "-2"),
];

/// Keeps this cluster's local limits from contradicting a topic's retention. Returns the keys that it has set.
pub(super) fn shield_retention(configs: &mut Overrides) -> Vec<&'static str> {
    let mut added = Vec::new();
    for (key, value) in LOCAL_LIMITS {
        if !configs.contains_key(key) {
            configs.insert(key.to_owned(), value.to_owned());
            added.push(key);
        }
    }
    added
}

/// Removes those of the keys without which the settings are valid too, so that the topic follows this cluster's default.
pub(super) fn drop_needless(configs: &mut Overrides, keys: &[&str], layers: &BrokerLayers) {
    for key in keys {
        let others = configs.iter().filter(|(name, _)| name.as_str() != *key);
        let others: Vec<_> = others.map(|(name, value)| (name.clone(), Some(value.clone()))).collect();
        if alter::new_topic(&others, layers).is_ok() {
            configs.remove(*key);
        }
    }
}

/// Sets a former default on its topics if the present one differs. Returns a remark for each difference.
pub(super) fn keep_defaults(topics: &mut [&mut Overrides], former: &Overrides, present: &Overrides) -> Vec<String> {
    let mut remarks = Vec::new();
    for (key, former_value) in former {
        let Some(present_value) = present.get(key) else { continue };
        if present_value == former_value || topics.iter().all(|configs| configs.contains_key(key)) {
            continue;
        }

        let consequence = if KEPT.contains(&key.as_str()) {
            for configs in topics.iter_mut() {
                configs.entry(key.clone()).or_insert_with(|| former_value.clone());
            }
            "keep the former value as their own"
        } else {
            "take this cluster's value"
        };
        remarks.push(format!(
            "the default of {key} was {former_value}, and is {present_value} here; the topics that inherited it {consequence}"
        ));
    }
    remarks
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(text: &str) -> Overrides {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn a_differing_default_is_kept_or_named() {
        let former = settings("retention.ms=-1 retention.bytes=-1 min.insync.replicas=2");
        let present = settings("retention.ms=7 retention.bytes=-1 min.insync.replicas=1");
        let mut topics = ["", "retention.ms=5"].map(settings);

        let remarks = keep_defaults(&mut topics.each_mut(), &former, &present);

        assert_eq!(topics, ["retention.ms=-1", "retention.ms=5"].map(settings));
        assert_eq!(remarks.len(), 2);
        assert!(remarks.concat().contains("min.insync.replicas was 2, and is 1 here"));
    }

    #[test]
    fn each_kept_setting_can_be_inherited() {
        let defaults = crate::surroundings::topic_defaults(&Default::default());
        assert_eq!(KEPT.iter().find(|key| !defaults.contains_key(**key)), None);
    }
}
