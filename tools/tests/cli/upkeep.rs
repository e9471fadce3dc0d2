//! The commands that replace Kafka's remaining tools, and names that clients choose.

use serde_json::json;
use thalweg_testkit::{Broker, Options};

use crate::support::{Operator, broker, eventually, unique};

#[test]
fn records_and_offsets_are_deleted() {
    let (broker, name) = (broker(), unique("trim"));
    let operator = Operator::new(Some(broker.bootstrap()));
    let run = |line: &str| operator.run(&line.replace("NAME", &name));
    run("topic create NAME -p 2 -c retention.ms=-1").ok();
    for second in 0..4 {
        run(&format!("topic produce NAME v{second} -p 0 --timestamp 170000000{second}000")).ok();
    }
    assert!(run("topic trim NAME --before 1").failed().contains("partition 1 ends at 0; nothing was deleted"));
    assert!(run("topic trim NAME --before end --dry-run").ok().contains("would delete 4 offsets"));
    run("group seek NAME-slow --topic NAME --to-earliest --execute --timeout 30").ok();
    run("topic trim-prefix NAME:0 --offset 1").ok();
    assert_eq!(run("group lag NAME-slow --json").json()["groups"][0]["lag"], 3, "deleted records are no lag");
    assert!(run("group lag NAME-slow --topic NAME-typo").failed().contains("there is no topic"));
    assert_eq!(run("topic consume NAME -e").ok(), "v1\nv2\nv3\n");
    run("topic trim NAME --before @1700000002500").ok();
    assert_eq!(run("consume NAME -e").ok(), "v3\n");

    assert!(
        run("group seek NAME --topic NAME --to-latest --execute --timeout 30").stderr.contains("there is no group")
    );
    assert_eq!(run("group delete-offsets NAME --topic NAME:1 --json").json()["topics"][0]["partitions"], json!([1]));
    assert_eq!(run("group lag NAME --json").json()["groups"][0]["partitions"].as_array().unwrap().len(), 1);
    assert!(run("group delete-offsets NAME --topic NAME:1").failed().contains("no such offsets"));
}

#[test]
fn a_groups_name_cannot_control_the_terminal() {
    let (broker, topic) = (broker(), unique("escape"));
    let operator = Operator::new(Some(broker.bootstrap()));
    let group = format!("=\x1b]0;{topic}\x07\u{202e}\u{9b}");
    operator.run(&format!("topic create {topic} -p 1")).ok();
    for line in [
        format!("group reset-offsets {group} --topic {topic} --to-latest --execute --timeout 30"),
        format!("group reset-offsets {group} other --topic {topic} --to-latest --export"),
        format!("group lag {group}"),
        format!("group lag {group} --json"),
        format!("group describe {group}"),
        format!("group describe {group}x"),
        format!("group delete {group}"),
    ] {
        let outcome = operator.run(&line);
        let all = outcome.text() + &outcome.stderr;
        assert!(all.contains(&format!("0;{topic}")), "{all:?}");
        assert!(!all.contains(['\x1b', '\x07', '\u{202e}', '\u{9b}']) && !outcome.text().starts_with('='), "{all:?}");
    }
}

#[test]
fn drives_features_subscriptions_and_connections() {
    let broker = Broker::start(Options { log_dirs: 2, ..Options::default() });
    let operator = Operator::new(Some(broker.bootstrap()));
    operator.run("topic create t -p 4").ok();
    let to = broker.log_dirs()[1].display().to_string();
    assert!(operator.run("drive move t --node 1 --to /nowhere").failed().contains(&to));
    operator.run(&format!("drive move t --node 1 --to {to}")).ok();
    assert_eq!(operator.run("drive list --topic t").ok().matches(&to).count(), 4);

    assert!(operator.run("cluster features --set share.version=0").failed().contains("--downgrade"));
    let features = operator.run("cluster features --set share.version=0 --downgrade --json").json();
    let share = features["features"].as_array().unwrap().iter().find(|feature| feature["name"] == "share.version");
    assert_eq!(share.unwrap()["level"], 0);

    operator.run("config set client-metrics all metrics=* interval.ms=1000").ok();
    assert_eq!(operator.run("config subscriptions --json").json()["subscriptions"][0]["config"]["interval.ms"], "1000");

    let consumer = crate::support::start(broker.bootstrap(), &["consume", "t", "-X", "client.id=watched"]);
    eventually(|| {
        let list = operator.run("cluster connections watched --json").json();
        let first = &list["connections"][0];
        (first["client_id"] == "watched" && first["principal"] == "User:ANONYMOUS")
            .then_some(())
            .ok_or_else(|| list.to_string())
    });
    consumer.wait(std::time::Duration::ZERO);
}

#[test]
fn a_profile_is_shown_without_its_password() {
    let operator = Operator::new(None);
    operator.save("login", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=a.B required username=\"ada\" password=\"hunter2\";");
    operator.run("profile create p -b 127.0.0.1:1 --command-config login").ok();
    for shown in [operator.run("profile show").ok(), operator.run("profile show p --json").ok()] {
        assert!(shown.contains("ada") && shown.contains("127.0.0.1:1") && !shown.contains("hunter2"), "{shown}");
    }
}
