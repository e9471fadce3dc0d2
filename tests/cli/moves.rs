//! `reassign`, `elect`, `config diff` and `--watch` on three nodes.

use serde_json::{Value, json};
use thalweg_testkit::{Cluster, Options};

use crate::support::{Operator, await_health, eventually, utf16};
use crate::terminal::Terminal;

fn cluster() -> (Operator, Cluster) {
    let settings = |node| {
        let all =
            ["thalweg.balance.enable=false", "auto.leader.rebalance.enable=false", "offsets.topic.num.partitions=1"];
        all.into_iter().chain((node == 2).then_some("num.partitions=7")).map(str::to_owned).collect()
    };
    let nodes = Cluster::start_with::<3>(Options::default().cores(1), settings);
    await_health(&nodes.bootstrap(), |report| report["healthy"] == true && report["nodes"] == 3);
    (Operator::new(Some(&nodes.bootstrap())), nodes)
}

/// One field of each partition.
fn partitions(operator: &Operator, topic: &str, field: &str) -> Vec<Value> {
    let described = operator.run(&format!("topic describe {topic} --json")).json();
    described["topics"][0]["partitions"].as_array().unwrap().iter().map(|it| it[field].clone()).collect()
}

#[test]
fn partitions_leave_a_node_and_return_with_their_records() {
    let (operator, _nodes) = cluster();
    let run = |line: &str| operator.run(line);
    run("topic create orders -p 3 --replication-factor 2").ok();
    operator.pipe("a:1\nb:2\nc:3\nd:4\n", "produce orders -K :").ok();
    let before = partitions(&operator, "orders", "replicas");
    assert_eq!(run("reassign plan --from 3 --out plan.json --json").json()["moves"].as_array().unwrap().len(), 2);
    assert_eq!(partitions(&operator, "orders", "replicas"), before);
    operator.save("saved.json", utf16(&std::fs::read_to_string(operator.path("plan.json")).unwrap()));
    let moved = run("reassign start --file saved.json --undo-file undo.json");
    assert!(moved.ok().ends_with("2 moves done\n") && moved.stderr.is_empty(), "{moved}");
    assert!(!json!(partitions(&operator, "orders", "replicas")).to_string().contains('3'));
    assert_eq!(run("reassign start --from 3 --undo-file undo.json").ok(), "nothing to move\n");
    run("reassign start --file undo.json").ok();
    assert_eq!(partitions(&operator, "orders", "replicas"), before);
    run("reassign start --topic orders --replication-factor 3").ok();
    assert_eq!(run("consume orders -e").ok().lines().count(), 4);

    for (line, says) in [
        ("reassign start --from 3", "--replication-factor 2"),
        ("reassign start --from 9", "the cluster has 1,2,3"),
        ("reassign start --topic ordres --to 1", "did you mean `orders`"),
        ("reassign start --topic orders:7 --to 1", "no partition 7"),
        ("reassign throttle 1MB", "no partition is moving"),
        ("elect orders --to 9", "has no replica"),
    ] {
        assert!(run(line).failed().contains(says), "{line}");
    }

    for node in [2, 3] {
        eventually(|| {
            Some(run(&format!("elect orders --to {node}"))).filter(|it| it.code == Some(0)).ok_or("failed".into())
        });
        assert_eq!(partitions(&operator, "orders", "leader"), [node; 3]);
    }
    run("node maintenance 3 on").ok();
    assert!(run("elect orders").failed().contains("not in maintenance"));
    run("node maintenance 3 off").ok();
    eventually(|| Some(run("elect")).filter(|it| it.code == Some(0)).ok_or("failed".into()));
    assert_eq!(partitions(&operator, "orders", "leader"), [3; 3]);
}

