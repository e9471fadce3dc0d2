//! A pipeline's run after a switch: what `apply --prune` and AlterConfigs leave alone.

use serde_json::Value;
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::AlterConfigsRequest;
use thalweg_protocol::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};
use thalweg_testkit::{Broker, Options, operate};

use super::{Site, becomes, numbers, one_with, options};
use crate::wire;

const TOPIC_RESOURCE: i8 = 2;

/// Runs `thalweg apply` against a node with a registry.
pub struct Pipeline<'a>(&'a Broker);

/// Each list has `KIND NAME` of its entries, sorted.
pub struct Report {
    pub changes: Vec<String>,
    pub spared: Vec<String>,
}

impl<'a> Pipeline<'a> {
    pub const fn of(node: &'a Broker) -> Self {
        Self(node)
    }

    #[track_caller]
    pub fn run(&self, text: &str, flags: &str) -> Report {
        let file = self.0.dir().join("cluster.yaml");
        std::fs::write(&file, text).unwrap();
        let line = format!("apply {} --json --registry http://{}{flags}", file.display(), self.0.registry());
        let report: Value = serde_json::from_str(&operate(self.0.bootstrap(), &line)).unwrap();

        let listed = |list: &str| {
            let line = |entry: &Value| ["kind", "name"].map(|key| entry[key].as_str().unwrap()).join(" ");
            let mut lines: Vec<_> = report[list].as_array().unwrap().iter().map(line).collect();
            lines.sort();
            lines
        };
        Report { changes: listed("changes"), spared: listed("spared") }
    }
}

/// With a registry and an authorizer.
pub fn guarded(options: Options) -> Options {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    options.with_registry().settings(&[authorizer, "super.users=User:ANONYMOUS"])
}

/// AlterConfigs, as Terraform sends it.
#[track_caller]
pub fn replace_settings(site: &Site, topic: &'static str, settings: &[(&'static str, &'static str)]) {
    let text = StrBytes::from_static_str;
    let configs = settings
        .iter()
        .map(|(key, value)| AlterableConfig::default().with_name(text(key)).with_value(Some(text(value))));
    let resource = AlterConfigsResource::default()
        .with_resource_type(TOPIC_RESOURCE)
        .with_resource_name(text(topic))
        .with_configs(configs.collect());
    let request = AlterConfigsRequest::default().with_resources(vec![resource]);
    let response = wire::Client::connect(&site.bootstrap).ask(1, &request);
    assert_eq!(response.responses[0].error_code, 0, "{response:?}");
}

#[test]
fn what_a_promotion_brings_stays_until_a_file_has_named_it() {
    const ALL: &str = "{topics: {orders: {}}, rules: [{principal: alice, allow: [read], topics: [orders]}],
      quotas: [{user: alice, produce: 1MiB}], schemas: {orders-value: {versions: [{schema: '\"long\"', type: avro}]}}}";
    const NONE: &str = "{topics: {}, rules: [], quotas: [], schemas: {}}";
    let (source, east) = one_with(guarded(options()));
    let (node, west) = one_with(guarded(options()));
    Pipeline::of(&source).run(ALL, "");
    west.run(&format!("link create east --from {} --topics .* --follow rules,quotas,schemas", east.bootstrap));
    west.says("acl list", "alice");
    west.says("quota list", "alice");
    west.run("link promote east --quiet 0s");

    let pipeline = Pipeline::of(&node);
    let brought = ["quota user=alice", "rule User:alice", "schema orders-value", "topic orders"];
    let first = pipeline.run(NONE, " --prune");
    assert!(first.changes.is_empty());
    assert_eq!(first.spared, brought);

    pipeline.run(ALL, "");
    assert_eq!(pipeline.run(NONE, " --prune").changes, brought);
}

