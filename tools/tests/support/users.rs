//! A broker that demands a login, and its users.

use std::fs;

use thalweg_testkit::{Broker, Options};

use super::Operator;

/// The operator's current profile is the administrator's.
pub(crate) fn secured() -> (Operator, Broker) {
    let operator = Operator::new(None);
    operator.run("cluster init site 127.0.0.1").ok();
    let dir = operator.path("site/127.0.0.1");
    let settings = fs::read_to_string(dir.join("server.properties")).unwrap();
    let settings = settings.replace("/etc/thalweg", dir.to_str().unwrap());
    let is_portable = |line: &&str| {
        ["#", "log.dirs", "listeners", "thalweg.rpc", "controller."].iter().all(|it| !line.starts_with(it))
    };
    // With one core, a change that the broker shows is in force on every connection.
    let more = ["thalweg.cores=1", "group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=1"];
    let settings: Vec<_> = settings.lines().filter(is_portable).chain(more).map(str::to_owned).collect();
    let broker = Broker::start(Options::default().protocol("SASL_SSL").settings(&settings));
    operator.run(&format!("profile create site --from site --replace -b {}", broker.bootstrap())).ok();
    operator.run("topic create orders payments").ok();
    (operator, broker)
}

pub(crate) fn add_user(operator: &Operator, name: &str) {
    let password = "a \"quoted\\ p\u{e4}ssword\r\n";
    operator.pipe(password, &format!("user create {name}")).ok();
    operator.pipe(password, &format!("profile create {name} --from site --user {name}")).ok();
}

/// Whether the user may write to the topic. A refusal must say how to get the right.
pub(crate) fn may_write(operator: &Operator, user: &str, topic: &str) -> bool {
    let outcome = operator.run(&format!("produce {topic} x --profile {user}"));
    assert!(outcome.code == Some(0) || outcome.failed().contains("thalweg acl grant"), "{outcome}");
    outcome.code == Some(0)
}
