//! `thalweg apply` and `thalweg export`.

use serde_json::{Value, json};
use thalweg_schema::{Format, Rigor, Schema};
use thalweg_testkit::{Broker, Cluster, Options, await_mention};

use crate::support::{Operator, Outcome, Site, add_user, assert_says, may_write, record, secured, utf16};

const MANUAL: &str = include_str!("../../../docs/cli/apply.md");
const JSON_SCHEMA: &str = include_str!("../../../docs/cli/apply.schema.json");

/// `ACTION KIND NAME` of each entry in one of the report's lists.
fn listed(outcome: &Outcome, list: &str) -> Vec<String> {
    let report: Value = serde_json::from_str(&outcome.text()).unwrap_or_else(|_| panic!("{outcome}"));
    let line = |entry: &Value| ["action", "kind", "name"].map(|key| entry[key].as_str().unwrap()).join(" ");
    report[list].as_array().unwrap().iter().map(line).collect()
}

/// Applies a text, and checks that a second run finds nothing to change.
#[track_caller]
fn apply(operator: &Operator, text: &str, flags: &str) -> Vec<String> {
    let outcome = operator.pipe(text, &format!("apply - --json{flags}"));
    outcome.ok();
    operator.pipe(text, &format!("apply - --dry-run{flags}")).ok();
    listed(&outcome, "changes")
}

fn with_rules() -> Site {
    let class = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    Site::start_with(Options::default().settings(&[class, "super.users=User:ANONYMOUS"]))
}

#[test]
fn the_manuals_file_applies_once_and_its_export_fits_the_schema() {
    let site = with_rules();
    let example = MANUAL.split("```yaml\n").nth(1).unwrap().split("```").next().unwrap();
    site.save("cluster.yaml", utf16(&example.replace("replicas: 3", "replicas: 1").replace("SHOP_PASSWORD", "HOME")));
    site.save("order.avsc", record("Order", ""));

    let before = site.run("export").ok();
    let preview = site.run("apply cluster.yaml --dry-run --json");
    assert_eq!(preview.code, Some(3), "{preview}");
    assert_eq!(site.run("export").ok(), before);
    assert_eq!(listed(&site.run("apply cluster.yaml --json"), "changes"), listed(&preview, "changes"));
    assert_eq!(site.run("apply cluster.yaml --prune").ok(), "nothing to change\n");

    let exported = site.run("export").ok();
    assert_says(&exported, &["orders:", "shop:", "Group:finance", "analyst:", "produce: 10485760", "orders-value:"]);
    assert!(apply(&site, &exported, " --prune").is_empty());

    let copy = with_rules();
    assert_says(copy.pipe(&exported, "apply -").failed(), &["needs a password", "nothing was changed"]);
    apply(&copy, &exported.replace("mechanisms:", "password: {env: HOME}\n    mechanisms:"), "");
    assert_eq!(copy.run("export").ok(), exported);

    let schema = Schema::parse(Format::Json, JSON_SCHEMA, &[], Rigor::Stored).unwrap();
    let as_json = site.run("export --json").ok();
    let validate = |text: &str| schema.encode(&text.parse().unwrap(), None, &mut Vec::new());
    validate(&as_json).unwrap();
    assert!(validate(&as_json.replace("partitions", "partition")).is_err());
    assert!(apply(&site, &as_json, " --prune").is_empty());
}

#[test]
fn only_prune_deletes_and_only_within_the_files_sections() {
    let site = with_rules();
    site.run("topic create orders old app-changelog _own -c retention.ms=-1").ok();
    site.run("quota set --user ann --produce 1MiB --consume 1MiB").ok();
    site.run("acl grant ann --topic old --consume").ok();
    site.run("role grant reader --topic old --consume").ok();
    site.run("role assign reader bob").ok();
    site.run("user create ann --generate").ok();
    let file = "{topics: {orders: {config: {}}}, rules: [], quotas: [{user: ann, produce: 1MiB}], keep: {topics: ['*-changelog']}}";

    let before = site.run("export").ok();
    assert_eq!(listed(&site.pipe(file, "apply - --json"), "extra").len(), 4);
    assert_eq!(site.pipe(file, "apply - --prune --dry-run").code, Some(3));
    assert_says(site.pipe("{cluster: other, topics: {}}", "apply - --prune").failed(), &["is for cluster other"]);
    assert_eq!(site.run("export").ok(), before);

    let deleted = apply(&site, file, " --prune");
    assert_eq!(deleted, ["delete topic old", "delete setting orders", "delete quota user=ann", "delete rule User:ann"]);
}

