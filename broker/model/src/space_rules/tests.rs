#![expect(clippy::unwrap_used, reason = "tests")]

use super::*;
use crate::config::Config;

fn pairs(text: &str) -> Overrides {
    let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

fn layers() -> BrokerLayers {
    Config::load(None, &[]).unwrap().config.layers
}

fn check(bounds: &str, before: Option<&str>, after: &str) -> Result<(), String> {
    let space = Space { bounds: pairs(bounds), ..Space::named("shop") };
    check_definition(&space, &layers()).unwrap();
    let rules = TopicRules { space: &space, topic: "shop.orders", layers: &layers() };
    rules.check_settings(before.map(pairs).as_ref(), &pairs(after)).map_err(|violation| violation.to_string())
}

#[test]
fn no_other_setting_evades_a_bound_on_retention() {
    let sentence = "Space `shop` bounds retention.ms to ..1000; topic `shop.orders` has no limit.";
    for evasion in ["retention.ms=-1", "retention.ms=5 cleanup.policy=", "retention.ms=5 thalweg.retention.paused=true"]
    {
        assert_eq!(check("retention.ms=..1000", None, evasion), Err(sentence.to_owned()), "{evasion}");
    }
    assert!(check("retention.bytes=..1000", None, "retention.bytes=-7").is_err());
    assert!(check("local.retention.ms=..1000", None, "retention.ms=2000").is_err());
    assert!(check("segment.bytes=1048576..", None, "internal.segment.bytes=100").is_err());
    assert_eq!(check("retention.ms=1000..", None, "retention.ms=-1"), Ok(()));
}

#[test]
fn a_bound_holds_for_the_brokers_default_too() {
    assert!(check("retention.ms=..1000", None, "").unwrap_err().ends_with("has 604800000."));
    assert!(check("retention.ms=..1000", Some("retention.ms=5"), "").is_err());
    assert_eq!(check("thalweg.backup.enable=true", None, ""), Ok(()));
    assert!(check("thalweg.backup.enable=true", None, "thalweg.backup.enable=FALSE").is_err());
}

#[test]
fn an_old_violation_blocks_no_other_change() {
    let bounds = "retention.ms=..1000 min.cleanable.dirty.ratio=0.1..0.6";
    assert_eq!(check(bounds, Some("retention.ms=-1"), "retention.ms=-1 min.cleanable.dirty.ratio=0.6"), Ok(()));
    assert!(check(bounds, Some("retention.ms=-1"), "retention.ms=-1 min.cleanable.dirty.ratio=0.7").is_err());
}

#[test]
fn a_list_may_have_any_of_the_choices_but_not_none() {
    assert_eq!(check("cleanup.policy=delete|compact", None, "cleanup.policy=compact,delete"), Ok(()));
    assert!(check("cleanup.policy=delete", None, "cleanup.policy=compact,delete").is_err());
    assert!(check("cleanup.policy=delete", None, "cleanup.policy=").is_err());
}

#[test]
fn a_definition_that_cannot_work_is_refused_with_its_cause() {
    let with = |bounds, defaults| Space { bounds: pairs(bounds), defaults: pairs(defaults), ..Space::named("shop") };
    let cases = [
        (with("retension.ms=..5", ""), "nor a topic's setting"),
        (with("partitions=5..2", ""), "the range is empty"),
        (with("partitions=..", ""), "at least one end"),
        (with("cleanup.policy=compact..delete", ""), "only numbers"),
        (with("replicas=3", "replicas=1"), "outside the bound 3"),
        (with("retention.ms=..5", "retention.ms=-1"), "outside the bound"),
        (with("", "partitions=0"), "positive number"),
        (with("", "min.compaction.lag.ms=9 max.compaction.lag.ms=1"), "No topic can have"),
        (Space { prefix: "_".to_owned(), ..Space::named("shop") }, "prefix"),
        (Space { owner: "a\nb".to_owned(), ..Space::named("shop") }, "control character"),
        (Space::named("my shop"), "name"),
    ];
    for (space, cause) in cases {
        let refusal = check_definition(&space, &layers()).unwrap_err().to_string();
        assert!(refusal.contains(cause), "{refusal}");
    }
}
