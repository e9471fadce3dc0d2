//! A pipeline's run after a restore: what `apply --prune` and AlterConfigs leave alone.

use thalweg_testkit::scratch_dir;

use super::*;
use crate::links::spared::{Pipeline, guarded, replace_settings};

#[test]
fn a_restored_cluster_keeps_each_item_until_a_file_has_named_it() {
    const ALL: &str = "{topics: {orders: {}}, users: {alice: {}},
      groups: {jobs: {config: {share.isolation.level: read_committed}}},
      rules: [{principal: alice, allow: [read], topics: [orders]}], quotas: [{user: alice, produce: 1MiB}],
      schemas: {orders-value: {versions: [{schema: '\"long\"', type: avro}]}}}";
    const NONE: &str = "{topics: {}, groups: {}, users: {}, rules: [], quotas: [], schemas: {}}";
    let dir = scratch_dir();
    let (old_node, old) = one_with(guarded(in_dir(dir.path())));
    old.run("user create alice --generate");
    Pipeline::of(&old_node).run(ALL, "");
    await_cut(&old);

    let (mut node, site) = one_with(guarded(in_dir(dir.path())));
    site.run("cluster restore");
    Pipeline::of(&node)
        .run("{topics: {stray: {}}, schemas: {stray: {versions: [{schema: '\"int\"', type: avro}]}}}", "");
    node.kill9();
    node.restart();

    let pipeline = Pipeline::of(&node);
    let brought =
        ["group jobs", "quota user=alice", "rule User:alice", "schema orders-value", "topic orders", "user alice"];
    // A dry run names nothing.
    pipeline.run(ALL, " --dry-run");
    let first = pipeline.run(NONE, " --prune");
    assert_eq!(first.changes, ["schema stray", "topic stray"]);
    assert_eq!(first.spared, brought);

    assert!(pipeline.run(ALL, "").changes.is_empty());
    let last = pipeline.run(NONE, " --prune");
    assert_eq!(last.changes, brought);
    assert!(last.spared.is_empty());
}

#[test]
fn only_a_request_that_names_the_pause_ends_it() {
    let dir = scratch_dir();
    let (node, site) = one_with(in_dir(dir.path()).with_registry());
    site.run("topic create orders -c retention.ms=-1");
    fill(&site, "orders", 0..5);
    site.run("backup create one");
    site.run("topic restore orders --backup one --as rescued");

    let pipeline = Pipeline::of(&node);
    let pruned = pipeline.run("topics: {orders: {}, rescued: {config: {}}}", " --prune");
    assert!(pruned.changes.is_empty());
    assert_eq!(pruned.spared, ["setting rescued"]);
    replace_settings(&site, "rescued", &[("retention.ms", "1")]);
    assert!(pipeline.run("topics: {orders: {}, rescued: {config: {retention.ms: 1}}}", " --prune").changes.is_empty());
    assert!(!site.run("export --only topics").contains("paused"));
    site.says("remote status", "retention is paused for 1 topic");
    assert_eq!(site.read("rescued", 0), values(0..5));

    site.run("remote resume-retention");
    becomes(5, || lookup(&site, "rescued", EARLIEST).0);
}

#[test]
fn a_user_without_rights_on_the_cluster_names_only_the_topics_that_it_manages() {
    let dir = scratch_dir();
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let options = in_dir(dir.path()).with_registry().settings(&[authorizer, "allow.everyone.if.no.acl.found=true"]);
    let (node, site) = one_with(options);
    site.run("topic create orders");
    site.run("backup create one");
    for name in ["managed", "visible"] {
        site.run(&format!("topic restore orders --backup one --as {name}"));
    }
    site.run("acl grant ANONYMOUS --topic visible --operation describe");
    site.run("acl grant bob --cluster --operation describe");

    let pipeline = Pipeline::of(&node);
    pipeline.run("topics: {managed: {}, visible: {}}", "");
    assert_eq!(pipeline.run("topics: {}", "").spared, ["topic visible"]);
}
