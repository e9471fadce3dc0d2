//! `thalweg audit`, and the audit log of real nodes.

#[path = "audit/access.rs"]
mod access;
#[path = "audit/changes.rs"]
mod changes;

use std::fs::{self, File};
use std::process::{Child, Command};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;
use thalweg_client::security::{Properties, Security};
use thalweg_client::{Connection, Connector, topic_name};
use thalweg_messages::audit::{Event, TOPIC};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::DeleteTopicsRequest;
use thalweg_testkit::{Cluster, Options, Signal};

use crate::support::{Outcome, thalweg};

const PATIENCE: Duration = Duration::from_secs(60);

/// Runs a command line whose arguments have no spaces.
fn run(bootstrap: &str, line: &str) -> Outcome {
    thalweg(bootstrap, &line.split_whitespace().collect::<Vec<_>>())
}

fn parse(lines: &str) -> Vec<Event> {
    lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn events(bootstrap: &str, flags: &str) -> Vec<Event> {
    parse(&run(bootstrap, &format!("audit --json {flags}")).ok())
}

/// Each event's action, resource, result and details, without the details that differ between runs.
fn summaries(events: &[Event]) -> Vec<String> {
    let summary = |event: &Event| {
        let details = event.details.iter().filter(|(name, _)| !["id", "expiry_ms", "reason"].contains(&name.as_str()));
        let head = format!("{} {} {}", event.action, event.resource, event.result);
        details.fold(head, |text, (name, value)| format!("{text} {name}={value}"))
    };
    events.iter().map(summary).collect()
}

#[track_caller]
fn assert_has(events: &[Event], expected: &[&str]) {
    let found = summaries(events);
    let missing: Vec<_> = expected.iter().filter(|line| !found.iter().any(|found| found == **line)).collect();
    assert!(missing.is_empty(), "{missing:#?} are not among {found:#?}");
}

fn connect(address: &str, client_id: &'static str) -> Connection {
    Connector::new(client_id, Security::read(&Properties::default()).unwrap()).open(address, PATIENCE).unwrap()
}

#[track_caller]
fn eventually(mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !holds() {
        assert!(Instant::now() < deadline, "the condition did not hold within {PATIENCE:?}");
        thread::sleep(Duration::from_millis(50));
    }
}

/// The address of a node, once it knows all three.
fn address(nodes: &Cluster, node: usize) -> String {
    let address = nodes.get(node).bootstrap();
    let is_complete = |info: Value| info["brokers"].as_array().unwrap().len() == 3;
    eventually(|| is_complete(run(address, "cluster info --json").json()) && run(address, "audit").code == Some(0));
    address.to_owned()
}

fn deletion(topic: &str) -> DeleteTopicsRequest {
    DeleteTopicsRequest::default().with_topic_names(vec![topic_name(topic)])
}

fn changes_file(nodes: &Cluster, node: usize) -> String {
    fs::read_to_string(nodes.get(node).data_dir().join("thalweg/audit/changes-00000001.jsonl")).unwrap()
}

struct Follower(Child);

impl Drop for Follower {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[test]
fn one_command_tells_who_deleted_a_topic() {
    let mut nodes = Cluster::start::<3>(Options::default().cores(1));
    let [first, second, third] = [1, 2, 3].map(|node| address(&nodes, node));
    run(&second, "topic create orders -p 1 --replication-factor 3").ok();
    run(&first, "topic create other -p 1").ok();
    let followed = nodes.get(1).data_dir().with_file_name("followed");
    let mut follow = Command::new(env!("CARGO_BIN_EXE_thalweg"));
    follow.args(["-b", &first, "audit", "--topic", "ord*", "--follow", "--json"]);
    let follower = Follower(follow.stdout(File::create(&followed).unwrap()).spawn().unwrap());
    eventually(|| fs::read_to_string(&followed).unwrap().contains("topic.create"));
    eventually(|| run(&third, "topic list").ok().contains("orders"));
    let mut culprit = connect(&third, "cleanup\njob");
    assert_eq!(culprit.call_in(&deletion("orders"), 5).unwrap().responses[0].error_code, 0);

    let answer = run(&first, "audit --topic orders --action delete").ok();
    let [_, row] = answer.lines().collect::<Vec<_>>()[..] else { panic!("{answer}") };
    let expected = ["3", "User:ANONYMOUS", "127.0.0.1", r#""cleanup\njob""#, "topic.delete", "topic:orders", "OK"];
    assert_eq!(row.split_whitespace().collect::<Vec<_>>()[1..8], expected);
    let client = events(&first, "--topic orders --since 1h --limit 1").remove(0).client.unwrap();
    assert_eq!((client.port, &*client.listener), (culprit.socket().local_addr().unwrap().port(), "PLAINTEXT"));
    for flags in ["--failed", "--user alice", "--until 1h", "--since 2999-01-01", "--node 1", "--group orders"] {
        assert_eq!(events(&first, &format!("--action delete {flags}")), [], "{flags}");
    }
    assert!(run(&first, "audit --action topic.delet").refused().contains("`topic.delete`"));
    eventually(|| fs::read_to_string(&followed).unwrap().matches('\n').count() >= 2);
    drop(follower);
    assert_eq!(parse(&fs::read_to_string(&followed).unwrap()), events(&first, "--topic orders"));
    assert!(!run(&first, "topic list --all").ok().contains(TOPIC));
    assert!(run(&first, &format!("topic create {TOPIC}")).failed().contains("reserved for the audit log"));

    nodes.node(2).stop();
    assert_eq!(parse(&changes_file(&nodes, 2)).pop().unwrap().action, "node.stop");
    let partial = run(&first, "audit --action delete");
    assert!(
        partial.failed().contains("events may be missing: node 2") && partial.text().contains("orders"),
        "{partial}"
    );

    // Without a majority the deletion waits, so its connection ends first.
    nodes.get(3).signal(Signal::Stop);
    let mut hasty = connect(&first, "hasty");
    hasty.versions().unwrap();
    hasty.send(&deletion("other"), 5).unwrap();
    hasty.socket().shutdown(std::net::Shutdown::Write).unwrap();
    let _ = hasty.receive_frame();
    nodes.get(3).signal(Signal::Continue);
    eventually(|| changes_file(&nodes, 1).contains("hasty") || run(&first, "audit --node 1").text().contains("hasty"));
}

#[test]
fn the_topic_has_the_events_of_all_nodes_and_refuses_clients() {
    let mut nodes =
        Cluster::start_with::<3>(Options::default().cores(1), |_| vec!["thalweg.audit.topic.enable=true".to_owned()]);
    let first = address(&nodes, 1);
    let stored = || parse(&run(&first, &format!("consume {TOPIC} -e")).text());
    let has = |action: &str, node: i32| stored().iter().any(|event| event.action == action && event.node == node);
    eventually(|| (1..=3).all(|node| has("node.start", node)));

    for (line, error) in [
        (format!("produce {TOPIC} forged"), "INVALID_TOPIC"),
        (format!("config set topic {TOPIC} retention.ms=1"), "is the audit log"),
        (format!("topic add-partitions {TOPIC} 3"), "is the audit log"),
    ] {
        let outcome = run(&first, &line);
        assert!(outcome.failed().contains(error), "{line}: {outcome}");
    }
    let mut client = connect(&first, "test");
    let refused = ErrorCode::PolicyViolation.code();
    assert_eq!(client.call_in(&deletion(TOPIC), 5).unwrap().responses[0].error_code, refused);
    assert_eq!(client.call(&changes::replacement(2, TOPIC, &[])).unwrap().responses[0].error_code, refused);
    let truncated = client.call(&changes::truncation(TOPIC)).unwrap();
    assert_eq!(truncated.topics[0].partitions[0].error_code, ErrorCode::InvalidTopicException.code());
    eventually(|| has("topic.delete_records", 1));
    assert!(run(&first, &format!("config get topic {TOPIC} retention.ms")).ok().contains("7776000000"));

    nodes.node(3).stop();
    // A stalled machine can exceed the time that a stopping node waits for the topic.
    eventually(|| has("node.stop", 3) || nodes.get(3).log().contains("audit events were lost"));
}
