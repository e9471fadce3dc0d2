//! `thalweg cluster recover` where one of two replicas is lost.

use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use thalweg_testkit::{Cluster, Options};

use crate::support::{thalweg, thalweg_with_input};

#[test]
fn what_is_left_of_a_partition_goes_on_only_when_somebody_says_so() {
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

    let keep = left.to_string();
    assert!(run(&["cluster", "recover", "pair:0", "--keep", &lost.to_string()]).failed().contains("no live replica"));
    assert!(run(&["cluster", "recover", "pair:0", "--keep", &keep]).ok().contains("nothing was changed"));
    assert!(run(&["cluster", "recover"]).ok().contains("pair"), "it has no leader yet");
    let done = run(&["cluster", "recover", "pair:0", "--keep", &keep, "--execute"]);
    assert!(done.ok().contains("went on alone"), "{done}");
    assert_eq!(run(&["consume", "pair", "-e"]).ok(), "a\nb\nc\n");
}
