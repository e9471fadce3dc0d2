//! Our tables beside what Kafka says of its own: `protocol/kafka/`.

use std::collections::{BTreeMap, BTreeSet};

use crate::config::schema::{Check, ConfigKey, DefaultValue};
use crate::config::tables;

macro_rules! of_kafka {
    ($table:literal) => {
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../protocol/kafka/", $table, ".tsv"))
    };
}

const BROKER: &str = of_kafka!("broker");
const TOPIC: &str = of_kafka!("topic");
const GROUP: &str = of_kafka!("group");
const SYNONYMS: &str = of_kafka!("synonyms");

/// Keys whose update mode is not Kafka's, and ours: a listener cannot be opened or closed at run time yet.
const OTHER_MODE: &[&str] = &["listeners", "listener.security.protocol.map"];
/// Kafka hands these on to its authorizer, and does not list them.
const OF_AUTHORIZER: &[&str] = &["super.users", "allow.everyone.if.no.acl.found"];
/// Empty is the default of these and passes: it is in Kafka's constructor, not in the validator's way.
const EMPTY_PASSES: &[&str] = &["controller.quorum.bootstrap.servers", "controller.quorum.voters"];
/// Values of these are read where they are used: `config/group.rs` refuses others.
const READ_APART: &[&str] = &["share.auto.offset.reset"];

fn rows(table: &str) -> impl Iterator<Item = Vec<&str>> {
    table.lines().filter(|line| !line.starts_with('#')).map(|line| line.split('\t').collect())
}

fn compare(key: &ConfigKey, row: &[&str]) {
    let name = key.name;
    assert_eq!(key.kind.name().to_uppercase(), row[1], "type of {name}");
    let kafka = (row[2] != "NULL" && row[2] != "NODEF").then_some(row[2]);
    match key.default {
        DefaultValue::Is(text) => assert_eq!(Some(text), kafka, "default of {name}"),
        DefaultValue::Unset => assert_eq!(kafka, None, "default of {name}"),
        DefaultValue::Differs { kafka: noted, ours, .. } => {
            assert_eq!(noted, kafka, "Kafka's default of {name}");
            assert_ne!(ours, kafka, "{name} does not differ");
        }
    }
    if !EMPTY_PASSES.contains(&name) && !READ_APART.contains(&name) {
        assert_eq!(kafka_words(key.check), words(row[3]), "valid values of {name}");
    }
    assert_eq!(key.importance.name().to_uppercase(), row[4], "importance of {name}");
}

/// How Kafka's validators print themselves.
fn kafka_words(check: Check) -> String {
    match check {
        Check::Any => String::new(),
        Check::AtLeast(min) => format!("[{min},...]"),
        Check::Between(min, max) => format!("[{min},...,{max}]"),
        Check::BetweenOr(min, max, or) => format!("[{min},...,{max}] or {or}"),
        Check::Fraction(min, max) => format!("[{min},...,{max}]"),
        Check::OneOf(words) => format!("[{}]", words.join(", ")),
        Check::OneOfAnyCase(words) => format!("(case insensitive) [{}]", words.join(", ")),
        Check::NonEmpty => "non-empty".to_owned(),
        Check::ThrottledReplicas => "[partitionId]:[brokerId],[partitionId]:[brokerId],...".to_owned(),
    }
}

/// Without the words for "anything", and with one word for "not empty".
fn words(printed: &str) -> &str {
    match printed {
        "-" | "non-null string" => "",
        "non-empty string" | "non-empty list" => "non-empty",
        other => other,
    }
}

#[test]
fn every_broker_key_of_kafka_is_here_with_its_type_default_range_and_mode() {
    let mut seen = BTreeSet::new();
    for row in rows(BROKER) {
        let key = tables::broker_key(row[0]).unwrap_or_else(|| panic!("{} is missing", row[0]));
        compare(key, &row);
        assert_eq!(key.internal, row[5] == "internal", "{}: internal", key.name);
        if !OTHER_MODE.contains(&key.name) {
            assert_eq!(key.mode.name(), row[6], "update mode of {}", key.name);
        }
        seen.insert(key.name);
    }
    let ours: Vec<&str> = tables::broker_keys().map(|key| key.name).filter(|name| !seen.contains(name)).collect();
    let ours: Vec<&str> = ours.into_iter().filter(|name| !OF_AUTHORIZER.contains(name)).collect();
    assert!(ours.len() > 5 && ours.iter().all(|name| name.starts_with("thalweg.")), "{ours:?}");
    assert!(seen.len() > 350, "{} keys", seen.len());
}

#[test]
fn every_topic_setting_of_kafka_is_here() {
    let mut seen = BTreeSet::new();
    for row in rows(TOPIC) {
        let key = tables::topic_key(row[0]).unwrap_or_else(|| panic!("{} is missing", row[0]));
        compare(key, &row);
        assert_eq!(key.internal, row[5] == "internal", "{}: internal", key.name);
        seen.insert(key.name);
    }
    let is_kafkas = |name: &&str| !["thalweg.", "confluent.", "redpanda."].iter().any(|it| name.starts_with(it));
    assert_eq!(seen, tables::topic_keys().map(|key| key.name).filter(is_kafkas).collect());
}

#[test]
fn every_group_setting_of_kafka_is_here() {
    let mut seen = BTreeSet::new();
    for row in rows(GROUP) {
        let key = tables::group_key(row[0]).unwrap_or_else(|| panic!("{} is missing", row[0]));
        compare(key, &row);
        seen.insert(key.name);
    }
    assert_eq!(
        seen,
        tables::GROUP_KEYS.iter().map(|key| key.name).filter(|name| !name.starts_with("thalweg.")).collect()
    );
}

#[test]
fn topic_defaults_come_from_the_same_broker_keys_as_in_kafka() {
    let kafka: BTreeMap<&str, Vec<&str>> = rows(SYNONYMS).map(|row| (row[0], row[1].split(' ').collect())).collect();
    let names = |chain: &'static [tables::Synonym]| chain.iter().map(|synonym| synonym.name).collect::<Vec<_>>();
    let ours: BTreeMap<&str, Vec<&str>> = tables::TOPIC_SYNONYMS
        .iter()
        .filter(|(topic, _)| !topic.starts_with("thalweg."))
        .map(|(topic, chain)| (*topic, names(chain)))
        .collect();
    assert_eq!(ours, kafka);
    for name in ours.values().flatten() {
        assert!(tables::broker_key(name).is_some(), "{name} is in no table");
    }
}
