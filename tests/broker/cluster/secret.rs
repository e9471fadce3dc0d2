//! Nodes that share a secret, and strangers who reach their port.

use thalweg_testkit::{Cluster, Options};

use crate::cluster::client::{create_topic, producer, read, send};
use crate::cluster::forming::cluster_id;
use crate::node::{Facts, Node, introduction};

const FILE: &str = "thalweg.rpc.secret.file";
const REQUIRED: &str = "thalweg.rpc.secret.required";

/// What node 1 answers somebody who says that it is a node of the cluster.
fn answer_to_stranger(cluster: &Cluster) -> String {
    Node::called(&cluster.rpc[0], &Facts::member(&cluster_id(&cluster.nodes[0]), 9), "question").1
}

/// Restarts the nodes one after the other, with this setting.
fn set(cluster: &mut Cluster, key: &str, value: &str) {
    for node in &mut cluster.nodes {
        let properties = &mut node.options_mut().properties;
        properties.retain(|(other, _)| other != key);
        properties.push((key.to_owned(), value.to_owned()));
        node.stop();
        node.restart();
        node.await_brokers(3);
    }
}

#[test]
fn a_running_cluster_is_given_a_secret_and_then_hears_no_strangers() {
    let mut cluster = Cluster::start::<3>(Options::default());
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, "kept", 1, 3);
    let producer = producer(&bootstrap);
    let mut written = Vec::new();
    let mut write = |value: &str| {
        send(&producer, "kept", 0, value);
        written.push(value.to_owned());
    };
    write("without a secret");
    assert!(answer_to_stranger(&cluster).contains("welcome"), "nothing is asked of anybody");

    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("secret");
    std::fs::write(&file, "0123456789abcdef0123456789abcdef\n").unwrap();
    for node in &mut cluster.nodes {
        node.options_mut().properties.push((REQUIRED.to_owned(), "false".to_owned()));
    }
    set(&mut cluster, FILE, &file.display().to_string());
    write("while some do not know it");
    assert!(answer_to_stranger(&cluster).contains("welcome"), "it is not required yet");
    set(&mut cluster, REQUIRED, "true");
    write("with a secret");
    assert_eq!(read(&bootstrap, "kept", 0), written);

    let refused = answer_to_stranger(&cluster);
    assert!(refused.contains("refused") && refused.contains("node 9 does not know the secret"), "{refused}");
    // Somebody who knows how it is asked for, and not what it is.
    let call = Facts::member(&cluster_id(&cluster.nodes[0]), 9).call("question");
    let text = String::from_utf8(call[12..].to_vec()).unwrap();
    let challenge = r#","challenge":"00000000-0000-0000-0000-000000000001"}"#;
    let mut stranger = Node::connect(&cluster.rpc[0]);
    stranger.send(&introduction(&format!("{}{challenge}", text.strip_suffix('}').unwrap())));
    assert!(stranger.introduction().contains("prove"));
    stranger.send(&introduction(r#"{"proofs":["","AAAA"]}"#));
    let refused = stranger.introduction();
    assert!(refused.contains("refused") && refused.contains("node 9 has a secret that differs"), "{refused}");
}
