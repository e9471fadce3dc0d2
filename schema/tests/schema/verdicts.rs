//! The reasons why one schema cannot read what another wrote.

use thalweg_schema::Format::{Avro, Json, Protobuf};
use thalweg_schema::{Format, Import, Policy, Rigor, Roles, Schema};

use crate::{parse, proto, record};

fn kinds(reader: &Schema, writer: &Schema, policy: Policy) -> String {
    let reasons = reader.cannot_read(writer, policy, Roles::BACKWARD).unwrap();
    reasons.iter().map(|reason| reason.kind).collect::<Vec<_>>().join(" ")
}

/// Each case is the old schema, the new one, and the reasons backward and forward.
fn check(format: Format, wrap: fn(&str) -> String, cases: &[[&str; 4]]) {
    for [old_text, new_text, backward, forward] in cases {
        let [old, new] = [old_text, new_text].map(|text| parse(format, &wrap(text)).unwrap());
        let seen = [kinds(&new, &old, Policy::Strict), kinds(&old, &new, Policy::Strict)];
        assert_eq!(seen, [*backward, *forward], "from {old_text} to {new_text}");
    }
}

#[test]
fn avro() {
    let int = r#"{"name":"a","type":"int"}"#;
    let cases = [
        ["", int, "READER_FIELD_MISSING_DEFAULT_VALUE", ""],
        [int, r#"{"name":"a","type":"long"}"#, "", "TYPE_MISMATCH"],
        [int, r#"{"name":"a","type":["null","int"]}"#, "", "TYPE_MISMATCH"],
        [int, r#"{"name":"a","type":["null","Gauge"]}"#, "MISSING_UNION_BRANCH", "TYPE_MISMATCH TYPE_MISMATCH"],
        [int, r#"{"name":"b","type":"int","aliases":["a"]}"#, "", "READER_FIELD_MISSING_DEFAULT_VALUE"],
    ];
    check(Avro, record, &cases);
}

#[test]
fn protobuf() {
    let cases = [
        ["int32 a = 1;", "bool b = 1; string c = 2;", "", ""],
        ["int32 a = 1;", "sint32 a = 1;", "FIELD_SCALAR_KIND_CHANGED", "FIELD_SCALAR_KIND_CHANGED"],
        ["map<string, int32> a = 1;", "", "", ""],
        ["message Site {}", "", "MESSAGE_REMOVED", ""],
        ["bool a = 1; bool b = 2;", "oneof o { bool a = 1; bool b = 2; }", "MULTIPLE_FIELDS_MOVED_TO_ONEOF", ""],
        ["oneof o { bool a = 1; bool b = 2; }", "oneof o { bool a = 1; }", "ONEOF_FIELD_REMOVED", ""],
    ];
    check(Protobuf, |fields| proto(&format!("message Gauge {{ {fields} }}")), &cases);
}

#[test]
fn json() {
    let cases = [
        [r#""type":"integer""#, r#""type":"number""#, "", "TYPE_NARROWED"],
        [r#""type":"string""#, r#""type":["null","string"]"#, "", "TYPE_CHANGED"],
        [r#""maxLength":3"#, r#""maxLength":2"#, "MAX_LENGTH_DECREASED", ""],
        [r#""multipleOf":0.1"#, r#""multipleOf":0.01"#, "", "MULTIPLE_OF_EXPANDED"],
        [r#""enum":[1]"#, r#""enum":[1.0,2]"#, "", "ENUM_ARRAY_NARROWED"],
        [r#""not":{"type":"number"}"#, r#""not":{"type":"integer"}"#, "", "NOT_TYPE_EXTENDED"],
        // The first reader fits both writers, so a greedy matching would leave the second without one.
        [
            r#""oneOf":[{"type":"integer"},{"type":"number"}]"#,
            r#""oneOf":[{"type":"number"},{"type":"integer"}]"#,
            "",
            "",
        ],
    ];
    check(Json, |members| format!("{{{members}}}"), &cases);
}

#[test]
fn only_the_lenient_policy_adds_a_property_to_an_open_object() {
    let old = parse(Json, r#"{"type":"object"}"#).unwrap();
    let new = parse(Json, r#"{"type":"object","properties":{"a":{"type":"string"}}}"#).unwrap();
    assert_eq!(kinds(&new, &old, Policy::Strict), "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL");
    assert_eq!(kinds(&new, &old, Policy::Lenient), "");
}

#[test]
fn a_change_in_a_reference_counts() {
    let with = |format, text: &str, name, import: &str| {
        Schema::parse(format, text, &[Import { name, text: import }], Rigor::New).unwrap()
    };
    let text = proto("import \"site.proto\"; message Gauge { Site site = 1; }");
    let site = |kind| proto(&format!("message Site {{ {kind} a = 1; }}"));
    let [old, new] = ["int32", "string"].map(|kind| with(Protobuf, &text, "site.proto", &site(kind)));
    assert_eq!(kinds(&new, &old, Policy::Strict), "FIELD_SCALAR_KIND_CHANGED FIELD_NAMED_TYPE_CHANGED");

    let text = r#"{"$id":"urn:river/gauge.json","items":{"$ref":"site.json#/definitions/a"}}"#;
    let site = |kind| format!(r#"{{"definitions":{{"a":{{"type":"{kind}"}}}}}}"#);
    let [old, new] = ["number", "string"].map(|kind| with(Json, text, "site.json", &site(kind)));
    assert_eq!(kinds(&new, &old, Policy::Strict), "TYPE_CHANGED");
}
