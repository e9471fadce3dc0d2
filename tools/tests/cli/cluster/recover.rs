//! `thalweg cluster recover` where most replicas of a partition are lost.

use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use thalweg_protocol::records::BatchBuilder;
use thalweg_protocol::{KafkaOffset, LeaderEpoch, TimestampMs};
use thalweg_testkit::{Cluster, Options};

use crate::support::{eventually, thalweg, thalweg_with_input};

#[test]
fn a_partition_is_recovered_only_with_execute() {
    let mut nodes = Cluster::start::<3>(Options::default().cores(1));
    let bootstrap = nodes.bootstrap();
    let run = |arguments: &[&str]| thalweg(&bootstrap, arguments);
    run(&["topic", "create", "pair", "--replication-factor", "2"]).ok();
    thalweg_with_input(&bootstrap, &["produce", "pair"], b"a\nb\nc\n").ok();
    assert!(run(&["cluster", "recover"]).ok().contains("every partition has a leader"));
    let topic = run(&["topic", "describe", "pair", "--json"]).json();
    let replicas = topic["topics"][0]["partitions"][0]["replicas"].as_array().unwrap().clone();
    let [lost, left] = [0, 1].map(|at| i32::try_from(replicas[at].as_i64().unwrap()).unwrap());
    nodes.node(usize::try_from(lost).unwrap()).kill9();
    let until = Instant::now() + Duration::from_secs(30);
    let report: Value = loop {
        let report = run(&["cluster", "recover", "pair:0", "--json"]);
        if report.code == Some(0) {
            break report.json();
        }
        assert!(Instant::now() < until, "{report}");
        thread::sleep(Duration::from_millis(50));
    };
    let mut found = report["partitions"][0]["replicas"].as_array().unwrap().clone();
    found.retain(|replica| !replica["end_offset"].is_null());
    assert_eq!(found.len(), 1, "{report}");
    assert_eq!((&found[0]["node"], &found[0]["end_offset"]), (&json!(left), &json!(3)));

    let is_down = format!("node {lost} is down");
    eventually(|| {
        let listed = run(&["quarantine", "list"]);
        if listed.failed().contains(&is_down) { Ok(()) } else { Err(listed.to_string()) }
    });
    assert!(run(&["config", "get", "broker", &lost.to_string()]).failed().contains(&is_down));
    assert!(run(&["quarantine", "list", "--node", "4711"]).failed().contains("no broker has the id 4711"));

    let keep = left.to_string();
    assert!(run(&["cluster", "recover", "pair:0", "--keep", &lost.to_string()]).failed().contains("no live replica"));
    assert!(run(&["cluster", "recover", "pair:0", "--keep", &keep]).ok().contains("nothing was changed"));
    assert!(run(&["cluster", "recover"]).ok().contains("pair"), "it has no leader yet");
    let done = run(&["cluster", "recover", "pair:0", "--keep", &keep, "--execute"]);
    assert!(done.ok().contains("went on alone") && done.ok().contains("FORK OFFSET"), "{done}");
    let topic = run(&["topic", "describe", "pair", "--json"]).json();
    let fork = &topic["topics"][0]["forks"][0];
    assert_eq!((&fork["offset"], &fork["cause"]), (&json!(3), &json!("recovery")), "{topic}");
    assert_eq!(run(&["consume", "pair", "-e"]).ok(), "a\nb\nc\n");
}

