//! The texts that are stored, on which GUIDs depend, and the schemas that are refused.

use thalweg_schema::Format::{Avro, Json, Protobuf};
use thalweg_schema::{Import, Rigor, Schema};

use crate::{parse, proto, record};

#[test]
fn avro_is_printed_in_javas_order_and_spelling() {
    let sent = r#"{"fields": [{"unit": "cm", "default": 1e10, "type": {"type": "double"}, "name": "level"},
        {"name": "next", "type": ["null", "river.Gauge"]}], /* a comment */ "name": "river.Gauge", "type": "record"}"#;
    let stored = concat!(
        r#"{"type":"record","name":"Gauge","namespace":"river","fields":["#,
        r#"{"name":"level","type":"double","default":1.0E10,"unit":"cm"},{"name":"next","type":["null","Gauge"]}]}"#
    );
    assert_eq!(parse(Avro, sent).unwrap().text(), stored);
}

#[test]
fn a_referenced_avro_type_is_named_and_resolved_on_request() {
    let trend = r#"{"type":"enum","name":"Trend","symbols":["UP"]}"#;
    let text = record(r#"{"name":"trend","type":"Trend"}"#);
    let schema = Schema::parse(Avro, &text, &[Import { name: "Trend", text: trend }], Rigor::New).unwrap();
    assert_eq!(schema.text(), text);
    assert_eq!(schema.formatted("resolved").unwrap(), text.replace(r#""Trend""#, trend));
}

#[test]
fn a_stored_avro_schema_may_have_an_invalid_default() {
    let text = record(r#"{"name":"site","type":"string","default":null}"#);
    assert!(parse(Avro, &text).is_err());
    assert_eq!(Schema::parse(Avro, &text, &[], Rigor::Stored).unwrap().text(), text);
}

#[test]
fn a_protobuf_descriptor_and_its_text_have_one_normal_form() {
    let text = proto(
        r#"import "confluent/meta.proto"; option java_package = "org.river";
        message Gauge { reserved 7 to 9, "old"; map<string, Site> marks = 2;
        optional int32 level = 1 [deprecated = true];
        oneof place { string name = 3 [(confluent.field_meta) = { tags: ["PII", "x"] }]; } message Site {} }"#,
    );
    let written = parse(Protobuf, &text).unwrap();
    let sent = parse(Protobuf, &written.formatted("serialized").unwrap()).unwrap();
    let normal = written.normalized().unwrap();
    assert_eq!(sent.normalized().unwrap(), normal);
    assert!(normal.contains("[deprecated = true];\n  map<string, .river.Gauge.Site> marks = 2;\n"), "{normal}");
}

#[test]
fn an_entry_with_a_key_that_no_map_has_stays_a_message() {
    let text = proto("message A { E e = 1; message E { option map_entry = true; float key = 1; A value = 2; } }");
    assert!(parse(Protobuf, &parse(Protobuf, &text).unwrap().normalized().unwrap()).is_ok());
}

#[test]
fn json_keeps_its_order_until_it_is_normalized() {
    let schema = parse(Json, r#"{ "type": "number", "maximum": 1.50, "enum": [2, 1e3] }"#).unwrap();
    assert_eq!(schema.text(), r#"{"type":"number","maximum":1.50,"enum":[2,1E+3]}"#);
    assert_eq!(schema.normalized().unwrap(), r#"{"enum":[2,1E+3],"maximum":1.50,"type":"number"}"#);
}

#[test]
fn a_refusal_names_the_mistake() {
    let inner = r#"{"type":"record","name":"river.Site","fields":[{"name":"a","type":"Gauge"}]}"#;
    let cases = [
        (Avro, record(r#"{"name":"a-b","type":"int"}"#), "\"a-b\" is no Avro name"),
        (Avro, record(r#"{"name":"a","type":"Trend"}"#), "Trend is not defined"),
        (Avro, record(&format!(r#"{{"name":"a","type":{inner}}}"#)), "river.Gauge is not defined"),
        (Avro, r#"["int","int"]"#.to_owned(), "holds int twice"),
        (Avro, "{\n  \"type\" \"int\"}".to_owned(), "line 2, column 10"),
        (Protobuf, proto("message A { B b = 1; }"), "B is not defined"),
        (Protobuf, proto("message A { message C { oneof o { B b = 1; } } }"), "B is not defined"),
        (Protobuf, proto("message A {} service S { rpc R (A) returns (B); }"), "B is not defined"),
        (Protobuf, proto("extend B { int32 a = 1; }"), "B is not defined"),
        (Protobuf, proto("message A { int32 a = 1 }"), "line 3, column 25: Protobuf needs ';'"),
        (Protobuf, "edition = \"2023\";".to_owned(), "editions are not supported"),
        (Json, r#"{"type":"text"}"#.to_owned(), "text is no type"),
        (Json, r#"{"pattern":"(a"}"#.to_owned(), "no regular expression"),
        (Json, r#"{"$ref":"site.json"}"#.to_owned(), "is never fetched"),
        (Json, r##"{"$ref":"#/definitions/site"}"##.to_owned(), "points at nothing"),
    ];
    for (format, text, expected) in cases {
        let message = parse(format, &text).err().unwrap().to_string();
        assert!(message.contains(expected), "{text}: {message}");
    }
}
