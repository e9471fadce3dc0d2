//! The broker keys that give a topic setting its default, in order of precedence (Kafka's `ServerTopicConfigSynonyms`).

use super::topic::TOPIC_SYNONYMS;

const MINUTE_MS: i64 = 60 * 1000;
const HOUR_MS: i64 = 60 * MINUTE_MS;

/// A broker key and the factor that converts its unit to the topic setting's.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Synonym {
    /// The broker key.
    pub name: &'static str,
    /// 1 where the units are the same.
    pub factor: i64,
    /// Kafka reads every negative retention as -1, "no limit".
    pub negative_is_unlimited: bool,
}

pub(super) const fn same(name: &'static str) -> Synonym {
    Synonym { name, factor: 1, negative_is_unlimited: false }
}

const fn minutes(name: &'static str) -> Synonym {
    Synonym { name, factor: MINUTE_MS, negative_is_unlimited: false }
}

pub(super) const fn hours(name: &'static str) -> Synonym {
    Synonym { name, factor: HOUR_MS, negative_is_unlimited: false }
}

const fn retention(of: Synonym) -> Synonym {
    Synonym { negative_is_unlimited: true, ..of }
}

pub(super) const RETENTION: &[Synonym] = &[
    retention(same("log.retention.ms")),
    retention(minutes("log.retention.minutes")),
    retention(hours("log.retention.hours")),
];

/// The broker keys that give a topic setting its default; empty if the default is in its own row.
pub fn topic_synonyms(name: &str) -> &'static [Synonym] {
    TOPIC_SYNONYMS.iter().find(|(topic, _)| *topic == name).map_or(&[], |(_, synonyms)| synonyms)
}

/// The synonyms that DescribeConfigs lists after the broker key `name`: `DynamicBrokerConfig.brokerConfigSynonyms`
/// without those of higher precedence.
pub fn broker_synonyms(name: &str) -> impl Iterator<Item = &'static str> {
    let chain = TOPIC_SYNONYMS.iter().map(|(_, chain)| *chain).find(|chain| chain.iter().any(|it| it.name == name));
    chain.unwrap_or_default().iter().map(|synonym| synonym.name).skip_while(move |it| *it != name).skip(1)
}
