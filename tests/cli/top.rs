//! `thalweg top` on three nodes: each view finds a situation that the test causes.

use std::thread;
use std::time::Duration;

use serde_json::Value;
use thalweg_client::security::{Properties, Security};
use thalweg_client::{Connector, metadata};
use thalweg_testkit::{Broker, Cluster, Options, Signal};

use crate::support::{Operator, PATIENCE, await_health, eventually, thalweg};
use crate::terminal::Terminal;

/// A client id with the syntax of metrics and of terminals.
const ODD_CLIENT: &str = "odd\"} 1\u{1b}[2J";

/// The output of `top` while `load` repeats.
fn top(nodes: &Cluster, arguments: &[&str], load: &impl Fn()) -> String {
    thread::scope(|scope| {
        let top =
            scope.spawn(|| thalweg(&nodes.bootstrap(), &[&["top", "--interval", "0.4"], arguments].concat()).ok());
        while !top.is_finished() {
            load();
            thread::sleep(Duration::from_millis(20));
        }
        top.join().unwrap()
    })
}

/// The first row and the findings, once that row is `wanted`.
fn await_row(
    nodes: &Cluster,
    arguments: &[&str],
    load: &impl Fn(),
    wanted: impl Fn(&Value) -> bool,
) -> (Value, String) {
    eventually(|| {
        let text = top(nodes, &[arguments, &["--json"]].concat(), load);
        let report: Value = serde_json::from_str(&text).unwrap();
        wanted(&report["rows"][0]).then(|| (report["rows"][0].clone(), report["findings"].to_string())).ok_or(text)
    })
}

fn are_positive(row: &Value, fields: &[&str]) -> bool {
    fields.iter().all(|field| row[field].as_f64() > Some(0.0))
}

#[test]
fn views_find_lag_load_and_faults() {
    let settings = [
        "thalweg.metrics.lag.interval.ms=3600000",
        "offsets.topic.num.partitions=1",
        "group.initial.rebalance.delay.ms=0",
    ];
    let mut nodes = Cluster::start_with::<3>(Options::default().cores(1), |_| settings.map(str::to_owned).into());
    await_health(&nodes.bootstrap(), |report| report["healthy"] == true && report["nodes"] == 3);
    let run = |arguments: &[&str]| drop(thalweg(&nodes.bootstrap(), arguments).ok());
    run(&["topic", "create", "idle", "orders", "--replication-factor", "3"]);
    run(&["produce", "orders", "1", "2", "3", "4", "5"]);
    run(&["consume", "orders", "--group", "audit", "-n", "4"]);
    run(&["consume", "orders", "--group", "billing", "-n", "2"]);
    let produce = || run(&["produce", "orders", &"x".repeat(10_000)]);

    check_groups(&nodes, &produce);
    check_requests(&nodes, &produce);
    check_traffic(&nodes, &produce);
    check_clients(&nodes);
    check_terminal(&mut nodes);
}

fn check_groups(nodes: &Cluster, produce: &impl Fn()) {
    let (row, findings) =
        await_row(nodes, &["groups"], &|| (), |row| row["lag_records"] == 3 && row["trend"] == "steady");
    assert!(are_positive(&row, &["lag_seconds"]), "{row}");
    assert!(findings.contains("`billing` lags most: 3 records of `orders`"), "{findings}");
    let table = top(nodes, &["groups", "--sort", "GROUP", "--limit", "1"], &|| ());
    let groups: Vec<_> = table.lines().map_while(|line| line.split_whitespace().next()).collect();
    assert_eq!(groups, ["GROUP", "audit"], "{table}");
    await_row(nodes, &["groups"], produce, |row| row["trend"] == "growing");
}

fn check_requests(nodes: &Cluster, produce: &impl Fn()) {
    let (row, _) = await_row(nodes, &["requests"], produce, |row| row["api"] == "Produce");
    assert!(are_positive(&row, &["p50_seconds", "p99_seconds", "executed_seconds"]), "{row}");
    let signal_followers =
        |signal| (1..=3).filter(|node| row["node"] != *node).for_each(|node| nodes.get(node).signal(signal));
    let leader = nodes.get(row["node"].as_u64().unwrap()).bootstrap();
    let with_slow_followers = || {
        signal_followers(Signal::Stop);
        thread::scope(|scope| {
            scope.spawn(|| thalweg(leader, &["produce", "orders", "x", "-X", "enable.idempotence=false"]));
            thread::sleep(Duration::from_millis(150));
            signal_followers(Signal::Continue);
        });
    };
    let is_slow = |row: &Value| row["dominant_stage"] == "replicated" && row["api"] == "Produce";
    let (_, findings) = await_row(nodes, &["requests", "--sort", "replicated"], &with_slow_followers, is_slow);
    assert!(findings.contains("`replicated`: the node waits for its followers"), "{findings}");
}

