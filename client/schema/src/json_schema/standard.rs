//! Rewrites a stored schema for the validator, which knows only the specification.
//!
//! Confluent's registry also takes any text as the name of a reference, any `$schema`, and `$defs` for `definitions`.

use std::collections::HashSet;
use std::sync::Arc;

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde_json::{Map, Value, json};

use super::dialect::Dialect;
use crate::json::Json;

/// The base of names that are no URLs.
const ORIGIN: &str = "json-schema://registry";
pub(super) const ROOT_URL: &str = "json-schema://registry/.root";

const DRAFT_4: &str = "http://json-schema.org/draft-04/schema";
const DRAFT_7: &str = "http://json-schema.org/draft-07/schema";
const DRAFTS: [&str; 5] = [
    DRAFT_4,
    "http://json-schema.org/draft-06/schema",
    DRAFT_7,
    "https://json-schema.org/draft/2019-09/schema",
    "https://json-schema.org/draft/2020-12/schema",
];

/// Generators put these into names, as in `#/definitions/List<Item>`.
const NOT_IN_URLS: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'<')
    .add(b'>')
    .add(b'[')
    .add(b']')
    .add(b'\\')
    .add(b'^')
    .add(b'`')
    .add(b'{')
    .add(b'|')
    .add(b'}');
const ANNOTATIONS: [&str; 6] = ["title", "description", "$comment", "deprecated", "examples", "default"];

pub(super) struct Standard {
    pub(super) root: Arc<Value>,
    /// By URL.
    pub(super) imports: Vec<(String, Arc<Value>)>,
}

pub(super) fn standardize(root: &Json, imports: &[(String, Json)], dialect: Dialect) -> Standard {
    let mut documents = imports.iter().map(|(_, document)| document).chain([root]);
    let keeps_branches = documents.any(points_at_a_branch);
    let of_root = Rewriter { imports, document: root, draft: DRAFT_7, keeps_branches, dialect }.within(root);

    let import = |(name, document): &(String, Json)| {
        (url_of(name), Rewriter { document, ..of_root }.within(document).document())
    };
    Standard { root: of_root.document(), imports: imports.iter().map(import).collect() }
}

/// Integers of up to 64 bits stay exact, and other numbers become doubles.
pub(super) fn into_value(json: Json) -> Value {
    match json {
        Json::Null => Value::Null,
        Json::Bool(flag) => Value::Bool(flag),
        Json::Number(number) => {
            number.as_str().parse().unwrap_or_else(|_| number.as_f64().clamp(f64::MIN, f64::MAX).into())
        }
        Json::String(text) => Value::String(text),
        Json::Array(items) => items.into_iter().map(into_value).collect(),
        Json::Object(members) => {
            let mut converted = Map::new();
            converted.extend(members.into_iter().map(|(name, member)| (name, into_value(member))));
            Value::Object(converted)
        }
    }
}

fn value_of(json: &Json) -> Value {
    into_value(json.clone())
}

fn without_repeats(items: &[Json]) -> Value {
    let mut seen = HashSet::new();
    items.iter().filter(|item| seen.insert(item.identity())).map(value_of).collect()
}

/// Whether `url` can be the import with the URL `own`, seen from another base.
pub(super) fn is_relative_part(own: &str, url: &str) -> bool {
    own.strip_prefix(ORIGIN).is_some_and(|path| url.ends_with(path))
}

fn escaped(url: &str) -> String {
    utf8_percent_encode(url, NOT_IN_URLS).to_string()
}

fn url_of(import_name: &str) -> String {
    let name = escaped(import_name.split('#').next().unwrap_or_default());
    if name.contains("://") || name.starts_with("urn:") {
        return name;
    }
    // Resolving would drop a leading `..`, and two imports could then have one URL.
    format!("{ORIGIN}/{}", name.trim_start_matches("./").trim_start_matches('/').replace("../", "_parent_/"))
}

/// The draft's own spelling of its URL.
fn draft_named(url: &str) -> Option<&'static str> {
    let (_, wanted) = url.trim_end_matches('#').split_once("://")?;
    DRAFTS.into_iter().find(|draft| draft.split_once("://").is_some_and(|(_, rest)| rest == wanted))
}

fn points_at_a_branch(json: &Json) -> bool {
    match json {
        Json::String(text) => text.contains("/oneOf/") || text.contains("/anyOf/"),
        Json::Array(items) => items.iter().any(points_at_a_branch),
        Json::Object(members) => members.values().any(points_at_a_branch),
        _ => false,
    }
}

#[derive(Clone, Copy)]
struct Rewriter<'a> {
    imports: &'a [(String, Json)],
    document: &'a Json,
    /// The URL of a draft, or of an imported meta-schema.
    draft: &'a str,
    /// A pointer may count the branches of a `oneOf` or `anyOf`.
    keeps_branches: bool,
    dialect: Dialect,
}

