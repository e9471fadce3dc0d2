//! Keeps the settings that topics inherited from the old cluster's nodes. Sans-IO.

use thalweg_model::config::Overrides;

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