#[test]
fn a_mirror_is_left_to_its_link() {
    let source = Broker::start(Options::default().cores(1));
    let site = Site::start();
    site.run(&format!("topic create orders -b {}", source.bootstrap())).ok();
    site.run(&format!("link create east --from {} --topics orders.*", source.bootstrap())).ok();
    await_mention(site.broker.bootstrap(), "topic list", "orders");

    assert!(apply(&site, "topics: {}", " --prune").is_empty());
    assert!(apply(&site, "topics: {orders: {partitions: 9}, orders2: {}}", "").is_empty());
}

#[test]
fn a_refusal_names_its_line_before_anything_changes() {
    let site = Site::start();
    apply(&site, "topics: {orders: {partitions: 2}}\nschemas: {s: {versions: [{schema: '\"int\"'}]}}", "");
    let before = site.run("export").ok();
    for (rest, expected) in [
        ("  orders: {partitions: 1}", "stdin:3: topic `orders` has 2 partitions"),
        ("  orders: {replicas: 2}", "stdin:3: "),
        ("  orders:\n    config:\n      retention.ms: soon", "stdin:5: "),
        ("  other:\n    config:\n      retension.ms: 1", "stdin:5: "),
        ("users: {ann: {password: {env: NOT_SET}}}", "stdin:3: the variable NOT_SET is not set"),
        ("rules: [{principal: ann, allow: [read], topics: [a]}]", "stdin:3: the cluster has no authorizer"),
        ("schemas: {s: {versions: [{schema: '\"string\"'}]}}", "stdin:3: the schema is incompatible"),
        ("rules: [{principal: ann, deny: [read], topics: ['*-pii']}]", "only at its end"),
        ("schemas: {t: {versions: [{schema: '\"int\"'}, {schema: '\"int\"'}]}}", "listed twice"),
        ("schemas: {t: {versions: [{schema: '{'}]}}", "stdin:3: the schema is invalid"),
    ] {
        assert_says(site.pipe(format!("topics:\n  fresh: {{}}\n{rest}"), "apply - --prune").failed(), &[expected]);
    }
    assert_eq!(site.run("export").ok(), before);
}

