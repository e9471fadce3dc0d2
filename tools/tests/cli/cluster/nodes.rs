//! `thalweg node …`: decommission, maintenance and voters.

use thalweg_testkit::{Cluster, Options};

use crate::support::thalweg;

fn partition_directories(nodes: &Cluster, node: usize, topic: &str) -> usize {
    let names = std::fs::read_dir(nodes.get(node).data_dir()).unwrap();
    let names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.starts_with(&format!("{topic}-")) && !name.ends_with("-delete")).count()
}

#[test]
fn a_node_is_decommissioned_and_one_too_many_is_not() {
    let mut nodes = Cluster::start::<4>(Options::default().cores(1));
    let bootstrap = nodes.bootstrap();
    let run = |arguments: &[&str]| thalweg(&bootstrap, arguments);
    run(&["topic", "create", "spread", "-p", "4", "--replication-factor", "3"]).ok();
    run(&["topic", "create", "single", "-p", "4", "--replication-factor", "1"]).ok();
    let planned = run(&["--json", "node", "decommission", "4", "--dry-run"]).json();
    assert_eq!(planned["moved"].as_array().unwrap().len(), 4, "{planned}");
    assert_eq!(planned["left"], 4);

    let done = run(&["--json", "node", "decommission", "4"]).json();
    assert_eq!((&done["moved"], &done["left"]), (&planned["moved"], &0.into()));
    let info = run(&["--json", "cluster", "info"]).json();
    let replicas = |node: usize| info["brokers"][node - 1]["replicas"].as_u64().unwrap();
    assert_eq!((1..=4).map(replicas).collect::<Vec<_>>()[3], 0, "{info}");
    assert_eq!((1..=3).map(replicas).sum::<u64>(), 4 * 3 + 4);
    let until = std::time::Instant::now() + std::time::Duration::from_secs(20);
    while partition_directories(&nodes, 4, "spread") + partition_directories(&nodes, 4, "single") > 0 {
        assert!(std::time::Instant::now() < until, "its directories are still there");
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
    let again = run(&["node", "decommission", "4"]).ok();
    assert_eq!(again, "node 4 has no replicas any more\n");
    let members = run(&["--json", "cluster", "members"]).json();
    assert_eq!(
        (&members["members"][3]["state"], &members["members"][3]["leads"]),
        (&"decommissioning".into(), &0.into())
    );
    assert!(run(&["cluster", "health"]).ok().contains("(all up; decommissioning: 4)"));
    // Without node 4 nobody can be spared.
    let refused = run(&["node", "decommission", "3"]);
    assert!(refused.failed().contains("there are 2 nodes, too few for the 3 replicas of spread-0"), "{refused}");
    let unplaced = run(&["topic", "create", "everywhere", "-p", "1", "--replication-factor", "4"]);
    assert!(unplaced.failed().contains("INVALID_REPLICATION_FACTOR"), "{unplaced}");

    assert_eq!(run(&["node", "decommission", "4", "--cancel"]).ok(), "node 4 stays, with 0 replicas\n");
    run(&["topic", "create", "everywhere", "-p", "1", "--replication-factor", "4"]).ok();
    let refused = run(&["node", "decommission", "2"]);
    assert!(refused.failed().contains("there are 3 nodes, too few for the 4 replicas of everywhere-0"), "{refused}");
    let unknown = run(&["node", "decommission", "9"]);
    assert!(unknown.failed().contains("no node has the id 9"), "{unknown}");

    run(&["topic", "delete", "everywhere"]).ok();
    run(&["node", "decommission", "4"]).ok();
    let refused = run(&["node", "forget", "4"]);
    assert!(refused.failed().contains("Broker ID 4 is running"), "{refused}");
    nodes.node(4).kill9();
    let until = std::time::Instant::now() + std::time::Duration::from_secs(20);
    let forgotten = loop {
        // That it is down shows after a moment.
        let answer = run(&["node", "forget", "4"]);
        if answer.code == Some(0) || std::time::Instant::now() > until {
            break answer;
        }
        std::thread::sleep(std::time::Duration::from_millis(100));
    };
    assert_eq!(forgotten.ok(), "node 4 is no longer in the cluster\n");
    assert!(run(&["cluster", "health"]).ok().contains("nodes             3 (all up)"));
    assert!(run(&["node", "forget", "4"]).failed().contains("Broker ID 4 is not currently registered"));
}

#[test]
fn one_that_died_and_voted_has_another_vote_in_its_place() {
    let mut nodes = Cluster::start::<4>(Options::default().cores(1));
    let bootstrap = nodes.bootstrap();
    let run = |arguments: &[&str]| thalweg(&bootstrap, arguments);
    assert_eq!(run(&["node", "voter", "4"]).ok(), "node 4 is a voter; the voters are 1,2,3,4\n");
    assert_eq!(run(&["node", "voter", "4", "off"]).ok(), "node 4 is no voter; the voters are 1,2,3\n");
    assert_eq!(run(&["node", "voter", "4", "off"]).ok(), "node 4 is no voter; the voters are 1,2,3\n");
    run(&["topic", "create", "spread", "-p", "8", "--replication-factor", "3"]).ok();
    run(&["produce", "spread", "one", "two", "three"]).ok();

    nodes.node(2).kill9();
    let until = std::time::Instant::now() + std::time::Duration::from_secs(20);
    // Each of the others, as any of them may be the one that decides.
    for other in bootstrap.split(',').enumerate().filter(|(at, _)| *at != 1).map(|(_, other)| other) {
        while !thalweg(other, &["cluster", "members"]).ok().contains("down") {
            assert!(std::time::Instant::now() < until, "{other} does not notice that node 2 is down");
        }
    }
    let refused = run(&["node", "voter", "1", "off"]);
    assert!(
        refused.failed().contains("cannot remove node 1 from the voters: INVALID_REQUEST"),
        "one of two would be up: {refused}"
    );
    let gone = run(&["--json", "node", "decommission", "2"]).json();
    assert_eq!((&gone["left"], &gone["successor"]), (&0.into(), &4.into()), "{gone}");
    assert_eq!(run(&["node", "forget", "2"]).ok(), "node 2 is no longer in the cluster\n");
    assert_eq!(run(&["--json", "node", "voter", "4"]).json()["voters"], serde_json::json!([1, 3, 4]));
    let health = run(&["cluster", "health"]).ok();
    assert!(health.contains("nodes             3 (all up)"), "{health}");
    let mut records: Vec<String> = run(&["consume", "spread", "-e"]).ok().lines().map(str::to_owned).collect();
    records.sort_unstable();
    assert_eq!(records, ["one", "three", "two"]);
}

#[test]
fn a_node_rests_and_the_load_is_spread_again_when_somebody_asks() {
    let nodes = Cluster::start::<2>(Options::default().cores(1));
    let run = |arguments: &[&str]| thalweg(&nodes.bootstrap(), arguments);
    run(&["topic", "create", "both", "-p", "4", "--replication-factor", "2"]).ok();
    assert_eq!(run(&["node", "maintenance", "2", "on"]).ok(), "node 2 is in maintenance and leads nothing\n");
    assert_eq!(run(&["--json", "node", "maintenance", "2"]).json()["state"], "maintenance");
    assert!(run(&["cluster", "members"]).ok().contains("up, maintenance"));
    assert!(run(&["cluster", "health"]).ok().contains("(all up; in maintenance: 2)"));
    run(&["topic", "create", "single", "-p", "8", "--replication-factor", "1"]).ok();
    run(&["node", "maintenance", "2", "off"]).ok();

    let replicas = || -> Vec<u64> {
        let status = run(&["--json", "cluster", "balance", "status"]).json();
        status["nodes"].as_array().unwrap().iter().map(|node| node["replicas"].as_u64().unwrap()).collect()
    };
    assert_eq!(replicas(), [12, 4]);
    let planned = run(&["--json", "cluster", "balance", "--dry-run"]).json();
    assert_eq!((planned["moves"].as_array().unwrap().len(), &planned["done"]), (4, &false.into()), "{planned}");
    assert!(run(&["cluster", "balance", "--dry-run"]).ok().contains("nothing was moved"));
    assert_eq!(replicas(), [12, 4]);
    assert!(run(&["cluster", "balance"]).ok().contains("the moves are done"));
    assert_eq!(replicas(), [8, 8]);
    assert!(run(&["cluster", "balance", "--dry-run"]).ok().starts_with("nothing can be moved"));
}

#[test]
fn what_cannot_leave_a_dead_node_is_named_and_holds_up_nothing() {
    let mut nodes = Cluster::start::<4>(Options::default().cores(1));
    let bootstrap = nodes.bootstrap();
    let run = |arguments: &[&str]| thalweg(&bootstrap, arguments);
    // More pairs than may be on their way at once (`thalweg.balance.moves.max`).
    run(&["topic", "create", "pairs", "-p", "24", "--replication-factor", "2"]).ok();
    run(&["topic", "create", "whole", "-p", "4", "--replication-factor", "3"]).ok();
    nodes.node(4).kill9();
    let asked = run(&["node", "decommission", "4"]);
    let said = asked.failed();
    assert!(said.contains("cannot leave node 4") && said.contains("pairs-") && !said.contains("whole-"), "{asked}");
    assert!(said.contains("thalweg cluster recover"), "{asked}");
    let whole = run(&["topic", "describe", "whole", "--json"]).json();
    let left = whole["topics"][0]["partitions"].as_array().unwrap().iter();
    assert_eq!(left.filter(|partition| partition["replicas"].as_array().unwrap().contains(&4.into())).count(), 0);
}
