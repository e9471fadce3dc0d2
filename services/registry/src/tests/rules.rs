//! Rules of the API that `registry_accept.py` does not sample.

use super::*;

#[test]
fn a_referenced_version_outlives_its_referrers() {
    let mut registry = Registry::default();
    registry.register("inner", sized(0));
    registry.register("outer", referring("inner", 1));
    registry.refuses(42206, "DELETE /subjects/inner", Value::Null);
    registry.refuses(42206, "DELETE /subjects/inner/versions/1", Value::Null);
    registry.delete("/subjects/outer");
    assert_eq!(registry.get("/subjects/inner/versions/1/referencedby"), json!([]));
    assert_eq!(registry.get("/subjects/inner/versions/1/referencedby?deleted=true"), json!([2]));
    registry.delete("/subjects/inner");
    registry.refuses(42201, "POST /subjects/other/versions", referring("inner", 1));
    registry.refuses(42206, "DELETE /subjects/inner?permanent=true", Value::Null);
    registry.delete("/subjects/outer?permanent=true");
    registry.delete("/subjects/inner?permanent=true");
}

#[test]
fn a_schema_with_its_references_written_out_is_the_same_version() {
    let mut registry = Registry::default();
    registry.register("inner", sized(1));
    registry.register("outer", referring("inner", 1));
    let whole = registry.get("/subjects/outer/versions/1?format=resolved")["schema"].clone();
    assert_eq!(registry.ok("POST /subjects/outer", json!({ "schema": whole }))["id"], 2);
}

#[test]
fn versions_are_deleted_in_two_steps() {
    let mut registry = Registry::default();
    (0..2).for_each(|size| drop(registry.register("s", sized(size))));
    registry.ok("PUT /config/s", json!({ "compatibility": "none" }));
    registry.refuses(40407, "DELETE /subjects/s/versions/1?permanent=true", Value::Null);
    registry.delete("/subjects/s/versions/1");
    registry.refuses(40406, "DELETE /subjects/s/versions/1", Value::Null);
    assert_eq!(registry.get("/schemas/ids/1")["deleted"], true);
    assert_eq!(registry.get("/subjects/s/versions?deletedAsNegative=True"), json!([-1, 2]));
    assert_eq!(registry.get("/subjects/s/versions?deletedOnly=true"), json!([1]));
    let again = registry.register("s", sized(0));
    assert_eq!((&again["id"], &again["version"]), (&json!(1), &json!(3)));
    assert_eq!(registry.get("/subjects/s/versions?deleted=true"), json!([2, 3]));
    for target in ["3", "3?permanent=true", "latest", "2?permanent=true"] {
        registry.delete(&format!("/subjects/s/versions/{target}"));
    }
    registry.refuses(40408, "GET /config/s", Value::Null);
    registry.refuses(42202, "GET /subjects/s/versions/0", Value::Null);
}

#[test]
fn a_read_only_subject_still_finds_its_schemas() {
    let mut registry = Registry::default();
    registry.register("s", sized(0));
    registry.ok("PUT /mode", json!({ "mode": "READONLY" }));
    assert_eq!(registry.register("s", sized(0))["id"], 1);
    registry.refuses(42205, "POST /subjects/s/versions", sized(1));
    registry.refuses(42205, "DELETE /subjects/s", Value::Null);
    registry.refuses(42205, "PUT /config/s", json!({ "compatibility": "NONE" }));
    registry.register(":.other:s", sized(1));
    registry.refuses(42205, "PUT /mode", json!({ "mode": "IMPORT" }));
    registry.refuses(42204, "PUT /mode", json!({ "mode": "FORWARD" }));
    assert_eq!(registry.delete("/mode"), json!({ "mode": "READONLY" }));
}

#[test]
fn a_config_changes_member_by_member() {
    let mut registry = Registry::default();
    registry.ok("PUT /config/:.__GLOBAL:", json!({ "compatibility": "FULL" }));
    assert_eq!(registry.get("/config/s?defaultToGlobal=true"), json!({ "compatibilityLevel": "FULL" }));
    assert_eq!(registry.ok("PUT /config/s", json!({ "normalize": "true", "other": 1 })), json!({ "normalize": true }));
    let changed = registry.ok("PUT /config/s", json!({ "compatibility": "forward" }));
    assert_eq!(changed, json!({ "normalize": true, "compatibility": "FORWARD" }));
    registry.ok("PUT /config/s", json!({ "normalize": null }));
    registry.refuses(42203, "PUT /config/s", json!({ "compatibility": "SIDEWAYS" }));
    assert_eq!(registry.delete("/config/s"), json!({ "compatibilityLevel": "FORWARD" }));
    registry.refuses(40401, "DELETE /config/s", Value::Null);
}

