//! `thalweg produce --schema` and `thalweg consume --decode`

use serde_json::{Value, json};
use thalweg_testkit::free_ports;

use crate::support::{Site, assert_says, record, utf16};

const FIELDS: &str = r#"{"name": "id", "type": "long"},
    {"name": "price", "type": {"type": "bytes", "logicalType": "decimal", "precision": 24, "scale": 2}},
    {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
    {"name": "note", "type": ["null", "string"], "default": null}"#;
const PROTO: &str = r#"syntax = "proto3"; package shop;
    import "google/protobuf/timestamp.proto"; import "confluent/type/decimal.proto";
    message Key { int64 id = 1; }
    message Order { int64 id = 1; confluent.type.Decimal price = 2; google.protobuf.Timestamp at = 3;
        string note = 4; Key other = 5; }"#;
const JSON_SCHEMA: &str = r#"{"type": "object", "properties":
    {"id": {"type": "integer"}, "price": {"type": "number"}, "at": {"type": "string"}, "note": {"type": "string"}}}"#;
/// Neither number fits a double.
const ORDER: &str =
    r#"{"id":9007199254740993,"price":12345678901234567890.10,"at":"2026-01-31T13:45:00.123Z","note":"007"}"#;
const TABLE: &str = "id;price;at;note\n9007199254740993;12345678901234567890.10;2026-01-31T13:45:00.123Z;007\n";

fn site_with(topics: &str) -> Site {
    let site = Site::start();
    site.run(&format!("topic create {topics}")).ok();
    site
}

