//! `thalweg cluster …` with several nodes, one of which goes down.

use serde_json::{Value, json};
use thalweg_testkit::{Cluster, Options};

use crate::support::{await_health, thalweg};

#[test]
fn a_cluster_shows_its_members_and_what_is_wrong_when_one_is_gone() {
    let mut nodes = Cluster::start::<3>(Options::default().cores(1));
    let bootstrap = nodes.bootstrap();
    let run = |arguments: &[&str]| thalweg(&bootstrap, arguments);
    run(&["topic", "create", "spread", "-p", "3", "--replication-factor", "3"]).ok();
    let report = await_health(&bootstrap, |report| report["healthy"] == json!(true));
    assert_eq!((&report["nodes"], &report["partitions"], &report["nodes_down"]), (&json!(3), &json!(3), &json!([])));
    let members = run(&["cluster", "members", "--json"]).json();
    let of = |field: &str| -> Vec<Value> {
        members["members"].as_array().unwrap().iter().map(|member| member[field].clone()).collect()
    };
    assert_eq!(of("id"), [1, 2, 3]);
    assert_eq!(of("up"), [true, true, true]);
    assert_eq!(of("version"), [env!("CARGO_PKG_VERSION"); 3]);
    assert_eq!(of("replicas"), [3, 3, 3]);
    assert_eq!(of("controller").iter().filter(|role| **role == "leader").count(), 1);
    assert_eq!(of("controller").iter().filter(|role| **role == "voter").count(), 2);
    let join = run(&["cluster", "join-info", "--json"]).json();
    assert_eq!((&join["node_id"], &join["nodes"]), (&json!(4), &json!([1, 2, 3])));
    assert_eq!(join["bootstrap_servers"], json!(nodes.rpc.join(",")));
    assert_eq!(join["cluster_id"], members["cluster_id"]);
    assert!(run(&["cluster", "join-info"]).ok().contains(&format!("bootstrap.servers={}", nodes.rpc.join(","))));

    nodes.node(2).kill9();
    let report = await_health(&bootstrap, |report| {
        report["nodes_down"] == json!([2]) && report["without_leader"] == json!([]) && !report["controller"].is_null()
    });
    assert_eq!(report["healthy"], json!(false));
    assert_eq!(report["under_replicated"], json!(["spread-0", "spread-1", "spread-2"]));
    let text = run(&["cluster", "health"]);
    assert!(text.failed().contains("not healthy") && text.text().contains("down: 2"), "{text}");
    assert!(run(&["cluster", "members"]).ok().contains("down"));
}
