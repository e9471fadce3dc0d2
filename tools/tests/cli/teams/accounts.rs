//! A topic's writers and readers, `thalweg usage`, and `consume --filter`.

use serde_json::{Value, json};
use thalweg_testkit::eventually;

use crate::support::{Operator, Site, add_user, assert_says, record, secured};

fn users_of(operator: &Operator, line: &str) -> Vec<Value> {
    let described = operator.run(&format!("topic describe {line} --json")).json();
    described["topics"][0]["accounts"].as_array().into_iter().flatten().map(|account| account["user"].clone()).collect()
}

#[test]
fn accounts_name_writers_and_readers_to_those_who_may_know() {
    let (operator, _broker) = secured();
    for (user, right) in [("=ann", "--produce"), ("bob", "--operation read")] {
        operator.pipe("secret\n", &format!("user create {user}")).ok();
        operator.pipe("secret\n", &format!("profile create {} --from site --user {user}", user.trim_matches('='))).ok();
        operator.run(&format!("acl grant {user} --topic shop.* {right}")).ok();
    }
    add_user(&operator, "eve");
    operator.run("space create shop").ok();
    operator.run("topic create shop.orders").ok();
    operator.run("produce shop.orders hello --profile ann").ok();
    operator.run("consume shop.orders -e --profile bob").ok();

    eventually(|| {
        let users = users_of(&operator, "shop.orders");
        (users == ["=ann", "bob"]).then_some(()).ok_or_else(|| format!("{users:?}"))
    });
    assert_eq!(users_of(&operator, "shop.orders --profile bob"), ["bob"]);
    assert_says(&operator.run("topic describe shop.orders --writer-of 0:0").ok(), &["was written by =ann"]);
    assert_says(operator.run("topic describe shop.orders --writer-of 0:7").failed(), &["no batch at offset 7"]);

    let csv = operator.run("usage --space shop --csv").ok();
    assert_says(&csv, &["first_day,last_day,space,user,written_bytes", ",shop,'=ann,73,0,", ",shop,bob,0,73,"]);
    assert_eq!(operator.run("usage --json --profile eve").json()["usage"], json!([]));
    assert_eq!(operator.run("usage --by space --space shop --json").json()["usage"][0]["written_bytes"], 73);
    assert_says(operator.run("usage --space shpo").failed(), &["no space `shpo`"]);

    assert_eq!(operator.run("usage --unused 1d --json").json()["unused"], json!([]));
    eventually(|| {
        Some(operator.run("usage --unused 1s").ok()).filter(|text| text.contains("payments")).ok_or_else(String::new)
    });
}

#[test]
fn validation_that_only_reports_stores_the_record_and_tells_why_it_would_not() {
    let site = Site::start();
    site.register(
        "order.json",
        r#"{"type":"object","properties":{"total":{"type":"number"}}}"#,
        "orders-value --type json",
    );
    site.run("topic create orders -c confluent.value.schema.validation=true -c thalweg.validation.mode=report").ok();
    site.run("produce orders very-secret").ok();
    site.run("topic alter orders --set thalweg.validation.mode=enforce").ok();

    let described = eventually(|| {
        Some(site.run("topic describe orders").ok())
            .filter(|text| text.contains("only reported"))
            .ok_or_else(String::new)
    });
    assert!(!described.contains("very-secret"), "{described}");
    site.run("produce orders very-secret").failed();
    assert_eq!(site.run("consume orders -e").ok(), "very-secret\n");
}

#[test]
fn a_filter_sees_decoded_records_and_leaves_the_output_as_it_is() {
    let site = Site::start();
    site.register("order.avsc", &record("Order", r#"{"name":"total","type":"int"}"#), "orders-value");
    site.run("topic create orders").ok();
    site.pipe("{\"total\":5}\n{\"total\":500}\n", "produce orders --schema orders-value").ok();
    site.run("produce orders {\"total\":900} -k plain -H origin=web").ok();

    let offsets = |options: &str| site.run(&format!("consume orders -e -f %o, {options}")).ok();
    assert_eq!(offsets("--filter value.total>100"), "1,2,");
    assert_eq!(offsets("--filter value.total>100 -n 1"), "1,");
    assert_eq!(offsets("--filter value.total>100 --no-registry"), "2,");
    assert_eq!(offsets("--filter header.origin=web"), "2,");
    assert_eq!(site.run("consume orders -e --filter value.total=5").stdout, [0, 0, 0, 0, 1, 10, b'\n']);
    assert_says(site.run("consume orders -e --filter offset>ten").refused(), &["a number"]);
    assert_says(
        site.run("consume orders -e --filter value.total>1 --registry http://127.0.0.1:1").failed(),
        &["--no-registry"],
    );
}