impl<'a> Rewriter<'a> {
    fn import(&self, wanted: &str) -> Option<&'a Json> {
        self.imports.iter().find(|(name, _)| name.trim_end_matches('#') == wanted).map(|(_, document)| document)
    }

    fn within(self, schema: &'a Json) -> Self {
        let Some(named) = schema.get("$schema").and_then(Json::as_str) else { return self };
        let other = if self.import(named).is_some() { named } else { self.draft };
        Self { draft: draft_named(named).unwrap_or(other), ..self }
    }

    fn document(self) -> Arc<Value> {
        let mut document = self.schema(self.document);
        if let Value::Object(members) = &mut document {
            members.insert("$schema".to_owned(), self.draft.into());
        }
        Arc::new(document)
    }

    /// An unknown keyword may hold schemas too, because a pointer can lead there.
    fn schema(self, json: &Json) -> Value {
        match json {
            // The validator refuses an object with fewer members than a list of required names has.
            Json::Array(names) if names.iter().all(|name| name.as_str().is_some()) => without_repeats(names),
            Json::Array(items) => items.iter().map(|item| self.schema(item)).collect(),
            Json::Object(members) => {
                let inner = Rewriter::within(self, json);
                let mut rewritten = Map::new();
                for (keyword, value) in members {
                    rewritten.extend(inner.keyword(keyword, value).map(|value| (keyword.clone(), value)));
                }
                Value::Object(rewritten)
            }
            scalar => value_of(scalar),
        }
    }

    fn keyword(self, keyword: &str, value: &Json) -> Option<Value> {
        Some(match (keyword, value) {
            ("const" | "enum" | "default" | "examples", _) => value_of(value),
            (
                "properties" | "patternProperties" | "definitions" | "$defs" | "dependencies" | "dependentSchemas",
                Json::Object(members),
            ) => {
                let spell = |name: &str| {
                    if keyword == "patternProperties" { self.dialect.spell(name) } else { name.to_owned() }
                };
                let mut schemas = Map::new();
                schemas.extend(members.iter().map(|(name, member)| (spell(name), self.schema(member))));
                Value::Object(schemas)
            }
            ("oneOf" | "anyOf", Json::Array(branches)) if !self.keeps_branches => self.alternatives(branches),
            ("pattern", Json::String(pattern)) => self.dialect.spell(pattern).into(),
            ("$schema", Json::String(_)) => self.draft.into(),
            ("$ref", Json::String(reference)) => self.reference(reference).into(),
            // Generators repeat a schema's own pointer there.
            ("$id" | "id", Json::String(id)) if id.starts_with("#/") => return None,
            ("$id" | "id", Json::String(id)) => escaped(id).into(),
            _ => self.schema(value),
        })
    }

    fn reference(self, reference: &str) -> String {
        let (name, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let (url, target) = match self.import(name) {
            _ if name.is_empty() => (String::new(), Some(self.document)),
            Some(import) => (url_of(name), Some(import)),
            None => (draft_named(name).map_or_else(|| escaped(name), str::to_owned), None),
        };

        if let Some((target, path)) = target.zip(fragment.strip_prefix("/$defs/")) {
            let entry = path.split('/').next().unwrap_or_default();
            let has_entry = |section| target.get(section).and_then(|entries| entries.get(entry)).is_some();
            if has_entry("definitions") && !has_entry("$defs") {
                return format!("{url}#/definitions/{}", escaped(path));
            }
        }
        format!("{url}#{}", escaped(fragment))
    }

    /// Joins the branches that are one constant each. The validator tries every branch, but looks an `enum` up.
    fn alternatives(self, branches: &[Json]) -> Value {
        let mut seen = HashSet::new();
        let mut strings = Vec::new();
        let mut numbers = Vec::new();
        let mut rewritten = Vec::new();
        for branch in branches {
            // A repeated constant stays a branch, so that it fails a `oneOf`.
            match self.constant_of(branch).filter(|constant| seen.insert(constant.identity())) {
                Some(text @ Json::String(_)) => strings.push(value_of(text)),
                Some(number) => numbers.push(value_of(number)),
                None => rewritten.push(self.schema(branch)),
            }
        }

        let lists = [strings, numbers].into_iter().filter(|constants| !constants.is_empty());
        lists.map(|constants| json!({"enum": constants})).chain(rewritten).collect()
    }

    /// The one string or integer that a schema allows, if it has no other rule.
    fn constant_of(self, schema: &Json) -> Option<&Json> {
        let constant = match (schema.get("const"), schema.get("enum").and_then(Json::as_array)) {
            (Some(constant), None) if self.draft != DRAFT_4 => constant,
            (None, Some([constant])) => constant,
            _ => return None,
        };
        let types: &[&str] = match constant {
            Json::String(_) => &["string"],
            _ if constant.as_i64().is_none() => return None,
            // In draft 4, 1.0 equals 1 but is no integer.
            _ if self.draft == DRAFT_4 => &["number"],
            _ => &["number", "integer"],
        };

        let adds_nothing = |(keyword, value): (&String, &Json)| match keyword.as_str() {
            "const" | "enum" => true,
            "type" => value.as_str().is_some_and(|name| types.contains(&name)),
            other => ANNOTATIONS.contains(&other) || other.starts_with("x-"),
        };
        schema.as_object()?.iter().all(adds_nothing).then_some(constant)
    }
}
