//! `thalweg cluster recover --metadata` where two of three nodes are lost.

use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use thalweg_testkit::{Cluster, Options};

use crate::support::{eventually, thalweg, thalweg_with_input};

const PATIENCE: Duration = Duration::from_secs(60);

#[test]
fn the_metadata_of_one_node_go_on_when_somebody_says_so_and_lost_nodes_follow() {
    let mut nodes = Cluster::start::<3>(Options::default().cores(1));
    let bootstrap = nodes.bootstrap();
    let run = |arguments: &[&str]| thalweg(&bootstrap, arguments);
    let recover = |arguments: &[&str]| run(&[&["cluster", "recover", "--metadata"], arguments].concat());
    run(&["topic", "create", "orders", "--replication-factor", "3"]).ok();
    thalweg_with_input(&bootstrap, &["produce", "orders"], b"a\nb\n").ok();
    assert!(recover(&[]).ok().contains("leads the metadata, and nothing is lost"));
    assert!(recover(&["--keep", "1", "--execute"]).failed().contains("leads the metadata"));
    assert_eq!(run(&["cluster", "recover", "--keep", "1"]).code, Some(2), "of what?");
    assert_eq!(recover(&["orders:0"]).code, Some(2), "one or the other");

    nodes.node(2).kill9();
    nodes.node(3).kill9();
    let until = Instant::now() + PATIENCE;
    let report: Value = loop {
        let report = recover(&["--json"]).json();
        if report["refused"].is_null() {
            break report;
        }
        assert!(Instant::now() < until, "{report}");
        thread::sleep(Duration::from_millis(100));
    };
    let up: Vec<&Value> = report["nodes"].as_array().unwrap().iter().filter(|node| !node["index"].is_null()).collect();
    assert_eq!((up.len(), &up[0]["node"], &up[0]["votes"]), (1, &json!(1), &json!(true)), "{report}");
    let shown = recover(&[]);
    let text = shown.ok();
    assert!(text.contains("topic orders created") && text.contains("down") && text.contains("--keep NODE"), "{text}");
    let health = run(&["cluster", "health"]);
    assert!(health.code == Some(1) && health.text().contains("nobody leads it"), "{health}");
    assert!(recover(&["--keep", "2"]).failed().contains("node 2 does not respond"));
    assert!(recover(&["--keep", "9"]).failed().contains("no node has the id 9"));
    assert!(recover(&["--keep", "1"]).ok().contains("nothing was changed"));
    assert!(recover(&["--json"]).json()["leader"].is_null(), "it was only shown");

    assert!(recover(&["--keep", "1", "--execute"]).ok().contains("the metadata of node 1 went on alone"));
    run(&["topic", "create", "after", "--replication-factor", "1"]).ok();
    let health = run(&["cluster", "health"]);
    assert!(health.text().contains("without their votes on the metadata: 2,3"), "{health}");
    run(&["cluster", "recover", "orders:0", "--keep", "1", "--execute"]).ok();
    assert_eq!(run(&["consume", "orders", "-e"]).ok(), "a\nb\n");

    // With the data and the votes that they had.
    nodes.node(2).restart();
    nodes.node(3).restart();
    let until = Instant::now() + PATIENCE;
    loop {
        let health = run(&["cluster", "health"]);
        if health.code == Some(0) {
            break;
        }
        assert!(Instant::now() < until, "{health}");
        thread::sleep(Duration::from_millis(200));
    }
    assert_eq!(run(&["consume", "orders", "-e"]).ok(), "a\nb\n");
    let members = run(&["cluster", "members", "--json"]).json().to_string();
    assert_eq!((members.matches("\"voter\"").count(), members.matches("\"leader\"").count()), (2, 1), "{members}");
}

#[test]
fn a_node_that_is_still_adopting_the_metadata_does_not_count_as_lost() {
    let mut nodes = Cluster::start::<4>(Options::default().cores(1).property("thalweg.balance.enable", false));
    let all = nodes.bootstrap();
    let first = nodes.get(1).bootstrap().to_owned();
    let run = |arguments: &[&str]| thalweg(&first, arguments);
    let succeed = |arguments: &[&str]| {
        eventually(|| Some(run(arguments)).filter(|it| it.code == Some(0)).ok_or(format!("{arguments:?}")))
    };
    run(&["topic", "create", "t", "--replication-factor", "4", "--config", "min.insync.replicas=3"]).ok();
    succeed(&["cluster", "health"]);
    nodes.node(1).stop();
    thalweg_with_input(&all, &["produce", "t"], b"a\nb\nc\n").ok();
    [2, 3, 4].into_iter().for_each(|node| nodes.node(node).kill9());
    [1, 4].into_iter().for_each(|survivor| nodes.node(survivor).spawn());
    let fourth = nodes.get(4).bootstrap().to_owned();
    eventually(|| {
        let report = thalweg(&fourth, &["cluster", "recover", "--metadata"]);
        if report.code == Some(0) { Ok(()) } else { Err(report.to_string()) }
    });

    succeed(&["cluster", "recover", "--metadata", "--keep", "1", "--execute", "--accept", "removed-records"]);
    eventually(|| {
        let refused = run(&["cluster", "recover", "t:0", "--keep", "1", "--execute"]).failed().to_owned();
        if refused.contains("`--accept removed-records`") { Ok(()) } else { Err(refused) }
    });
    succeed(&["cluster", "recover", "t:0", "--keep", "4", "--execute"]);
}
