//! Requests and records that would take far more memory than their size.

use super::*;
use crate::limits::{CHANGE_BYTES_MAX, CONTEXTS_MAX, JSON_VALUES_MAX, MESSAGE_BYTES_MAX};

fn batch_of(count: usize, association: &Value) -> Value {
    let entry = |number: usize| {
        let topic = format!("t{number}");
        json!({ "resourceName": topic, "resourceNamespace": "n", "resourceId": topic, "associations": [association] })
    };
    json!({ "requests": (0..count).map(entry).collect::<Vec<_>>() })
}

#[test]
fn no_list_is_parsed_beyond_the_limit_of_values() {
    let mut registry = Registry::default();
    let many = json!(vec![json!({}); JSON_VALUES_MAX / 2]);
    for (line, body) in [
        ("POST /subjects/s/versions", json!({ "ruleSet": { "domainRules": many } })),
        ("POST /subjects/s", json!({ "references": many })),
        ("POST /compatibility/subjects/s/versions", json!({ "unknown": many })),
        ("PUT /config", json!({ "defaultRuleSet": { "domainRules": many } })),
        ("POST /associations:batchGet", json!({ "requests": many })),
    ] {
        registry.refuses(42209, line, body);
    }

    let key = br#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}"#;
    let value = json!({ "id": 1, "schema": "\"int\"", "ruleSet": { "domainRules": many } }).to_string();
    let skipped = registry.state.read(key, Some(value.as_bytes()), NOW_MS, 0).unwrap_err();
    assert!(skipped.contains("values"), "{skipped}");
}

#[test]
fn the_metadata_with_the_most_values_is_stored_and_read_again() {
    let mut registry = Registry::default();
    let tags = |count: usize| (0..count).map(|path| (path.to_string(), [""; 0])).collect::<BTreeMap<_, _>>();
    registry.refuses(
        42209,
        "POST /subjects/s/versions",
        with(sized(0), json!({ "metadata": { "tags": tags(61_000) } })),
    );
    registry.register("s", with(sized(0), json!({ "metadata": { "tags": tags(60_000) } })));

    registry.compact_and_restart();
    assert_eq!(registry.get("/subjects/s/versions/1")["metadata"]["tags"], json!(tags(60_000)));
}

#[test]
fn a_batch_stops_registering_when_its_schemas_have_inherited_too_much() {
    let mut registry = Registry::default();
    // Each of these characters takes six bytes in a record.
    let inherited = json!({ "properties": { "p": "\u{1}".repeat(1 << 20) } });
    registry.ok("PUT /config/:.n:", json!({ "defaultMetadata": inherited }));

    let batch = batch_of(1000, &json!({ "opType": "UPSERT", "schema": sized(0) }));
    let results = &registry.ok("POST /associations:batchMutate", batch)["results"];
    assert_eq!(results[5]["result"]["resourceName"], "t5");
    assert_eq!(results[6]["error"]["error_code"], 42209);
    assert_eq!(registry.state.counts().0, 6);
}

#[test]
fn a_batch_stops_registering_when_its_schemas_take_too_much_memory() {
    let mut registry = Registry::default();
    let tags: BTreeMap<_, _> = (0..30_000).map(|path| (path.to_string(), ["a"])).collect();
    registry.ok("PUT /config/:.n:", json!({ "defaultMetadata": { "tags": tags } }));

    let mut batch = batch_of(20, &json!({ "opType": "UPSERT", "schema": sized(0) }));
    for (size, request) in batch["requests"].as_array_mut().unwrap().iter_mut().enumerate() {
        request["associations"][0]["schema"] = sized(size);
    }
    let results = &registry.ok("POST /associations:batchMutate", batch)["results"];
    assert_eq!(results[19]["error"]["error_code"], 42209);
    assert!(registry.state.size_bytes() < CHANGE_BYTES_MAX + (8 << 20));
}

#[test]
fn deletes_within_a_batch_make_no_room_for_its_further_schemas() {
    let mut registry = Registry::default();
    let names: Vec<_> = (0..55_000).map(|name| name.to_string()).collect();
    registry.ok("PUT /config/:.n:", json!({ "defaultMetadata": { "sensitive": names } }));

    let mut batch = batch_of(12, &json!({ "opType": "UPSERT", "schema": sized(0) }));
    for request in batch["requests"].as_array_mut().unwrap() {
        let delete = json!({ "opType": "DELETE", "cascadeLifecycle": true });
        request["associations"].as_array_mut().unwrap().push(delete);
    }
    let results = &registry.ok("POST /associations:batchMutate", batch)["results"];
    assert_eq!(results[0]["result"]["resourceName"], "t0");
    assert_eq!(results[11]["error"]["error_code"], 42209);
}