#[test]
fn aliases_and_contexts_lead_to_their_subjects() {
    let mut registry = Registry::default();
    registry.register(":.c:s", sized(0));
    registry.ok("PUT /contexts/c/config/alias", json!({ "alias": "s" }));
    assert_eq!(registry.get("/subjects/:.c:alias/versions/1")["subject"], ":.c:s");
    assert_eq!(registry.get("/subjects/s/versions/latest")["subject"], ":.c:s");
    assert_eq!(registry.get("/schemas/ids/1?subject=s")["subject"], ":.c:s");
    registry.refuses(40403, "GET /schemas/ids/1", Value::Null);
    assert_eq!(registry.get("/schemas?subjectPrefix=:.c:al&aliases=true")[0]["aliases"], json!([":.c:alias"]));
    for prefix in [":*:s", ":.", ":.c", ":.c:"] {
        assert_eq!(registry.get(&format!("/subjects?subjectPrefix={prefix}")), json!([":.c:s"]), "{prefix}");
    }
    assert_eq!(registry.get("/contexts"), json!([".", ".c"]));
    registry.refuses(42211, "DELETE /contexts/.c", Value::Null);
    registry.delete("/contexts/.c/subjects/s");
    registry.delete("/contexts/.c/subjects/s?permanent=true");
    registry.delete("/contexts/.c");
    assert_eq!(registry.get("/contexts"), json!(["."]));
}

#[test]
fn metadata_and_rules_are_kept_inherited_and_merged() {
    let mut registry = Registry::default();
    let rule = json!({ "name": "positive", "kind": "CONDITION", "mode": "WRITE", "type": "CEL", "expr": "f0 > 0" });
    let contract = json!({ "metadata": { "properties": { "major": 1 } }, "ruleSet": { "domainRules": [rule] } });
    registry.register("s", with(sized(0), contract));
    registry.ok("PUT /config/s", json!({ "overrideMetadata": { "properties": { "owner": "me" } } }));
    let second = registry.register("s", with(sized(1), json!({ "version": 2 })));
    assert_eq!(second["ruleSet"]["domainRules"][0], with(rule.clone(), json!({ "disabled": false })));
    assert_eq!(second["metadata"]["properties"], json!({ "confluent:version": "2", "major": "1", "owner": "me" }));
    assert_eq!(registry.register("s", sized(1))["version"], 3, "as in Confluent, the version is part of the metadata");
    assert_eq!(registry.get("/subjects/s/metadata?key=confluent:version&value=2")["version"], 2);
    assert_eq!(registry.get("/schemas?ruleType=CEL&latestOnly=true")[0]["version"], 3);
    registry.refuses(42201, "POST /subjects/s/versions", with(sized(2), json!({ "version": 9 })));
    registry.refuses(
        42210,
        "POST /subjects/s/versions",
        with(sized(2), json!({ "ruleSet": { "migrationRules": [rule] } })),
    );
    registry.ok("PUT /config/s", json!({ "validateFields": true }));
    let reserving = json!({ "metadata": { "properties": { "confluent:reserved": "f0, x" } } });
    registry.refuses(40901, "POST /subjects/s/versions", with(sized(2), reserving));
}

#[test]
fn limits_refuse_growth_and_allow_shrinking() {
    let mut registry = Registry::default();
    registry.refuses(42208, &format!("POST /subjects/{}/versions", "s".repeat(1025)), sized(0));
    registry.refuses(42208, "POST /subjects/a%0Ab/versions", sized(0));
    registry.refuses(
        42209,
        "POST /subjects/s/versions",
        json!({ "schema": format!("\"int\"{}", " ".repeat(4 << 20)) }),
    );
    let references = vec![json!({ "name": "n", "subject": "s", "version": 1 }); 1001];
    registry.refuses(42201, "POST /subjects/s/versions", with(sized(0), json!({ "references": references })));
    registry.register("s", sized(0));
    registry.bytes_max = Some(1);
    registry.refuses(42205, "POST /subjects/s/versions", sized(1));
    registry.refuses(42205, "PUT /mode/t", json!({ "mode": "READONLY" }));
    registry.delete("/subjects/s");
    registry.delete("/subjects/s?permanent=true");
}

#[test]
fn the_highest_id_and_version_do_not_wrap() {
    let mut registry = Registry::default();
    registry.ok("PUT /mode/s", json!({ "mode": "IMPORT" }));
    registry.register("s", with(sized(0), json!({ "id": i32::MAX, "version": i32::MAX })));
    registry.refuses(42205, "POST /subjects/t/versions", sized(1));
    registry.delete("/mode/s");
    registry.refuses(42205, "POST /subjects/s/versions", sized(1));
}
