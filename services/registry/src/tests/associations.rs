//! The routes of `/associations`.

use super::*;

fn of(topic: &str, association: Value) -> Value {
    json!({ "resourceName": topic, "resourceNamespace": "n", "resourceId": topic, "associations": [association] })
}

#[test]
fn weak_associations_share_a_subject_and_keep_it() {
    let mut registry = Registry::default();
    registry.refuses(40907, "POST /associations", of("a", json!({ "subject": "s" })));
    registry.register("s", sized(0));
    registry.ok("POST /associations?dryRun=true", of("a", json!({ "subject": "s" })));
    assert_eq!(registry.get("/associations/subjects/s"), json!([]));
    for topic in ["a", "b", "b"] {
        registry.ok("POST /associations", of(topic, json!({ "subject": "s" })));
    }
    let found = registry.get("/associations/resources/-/b?resourceType=topic&associationType=value&offset=0&limit=-1");
    assert_eq!((&found[0]["subject"], &found[0]["lifecycle"], &found[1]), (&json!("s"), &json!("WEAK"), &Value::Null));
    assert_eq!(registry.get("/associations/resources/-/b?associationType=key"), json!([]));
    assert_eq!(registry.get("/schemas?lifecycle=WEAK")[0]["associations"][1]["resourceName"], "b");
    registry.refuses(40904, "PUT /associations/resources/a", of("a", json!({ "lifecycle": "STRONG" })));
    registry.refuses(40903, "POST /associations", of("a", json!({ "subject": "t" })));
    let impostor = with(of("c", json!({ "subject": "s", "associationType": "key" })), json!({ "resourceId": "a" }));
    registry.refuses(42212, "POST /associations", impostor);
    let stray = with(of("c", json!({ "opType": "DELETE" })), json!({ "resourceId": "a" }));
    let results = &registry.ok("POST /associations:batchMutate", json!({ "requests": [stray] }))["results"];
    assert_eq!(results[0]["error"]["error_code"], 42212);
    let by_both = json!({ "requests": [{ "resourceName": "c", "resourceNamespace": "n", "resourceId": "a" }] });
    assert_eq!(
        registry.ok("POST /associations:batchGet", by_both)["results"][0]["result"]["associations"],
        Value::Null
    );
    let namesake = with(of("a", json!({ "subject": "s" })), json!({ "resourceId": "other" }));
    registry.refuses(40903, "POST /associations", namesake);
    registry.refuses(40904, "DELETE /subjects/s", Value::Null);
    registry.refuses(40907, "DELETE /subjects/s/versions/1", Value::Null);
    registry.delete("/associations/resources/b");
    registry.refuses(40410, "DELETE /associations/resources/b", Value::Null);
    registry.ok("PUT /associations/resources/a", of("a", json!({ "lifecycle": "STRONG" })));
    registry.refuses(40905, "POST /associations", of("b", json!({ "subject": "s" })));
}

#[test]
fn a_frozen_association_owns_its_subject() {
    let mut registry = Registry::default();
    let created = registry.ok("POST /associations", of("a", json!({ "schema": sized(0) })));
    let info = &created["associations"][0];
    assert_eq!(
        (&info["subject"], &info["frozen"], &info["schema"]["id"]),
        (&json!(":.n:a-value"), &json!(true), &json!(1))
    );
    registry.refuses(40908, "PUT /associations/resources/a", of("a", json!({ "schema": sized(1) })));
    registry.refuses(40908, "DELETE /associations/resources/a", Value::Null);
    registry.delete("/associations/resources/a?cascadeLifecycle=true");
    assert_eq!(registry.get("/subjects?deleted=true"), json!([]));
}

#[test]
fn the_entries_of_a_batch_fail_alone_and_whole() {
    let mut registry = Registry::default();
    let good = json!({ "opType": "UPSERT", "schema": sized(0) });
    let bad = json!({ "opType": "CREATE", "associationType": "key", "schema": { "schema": "{" } });
    let requests = [with(of("a", Value::Null), json!({ "associations": [good, bad] })), of("b", good)];
    let results = &registry.ok("POST /associations:batchMutate", json!({ "requests": requests }))["results"];
    assert_eq!((&results[0]["error"]["error_code"], &results[1]["result"]["resourceId"]), (&json!(42201), &json!("b")));
    assert_eq!(registry.get("/subjects"), json!([":.n:b-value"]));
    let found =
        registry.ok("POST /associations:batchGet?includeSchemas=true", json!({ "requests": [{ "resourceId": "b" }] }));
    assert_eq!(found["results"][0]["result"]["associations"][0]["schema"]["version"], 1);
}