#[test]
fn lost_nodes_that_return_with_longer_logs_copy_the_recovered_partition() {
    // The controller needs three of the five.
    let mut nodes = Cluster::start::<5>(Options::default().cores(1).property("thalweg.balance.enable", false));
    let bootstrap = nodes.bootstrap();
    let run = |arguments: &[&str]| thalweg(&bootstrap, arguments);
    let succeed = |arguments: &[&str]| {
        eventually(|| Some(run(arguments)).filter(|it| it.code == Some(0)).ok_or(format!("{arguments:?}")))
    };
    run(&["topic", "create", "t", "--replication-factor", "3", "--config", "min.insync.replicas=3"]).ok();
    succeed(&["cluster", "health"]);
    run(&["produce", "t", "before"]).ok();
    run(&["config", "set", "topic", "t", "min.insync.replicas=1"]).ok();
    let topic = run(&["topic", "describe", "t", "--json"]).json();
    let [first, second, kept] =
        [0, 1, 2].map(|at| topic["topics"][0]["partitions"][0]["replicas"][at].as_i64().unwrap());
    nodes.node(kept).stop();
    thalweg_with_input(&bootstrap, &["produce", "t"], b"lost\nlost\nlost\n").ok();
    [first, second].into_iter().for_each(|lost| nodes.node(lost).kill9());
    nodes.node(kept).restart();

    succeed(&["cluster", "recover", "t:0", "--keep", &kept.to_string(), "--execute"]);
    run(&["produce", "t", "after"]).ok();
    let health = run(&["cluster", "health"]);
    assert!(health.code == Some(1) && health.text().contains("under-replicated  1 (t-0)"), "{health}");

    [first, second].into_iter().for_each(|lost| nodes.node(lost).restart());
    succeed(&["cluster", "health"]);
    nodes.node(kept).stop();
    run(&["produce", "t", "without the kept node"]).ok();
    assert_eq!(run(&["consume", "t", "-e"]).ok(), "before\nafter\nwithout the kept node\n");
    for lost in [first, second] {
        nodes.get(lost).await_log("are in the quarantine");
        let entry = nodes.get(lost).data_dir().join("quarantine/1/t-0").display().to_string();
        let given_up =
            thalweg(nodes.get(lost).bootstrap(), &["quarantine", "read", &entry, "--node", &lost.to_string()]);
        assert_eq!(given_up.ok().matches("\"lost\"").count(), 3, "{given_up}");
    }
}

#[test]
fn a_shorter_survivor_is_kept_only_with_consent() {
    let mut nodes = Cluster::start::<5>(Options::default().cores(1).property("thalweg.balance.enable", false));
    let bootstrap = nodes.bootstrap();
    let run = |arguments: &[&str]| thalweg(&bootstrap, arguments);
    let succeed = |arguments: &[&str]| {
        eventually(|| Some(run(arguments)).filter(|it| it.code == Some(0)).ok_or(format!("{arguments:?}")))
    };
    // The two survivors are no majority of four replicas, and the controller keeps three of its five.
    run(&["topic", "create", "t", "--replication-factor", "4", "--config", "min.insync.replicas=3"]).ok();
    succeed(&["cluster", "health"]);
    let topic = run(&["topic", "describe", "t", "--json"]).json();
    let [first, second, longer, shorter] =
        [0, 1, 2, 3].map(|at| topic["topics"][0]["partitions"][0]["replicas"][at].as_i64().unwrap());
    nodes.node(shorter).stop();
    thalweg_with_input(&bootstrap, &["produce", "t"], b"a\nb\nc\n").ok();
    [first, second].into_iter().for_each(|lost| nodes.node(lost).kill9());
    [longer, shorter].into_iter().for_each(|survivor| nodes.node(survivor).spawn());

    let losses = |node: i64| {
        let report = run(&["cluster", "recover", "t:0", "--keep", &node.to_string(), "--json"]);
        if report.code == Some(0) { Ok(report.json()["losses"].clone()) } else { Err(report.to_string()) }
    };
    eventually(|| losses(shorter).and_then(|it| if it[0]["records"] == 3 { Ok(()) } else { Err(it.to_string()) }));
    assert_eq!(eventually(|| losses(longer)), json!([]));

    let node = shorter.to_string();
    let keep = ["cluster", "recover", "t:0", "--keep", &node, "--execute", "--accept", "removed-records"];
    assert!(run(&keep[..6]).failed().contains("`--accept removed-records`"));
    assert!(succeed(&keep).ok().contains("went on alone"));
}

