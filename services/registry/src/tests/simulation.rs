//! Three nodes over one log, with random requests, lag, restarts and compaction. An append is taken only at the end of
//! the log, as the broker does it.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::model::Subject;

const SUBJECTS: [&str; 4] = ["a", "b", ":.c:a", ":.c:b"];

#[derive(Default)]
struct Node {
    state: State,
    end: usize,
}

fn request(random: &mut StdRng) -> (String, Value) {
    let (subject, other) = (SUBJECTS.choose(random).unwrap(), ["a", "b"].choose(random).unwrap());
    let (version, size, flag) = (random.random_range(1..5), random.random_range(0..6), random.random_bool(0.5));
    let register = format!("POST /subjects/{subject}/versions");
    let resource = json!({ "resourceName": other, "resourceNamespace": "n", "resourceId": other });
    match random.random_range(0..16) {
        0..=4 => (register, sized(size)),
        5 => (register, referring(other, version)),
        6 | 7 => (format!("DELETE /subjects/{subject}?permanent={flag}"), Value::Null),
        8 | 9 => (format!("DELETE /subjects/{subject}/versions/{version}?permanent={flag}"), Value::Null),
        10 => (format!("PUT /config/{subject}"), json!({ "compatibility": if flag { "NONE" } else { "FULL" } })),
        11 => (
            format!("PUT /mode/{subject}?force={flag}"),
            json!({ "mode": if size < 2 { "IMPORT" } else { "READWRITE" } }),
        ),
        // An import is free to choose the id of a hard-deleted schema, so these ids go with one schema each.
        12 => (register, with(sized(10 + size), json!({ "id": 1_000_000 * (size + 1), "version": version }))),
        13 if flag => {
            ("POST /associations".to_owned(), with(resource, json!({ "associations": [{ "subject": subject }] })))
        }
        13 | 14 => (format!("DELETE /associations/resources/{other}"), Value::Null),
        _ => ("DELETE /contexts/.c".to_owned(), Value::Null),
    }
}

/// All that a client can learn from a state.
fn everything(state: &State) -> Vec<Value> {
    let lists = ["/schemas?deleted=true", "/contexts", "/associations/resources/-/-"].map(str::to_owned);
    let of_subject = |subject| {
        let referrers =
            (1..5).map(move |version| format!("/subjects/{subject}/versions/{version}/referencedby?deleted=true"));
        [format!("/config/{subject}"), format!("/mode/{subject}")].into_iter().chain(referrers)
    };
    let targets = lists.into_iter().chain(SUBJECTS.into_iter().flat_map(of_subject));
    let answers = targets.map(|target| json_of(&decide(state, &format!("GET {target}"), &Value::Null, 0).response));
    let highest_ids = SUBJECTS.map(|subject| state.highest_id(&Subject::new(subject)));
    answers.chain([json!(highest_ids), json!(state.counts()), json!(state.size_bytes())]).collect()
}

/// Returns the number of appends, or the broken promise.
fn run(seed: u64, is_conditional: bool) -> Result<usize, String> {
    let (mut random, mut nodes) = (StdRng::seed_from_u64(seed), <[Node; 3]>::default());
    let (mut log, mut owners, mut appends) = (Vec::<Encoded>::new(), BTreeMap::new(), 0);
    for _ in 0..300 {
        let node = &mut nodes[random.random_range(0..3)];
        if random.random_bool(0.05) {
            *node = Node { state: replay(compacted(&log)), end: log.len() };
            if everything(&node.state) != everything(&replay(&log)) {
                return Err("compaction changed an answer".to_owned());
            }
        } else if random.random_bool(0.8) {
            log[node.end..].iter().try_for_each(|it| node.state.read(&it.key, it.value.as_deref(), NOW_MS, 0))?;
            node.end = log.len();
        }
        let (line, body) = request(&mut random);
        let Outcome { response, change, .. } = decide(&node.state, &line, &body, usize::MAX);
        if change.records.is_empty() || is_conditional && node.end != log.len() {
            continue;
        }
        log.extend(change.records);
        appends += 1;
        let answer = json_of(&response);
        if let Some(id) = answer["id"].as_i64()
            && *owners.entry((line.contains(":.c:"), id)).or_insert_with(|| answer["guid"].clone()) != answer["guid"]
        {
            return Err(format!("id {id} belongs to another schema"));
        }
    }
    Ok(appends)
}

#[test]
fn no_id_is_repeated_and_compaction_changes_no_answer() {
    let appends: usize = (0..40).map(|seed| run(seed, true).unwrap_or_else(|why| panic!("seed {seed}: {why}"))).sum();
    assert!(appends > 2000, "{appends}");
}

#[test]
fn without_the_condition_an_id_is_repeated() {
    assert!((0..40).any(|seed| run(seed, false).is_err_and(|why| why.contains("belongs to another schema"))));
}