#[test]
fn json_and_csv_come_back_exactly_in_every_format() {
    let site = site_with("avsc proto json");
    site.save("orders.csv", utf16(TABLE));
    site.save("orders.json", format!("[\n  {}\n]\n", ORDER.replace(',', ",\n")));
    for (topic, text) in [("avsc", &*record("Order", FIELDS)), ("proto", PROTO), ("json", JSON_SCHEMA)] {
        let id = site.register(&format!("a.{topic}"), text, &format!("{topic}-value"))["id"].clone();
        let message = if topic == "proto" { " --message shop.Order" } else { "" };
        let produce = format!("produce {topic} --schema {topic}-value{message}");
        site.pipe(format!("{ORDER}\r\n\r\n"), &produce).ok();
        for more in ["-f orders.csv", "-f orders.json --guid-header", ORDER] {
            site.run(&format!("{produce} {more}")).ok();
        }
        site.pipe(TABLE, &format!("produce {topic} --csv --schema-id {id}{message}")).ok();
        assert_eq!(site.run(&format!("consume {topic} -e --decode")).ok(), format!("{ORDER}\n").repeat(5), "{topic}");
        assert_says(&site.run(&format!("consume {topic} -n 1 -d --json")).ok(), &[&format!("\"value\":{ORDER},")]);

        site.save("bad.json", format!("{ORDER}\n\n{}\n", ORDER.replace("9007199254740993", "\"many\"")));
        site.save("bad.csv", format!("{TABLE}many;1;2026-01-31T13:45:00Z;\n"));
        for (file, place) in [("bad.json", "bad.json: line 3: "), ("bad.csv", "bad.csv: row 3: ")] {
            let refused = site.run(&format!("{produce} -f {file}"));
            assert_says(refused.failed(), &[place, &format!("`{topic}-value:1`: /id: "), "nothing was written"]);
        }
    }
    let nested = site.run(r#"produce proto --schema proto-value --message Order {"id":1,"other":{"id":"x"}}"#);
    assert_says(nested.failed(), &["value 1: ", "/other/id: "]);
    assert_says(site.run("produce proto --schema proto-value --message Ordre {}").failed(), &["no message Ordre"]);
}

#[test]
fn the_bytes_are_confluents() {
    let site = site_with("t");
    site.register("a.avsc", "\"string\"", "name");
    let guid = site.register("a.proto", PROTO, "t-value")["guid"].as_str().unwrap().replace('-', "");
    site.run(r#"produce t --key-schema name -k 12 --schema t-value {"id":1}"#).ok();
    site.run(r#"produce t --schema t-value --message Order --guid-header {"id":1}"#).ok();
    site.save("empty.json", "{\"id\":1}\n{}\n");
    site.run("produce t --schema t-value --guid-header -f empty.json").ok();
    let header = format!("__value_schema_id=01{guid}");
    assert_eq!(
        site.run(r"consume t -e --bytes hex -f %k,%s,%h\n").ok(),
        format!("0000000001043132,0000000002000801,\nNULL,0801,{header}0202\nNULL,0801,{header}00\nNULL,,{header}00\n")
    );
    assert_eq!(site.run(r"consume t -n 1 -d -f %k,%s,%S\n").ok(), "\"12\",{\"id\":1},8\n");
    assert_eq!(site.run("consume t -n 1 --decode=value -k --bytes hex").ok(), "0000000001043132\t{\"id\":1}\n");
}

#[test]
fn keys_and_tombstones_survive_a_copy() {
    let site = site_with("a b");
    site.register("a.avsc", &record("Order", FIELDS), "a-value");
    site.register("a.avsc", &record("Key", r#"{"name": "id", "type": "long"}"#), "a-key");
    let schemas = "--schema a-value --key-schema a-key";
    site.pipe(TABLE, &format!("produce a {schemas} --csv --key-field id --guid-header -H h=1")).ok();
    site.pipe(ORDER, &format!("produce a {schemas} --key-field id")).ok();
    site.pipe("{\"id\":1}|\n", &format!("produce a {schemas} -K | --empty-is-null")).ok();
    let read = |topic: &str| site.run(&format!("consume {topic} -e -d -k")).ok();
    assert_eq!(read("a"), format!("{{\"id\":9007199254740993}}\t{ORDER}\n").repeat(2) + "{\"id\":1}\tNULL\n");
    let lines = site.run("consume a -e -d --json");
    assert_eq!(lines.json_lines()[0]["headers"], json!([{"key": "h", "value": "1"}]));
    site.pipe(lines.ok(), &format!("produce b --json-lines {schemas}")).ok();
    assert_eq!(read("b"), read("a"));
}

#[test]
fn ids_and_references_are_resolved_in_their_context() {
    let site = site_with("t");
    site.register("a.avsc", &record("Boat", ""), "boat");
    site.register("a.avsc", &record("Boat", r#"{"name": "oars", "type": "int"}"#), ":.test:boat");
    site.register("a.avsc", &record("Order", r#"{"name": "boat", "type": "Boat"}"#), ":.test:order -r Boat=boat");
    let order = r#"{"boat":{"oars":2}}"#;
    site.run(&format!("produce t --schema :.test:order --guid-header {order}")).ok();
    site.run(&format!("produce t --schema :.test:order {order}")).ok();
    site.run("schema delete :.test:order :.test:boat").ok();
    assert_eq!(site.run("consume t -e -d --context test").ok(), format!("{order}\n").repeat(2));
    assert_eq!(site.run("consume t -n 1 -d").ok(), format!("{order}\n"));
}

#[test]
fn a_record_that_does_not_decode_is_told_and_kept() {
    let site = site_with("t");
    site.register("a.avsc", "\"string\"", "t-value");
    site.run("produce t --bytes hex 6869 000000006302ff 00000000017f 00000000010261").ok();
    let read = site.run("consume t -e -d --bytes hex");
    assert_says(
        read.failed(),
        &["t/0@0 is not decoded: it names no schema", "with id 99", "t/0@2", "3 records did not"],
    );
    assert_eq!(read.text(), "6869\n000000006302ff\n00000000017f\n\"a\"\n");
    let lines = site.run("consume t -e -d --json").text();
    let unknown: Value = serde_json::from_str(lines.lines().nth(1).unwrap()).unwrap();
    assert_eq!(unknown["value_base64"], "AAAAAGMC/w==");
    assert_eq!(unknown["value_schema"], json!({"id": 99, "guid": null}));
    assert_says(unknown["value_error"].as_str().unwrap(), &["no schema with id 99"]);

    // A group stops before the first record whose schema it cannot fetch.
    let stopped = site.run(&format!("consume t -e -d -g g --registry 127.0.0.1:{}", free_ports::<1>()[0]));
    assert_says(stopped.failed(), &["cannot reach a schema registry"]);
    assert_eq!(stopped.text(), "hi\n");
    assert_eq!(site.run(r"consume t -e -g g -f %o\n").ok(), "1\n2\n3\n");
}

#[test]
fn a_decoded_copy_has_the_same_bytes() {
    let site = site_with("from to");
    let [paid, cancelled] = ["Paid", "Cancelled"].map(|name| record(name, r#"{"name": "order", "type": "long"}"#));
    site.register("long.avsc", r#""long""#, "other-key");
    site.register("key.proto", PROTO, "from-key");
    site.register("value.avsc", &format!(r#"["null", {paid}, {cancelled}]"#), "from-value");
    let typed = r#"{"key": {"id": 1}, "value": {"Cancelled": {"order": 17}}} {"key": {"id": 2}, "value": null}"#;
    site.pipe(typed, "produce from --json-lines --schema from-value --key-schema from-key --key-message Order").ok();
    // The first integer is also a payload of schema 1. Both values are the union's null, and no tombstones.
    site.pipe("0000000001818101:000000000300\n0000000000000007:000000000300\n", "produce from -K : --bytes hex").ok();

    let lines = site.run("consume from -e --decode --json").ok();
    assert_says(
        &lines,
        &[r#""branches":{"":"Cancelled"}"#, r#""message":"shop.Order""#, r#""key_base64":"AAAAAAGBgQE=""#],
    );
    for options in ["", " --key-schema from-key --key-message Order"] {
        let refused = site.pipe(lines.clone(), &format!("produce to --json-lines{options}"));
        assert_says(refused.failed(), &["line 1", "as JSON text", "--as-json"]);
    }
    site.pipe(lines, "produce to --json-lines --schema from-value").ok();
    let [from, to] = ["from", "to"].map(|topic| site.run(&format!("consume {topic} -e --key --bytes hex")).ok());
    assert_eq!(to, from);
}
