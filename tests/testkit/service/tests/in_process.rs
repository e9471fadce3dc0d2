//! The test service, on three nodes.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;

use serde_json::{Value, json};
use thalweg_testkit::certificates::{Authority, write};
use thalweg_testkit::{Broker, Cluster, Options, free_ports};

use crate::{PATIENCE, eventually, sorted, thalweg};

/// A connection to the test service of one node.
struct Service(BufReader<TcpStream>);

impl Service {
    fn send(&mut self, user: &str, command: Value) {
        self.0.get_mut().write_all(format!("{}\n", json!({ "user": user, "command": command })).as_bytes()).unwrap();
    }

    fn receive(&mut self) -> Value {
        let mut line = String::new();
        self.0.read_line(&mut line).unwrap();
        serde_json::from_str(&line).unwrap()
    }

    fn ask(&mut self, user: &str, command: Value) -> Value {
        self.send(user, command);
        self.receive()
    }
}

fn produce(topics: &[&str], from: u32, to: u32, size: usize) -> Value {
    json!({ "produce": { "topics": topics, "numbers": [from, to], "size": size } })
}

fn consume(topics: &[&str]) -> Value {
    json!({ "consume": { "topics": topics } })
}

fn start(options: Options, more: impl Fn(usize) -> Vec<String>) -> (Cluster, [Service; 3]) {
    let program = Some(env!("CARGO_BIN_EXE_thalwegd-with-test-service").into());
    let mut cluster = Cluster::prepare::<3>(Options { program, ..options });
    let addresses = free_ports::<3>().map(|port| format!("127.0.0.1:{port}"));
    for ((id, node), address) in (1..).zip(&mut cluster.nodes).zip(&addresses) {
        *node.options_mut() = node.options_mut().clone().settings(&more(id)).env("TEST_SERVICE_ADDRESS", address);
    }
    cluster.nodes.iter_mut().for_each(Broker::spawn);
    cluster.await_ready();
    let services = addresses.map(|address| {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(3 * PATIENCE)).unwrap();
        Service(BufReader::new(stream))
    });
    (cluster, services)
}

#[test]
fn a_service_produces_fetches_and_is_denied_on_every_node() {
    let (authority, dir) = (Authority::new("authority"), tempfile::tempdir().unwrap());
    let file = |name: &str, text: &str| write(dir.path(), name, text).display().to_string();
    let options = Options::default()
        .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .property("super.users", "User:ANONYMOUS;User:O=Thalweg,CN=node")
        .property("security.inter.broker.protocol", "SSL")
        .property("ssl.truststore.type", "PEM")
        .property("ssl.truststore.location", file("trusted.pem", authority.pem()))
        .property("ssl.keystore.type", "PEM")
        .property("ssl.keystore.location", file("node.pem", &authority.vouch_for("node").pem()))
        .property("thalweg.rpc.secret.file", file("secret", "a secret that all nodes of this test share"));
    let (cluster, mut services) = start(options, |_| Vec::new());
    let operator = |line: &str| thalweg(&cluster.bootstrap(), line);
    for topic in ["orders", "payments", "salaries"] {
        operator(&format!("topic create {topic} -p 6 -r 3"));
    }
    operator("acl grant alice --topic orders --topic payments --operation read,write");
    operator("acl grant alice --topic salaries --operation describe");
    let connections = || cluster.nodes.iter().map(|node| node.metric("thalweg_listener_connections")).sum::<u64>();
    eventually(|| (connections() == 0).then_some(()).ok_or_else(|| "the operator is still connected".to_owned()));

    let (topics, mut written) = (["orders", "payments"], Vec::new());
    for (service, from) in services.iter_mut().zip([0, 1000, 2000]) {
        written.extend(sorted(&service.ask("alice", produce(&topics, from, from + 1000, 2000))));
    }
    written.sort_unstable();
    assert_eq!(written.len(), 6000);
    for service in &mut services {
        assert_eq!(sorted(&service.ask("alice", consume(&topics))), written);
        for (user, command) in [
            ("alice", produce(&["salaries"], 0, 60, 0)),
            ("alice", consume(&["salaries"])),
            ("bob", consume(&["orders"])),
        ] {
            let error = service.ask(user, command)["error"].to_string();
            assert!(error.contains("TOPIC_AUTHORIZATION_FAILED"), "{error}");
        }
    }
    assert_eq!(connections(), 0, "no listener was used");
    assert!(operator("cluster connections User:alice").contains("service:test"));

    // Each node has denied the writes of the services on all nodes, under the address of the service's own client.
    let ports = services.each_ref().map(|service| u64::from(service.0.get_ref().local_addr().unwrap().port()));
    eventually(|| {
        let lines = operator("audit --user alice --topic salaries --json");
        let events: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        for event in &events {
            let client = &event["client"];
            assert_eq!([&client["principal"], &client["listener"]], ["User:alice", "service:test"], "{event}");
            assert_eq!([&event["action"], &event["result"]], ["access.deny", "TOPIC_AUTHORIZATION_FAILED"], "{event}");
            assert!(ports.contains(&client["port"].as_u64().unwrap()), "{event}");
        }
        let nodes: BTreeSet<_> = events.iter().map(|event| event["node"].to_string()).collect();
        (nodes.len() == 3).then_some(()).ok_or(lines)
    });
}

