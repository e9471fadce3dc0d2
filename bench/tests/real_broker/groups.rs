//! `thalweg-bench groups` and `shares` with a real broker.

use thalweg_testkit::Broker;

use crate::harness::{small_files, start};

#[test]
fn groups_form_rebalance_and_commit() {
    let broker = Broker::start(small_files());
    let arguments =
        ["groups", "--groups", "20", "--members", "4", "--rounds", "2", "--commits", "400", "--duration", "2"];
    let outcome =
        start(&[&arguments[..], &["--bootstrap", broker.bootstrap(), "--patience", "120", "--json"]].concat()).wait();
    assert_eq!(outcome.code, Some(0), "{outcome}");
    let lines: Vec<serde_json::Value> =
        outcome.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let shown: Vec<(&str, u64)> =
        lines.iter().map(|line| (line["what"].as_str().unwrap(), line["count"].as_u64().unwrap())).collect();
    let expected = ["groups formed", "rebalance 1", "rebalance 2"].map(|what| format!("{what}, 20 groups of 4"));
    for (line, expected) in shown.iter().zip(&expected) {
        assert_eq!(*line, (expected.as_str(), 20), "{outcome}");
    }
    assert_eq!((shown.len(), shown[3].1), (4, 800), "{outcome}");
    // A second run reuses the topic.
    let again = start(&[
        "groups",
        "--groups",
        "2",
        "--members",
        "4",
        "--rounds",
        "0",
        "--commits",
        "0",
        "--bootstrap",
        broker.bootstrap(),
    ]);
    let again = again.wait();
    assert_eq!(again.code, Some(0), "{again}");
}

/// With more members than one poll handles, some get assignments before the rest of their group has joined.
#[test]
fn a_group_rebalances_for_late_members() {
    let broker = Broker::start(small_files().property("group.initial.rebalance.delay.ms", 0));
    let arguments = ["groups", "--groups", "150", "--members", "10", "--rounds", "1", "--commits", "0", "--json"];
    let outcome = start(&[&arguments[..], &["--bootstrap", broker.bootstrap(), "--patience", "120"]].concat()).wait();
    assert_eq!(outcome.code, Some(0), "{outcome}");
    let counts =
        outcome.stdout.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap()["count"].as_u64());
    assert_eq!(counts.collect::<Vec<_>>(), [Some(150), Some(150)], "{outcome}");
}

#[test]
fn an_unreachable_broker_is_named() {
    let outcome = start(&["groups", "--bootstrap", "127.0.0.1:1", "--groups", "1"]).wait();
    assert_eq!(outcome.code, Some(1), "{outcome}");
    assert!(outcome.stderr.contains("127.0.0.1:1"), "{outcome}");
}

#[test]
fn a_share_group_accepts_each_record_once() {
    let broker = Broker::start(small_files());
    let run = |command: &str| {
        let line = format!("{command} --bootstrap {} --topic queue --records 5000 --json", broker.bootstrap());
        let outcome = start(&line.split(' ').collect::<Vec<_>>()).wait();
        assert_eq!(outcome.code, Some(0), "{outcome}");
        outcome.json()
    };
    run("run --size 100 --warmup 0 --duration 120");
    assert_eq!(run("shares")["records"], 5000);
}

#[test]
fn consumers_commit_what_they_have_read() {
    let broker = Broker::start(small_files());
    let line = "run --topic orders --partitions 2 --rate 200 --warmup 0 --duration 1 --tail 2 --commit true";
    let arguments: Vec<&str> =
        line.split(' ').chain(["--json-values", "true", "--bootstrap", broker.bootstrap()]).collect();
    let outcome = start(&arguments).wait();
    assert_eq!(outcome.code, Some(0), "{outcome}");

    let lag = thalweg_testkit::operate(broker.bootstrap(), "group lag thalweg-bench-orders-tail-0 --json");
    let lag: serde_json::Value = serde_json::from_str(&lag).unwrap();
    let partitions = lag["groups"][0]["partitions"].as_array().unwrap();
    assert_eq!(partitions.iter().map(|partition| partition["committed"].as_u64().unwrap()).sum::<u64>(), 200);
}
