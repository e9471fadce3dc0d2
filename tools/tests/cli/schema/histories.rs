//! Whatever has happened to a registry's subjects, its export can be applied.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use thalweg_testkit::request;

use crate::support::{Site, assert_says};

const SEEDS: u64 = 8;
/// Of each seed. A subject refers only to those before it.
const SUBJECTS: usize = 3;
const LEVELS: [&str; 6] = ["NONE", "NONE", "BACKWARD", "FORWARD", "FULL", "FULL_TRANSITIVE"];

/// Random changes of one seed's subjects. The registry refuses many of them, as it would in life.
struct History<'a> {
    site: &'a Site,
    seed: u64,
    random: StdRng,
}

impl History<'_> {
    /// Every other seed has a context.
    fn subject(&self, index: usize) -> String {
        let context = if self.seed.is_multiple_of(2) { "" } else { ":.other:" };
        format!("{context}seed{}-{index}", self.seed)
    }

    fn attempt(&self, method: &str, path: &str, body: &Value) {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let (status, answer) = request(method, &self.site.address, path, &body).unwrap();
        assert!(status < 500, "seed {}: {method} {path}: {answer}", self.seed);
    }

    fn schema(&mut self, index: usize) -> Value {
        let kind = ["int", "long", "string"].choose(&mut self.random).unwrap();
        let mut fields = vec![json!({"name": "id", "type": kind})];
        if self.random.random_bool(0.5) {
            let name = format!("note{}", self.random.random_range(0..3));
            // Only an import takes a default of the wrong type.
            let default = if self.random.random_bool(0.8) { json!("") } else { json!(7) };
            fields.push(json!({"name": name, "type": "string", "default": default}));
        }

        let mut references = Vec::new();
        if index > 0 && self.random.random_bool(0.6) {
            let name = format!("Record{}", index - 1);
            let version = *[-1, -1, 1, 2, 3].choose(&mut self.random).unwrap();
            fields.push(json!({"name": "part", "type": name}));
            references.push(json!({"name": name, "subject": self.subject(index - 1), "version": version}));
        }

        let record = json!({"type": "record", "name": format!("Record{index}"), "fields": fields});
        let mut schema = json!({"schema": record.to_string(), "references": references});
        if self.random.random_bool(0.1) {
            schema["metadata"] = json!({"properties": {"owner": "shop"}});
        }
        schema
    }

    /// Registers a schema, or changes a level.
    fn grow(&mut self) {
        let index = self.random.random_range(0..SUBJECTS);
        let subject = self.subject(index);
        if self.random.random_bool(0.7) {
            let schema = self.schema(index);
            self.attempt("POST", &format!("/subjects/{subject}/versions"), &schema);
        } else {
            let level = LEVELS.choose(&mut self.random).unwrap();
            self.attempt("PUT", &format!("/config/{subject}"), &json!({"compatibility": level}));
        }
    }

    fn change(&mut self) {
        let index = self.random.random_range(0..SUBJECTS);
        let subject = self.subject(index);
        let versions = format!("/subjects/{subject}/versions");
        let mode = format!("/mode/{subject}");
        let number = self.random.random_range(1..=4);
        match self.random.random_range(0..24) {
            0 | 1 => self.attempt("DELETE", &format!("{versions}/{number}"), &Value::Null),
            2 => {
                self.attempt("DELETE", &format!("{versions}/{number}"), &Value::Null);
                self.attempt("DELETE", &format!("{versions}/{number}?permanent=true"), &Value::Null);
            }
            3 => self.attempt("DELETE", &format!("/subjects/{subject}"), &Value::Null),
            4 => self.attempt("DELETE", &format!("/config/{subject}"), &Value::Null),
            5 => self.attempt("PUT", &mode, &json!({"mode": "READONLY"})),
            6 | 7 => {
                let mut schema = self.schema(index);
                schema["id"] = self.random.random_range(1000..1_000_000).into();
                self.attempt("PUT", &format!("{mode}?force=true"), &json!({"mode": "IMPORT"}));
                self.attempt("POST", &versions, &schema);
                self.attempt("DELETE", &mode, &Value::Null);
            }
            8 => {
                let mut schema = self.schema(index);
                schema["version"] = (-1).into();
                self.attempt("POST", &versions, &schema);
            }
            _ => self.grow(),
        }
    }
}

/// The export names a reference's version by its label, so equal exports have equal references.
#[track_caller]
fn copy(source: &Site, target: &Site) -> String {
    let exported = source.run("export --only schemas").ok();
    assert_eq!(source.pipe(&exported, "apply - --prune").ok(), "nothing to change\n");

    target.pipe(&exported, "apply -").ok();
    assert_eq!(target.run("export --only schemas").ok(), exported);
    assert_eq!(target.pipe(&exported, "apply - --prune").ok(), "nothing to change\n");
    exported
}

#[test]
fn the_export_of_any_history_is_applied_and_exported_again() {
    let source = Site::start();
    for seed in 0..SEEDS {
        let mut history = History { site: &source, seed, random: StdRng::seed_from_u64(seed) };
        (0..50).for_each(|_| history.change());
    }

    let exported = copy(&source, &Site::start());
    assert_says(&exported, &["checked: false", "label:", "metadata:", ":.other:"]);
}

#[test]
fn a_copy_follows_the_later_exports_of_growing_subjects() {
    let source = Site::start();
    let target = Site::start();
    let mut history = History { site: &source, seed: 0, random: StdRng::seed_from_u64(0) };
    for _ in 0..3 {
        (0..20).for_each(|_| history.grow());
        copy(&source, &target);
    }
}

#[test]
fn a_level_spares_only_the_versions_that_say_so() {
    let site = Site::start();
    let file = |types: &[(&str, bool)]| {
        let version = |(name, checked): &(&str, bool)| json!({"schema": format!("\"{name}\""), "checked": checked});
        let versions: Vec<_> = types.iter().map(version).collect();
        json!({"schemas": {"s": {"compatibility": "backward", "versions": versions}}}).to_string()
    };

    assert_says(site.pipe(file(&[("int", true), ("string", true)]), "apply -").failed(), &["incompatible"]);
    site.pipe(file(&[("int", true), ("string", false)]), "apply -").ok();
    assert_eq!(site.api("GET", "/subjects/s/versions", &Value::Null), json!([1, 2]));
    assert_eq!(site.api("GET", "/config/s", &Value::Null)["compatibilityLevel"], "BACKWARD");
    let later = file(&[("int", true), ("string", false), ("boolean", true)]);
    assert_says(site.pipe(later, "apply -").failed(), &["incompatible"]);
}