#[test]
fn a_partly_promoted_link_leaves_its_schemas_and_denials() {
    const ALL: &str = "{topics: {orders: {}, rest: {}}, rules: [{principal: bob, deny: [read], topics: [orders]}],
      schemas: {orders-value: {versions: [{schema: '\"long\"', type: avro}]}}}";
    let (source, east) = one_with(guarded(options()));
    let (node, west) = one_with(guarded(options()));
    Pipeline::of(&source).run(ALL, "");
    west.run(&format!("link create east --from {} --topics .* --follow rules,schemas", east.bootstrap));
    west.says("acl list", "bob");
    west.run("link promote east --topics orders --quiet 0s");

    west.refuses("link delete east --with-mirrors", "`thalweg link promote east --topics _schemas`");
    west.run("link promote east --topics _schemas --quiet 0s");
    west.says("link delete east --with-mirrors", "deleted the link and 1 topic");

    let report = Pipeline::of(&node).run("{rules: [], schemas: {}}", " --prune");
    assert!(report.changes.is_empty());
    assert_eq!(report.spared, ["rule User:bob", "schema orders-value"]);
}

#[test]
fn a_link_keeps_the_schemas_of_another_links_mirrors() {
    let (source, east) = one_with(options().with_registry());
    let (_node, west) = one_with(options().with_registry());
    let all = "{topics: {orders: {}}, schemas: {orders-value: {versions: [{schema: '\"long\"', type: avro}]}}}";
    Pipeline::of(&source).run(all, "");
    west.run(&format!("link create east --from {} --topics none --follow schemas", east.bootstrap));
    west.run(&format!("link create other --from {} --topics orders", east.bootstrap));

    west.refuses("link delete east --with-mirrors", "`orders` stays");
    west.run("link delete other --with-mirrors");
    west.run("link delete east --with-mirrors");
}

#[test]
fn a_partly_spared_role_denies_the_same_to_all_members() {
    let role = |member: &str, rules: &str| format!("roles: {{analyst: {{members: [{member}], rules: [{rules}]}}}}");
    let (source, east) = one_with(guarded(options()));
    let (node, west) = one_with(guarded(options()));
    Pipeline::of(&source).run(&role("bob", "{deny: [read], topics: [staff]}"), "");
    east.run("topic create orders");
    west.run(&format!("link create east --from {} --topics .* --follow rules", east.bootstrap));
    becomes(east.run("acl list"), || west.run("acl list"));
    west.run("link promote east --quiet 0s");

    let (pipeline, file) = (Pipeline::of(&node), role("alice", "{deny: [read], topics: [wages]}"));
    let first = pipeline.run(&file, " --prune");
    assert_eq!(first.spared.len(), 3, "{:?}", first.spared);
    assert!(pipeline.run(&file, " --prune").changes.is_empty());
    for member in ["alice", "bob"] {
        let rules = west.run(&format!("acl list {member}"));
        assert!(rules.contains("staff") && rules.contains("wages"), "{rules}");
    }

    let granting = node.dir().join("granting.yaml");
    std::fs::write(&granting, role("alice", "{allow: [read], topics: [orders]}")).unwrap();
    west.refuses(&format!("apply {} --prune", granting.display()), "User:bob would get");
}

#[test]
fn a_mirror_keeps_its_origin() {
    let (source, east) = one_with(options().with_registry());
    let (node, west) = one_with(options().with_registry());
    Pipeline::of(&source).run("topics: {orders: {}}", "");
    east.write("orders", &numbers(0..3));
    west.run(&format!("link create east --from {} --topics .* --prefix east.", east.bootstrap));
    becomes(3, || west.read("east.orders", 0).len());
    let origin = west.status().source_cluster;

    replace_settings(&west, "east.orders", &[]);
    west.refuses("topic alter east.orders --set thalweg.mirror.origin=other", "mirror of link");
    west.run("link failover east --rehearsal");
    west.refuses("config unset topic east.orders thalweg.mirror.origin", "cannot be deleted");
    assert!(Pipeline::of(&node).run("topics: {east.orders: {config: {}}}", " --prune").changes.is_empty());

    west.says("config get topic east.orders thalweg.mirror.origin", &origin);
    let plan = east.run(&format!("link create west --from {} --topics .* --prefix west. --dry-run", west.bootstrap));
    assert!(!plan.contains("west.east.orders"), "{plan}");
}