fn check_traffic(nodes: &Cluster, produce: &impl Fn()) {
    let fields = ["produced_bytes_per_second", "produced_records_per_second", "size_bytes", "leaders"];
    let (row, _) = await_row(nodes, &["topics"], produce, |row| row["topic"] == "orders" && are_positive(row, &fields));
    let record_bytes = row[fields[0]].as_f64().unwrap() / row[fields[1]].as_f64().unwrap();
    assert!((10_000.0..10_200.0).contains(&record_bytes), "{row}");

    let fields = ["produced_bytes_per_second", "produce_p99_seconds", "busy_ratio", "connections", "memory_bytes"];
    await_row(nodes, &["nodes", "--sort", fields[0]], produce, |row| are_positive(row, &fields));

    let fields = ["full_in_seconds", "used_ratio", "write_p99_seconds", "queue_depth", "written_bytes_per_second"];
    let (row, findings) = await_row(nodes, &["drives"], produce, |row| are_positive(row, &fields));
    let node = row["node"].as_u64().unwrap() as usize;
    assert!(
        findings.contains(&format!("{} on node {node} fills first", nodes.get(node).data_dir().display())),
        "{findings}"
    );
}

fn check_clients(nodes: &Cluster) {
    let plaintext = Security::read(&Properties::parse(String::new(), "").unwrap()).unwrap();
    let connector = Connector { client_id: thalweg_client::text(ODD_CLIENT), ..Connector::new("test", plaintext) };
    let reconnect_and_fail = || {
        let mut connection = connector.open(nodes.get(1).bootstrap(), PATIENCE).unwrap();
        connection.call(&metadata::request(Some(&["missing"]))).unwrap();
    };
    let fields = ["errors_per_second", "connects_per_second", "request_bytes_per_second", "response_bytes_per_second"];
    let (row, findings) = await_row(nodes, &["clients"], &reconnect_and_fail, |row| are_positive(row, &fields));
    assert!(row["client_id"].as_str().unwrap().starts_with("odd\"} 1"), "{row}");
    assert!(findings.contains("at 127.0.0.1 has the most failed requests"), "{findings}");
    let table = eventually(|| {
        let table = top(nodes, &["clients"], &reconnect_and_fail);
        if table.contains("odd") { Ok(table) } else { Err(table) }
    });
    assert!(!table.contains('\u{1b}'), "{table:?}");
}

fn check_terminal(nodes: &mut Cluster) {
    let operator = Operator::new(Some(&nodes.bootstrap()));
    let mut terminal = Terminal::start(&operator, "top --interval 0.2");
    let mut press = |keys, expected| terminal.press(keys, expected);
    press("", "rows 1-3 of 3");
    nodes.node(1).kill9();
    press("", "note: node 1 is down");
    nodes.node(1).restart();
    press("", "note: node 1 restarted");
    for (key, expected) in
        [("2", "DescribeCluster"), ("\t", "orders"), ("4", "billing"), ("6", "/data"), (">", "by NODE")]
    {
        press(key, expected);
    }
    press("q", "\u{1b}[?25h\u{1b}[?1049l");
    terminal.finish();
}

#[test]
fn invalid_arguments_and_a_missing_permission_are_explained() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let broker = Broker::start(Options::default().settings(&[authorizer.to_owned()]));
    for (arguments, message) in [
        (["top", "groups", "--sort", "p99"], "its columns are group, topic, lag"),
        (["top", "nodes", "--interval", "NaN"], "from 0.1 to 3600"),
        (["top", "nodes", "--limit", "0"], "--limit"),
    ] {
        let outcome = thalweg(broker.bootstrap(), &arguments);
        assert!(outcome.refused().contains(message), "{outcome}");
    }
    let denied = thalweg(broker.bootstrap(), &["top"]);
    assert!(denied.failed().contains("DescribeConfigs on the cluster"), "{denied}");
}
