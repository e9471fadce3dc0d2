//! The schema registry, asked with curl and Python. Its serializers are in `clients`.

mod manual;
mod security;

use std::process::Command;

use serde_json::{Value, json};
use thalweg_testkit::requests::registry::{PATIENCE, options, record};
use thalweg_testkit::{Broker, Cluster, Need, Program, Running, have, operate, repository, soon};

/// The script's answers come from Confluent's registry.
#[test]
fn every_node_answers_as_confluents_registry() {
    let script = repository().join("tests/broker/registry/registry_accept.py");
    if !have("registry", &[Need::tool(&["python3", "--version"], "python3")]) {
        return;
    }
    let (alone, three) = (Broker::start(options()), Cluster::start::<3>(options()));
    three.get(1).await_brokers(3);
    for broker in [&alone, three.get(1), three.get(2), three.get(3)] {
        let url = format!("http://{}", broker.registry());
        let ended =
            Running::start(Command::new("python3").arg(&script).args([&url, broker.bootstrap()])).wait(5 * PATIENCE);
        let output = String::from_utf8_lossy(&ended.stdout);
        assert!(ended.status.is_some_and(|status| status.success()), "{output}{}", ended.stderr);
    }
}