#[test]
fn a_partition_without_any_replica_continues_empty() {
    let mut nodes = Cluster::start::<3>(Options::default().cores(1));
    let bootstrap = nodes.bootstrap();
    let run = |arguments: &[&str]| thalweg(&bootstrap, arguments);
    run(&["topic", "create", "sole", "--replication-factor", "1"]).ok();
    run(&["produce", "sole", "lost"]).ok();
    let topic = run(&["topic", "describe", "sole", "--json"]).json();
    let node = topic["topics"][0]["partitions"][0]["replicas"][0].as_i64().unwrap();
    nodes.node(node).kill9();
    std::fs::remove_dir_all(nodes.get(node).data_dir()).unwrap();
    nodes.node(node).restart();
    eventually(|| {
        let report = run(&["cluster", "recover"]);
        report.text().contains("no replica is left").then_some(()).ok_or(report.to_string())
    });
    let keep = ["cluster", "recover", "sole:0", "--keep", &node.to_string(), "--execute"];
    assert!(run(&keep[..5]).ok().contains("starts an empty partition"));
    run(&keep).ok();
    run(&["produce", "sole", "after"]).ok();
    assert_eq!(run(&["consume", "sole", "-e"]).ok(), "after\n");
}

#[test]
fn an_offered_entry_that_starts_after_offset_0_replaces_an_empty_replica() {
    let mut nodes = Cluster::start::<3>(Options::default().cores(1).property("thalweg.balance.enable", false));
    let bootstrap = nodes.bootstrap();
    let run = |arguments: &[&str]| thalweg(&bootstrap, arguments);
    run(&["topic", "create", "pair", "--replication-factor", "2"]).ok();
    // A leader that serves has given both replicas its epoch.
    run(&["consume", "pair", "-e"]).ok();
    let topic = run(&["topic", "describe", "pair", "--json"]).json();
    let [lost, left] = [0, 1].map(|at| topic["topics"][0]["partitions"][0]["replicas"][at].as_i64().unwrap());
    nodes.node(lost).kill9();
    eventually(|| {
        let report = run(&["cluster", "recover", "pair:0"]);
        if report.code == Some(0) { Ok(()) } else { Err(report.to_string()) }
    });

    let quarantine = nodes.get(left).data_dir().join("quarantine");
    let plant = |slot: &str, epoch| {
        let mut builder = BatchBuilder::new().with_base_offset(KafkaOffset(8)).with_leader_epoch(LeaderEpoch(epoch));
        builder.push(TimestampMs(1 << 42), None, Some(b"saved".as_slice()), &[]).unwrap();
        let dir = quarantine.join(slot).join("pair-0");
        std::fs::create_dir_all(&dir).unwrap();
        std::fs::write(dir.join("00000000000000000008.log"), builder.build().unwrap()).unwrap();
        dir.display().to_string()
    };
    let older = plant("1", -1);
    let later = plant("2", 50);
    let node = left.to_string();
    assert!(run(&["quarantine", "offer", &older, "--node", &node]).failed().contains("a later epoch or end"));
    let offered = run(&["quarantine", "offer", &later, "--node", &node, "--json"]).json();
    assert_eq!(offered["offered"], json!(quarantine.join("offered/pair-0")));

    assert!(run(&["cluster", "recover"]).ok().contains("segments only"));
    run(&["cluster", "recover", "pair:0", "--keep", &node, "--execute"]).ok();
    assert_eq!(run(&["consume", "pair", "-e"]).ok(), "saved\n");

    let with_slash = format!("{older}/");
    let empty =
        ["quarantine", "empty", "--node", &node, "--path", &with_slash, "--execute", "--accept", "removed-records"];
    assert!(run(&empty).ok().contains("these entries are deleted"));
    assert!(run(&empty).failed().contains("no entry matches this path"));
}
