//! `thalweg cluster local`, and what its three nodes show.

use serde_json::json;
use thalweg_testkit::{Program, free_ports};

use crate::support::{Operator, eventually};

/// Ends the nodes, also after a failure.
struct Local(Operator);

impl Drop for Local {
    fn drop(&mut self) {
        self.0.run("cluster local stop --kill");
    }
}

#[test]
fn three_nodes_start_fail_and_keep_a_placement_by_hand() {
    assert!(Program::Broker.path().exists());
    let ports = free_ports::<9>();
    let local = Local(Operator::new(None));
    let started = local.0.run(&format!("cluster local start --port {} --json", ports[0])).json();
    let run = |line: &str| local.0.run(&format!("{line} --timeout 30 -b {}", started["bootstrap"].as_str().unwrap()));
    run("topic create t -p 6 --replication-factor 1").ok();
    let controllers = |command: &str| {
        let of = |node: usize| {
            local.0.run(&format!("{command} --json -b {}", started["nodes"][node]["address"].as_str().unwrap()))
        };
        [0, 1, 2]
            .map(|node| serde_json::from_slice::<serde_json::Value>(&of(node).stdout).unwrap()["controller"].clone())
    };
    eventually(|| {
        let (info, health) = (controllers("cluster info"), controllers("cluster health"));
        (info == health && info.iter().all(|it| *it == info[0]))
            .then_some(())
            .ok_or_else(|| format!("{info:?} {health:?}"))
    });

    assert!(run("reassign start --topic t --from 3").stderr.contains("thalweg reassign release"));
    let on_third =
        || run("drive list --topic t --node 3 --json").json()["directories"][0]["replicas"].as_array().unwrap().len();
    let pinned = run("reassign pinned --json").json()["topics"]["t"].as_array().unwrap().clone();
    let moves = run("cluster balance --dry-run --json").json()["moves"].as_array().unwrap().clone();
    assert_eq!((pinned.len(), on_third()), (2, 0));
    assert!(moves.iter().all(|it| !pinned.contains(&it["partition"])), "{moves:?}");
    assert_eq!(run("reassign release").ok().trim(), "released 2 partitions to the balancer");
    assert_eq!(run("reassign pinned --json").json()["topics"], json!({}));
    eventually(|| (run("cluster balance").code == Some(0) && on_third() == 2).then_some(()).ok_or_else(String::new));

    assert_eq!(local.0.run("cluster local stop 2 --kill --json").json()["nodes"][1]["pid"], json!(null));
    eventually(|| (run("cluster health").code == Some(1)).then_some(()).ok_or_else(String::new));
    local.0.run("cluster local start").ok();
    eventually(|| (run("cluster health").code == Some(0)).then_some(()).ok_or_else(String::new));
    assert!(!local.0.run("cluster local stop").ok().contains("running"));
}