#[test]
fn a_delete_stops_at_the_limit_of_its_records() {
    let mut registry = Registry::default();
    let subject = "\"".repeat(1000);
    let count = CHANGE_BYTES_MAX / 2000;
    for version in 1..=count {
        let key = json!({ "keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1 }).to_string();
        let value = json!({ "id": 1, "schema": "\"int\"", "deleted": true }).to_string();
        registry.state.read(key.as_bytes(), Some(value.as_bytes()), NOW_MS, 0).unwrap();
    }

    let path = format!("/subjects/{}", "%22".repeat(1000));
    registry.refuses(42209, &format!("DELETE {path}?permanent=true"), Value::Null);
    registry.refuses(42209, "PUT /mode", json!({ "mode": "IMPORT" }));
    registry.delete(&format!("{path}/versions/{count}?permanent=true"));
}

#[test]
fn the_names_of_indirect_references_count_towards_their_limit() {
    let mut registry = Registry::default();
    registry.register("s0", json!({ "schema": "\"int\"" }));
    let referrer = |number: usize| {
        let name = format!("{number}{}", "n".repeat(3 << 20));
        let reference = json!({ "name": name, "subject": format!("s{}", number - 1), "version": 1 });
        json!({ "schema": "\"long\"", "references": [reference] })
    };
    (1..=5).for_each(|number| drop(registry.register(&format!("s{number}"), referrer(number))));
    registry.refuses(42201, "POST /subjects/s6/versions", referrer(6));
}

#[test]
fn a_normalized_schema_is_checked_with_its_stored_order_of_references() {
    let mut registry = Registry::default();
    for (subject, name) in [("a", "P"), ("b", "Q")] {
        registry
            .register(subject, json!({ "schema": json!({ "type": "fixed", "name": name, "size": 1 }).to_string() }));
    }
    let references = ["b", "a"].map(|subject| json!({ "name": "same", "subject": subject, "version": 1 }));
    let sent = json!({ "schema": r#"["null", "Q"]"#, "references": references });
    registry.refuses(42201, "POST /subjects/s/versions?normalize=true", sent.clone());
    registry.register("s", sent);
}

#[test]
fn each_reference_counts_with_the_name_of_its_context() {
    let referrer_bytes = |context: &str| {
        let mut registry = Registry::default();
        registry.register(&format!("{context}target"), json!({ "schema": "\"int\"" }));
        let before = registry.state.size_bytes();

        let references = vec![json!({ "name": "a", "subject": "target", "version": 1 }); 100];
        registry.register(&format!("{context}referrer"), json!({ "schema": "\"long\"", "references": references }));
        registry.state.size_bytes() - before
    };
    let long_context = format!(":.{}:", "c".repeat(200));
    assert!(referrer_bytes(&long_context) >= referrer_bytes("") + 100 * 200);
}

#[test]
fn the_contexts_whose_ids_one_record_keeps_are_limited() {
    let mut registry = Registry::default();
    let ids: BTreeMap<_, _> = (0..CONTEXTS_MAX).map(|number| (format!(":.c{number}:"), 1)).collect();
    registry.mirror(r#"{"keytype":"NOOP","magic":0}"#, json!({ "highestIds": ids }));

    registry.refuses(42205, "POST /subjects/:.new:s/versions", sized(0));
    assert_eq!(registry.register(":.c7:s", sized(0))["id"], 2);
    assert_eq!(registry.register("s", sized(0))["id"], 1);
}

#[test]
fn an_error_quotes_only_the_beginning_of_a_long_text() {
    let mut registry = Registry::default();
    let reference = json!({ "name": "n", "subject": "s".repeat(1 << 20), "version": 1 });
    let refusal = registry.ask("POST /subjects/s/versions", with(sized(0), json!({ "references": [reference] })));

    assert_eq!(refusal["error_code"], 42201);
    assert_eq!(refusal["message"].as_str().unwrap().len(), MESSAGE_BYTES_MAX + "…".len());
}
