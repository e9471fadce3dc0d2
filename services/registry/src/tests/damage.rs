//! Requests and records that are damaged at random. `tests/fuzz` has the targets for the schemas within them.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

const WORDS: &[&str] = &[
    "",
    "s",
    ":.c:s",
    ":.:",
    ":.",
    ":.c",
    ":*:",
    ":.__GLOBAL:",
    ".",
    "-",
    "-1",
    "0",
    "1",
    "2",
    "2147483647",
    "latest",
    "é",
    "%ff",
    "%2F",
    "true",
    "IMPORT",
    "FULL_TRANSITIVE",
    "JSON",
    "PROTOBUF",
    "STRONG",
    "key",
    "resolved",
    "contexts",
    "versions",
];
const PARAMETERS: &[&str] = &[
    "subject",
    "subjectPrefix",
    "deleted",
    "permanent",
    "force",
    "recursive",
    "format",
    "offset",
    "limit",
    "normalize",
    "aliases",
    "latestOnly",
    "context",
    "lifecycle",
    "cascadeLifecycle",
];

/// Replaces one value somewhere.
fn damage(value: &mut Value, random: &mut StdRng) {
    let mut inner: Vec<&mut Value> = match value {
        Value::Object(members) if random.random_bool(0.9) => members.values_mut().collect(),
        Value::Array(items) if random.random_bool(0.9) => items.iter_mut().collect(),
        _ => {
            let word = WORDS.choose(random).unwrap();
            let others =
                [json!(null), json!([]), json!({}), json!(word), json!(word), word.parse().unwrap_or_default()];
            return value.clone_from(others.choose(random).unwrap());
        }
    };
    if !inner.is_empty() {
        damage(inner.swap_remove(random.random_range(0..inner.len())), random);
    }
}

#[test]
fn nothing_panics_and_every_written_record_is_read() {
    let contract = json!({
        "metadata": { "properties": { "confluent:version": "1" }, "tags": { "a": ["b"] }, "sensitive": ["a"] },
        "ruleSet": { "domainRules": [{ "name": "r", "type": "CEL", "params": { "a": "b" } }] },
    });
    let associations = json!([{ "opType": "UPSERT", "subject": "s", "lifecycle": "STRONG", "schema": sized(1) }]);
    let resource =
        json!({ "resourceName": "s", "resourceNamespace": "c", "resourceId": "1", "associations": associations });
    let settings = json!({ "compatibility": "NONE", "alias": "1", "mode": "READWRITE", "requests": [resource] });
    let common = with(resource.clone(), settings);
    let schemas =
        [sized(0), with(sized(2), contract), referring("s", 1), with(sized(3), json!({ "id": 9, "version": 1 }))];
    let mut written = 0;
    for seed in 0..10 {
        let (mut random, mut registry) = (StdRng::seed_from_u64(seed), Registry::default());
        for _ in 0..2000 {
            let route = api::ROUTES.choose(&mut random).unwrap();
            let path =
                route.path.split('/').map(|part| if part == "*" { WORDS.choose(&mut random).unwrap() } else { part });
            let path = path.collect::<Vec<_>>().join("/");
            let query = format!("{}={}", PARAMETERS.choose(&mut random).unwrap(), WORDS.choose(&mut random).unwrap());
            let mut body = with(common.clone(), schemas.choose(&mut random).unwrap().clone());
            damage(&mut body, &mut random);
            registry.ask(&format!("{} /{path}?{query}", route.method), body);
        }
        written += registry.log.len();
        let mut state = registry.state.clone();
        for record in registry.log.iter().cycle().take(2000) {
            let mut parts =
                [Some(&record.key), record.value.as_ref()].map(|it| it.map(|it| serde_json::from_slice(it).unwrap()));
            parts[random.random_range(0..2)].iter_mut().for_each(|part| damage(part, &mut random));
            let [key, value] = parts.map(|part: Option<Value>| part.map(|part| part.to_string()));
            let _ = state.read(key.unwrap().as_bytes(), value.as_deref().map(str::as_bytes), 0, 0);
        }
        assert_eq!(decide(&state, "GET /schemas?deleted=true&aliases=true", &Value::Null, 0).response.status, 200);
    }
    assert!(written > 1000, "{written}");
}
