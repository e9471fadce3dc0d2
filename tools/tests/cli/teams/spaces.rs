//! `thalweg space`, and files that are confined to a space.

use serde_json::json;
use thalweg_client::topic_name;
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::MetadataRequest;
use thalweg_protocol::messages::metadata_request::MetadataRequestTopic;
use thalweg_testkit::requests::wire::Client;
use thalweg_testkit::{Options, eventually};

use crate::support::{Site, add_user, assert_says, record, secured};

const MANUAL: &str = include_str!("../../../../docs/operations/spaces.md");

#[test]
fn every_way_to_create_or_change_a_topic_obeys_its_space() {
    let site = Site::start_with(Options::default().property("auto.create.topics.enable", true));
    site.run("topic create shop.old -p 9").ok();
    let created = site.run(
        "space create shop --owner Checkout --default partitions=2 --default retention.ms=1000000 \
         --bound partitions=1..4 --bound retention.ms=..2000000 --max-partitions 14",
    );
    created.ok();
    assert_says(&created.stderr, &["Space `shop` bounds partitions to 1..4; topic `shop.old` has 9."]);

    site.run("topic create shop.orders").ok();
    assert_says(&site.run("topic describe shop.orders").ok(), &["2 partitions", "retention.ms=1000000"]);
    for (line, sentence) in [
        ("topic create shop.wide -p 5", "Space `shop` bounds partitions to 1..4"),
        (
            "topic create shop.endless -c retention.ms=-1",
            "bounds retention.ms to ..2000000; topic `shop.endless` has no limit",
        ),
        ("topic create shop.large -p 4", "has a budget of 14 partitions, and uses 11"),
        ("topic add-partitions shop.orders --to 5", "bounds partitions to 1..4"),
        ("topic alter shop.orders --set retention.ms=3000000", "bounds retention.ms"),
    ] {
        assert_says(site.run(line).failed(), &[sentence, "POLICY_VIOLATION"]);
    }

    let ask_for = |name: &str, expected: ErrorCode| {
        let topic = MetadataRequestTopic::default().with_name(Some(topic_name(name)));
        let request = MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(true);
        eventually(|| {
            let code = Client::connect(site.broker.bootstrap()).ask(12, &request).topics[0].error_code;
            (code == expected.code()).then_some(()).ok_or_else(|| code.to_string())
        });
    };
    ask_for("shop.implicit", ErrorCode::None);
    assert_says(&site.run("topic describe shop.implicit").ok(), &["2 partitions", "retention.ms=1000000"]);
    ask_for("shop.beyond", ErrorCode::PolicyViolation);
    site.run("topic create other -p 20 -c retention.ms=-1").ok();

    let described = site.run("space describe shop --json").json();
    assert_eq!(described["status"]["partitions"], 13);
    assert_says(site.run("space create shop.eu").failed(), &["overlaps"]);
    assert_says(site.run("space describe shpo").failed(), &["shop"]);
}

#[test]
fn protection_refuses_deletions_until_it_is_lifted() {
    let site = Site::start();
    site.run("topic create shop.orders single").ok();
    site.run("topic alter single --set thalweg.deletion.protection=true").ok();
    site.run("group reset-offsets shop.billing --topic shop.orders --to-earliest --execute").ok();
    site.register("order.avsc", &record("Order", ""), "shop.orders-value");
    site.run("space create shop --protect").ok();

    let deletions = ["topic delete shop.orders", "group delete shop.billing", "schema delete shop.orders-value"];
    let evasions = ["group delete-offsets shop.billing --topic shop.orders", "space alter shop --prefix other."];
    for line in deletions.into_iter().chain(evasions).chain(["space delete shop", "topic delete single"]) {
        assert!(site.run(line).code == Some(1), "{line}");
    }
    assert_says(site.run(deletions[0]).failed(), &["Space `shop` protects topic `shop.orders`"]);
    assert_says(site.run(deletions[1]).failed(), &["Space `shop` protects group `shop.billing`"]);
    for file in ["topics: {}", "topics: {single: {config: {}}}", "{space: shop, topics: {}}"] {
        assert_eq!(site.pipe(file, "apply - --prune").ok(), "nothing to change\n", "{file}");
    }

    site.run("space alter shop --unprotect").ok();
    for line in deletions.into_iter().rev().chain(["space delete shop"]) {
        site.run(line).ok();
    }
    assert_eq!(site.run("space list --json").json()["spaces"], json!([]));
}

