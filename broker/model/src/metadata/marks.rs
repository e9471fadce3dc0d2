//! The marks that protect a topic's records: the pause of its retention, and the origin of a mirror.
//!
//! Requests, commands and cuts carry a mark under a setting's key. Below cluster level 7 the image keeps it among the
//! settings too, as release 0.4.0 does.
//!
//! **Invariant:** from level 7 on, no topic's `configs` has such a key.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use thalweg_messages::topics::{MIRROR_ORIGIN, RETENTION_PAUSED, is_mark};

use super::{ClusterImage, ClusterLevel, Topic};

/// Empty below cluster level 7.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Marks {
    /// Retention deletes nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_retention_paused: bool,
    /// The id of the cluster whose topic this is a copy of, under a prefix.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) mirror_origin: String,
}

impl Marks {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Does nothing for the key of a setting.
    pub(super) fn unset(&mut self, key: &str) {
        match key {
            RETENTION_PAUSED => self.is_retention_paused = false,
            MIRROR_ORIGIN => self.mirror_origin.clear(),
            _ => {}
        }
    }
}

impl Topic {
    pub fn is_retention_paused(&self) -> bool {
        self.marks.is_retention_paused || self.configs.get(RETENTION_PAUSED).is_some_and(|text| is_true(text))
    }

    /// The topic's overrides and marks, as requests and cuts have them.
    pub fn configs_with_marks(&self) -> BTreeMap<String, String> {
        let mut configs = self.configs.clone();
        if self.marks.is_retention_paused {
            configs.insert(RETENTION_PAUSED.to_owned(), "true".to_owned());
        }
        if !self.marks.mirror_origin.is_empty() {
            configs.insert(MIRROR_ORIGIN.to_owned(), self.marks.mirror_origin.clone());
        }
        configs
    }

    /// Takes the marks out of the settings, if the level allows it.
    pub(super) fn take_marks(&mut self, level: ClusterLevel) {
        if level < ClusterLevel::SAFEGUARDS {
            return;
        }
        if let Some(text) = self.configs.remove(RETENTION_PAUSED) {
            self.marks.is_retention_paused = is_true(&text);
        }
        if let Some(origin) = self.configs.remove(MIRROR_ORIGIN) {
            self.marks.mirror_origin = origin;
        }
    }
}

impl ClusterImage {
    /// The names of the topics whose retention is paused.
    pub fn paused_topics(&self, only: Option<&str>) -> Vec<String> {
        let all = only.is_none().then(|| self.topics.values()).into_iter().flatten();
        let paused = all.chain(only.and_then(|name| self.topics.get(name))).filter(|topic| topic.is_retention_paused());
        paused.map(|topic| topic.name.to_string()).collect()
    }

    /// Follows the rise to cluster level 7.
    pub(super) fn take_all_marks(&mut self) {
        let marked = self.topics.values().filter(|topic| topic.configs.keys().any(|key| is_mark(key)));
        let marked: Vec<Topic> = marked.map(|topic| Topic::clone(topic)).collect();
        for mut topic in marked {
            topic.take_marks(self.level);
            self.topics.insert(Arc::clone(&topic.name), Arc::new(topic));
        }
    }
}

/// Kafka's booleans ignore case and surrounding space.
pub(super) fn is_true(text: &str) -> bool {
    text.trim().eq_ignore_ascii_case("true")
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::metadata::Command;

    const ID: Uuid = Uuid::from_u128(1);

    fn marked() -> BTreeMap<String, String> {
        let pairs = [(RETENTION_PAUSED, "true"), (MIRROR_ORIGIN, "east"), ("retention.ms", "5")];
        pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
    }

    fn with_topic(level: ClusterLevel) -> ClusterImage {
        let mut image = ClusterImage { level, ..ClusterImage::default() };
        image.create_topic("t".to_owned(), ID, false, Vec::new(), marked()).unwrap();
        image
    }

    fn snapshot(image: &ClusterImage) -> String {
        serde_json::to_string(&image.records().collect::<Vec<_>>()).unwrap()
    }

    #[test]
    fn marks_leave_the_settings_at_level_7_and_survive_a_snapshot() {
        let mut raised = with_topic(ClusterLevel::IDENTITIES);
        assert!(raised.topic("t").unwrap().is_retention_paused());
        assert_eq!(raised.topic("t").unwrap().configs, marked());
        assert!(!snapshot(&raised).contains("marks"), "release 0.4.0 refuses the field");
        raised.apply(Command::RaiseLevel { level: ClusterLevel::SAFEGUARDS }).unwrap();

        let mut restored = ClusterImage::default();
        let records: Vec<_> = serde_json::from_str(&snapshot(&raised)).unwrap();
        records.into_iter().for_each(|record| restored.restore(record));

        for image in [raised, restored, with_topic(ClusterLevel::SAFEGUARDS)] {
            let topic = image.topic("t").unwrap();
            assert!(topic.is_retention_paused());
            assert_eq!(topic.configs.keys().collect::<Vec<_>>(), ["retention.ms"]);
            assert_eq!(topic.configs_with_marks(), marked());
        }
    }

    #[test]
    fn a_command_with_its_key_ends_the_pause_at_both_levels() {
        let unset = Command::SetTopicConfigs { id: ID, set: BTreeMap::new(), unset: vec![RETENTION_PAUSED.to_owned()] };
        let set = [(RETENTION_PAUSED.to_owned(), "False".to_owned())].into();
        let set = Command::SetTopicConfigs { id: ID, set, unset: Vec::new() };

        for level in [ClusterLevel::IDENTITIES, ClusterLevel::SAFEGUARDS] {
            for command in [&unset, &set] {
                let mut image = with_topic(level);
                image.apply(command.clone()).unwrap();
                let topic = image.topic("t").unwrap();
                assert!(!topic.is_retention_paused(), "{command:?} at level {level}");
                assert!(topic.configs_with_marks().contains_key(MIRROR_ORIGIN));
            }
        }
    }
}