#[test]
fn a_users_quota_applies_to_its_service() {
    let (cluster, mut services) = start(Options::default().property("quota.window.num", 2), |_| Vec::new());
    thalweg(&cluster.bootstrap(), "topic create slow -p 3 -r 1");
    thalweg(&cluster.bootstrap(), "quota set --user alice --produce 100KiB");
    let throttled = || cluster.nodes.iter().map(|node| node.metric("thalweg_throttled_requests_total"));
    let mut written = sorted(&services[0].ask("bob", produce(&["slow"], 0, 900, 1000)));
    assert_eq!(throttled().sum::<u64>(), 0);
    written.extend(sorted(&services[0].ask("alice", produce(&["slow"], 0, 900, 1000))));
    assert!(throttled().all(|count| count > 0), "{:?}", throttled().collect::<Vec<_>>());
    written.sort_unstable();
    assert_eq!(sorted(&services[1].ask("bob", consume(&["slow"]))), written);
}

#[test]
fn a_service_loses_and_repeats_no_record_when_another_node_is_killed() {
    let (mut cluster, [mut service, ..]) = start(Options::default(), |_| Vec::new());
    let topics = ["a", "b", "c"];
    topics.iter().for_each(|topic| drop(thalweg(&cluster.bootstrap(), &format!("topic create {topic} -p 3 -r 3"))));
    service.send("alice", produce(&topics, 0, 8000, 500));
    eventually(|| (cluster.get(2).metric("thalweg_produced_bytes_total") > 0).then_some(()).ok_or_else(String::new));
    cluster.node(2).kill9();
    let written = service.receive();
    assert_eq!(sorted(&written).len(), 24_000);
    assert_eq!(sorted(&service.ask("alice", consume(&topics))), sorted(&written));
    assert_eq!(service.ask("alice", json!("health"))["nodes_down"], json!([2]));
}

#[test]
fn a_service_and_the_command_line_and_the_metrics_agree() {
    let (cluster, [mut service, ..]) =
        start(Options::default().property("group.initial.rebalance.delay.ms", 0), |_| Vec::new());
    let operator = |line: &str| thalweg(&cluster.bootstrap(), line);
    let report = |line: &str| serde_json::from_str::<Value>(&operator(&format!("{line} --json"))).unwrap();
    operator("topic create t -p 1 -r 2");
    service.ask("alice", produce(&["t"], 0, 100, 0));
    operator("group reset-offsets g --topic t --to-offset 10 --execute");
    operator("topic trim t --before 40");

    let lag = service.ask("alice", json!("lag"));
    assert_eq!((&lag["groups"][0]["lag"], &lag), (&json!(60), &report("group lag")));
    eventually(|| {
        let pages: String = cluster.nodes.iter().map(|node| node.admin_get("/metrics").unwrap().1).collect();
        let series: Vec<_> = pages.lines().filter(|line| line.starts_with("thalweg_group_lag_records{")).collect();
        series.iter().any(|line| line.ends_with(" 60")).then_some(()).ok_or_else(|| format!("{series:?}"))
    });
    let planned = report("group reset-offsets g --topic t --to-earliest");
    assert_eq!(
        service.ask("alice", json!({ "reset_to_earliest": { "group": "g", "topic": "t" } })),
        planned["offsets"]
    );
    assert_eq!(report("group lag")["groups"][0]["partitions"][0]["committed"], 40);

    let replicas = |moves: &Value| moves.as_array().unwrap().iter().map(|it| it["to"].clone()).collect::<Vec<_>>();
    let moves = service.ask("alice", json!({ "plan_replication_factor": 3 }));
    assert_eq!((replicas(&moves).len(), replicas(&moves)), (1, replicas(&report("reassign plan -r 3")["moves"])));
    eventually(|| {
        let health = service.ask("alice", json!("health"));
        (health["healthy"] == true).then_some(()).ok_or_else(|| health.to_string())
    });
    assert_eq!(service.ask("alice", json!("health")), report("cluster health"));
}
