//! `thalweg schema export` and `import`

use serde_json::{Value, json};

use crate::support::{Site, assert_says, record, utf16};

/// Gaps in ids and versions, references against the order of names, deleted versions, a context, and settings.
fn varied() -> Site {
    let site = Site::start();
    site.register("a.avsc", "\"boolean\"", "gone");
    site.run("schema delete gone --permanent --execute").ok();
    site.register("z.avsc", &record("Boat", ""), "z-boat --metadata owner=ada");
    let user = record("Order", r#"{"name": "boat", "type": "Boat"}"#);
    site.register("a.avsc", &user, "a-orders -r Boat=z-boat:1");
    for kind in ["int", "long", "float", "double"] {
        site.register("a.avsc", &format!("\"{kind}\""), "numbers");
    }
    site.run("schema delete numbers:2 --permanent --execute").ok();
    site.run("schema delete numbers:3").ok();
    site.register("a.avsc", &record("Old", ""), "old");
    site.register("a.avsc", &record("User", r#"{"name": "a", "type": "Old"}"#), "old-user -r Old=old:1");
    site.run("schema delete old-user old").ok();
    site.register("z.avsc", &record("Boat", ""), ":.test:z-boat");
    site.register("a.avsc", &user, ":.test:a-orders -r Boat=z-boat:1");
    let rules =
        json!({"domainRules": [{"name": "a", "kind": "CONDITION", "mode": "WRITE", "type": "CEL", "expr": "true"}]});
    let ruled = json!({"schemaType": "JSON", "schema": r#"{"type":"object","title":"a"}"#, "ruleSet": rules});
    site.api("POST", "/subjects/ruled/versions", &ruled);
    site.api("PUT", "/config/ruled", &json!({"compatibility": "NONE", "normalize": true}));
    for setting in ["level --set FULL", "level :.test: --set FORWARD", "mode ruled --set READONLY"] {
        site.run(&format!("schema {setting}")).ok();
    }
    site
}

#[test]
fn an_import_gives_the_same_registry_and_can_be_repeated() {
    let (old, new) = (varied(), Site::start());
    old.run("schema mode --set READONLY").ok();
    let export = old.run("schema export").ok();
    assert_says(&export, &["domainRules", "\"owner\": \"ada\"", "\"deleted\": true", ":.test:a-orders", "FORWARD"]);
    new.save("all.json", utf16(&export));
    assert_says(&new.run("schema import all.json --dry-run").ok(), &["would import 10 versions"]);
    assert_eq!(new.run("schema export").json()["schemas"], json!([]));
    assert_says(&new.run("schema import all.json").ok(), &["imported 10", "the registry: level FULL, mode READONLY"]);
    assert_eq!(new.run("schema export").ok(), export);
    assert_eq!(new.run("schema import all.json").ok(), "imported 0 versions; the registry had 10\n");

    old.run("schema mode numbers --set READWRITE").ok();
    old.run("schema level numbers --set NONE").ok();
    old.register("a.avsc", "\"string\"", "numbers");
    old.run("schema delete numbers:1").ok();
    new.run("schema mode z-boat --set IMPORT --force").ok();
    let export = old.run("schema export").ok();
    assert_says(&new.pipe(&export, "schema import -").ok(), &["imported 1 version;", "deleted 1 version"]);
    assert_eq!(new.run("schema export").ok(), export);
}

#[test]
fn an_import_overwrites_nothing() {
    let (old, new) = (varied(), Site::start());
    let export = old.run("schema export a-").ok();
    let subjects = |export: &str| {
        let export: Value = serde_json::from_str(export).unwrap();
        export["schemas"].as_array().unwrap().iter().map(|it| it["subject"].clone()).collect::<Value>()
    };
    assert_eq!(subjects(&export), json!(["a-orders", "z-boat"]));
    new.register("a.avsc", "\"int\"", "z-boat");
    new.register("a.avsc", "\"bytes\"", "one");
    let before = new.run("schema export").ok();
    let refused = new.pipe(&export, "schema import -");
    assert_says(refused.failed(), &["`z-boat:1` has id 2 in the file, and 1 in the registry", "nothing was changed"]);
    assert_says(new.pipe(export.replace("z-boat", "y"), "schema import -").failed(), &["id 2 of `y:1`", "`one:1`"]);
    assert_says(new.run("schema import a.avsc").failed(), &["a.avsc is no export"]);
    assert_eq!(new.run("schema export").ok(), before);

    new.pipe(&export, "schema import - --context old").ok();
    assert_eq!(new.run("schema show --id 3 --context old").ok(), old.run("schema show a-orders").ok());
    let broken = export.replace("\\\"record\\\"", "\\\"recrod\\\"");
    assert_says(new.pipe(broken, "schema import - --context bad").failed(), &["cannot import `:.bad:z-boat:1`"]);
    assert_eq!(new.run("schema mode :.bad:z-boat --json").json()["inherited"], true);
}

#[test]
fn lists_go_beyond_one_page() {
    let site = Site::start();
    let version =
        |number| json!({"subject": "a", "version": number, "id": number, "schema": record(&format!("R{number}"), "")});
    // Each version is a durable write of its own, so one command for all would time out on a slow machine.
    for schemas in (1..=1005).map(version).collect::<Vec<_>>().chunks(201) {
        let export = json!({"thalweg_schemas": 1, "settings": [], "schemas": schemas});
        site.pipe(export.to_string(), "schema import -").ok();
    }
    assert_eq!(site.run("schema export").json()["schemas"].as_array().unwrap().len(), 1005);
}