#[test]
fn a_throttled_move_shows_its_progress_and_can_be_cancelled_or_sped_up() {
    let (operator, _nodes) = cluster();
    let run = |line: &str| operator.run(line);
    let throttles =
        || [run("config get topic large"), run("config get broker 1")].map(|it| it.ok().contains("throttled"));
    run("topic create large -p 1 --replication-factor 1").ok();
    run("reassign start --topic large --replicas 1").ok();
    // At the lowest rate, about 100 kB/s, this takes five minutes.
    operator.save("input", format!("{}\n", "x".repeat(99_999)).repeat(300));
    run("produce large -f input --timeout 50").ok();
    run("reassign start --topic large --replicas 2 --throttle 1kB --no-wait").ok();
    let status = run("reassign status --json").json();
    assert_eq!((&status["moves"][0]["to"], &status["throttle_bytes_per_second"]), (&json!([2]), &json!(1000)));
    assert!(status["bytes_to_copy"].as_u64() > Some(29_000_000), "{status}");
    assert_eq!(throttles(), [true; 2]);
    assert!(run("reassign cancel --topic large").ok().ends_with("1 move cancelled\n"));
    assert_eq!((partitions(&operator, "large", "replicas"), throttles()), (vec![json!([1])], [false; 2]));

    let mut terminal = Terminal::start(&operator, "reassign start --topic large --replicas 3 --throttle 1kB");
    terminal.press("", "0 of 1 partitions moved");
    run("reassign throttle 1GB").ok();
    terminal.press("", "1 move done");
    terminal.finish();
    assert_eq!((partitions(&operator, "large", "replicas"), throttles()), (vec![json!([3])], [false; 2]));
    assert_eq!(run("consume large -e -f .").ok().len(), 300);
    let listed = &run("topic list large --long --json").json()["topics"][0];
    assert!(listed["size_bytes"].as_u64() > Some(29_000_000) && listed["produced_bytes_per_second"] == 0.0, "{listed}");
}

#[test]
fn differences_of_settings_are_shown_without_secrets() {
    let (operator, _nodes) = cluster();
    let run = |line: &str| operator.run(line);
    let differences = |flags: &str| run(&format!("config diff {flags} --json")).json()["differences"].clone();
    let of_brokers = differences("broker");
    assert!(of_brokers.as_array().unwrap().contains(&json!({"key": "num.partitions", "values": ["1", "7", "1"]})));
    assert!(!of_brokers.to_string().contains("node.id"), "{of_brokers}");
    operator
        .save("file", "num.partitions=7\nthalweg.balance.enable=FALSE\nssl.key.password=hush\nnode.id=5\ntypo=hush\n");
    let expected =
        json!([{"key": "node.id", "values": ["2", "5"]}, {"key": "typo", "values": [null, "(unknown key)"]}]);
    assert_eq!(differences("broker 2 --file file"), expected);
    run("topic create a b -p 1").ok();
    run("config diff topic a b --exit-code").ok();
    run("config set topic b retention.ms=5000").ok();
    eventually(|| Some(run("config diff topic a b --exit-code")).filter(|it| it.code == Some(1)).ok_or("equal".into()));
    assert_eq!(differences("topic a b"), json!([{"key": "retention.ms", "values": ["604800000", "5000"]}]));
    run("config set group g consumer.session.timeout.ms=50000").ok();
    eventually(|| Some(run("config get group g").ok()).filter(|it| it.contains("50000")).ok_or("unset".into()));
}

#[test]
fn watching_continues_while_nodes_fail() {
    let (operator, mut nodes) = cluster();
    let run = |line: &str| operator.run(line);
    run("topic create orders -p 1 --replication-factor 3").ok();
    run("produce orders a b").ok();
    run("group reset-offsets billing --topic orders --to-earliest --execute").ok();
    let mut lag = Terminal::start(&operator, "group lag billing --watch --interval 0.1");
    let mut health = Terminal::start(&operator, "cluster health --watch --interval 0.1");
    lag.press("", "lag 2");
    health.press("", "all up");
    nodes.node(1).kill9();
    health.press("", "NOT HEALTHY");
    run("produce orders c --timeout 50").ok();
    lag.press("", "lag 3");
    for mut terminal in [lag, health] {
        terminal.press("q", "\u{1b}[?1049l");
        terminal.finish();
    }

    await_health(&nodes.bootstrap(), |report| report["nodes_down"] == json!([1]));
    let script = r#"timeout 60 "$THALWEG" cluster health --watch --interval 0.1 --json | head -n 2"#;
    let piped = operator.command("bash").args(["-o", "pipefail", "-c", script]).output().unwrap();
    let lines = String::from_utf8_lossy(&piped.stdout);
    let down = lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()["nodes_down"].clone());
    assert!(piped.status.success() && down.eq([json!([1]), json!([1])]), "{piped:?}");
}
