//! The records of `_schemas`, and their compaction.

use super::*;

fn keys(registry: &Registry) -> Vec<&str> {
    registry.log.iter().map(|record| std::str::from_utf8(&record.key).unwrap()).collect()
}

#[test]
fn keys_are_spelt_as_confluent_spells_them() {
    let mut registry = Registry::default();
    registry.register(":.c:s", sized(0));
    registry.ok("PUT /config", json!({ "compatibility": "FULL" }));
    registry.ok("PUT /mode/s", json!({ "mode": "READONLY" }));
    let association = json!({ "subject": ":.c:s", "associationType": "key" });
    let resource = json!({ "resourceName": "t", "resourceNamespace": "n", "resourceId": "i" });
    registry.ok("POST /associations", with(resource, json!({ "associations": [association] })));
    registry.delete("/associations/resources/i");
    registry.delete("/subjects/:.c:s");
    registry.delete("/subjects/:.c:s?permanent=true");
    let association = r#"{"keytype":"ASSOC","tenant":"default","resourceName":"t","resourceNamespace":"n","resourceType":"topic","associationType":"key","subject":":.c:s","magic":0}"#;
    let schema = r#"{"keytype":"SCHEMA","subject":":.c:s","version":1,"magic":1}"#;
    let expected = [
        r#"{"keytype":"CONTEXT","tenant":"default","context":".c","magic":0}"#,
        schema,
        r#"{"keytype":"CONFIG","magic":0}"#,
        r#"{"keytype":"MODE","subject":"s","magic":0}"#,
        association,
        association,
        r#"{"keytype":"DELETE_SUBJECT","subject":":.c:s","magic":0}"#,
        schema,
        r#"{"keytype":"NOOP","magic":0}"#,
    ];
    assert_eq!(keys(&registry), expected);
}

#[test]
fn an_id_is_not_used_again_after_compaction() {
    let mut registry = Registry::default();
    registry.register("s", sized(0));
    registry.delete("/subjects/s");
    registry.delete("/subjects/s?permanent=true");
    registry.compact_and_restart();
    assert_eq!(registry.register("s", sized(1))["id"], 2);
}

#[test]
fn a_record_with_redpandas_key_stays_deleted() {
    let mut registry = Registry::default();
    let key = r#"{"keytype":"SCHEMA","seq":0,"node":1,"subject":"s","version":1,"magic":1}"#;
    registry.mirror(key, with(sized(0), json!({ "subject": "s", "version": 1, "id": 7, "deleted": false })));
    registry.mirror(r#"{"keytype":"CONFIG","seq":1,"subject":"s","magic":0}"#, json!({ "compatibilityLevel": "FULL" }));
    assert_eq!(registry.get("/schemas/ids/7")["version"], 1);
    registry.delete("/subjects/s");
    registry.delete("/subjects/s?permanent=true");
    registry.compact_and_restart();
    registry.refuses(40403, "GET /schemas/ids/7", Value::Null);
    registry.refuses(40408, "GET /config/s", Value::Null);
}

#[test]
fn a_second_delete_keeps_the_first() {
    let mut registry = Registry::default();
    (0..3).for_each(|size| drop(registry.register("s", sized(size))));
    registry.delete("/subjects/s");
    registry.ok("PUT /mode/s?force=true", json!({ "mode": "IMPORT" }));
    registry.register("s", with(sized(0), json!({ "id": 1, "version": 1 })));
    assert_eq!(registry.delete("/subjects/s"), json!([1]));
    registry.compact_and_restart();
    assert_eq!(registry.get("/subjects"), json!([]));
}

#[test]
fn a_schema_that_another_registry_printed_is_found() {
    let mut registry = Registry::default();
    let text = r#"{"name": "R", "fields": [], "type": "record", "b": 1, "a": 2}"#;
    registry.mirror(r#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}"#, json!({ "id": 5, "schema": text }));
    let found = registry.register("s", json!({ "schema": r#"{"type":"record","name":"R","fields":[],"a":2,"b":1}"# }));
    assert_eq!((&found["id"], &found["schema"], registry.log.len()), (&json!(5), &json!(text), 1));
}

#[test]
fn unreadable_records_change_nothing() {
    let mut registry = Registry::default();
    registry.register("s", sized(0));
    let (key, before) = (r#"{"keytype":"SCHEMA","subject":"t","version":1,"magic":1}"#, registry.state.size_bytes());
    for (key, value) in [
        ("", "{}"),
        (r#"{"keytype":"KEK"}"#, "{}"),
        (r#"{"keytype":"SCHEMA","subject":"t"}"#, "{}"),
        (r#"{"keytype":"MODE"}"#, r#"{"mode":"SOMETIMES"}"#),
        (key, r#"{"id":2}"#),
        (key, r#"{"id":2,"schemaType":"XML","schema":"<a/>"}"#),
        (key, r#"{"id":1,"schema":"\"int\""}"#),
    ] {
        assert!(registry.state.read(key.as_bytes(), Some(value.as_bytes()), 0, 0).is_err(), "{key} {value}");
    }
    assert_eq!((registry.get("/subjects"), registry.state.size_bytes()), (json!(["s"]), before));
}

#[test]
fn mirrored_references_may_be_deep_or_cyclic() {
    let mut registry = Registry::default();
    let mut link = |id: usize, subject: &str, target: &str| {
        let key = format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":1,"magic":1}}"#);
        let references = [json!({ "name": target, "subject": target, "version": 1 })];
        let schema = json!({ "title": subject, "$ref": target }).to_string();
        registry.mirror(&key, json!({ "id": id, "schemaType": "JSON", "schema": schema, "references": references }));
    };
    (1..=5000).for_each(|id| link(id, &format!("s{id}"), &format!("s{}", id % 5000 + 1)));
    link(5001, "own", "own");
    registry.refuses(42201, "GET /schemas/ids/1?format=resolved", Value::Null);
    assert_eq!(registry.get("/subjects/own/versions/1/referencedby"), json!([5001]));
    assert_eq!(registry.delete("/subjects/own"), json!([1]));
}