#[test]
fn a_full_space_refuses_producers_and_deletes_nothing() {
    let site = Site::start();
    site.run("space create shop --max-bytes 10KiB").ok();
    site.run("topic create shop.orders other").ok();
    site.run(&format!("produce shop.orders {}", "x".repeat(20_000))).ok();

    let await_state = |is_full: bool| {
        eventually(|| {
            let list = site.run("space list --json").json();
            (list["spaces"][0]["is_full"] == is_full).then_some(()).ok_or_else(|| list.to_string())
        });
    };
    await_state(true);
    assert_says(site.run("produce shop.orders y").failed(), &["Space `shop` has reached its budget of 10240 bytes"]);
    site.run("produce other y").ok();
    assert_eq!(site.run("consume shop.orders -e").ok().len(), 20_001);

    site.run("topic trim shop.orders --before end").ok();
    await_state(false);
    site.run("produce shop.orders y").ok();
}

#[test]
fn the_manuals_files_apply_and_come_back_from_an_export() {
    let site = Site::start();
    for example in MANUAL.split("```yaml\n").skip(1) {
        let text = example.split("```").next().unwrap().replace("replicas: 3", "replicas: 1");
        site.pipe(&text, "apply -").ok();
        assert_eq!(site.pipe(&text, "apply - --prune").ok(), "nothing to change\n");
    }

    let exported = site.run("export").ok();
    assert_says(&exported, &["spaces:\n  shop:", "protected: true"]);
    let copy = Site::start();
    copy.pipe(&exported, "apply -").ok();
    assert_eq!(copy.run("export").ok(), exported);
}

#[test]
fn a_tenants_file_changes_and_prunes_only_in_its_space() {
    let (operator, _broker) = secured();
    add_user(&operator, "shop");
    operator.run("space create shop --default retention.ms=5000000").ok();
    operator.run("space create hidden").ok();
    operator.run("acl grant shop --topic shop.* --group shop.* --operation all").ok();
    operator.run("acl grant shop --topic orders --operation all").ok();
    operator.run("topic create shop.old").ok();
    for group in ["shop.old", "theirs"] {
        operator.run(&format!("config set group {group} share.auto.offset.reset=earliest")).ok();
    }

    let file = "{space: shop, topics: {shop.new: {config: {}}}, groups: {}}";
    let pruned = operator.pipe(file, "apply - --prune --json --profile shop").json();
    let names: Vec<_> = pruned["changes"].as_array().unwrap().iter().map(|change| change["name"].clone()).collect();
    assert_eq!(names, ["shop.new", "shop.old", "shop.old"]);
    for profile in ["shop", "site"] {
        assert_eq!(operator.pipe(file, &format!("apply - --prune --profile {profile}")).ok(), "nothing to change\n");
    }
    assert_says(&operator.run("export --only topics,groups").ok(), &["orders:", "payments:", "theirs:"]);

    // Neither a changed default nor the operators' file takes anything from the team.
    operator.run("space alter shop --default retention.ms=1000").ok();
    assert_eq!(operator.pipe(file, "apply - --prune --profile shop").ok(), "nothing to change\n");
    let of_operators = "{spaces: {hidden: {}}, topics: {orders: {}, payments: {}}}";
    assert_eq!(operator.pipe(of_operators, "apply - --prune").ok(), "nothing to change\n");
    operator.run("topic alter shop.new --set segment.ms=7000000").ok();
    operator.run("config set group shop.kept share.auto.offset.reset=earliest").ok();
    let listing =
        "{topics: {orders: {}, payments: {}, shop.new: {config: {}}}, groups: {theirs: {}, shop.kept: {config: {}}}}";
    assert_eq!(operator.pipe(listing, "apply - --prune").ok(), "nothing to change\n");
    assert_says(operator.pipe("spaces: {shop: {prefix: store.}}", "apply -").failed(), &["would leave space `shop`"]);
    operator.run("topic alter shop.new --unset retention.ms --profile shop").ok();
    assert!(!operator.run("topic describe shop.new").ok().contains("retention.ms"));

    let queue = "config set group shop.work errors.deadletterqueue.topic.name=dlq.bank --profile shop";
    assert_says(operator.run(queue).failed(), &["needs the right to write to it"]);

    let exported = operator.run("export --space shop --profile shop").ok();
    assert!(exported.starts_with("space: shop\n") && !exported.contains("orders"), "{exported}");
    assert_eq!(operator.pipe(&exported, "apply - --prune --profile shop").ok(), "nothing to change\n");

    for (text, problem) in [
        ("{space: shop, topics: {orders: {}}}", "topic `orders` lies outside space `shop`"),
        ("{space: shop, quotas: []}", "cannot have the section `quotas`"),
        ("{space: hidden, topics: {}}", "there is no space `hidden` that you may see"),
    ] {
        assert_says(operator.pipe(text, "apply - --prune --profile shop").failed(), &[problem]);
    }
    assert_says(
        operator.run("space alter shop --max-partitions 99 --profile shop").failed(),
        &["CLUSTER_AUTHORIZATION_FAILED"],
    );
}
