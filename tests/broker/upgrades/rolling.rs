//! Three nodes of the previous release are upgraded as docs/operations/upgrades.md says, while `thalweg-bench verify`
//! writes and reads.

use serde_json::{Value, json};
use thalweg_testkit::{Cluster, Verifier};

use super::{Release, newest_level_line, previous_release, upgrade};
use crate::cluster::client::create_topic;
use crate::links::becomes;
use crate::metrics::page::eventually;

/// The text of `cluster health`, once it exits with 0 and further records have arrived.
fn await_health(cluster: &Cluster) -> String {
    let produced = || cluster.nodes.iter().map(|node| node.metric("thalweg_produced_batches_total")).sum::<u64>();
    let before = produced();
    eventually(|| {
        let ran = Release::current().run(cluster.get(1).dir(), &cluster.bootstrap(), "thalweg cluster health");
        if ran.code == Some(0) && produced() > before + 50 { Ok(ran.stdout) } else { Err(format!("{ran:?}")) }
    })
}

fn versions(cluster: &Cluster, asked: usize) -> Value {
    let members = Release::current().ok(cluster.get(asked), "thalweg cluster members --json");
    let members: Value = serde_json::from_str(&members).unwrap();
    members["members"].as_array().unwrap().iter().map(|member| member["version"].clone()).collect()
}

#[test]
#[ignore = "long form: .ci/full upgrades"]
fn a_rolling_upgrade_loses_no_record_and_shows_its_progress() {
    let release = previous_release();
    let old = release.version.as_str();
    let new = env!("CARGO_PKG_VERSION");

    let mut cluster = Cluster::start::<3>(release.options().cores(1));
    create_topic(&cluster.bootstrap(), "verified", 6, 3);
    let verifier = Verifier::start(&cluster.bootstrap(), "verified");
    assert!(!await_health(&cluster).contains("versions differ"));

    for node in 1..=3 {
        let is_raised = cluster.nodes.iter().any(|node| node.log().contains(&newest_level_line()));
        assert!(!is_raised, "the level rose before node {node} was upgraded");

        cluster.node(node).stop();
        upgrade(cluster.node(node));
        let health = await_health(&cluster);
        assert_eq!(health.contains("versions differ"), node < 3, "{health}");

        // The last node gets this change while it still runs the release.
        if node == 1 {
            Release::current().ok(cluster.get(1), "thalweg topic alter verified --set thalweg.write.caching=true");
        }

        let expected = json!([1, 2, 3].map(|other| if other <= node { new } else { old }));
        for asked in [1, 3] {
            becomes(expected.clone(), || versions(&cluster, asked));
        }
    }

    cluster.nodes.iter().for_each(|node| node.await_log(&newest_level_line()));
    let topic = Release::current().ok(cluster.get(3), "thalweg topic describe verified");
    assert!(topic.contains("thalweg.write.caching"), "{topic}");
    await_health(&cluster);
    verifier.verdict();
}