#[test]
fn schemas_follow_their_references() {
    let site = Site::start();
    let order = json!({"versions": [{
        "schema": record("Order", r#"{"name": "price", "type": "Price"}"#),
        "references": [{"name": "Price", "subject": "price", "version": 1}],
    }]});
    let both = json!({"schemas": {"order": order, "price": {"versions": [{"schema": record("Price", "")}]}}});

    assert_eq!(apply(&site, &both.to_string(), ""), ["create schema price", "create schema order"]);
    assert!(apply(&site, &json!({"schemas": {"order": order}}).to_string(), " --prune").is_empty());
    assert_eq!(apply(&site, "schemas: {}", " --prune"), ["delete schema order", "delete schema price"]);
}

#[test]
fn a_password_changes_only_with_its_file_and_nobody_prunes_their_own_login() {
    let (operator, _broker) = secured();
    add_user(&operator, "ann");
    let file = "users: {ann: {password: {file: word}}}
rules: [{principal: ann, allow: [all], topics: [orders], cluster: true}]";
    operator.save("word", "second\n");

    assert_eq!(apply(&operator, file, ""), ["create rule User:ann", "create rule User:ann", "alter user ann"]);
    operator.run("topic list --profile ann").failed();
    operator.run("profile create ann --replace --from site --user ann --password-file word").ok();
    assert!(apply(&operator, "{users: {}, rules: []}", " --prune --profile ann").is_empty());
    assert!(may_write(&operator, "ann", "orders"));
}

#[test]
fn a_topic_grows_in_partitions_and_replicas() {
    let cluster = Cluster::start::<3>(Options::default().cores(1));
    let operator = Operator::new(Some(&cluster.bootstrap()));
    apply(&operator, "topics: {orders: {partitions: 1, replicas: 1}}", "");
    operator.run("produce orders kept").ok();

    let config = "{cleanup.policy: 'delete, compact', min.cleanable.dirty.ratio: .10, preallocate: False}";
    apply(
        &operator,
        &format!("topics: {{orders: {{partitions: 3, replicas: 3, config: {config}}}}}"),
        " --accept expired-records",
    );
    operator.run("reassign wait").ok();
    assert_says(&operator.run("export").ok(), &["partitions: 3", "replicas: 3"]);
    assert!(!operator.run("reassign pinned").ok().contains("orders"));
    assert_eq!(operator.run("consume orders -e").ok(), "kept\n");
}

#[test]
fn a_reserved_topic_keeps_the_settings_that_the_file_lacks() {
    let site = Site::start();
    site.run("topic create _own -c cleanup.policy=compact").ok();
    assert_eq!(apply(&site, "topics: {_own: {config: {retention.ms: 1}}}", " --prune"), ["alter topic _own"]);
}

#[test]
fn a_member_beyond_the_file_gets_a_roles_denials_but_no_further_right() {
    let site = with_rules();
    apply(&site, "roles: {staff: {members: [bob], rules: [{allow: [read], topics: [public]}]}}", "");
    let widened = "roles: {staff: {members: [ann], rules: [{allow: [read], topics: [public, salaries]}]}}";
    assert_says(site.pipe(widened, "apply -").failed(), &["User:bob would get read on topic salaries"]);

    let narrowed = "roles: {staff: {rules: [{deny: [read], topics: [pii]}]}}\nkeep: {users: ['User:bob']}";
    assert!(apply(&site, narrowed, " --prune").contains(&"create rule User:bob".to_owned()));
}

#[test]
fn keep_with_a_regular_expression_deletes_nothing() {
    let site = Site::start();
    site.run("topic create connect-offsets").ok();
    for (entry, expected) in [("connect-.*", "write `connect-*`"), ("connect.*", "`connect-offsets` would go")] {
        let file = json!({"topics": {}, "keep": {"topics": [entry]}});
        assert_says(site.pipe(file.to_string(), "apply - --prune").failed(), &[expected]);
    }
    assert!(apply(&site, "{topics: {}, keep: {topics: ['connect-*']}}", " --prune").is_empty());
    assert_says(&site.run("topic list").ok(), &["connect-offsets"]);
}

#[test]
fn each_command_refuses_a_pattern_in_the_other_spelling() {
    let operator = Operator::new(Some("127.0.0.1:1"));
    for (line, meant) in [
        ("acl deny bob --topic secret-.* --operation all", "secret-*"),
        ("acl deny bob --group ^app-.+ --operation all", "app-*"),
        ("audit --topic secret-.*", "secret-*"),
        ("link create east --from 127.0.0.1:1 --topics orders-*", "orders-.*"),
        ("link failover east --topics orders*", "orders.*"),
        ("consume --regex orders-*", "orders-.*"),
        ("txn list --pattern shop-*", "shop-.*"),
    ] {
        assert_says(operator.run(line).refused(), &[&format!("write `{meant}`")]);
    }
}

#[test]
fn a_setting_that_expires_stored_records_needs_consent() {
    let site = Site::start();
    site.run("topic create orders empty -c retention.ms=-1").ok();
    site.run("produce orders --timestamp 2020-01-01T00:00:00Z a b c").ok();
    site.run("produce orders fresh").ok();
    let before = site.run("export").ok();

    for (config, records) in [
        ("{retention.ms: 86400000}", json!(3)),
        ("{}", json!(3)),
        ("{retention.ms: -1, retention.bytes: 1}", json!(4)),
        ("{retention.ms: -1, cleanup.policy: compact}", Value::Null),
    ] {
        let file = format!("topics: {{new: {{}}, orders: {{config: {config}}}, empty: {{config: {config}}}}}");
        assert_says(site.pipe(&file, "apply - --prune").failed(), &["topic orders", "--accept expired-records"]);

        let preview = site.pipe(&file, "apply - --prune --dry-run --json");
        let losses = &serde_json::from_str::<Value>(&preview.text()).unwrap()["losses"];
        assert_eq!(preview.code, Some(3), "{preview}");
        assert_eq!((losses.as_array().unwrap().len(), &losses[0]["records"]), (1, &records), "{preview}");
    }
    assert_eq!(site.run("export").ok(), before);

    let century = "topics: {orders: {config: {retention.ms: 3155760000000, retention.bytes: 1000000}}}";
    assert_eq!(apply(&site, century, "").len(), 2);
    let day = "topics: {orders: {config: {retention.ms: 86400000}}}";
    site.pipe(day, "apply - --accept removed-records").failed();
    assert_eq!(apply(&site, day, " --accept expired-records"), ["alter topic orders"]);
}

#[test]
fn a_changed_setting_says_how_many_records_will_go() {
    let site = Site::start();
    site.run("topic create orders").ok();
    site.run("topic create ledger -c retention.ms=-1").ok();
    site.run("produce orders a b").ok();
    site.run("produce ledger a b c").ok();

    for (line, subject, records) in [
        ("config set broker default log.retention.ms=1000 --validate-only", "topic orders", 2),
        ("topic alter ledger --set retention.ms=1000", "topic ledger", 3),
    ] {
        let losses = site.run(&format!("{line} --json")).json()["losses"].clone();
        assert_eq!(losses.as_array().unwrap().len(), 1, "{losses}");
        assert_eq!((&losses[0]["subject"], &losses[0]["records"]), (&json!(subject), &json!(records)));
    }
    assert_says(&site.run("config set topic orders retention.ms=1000").ok(), &["expired-records", "topic orders"]);
}

#[test]
fn the_settings_of_groups_are_exported_applied_and_pruned() {
    let site = Site::start();
    site.run("config set group billing share.auto.offset.reset=earliest share.isolation.level=read_committed").ok();
    site.run("config set group old share.auto.offset.reset=earliest").ok();
    site.run("config set group app-1 share.auto.offset.reset=earliest").ok();
    let exported = site.run("export --only groups").ok();

    let file = "{groups: {billing: {config: {share.auto.offset.reset: earliest}}}, keep: {groups: ['app-*']}}";
    assert!(apply(&site, file, "").is_empty());
    assert_eq!(apply(&site, file, " --prune"), ["delete group old", "delete setting billing"]);

    assert_eq!(apply(&site, &exported, ""), ["alter group billing", "alter group old"]);
    assert_eq!(site.run("export --only groups").ok(), exported);
    assert_says(site.pipe("groups: {g: {config: {nonsense: 1}}}", "apply -").failed(), &["stdin:1: ", "nonsense"]);
}

#[test]
fn names_that_look_like_mistakes_are_refused_unless_literal_and_are_exported() {
    let site = with_rules();
    site.run("role grant staff --topic orders --consume").ok();
    for line in [
        "role assign staff svc-*",
        "quota set --user svc-* --produce 1MiB",
        "config set group app-* share.auto.offset.reset=earliest",
    ] {
        assert_says(site.run(line).refused(), &["no pattern"]);
    }

    site.save("password", "long enough for a test");
    let file = r#"
users: {"User:bob": {pattern: literal, password: {file: password}}}
roles: {staff: {pattern: literal, members: ["User:svc-*", "User: x"], rules: [{allow: [read], topics: [orders]}]}}
groups: {app-*: {pattern: literal, config: {share.auto.offset.reset: earliest}}}
schemas: {a*: {pattern: literal, versions: [{schema: '"int"'}]}}
quotas:
  - {user: "*", produce: 1}
  - {user: "*", produce: 2, pattern: literal}
  - {user: "Group:x", client_id: null, produce: 3, pattern: literal}
  - {user: "User:z", produce: 4, pattern: literal}
"#;
    apply(&site, file, "");
    let exported = site.run("export").ok();
    assert_eq!(exported.matches("pattern: literal").count(), 7, "{exported}");
    assert!(apply(&site, &exported, " --prune").is_empty());
}

#[test]
fn keep_with_a_regular_expression_deletes_no_rule_and_no_quota() {
    let site = with_rules();
    site.run("acl deny svc-a --topic orders --operation read").ok();
    site.run("quota set --user svc-b --produce 1MiB").ok();
    for (section, expected) in [("rules", "`svc-a` would go"), ("quotas", "`svc-b` would go")] {
        let file = format!("{section}: []\nkeep: {{users: ['svc.*']}}");
        assert_says(site.pipe(file, "apply - --prune").failed(), &[expected]);
    }
}
