//! The typed settings of a topic's validation against schemas.

use crate::config::Overrides;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SubjectStrategy {
    TopicName,
    RecordName,
    TopicRecordName,
}

/// The check of a topic's keys or values.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SchemaRule {
    pub strategy: SubjectStrategy,
    pub checks_payload: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SchemaRules {
    pub key: Option<SchemaRule>,
    pub value: Option<SchemaRule>,
    /// An invalid batch is refused. Otherwise it is only reported.
    pub is_enforced: bool,
}

impl SchemaRules {
    /// `None` if nothing is checked. Each Produce request asks, so this resolves no other setting.
    pub fn of(topic: &Overrides) -> Option<Self> {
        let is_on = |value: &str| value.trim().eq_ignore_ascii_case("true");
        if !topic.iter().any(|(name, value)| name.ends_with(".validation") && is_on(value)) {
            return None;
        }
        let rule = |[confluent, redpanda, payload]: [&str; 3], strategies: [&str; 2]| {
            let is_set = |name: &str| topic.get(name).is_some_and(|value| is_on(value));
            let named = strategies.into_iter().find_map(|name| topic.get(name));
            let strategy = match named.and_then(|class| class.trim().rsplit('.').next()) {
                Some("RecordNameStrategy") => SubjectStrategy::RecordName,
                Some("TopicRecordNameStrategy") => SubjectStrategy::TopicRecordName,
                _ => SubjectStrategy::TopicName,
            };
            let checks_payload = is_set(payload);
            (checks_payload || is_set(confluent) || is_set(redpanda)).then_some(SchemaRule { strategy, checks_payload })
        };
        Some(Self {
            key: rule(
                [
                    "confluent.key.schema.validation",
                    "redpanda.key.schema.id.validation",
                    "thalweg.key.payload.validation",
                ],
                ["confluent.key.subject.name.strategy", "redpanda.key.subject.name.strategy"],
            ),
            value: rule(
                [
                    "confluent.value.schema.validation",
                    "redpanda.value.schema.id.validation",
                    "thalweg.value.payload.validation",
                ],
                ["confluent.value.subject.name.strategy", "redpanda.value.subject.name.strategy"],
            ),
            is_enforced: topic.get("thalweg.validation.mode").is_none_or(|mode| mode.trim() != "report"),
        })
    }

    pub fn checks_payloads(self) -> bool {
        self.key.into_iter().chain(self.value).any(|rule| rule.checks_payload)
    }
}
