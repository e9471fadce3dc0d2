//! Rewrites a stored schema for the validator, which knows only the specification.
//!
//! Registries also take any text as an id or as the name of a reference, and `$defs` for `definitions`. So references
//! are resolved here, as for a comparison. Each target becomes a document that has nothing but rules.

use std::collections::{HashMap, HashSet};

use serde_json::{Map, Value, json};

use super::dialect::Dialect;
use super::documents::{Documents, Draft, DynamicScope, Located, MetaSchema};
use super::{instance, numbers};
use crate::Result;
use crate::error::invalid;
use crate::json::{Json, Members};
use crate::limits::Walk;

/// The member of a `not` that stands for a choice, with the words for its failure.
pub(super) const COMPLAINT: &str = "title";
const ANNOTATIONS: [&str; 6] = ["title", "description", "$comment", "deprecated", "examples", "default"];

/// The value of a keyword.
enum Shape {
    Data,
    /// A schema, a list of them, or a list of names.
    Schemas,
    /// Those by name.
    Members,
    Choice,
    Reference,
}

/// `None` for a keyword that is no rule in this draft.
fn shape_of(keyword: &str, draft: Draft) -> Option<Shape> {
    let (shape, first_draft) = match keyword {
        "type" | "enum" | "const" | "pattern" | "multipleOf" | "uniqueItems" => (Shape::Data, Draft::Four),
        "minimum" | "maximum" | "exclusiveMinimum" | "exclusiveMaximum" => (Shape::Data, Draft::Four),
        "minLength" | "maxLength" | "minItems" | "maxItems" | "minProperties" | "maxProperties" => {
            (Shape::Data, Draft::Four)
        }
        "minContains" | "maxContains" => (Shape::Data, Draft::Modern),
        "required" | "allOf" | "not" | "items" | "additionalItems" | "additionalProperties" => {
            (Shape::Schemas, Draft::Four)
        }
        "contains" | "propertyNames" => (Shape::Schemas, Draft::Six),
        "if" | "then" | "else" => (Shape::Schemas, Draft::Seven),
        "prefixItems" | "unevaluatedItems" | "unevaluatedProperties" => (Shape::Schemas, Draft::Modern),
        "properties" | "patternProperties" | "dependencies" => (Shape::Members, Draft::Four),
        "dependentRequired" | "dependentSchemas" => (Shape::Members, Draft::Modern),
        "oneOf" | "anyOf" => (Shape::Choice, Draft::Four),
        "$ref" => (Shape::Reference, Draft::Four),
        "$dynamicRef" | "$recursiveRef" => (Shape::Reference, Draft::Modern),
        _ => return None,
    };
    (draft >= first_draft).then_some(shape)
}

pub(super) struct Standard {
    /// A reference to the first document.
    pub(super) root: Value,
    /// By URL.
    pub(super) documents: Vec<(String, Value)>,
}

pub(super) fn standardize(root: &Json, imports: &[(String, Json)], dialect: Dialect) -> Result<Standard> {
    let (documents, root) = Documents::of(root, imports);
    let mut rewriter =
        Rewriter { documents, dialect, urls: HashMap::new(), unwritten: Vec::new(), walk: Walk::of_schema() };
    let mut standard = Standard { root: rewriter.link(root, &DynamicScope::default()), documents: Vec::new() };
    while let Some((url, place, scope)) = rewriter.unwritten.pop() {
        let mut document = rewriter.schema(&place, &scope)?;
        if let Value::Object(members) = &mut document {
            members.insert("$schema".to_owned(), place.meta.url.into());
        }
        standard.documents.push((url, document));
    }
    Ok(standard)
}

/// Numbers lose their digits beyond 64 bits, so the rules that compare them go to [`numbers`].
pub(super) fn value_of(json: &Json) -> Value {
    match json {
        Json::Null => Value::Null,
        Json::Bool(flag) => Value::Bool(*flag),
        Json::Number(number) => Value::Number(instance::nearest(number)),
        Json::String(text) => Value::String(text.clone()),
        Json::Array(items) => items.iter().map(value_of).collect(),
        Json::Object(members) => members.iter().map(|(name, member)| (name.clone(), value_of(member))).collect(),
    }
}

/// A meta-schema of the user's own may build on any draft. A rule must not be ignored because of our guess.
fn check_draft_is_known(members: &Members, meta: MetaSchema) -> Result<()> {
    if !meta.is_assumed || meta.draft == Draft::Modern {
        return Ok(());
    }
    let has_reference = members.contains_key("$ref");
    let is_ignored = |keyword: &str| shape_of(keyword, meta.draft).is_none() || has_reference && keyword != "$ref";
    match members.keys().find(|keyword| shape_of(keyword, Draft::Modern).is_some() && is_ignored(keyword)) {
        Some(keyword) => Err(invalid!("`{keyword}` depends on the draft: name one of the standard drafts in $schema")),
        None => Ok(()),
    }
}

fn without_repeats(items: &[Json]) -> Value {
    let mut seen = HashSet::new();
    items.iter().filter(|item| seen.insert(item.identity())).map(value_of).collect()
}

struct Rewriter<'a> {
    documents: Documents<'a>,
    dialect: Dialect,
    /// By the target's address. Its dynamic references can differ with the scope.
    urls: HashMap<(*const Json, DynamicScope), String>,
    unwritten: Vec<(String, Located<'a>, DynamicScope)>,
    walk: Walk,
}

impl<'a> Rewriter<'a> {
    /// A reference to the target's document.
    fn link(&mut self, target: Located<'a>, scope: &DynamicScope) -> Value {
        let number = self.urls.len();
        let scope = self.documents.enter(scope, &target);
        let url = self.urls.entry((target.json, scope.clone())).or_insert_with(|| {
            let url = format!("json-schema://registry/{number}");
            self.unwritten.push((url.clone(), target, scope));
            url
        });
        json!({"$ref": url})
    }

    fn schema(&mut self, place: &Located<'a>, scope: &DynamicScope) -> Result<Value> {
        let Json::Object(members) = place.json else { return Ok(value_of(place.json)) };
        self.walk.spend(members.len())?;
        check_draft_is_known(members, place.meta)?;
        let draft = place.meta.draft;
        let scope = &self.documents.enter(scope, place);
        // Before 2019-09, the keywords beside `$ref` mean nothing.
        let is_just_a_reference = draft < Draft::Modern && members.contains_key("$ref");

        let mut rules = Map::new();
        let mut of_numbers = Members::new();
        let mut further = Vec::new();
        for (keyword, value) in members.iter().filter(|(keyword, _)| !is_just_a_reference || *keyword == "$ref") {
            let mut keep = |rule| drop(rules.insert(keyword.clone(), rule));
            match (shape_of(keyword, draft), value) {
                (None, _) => {}
                (Some(Shape::Schemas), _) => keep(self.inner(place, value, scope)?),
                (Some(Shape::Members), Json::Object(named)) => keep(self.members(place, keyword, named, scope)?),
                (Some(Shape::Choice), Json::Array(branches)) => {
                    further.push(choice(keyword, self.alternatives(place, branches, scope)?, draft))
                }
                (Some(Shape::Reference), Json::String(text)) => {
                    further.push(self.reference(place, keyword, text, scope)?)
                }
                (Some(_), _) if numbers::takes(keyword, value, draft) => {
                    of_numbers.insert(keyword.clone(), value.clone());
                }
                (Some(_), _) => keep(self.data(keyword, value)?),
            }
        }
        if !of_numbers.is_empty() {
            rules.insert(numbers::KEYWORD.to_owned(), numbers::pack(of_numbers));
        }
        Ok(joined(rules, further))
    }

    fn inner(&mut self, outer: &Located<'a>, json: &'a Json, scope: &DynamicScope) -> Result<Value> {
        let place = outer.at(json);
        match json {
            // The validator refuses an object with fewer members than a list of required names has.
            Json::Array(names) if names.iter().all(|name| name.as_str().is_some()) => Ok(without_repeats(names)),
            Json::Array(items) => items.iter().map(|item| self.inner(outer, item, scope)).collect(),
            _ if place.meta != outer.meta => Ok(self.link(place, scope)),
            _ => self.schema(&place, scope),
        }
    }

    fn members(
        &mut self,
        outer: &Located<'a>,
        keyword: &str,
        named: &'a Members,
        scope: &DynamicScope,
    ) -> Result<Value> {
        let mut rewritten = Map::new();
        for (name, member) in named {
            let name = if keyword == "patternProperties" { self.dialect.spell(name)? } else { name.clone() };
            rewritten.insert(name, self.inner(outer, member, scope)?);
        }
        Ok(Value::Object(rewritten))
    }

    fn data(&self, keyword: &str, value: &Json) -> Result<Value> {
        match (keyword, value) {
            ("pattern", Json::String(pattern)) => self.dialect.spell(pattern).map(Value::from),
            ("multipleOf", Json::Number(divisor)) if divisor.as_f64() <= 0.0 => {
                Err(invalid!("multipleOf must be above 0"))
            }
            _ => Ok(value_of(value)),
        }
    }

    fn reference(&mut self, from: &Located<'a>, keyword: &str, text: &str, scope: &DynamicScope) -> Result<Value> {
        let (name, fragment) = text.split_once('#').unwrap_or((text, ""));
        if let Some(meta) = MetaSchema::named(name) {
            return Ok(json!({"$ref": format!("{}#{fragment}", meta.url)}));
        }
        let first = self.documents.resolve(from, text)?;
        let dynamic = if keyword == "$ref" { None } else { self.documents.outermost(scope, &first, fragment) };
        Ok(self.link(dynamic.unwrap_or(first), scope))
    }

    /// Joins the branches that are one constant each. The validator tries every branch, but looks an `enum` up.
    fn alternatives(&mut self, outer: &Located<'a>, branches: &'a [Json], scope: &DynamicScope) -> Result<Value> {
        let mut seen = HashSet::new();
        let mut strings = Vec::new();
        let mut integers = Vec::new();
        let mut rewritten = Vec::new();
        for branch in branches {
            // A repeated constant stays a branch, so that it fails a `oneOf`.
            match constant_of(branch, outer.meta.draft).filter(|constant| seen.insert(constant.identity())) {
                Some(text @ Json::String(_)) => strings.push(value_of(text)),
                Some(number) => integers.push(number.clone()),
                None => rewritten.push(self.inner(outer, branch, scope)?),
            }
        }

        if !integers.is_empty() {
            let rule = Members::from([("enum".to_owned(), Json::Array(integers))]);
            rewritten.insert(0, Value::from_iter([(numbers::KEYWORD, numbers::pack(rule))]));
        }
        if !strings.is_empty() {
            rewritten.insert(0, json!({"enum": strings}));
        }
        Ok(rewritten.into())
    }
}

fn joined(mut rules: Map<String, Value>, mut further: Vec<Value>) -> Value {
    if rules.is_empty() && further.len() == 1 {
        return further.swap_remove(0);
    }
    if !further.is_empty() {
        further.extend(rules.remove_entry("allOf").map(|own| Value::from_iter([own])));
        rules.insert("allOf".to_owned(), further.into());
    }
    Value::Object(rules)
}

/// A choice that fails with one reason. The validator would list those of every branch, which takes exponential time
/// in a recursive schema.
fn choice(keyword: &str, branches: Value, draft: Draft) -> Value {
    let complaint =
        if keyword == "oneOf" { "does not fit exactly one branch of oneOf" } else { "fits no branch of anyOf" };
    let choice = Value::from_iter([(keyword, branches)]);
    match draft {
        // Unlike `not`, `if` tells `unevaluatedProperties` what it has seen.
        Draft::Modern => json!({"if": choice, "else": {"not": {COMPLAINT: complaint}}}),
        _ => json!({"not": {"not": choice, COMPLAINT: complaint}}),
    }
}

/// The one string or integer that a schema allows, if it has no other rule.
fn constant_of(schema: &Json, draft: Draft) -> Option<&Json> {
    let constant = match (schema.get("const"), schema.get("enum").and_then(Json::as_array)) {
        (Some(constant), None) if draft != Draft::Four => constant,
        (None, Some([constant])) => constant,
        _ => return None,
    };
    let types: &[&str] = match constant {
        Json::String(_) => &["string"],
        _ if constant.as_i64().is_none() => return None,
        // In draft 4, 1.0 equals 1 but is no integer.
        _ if draft == Draft::Four => &["number"],
        _ => &["number", "integer"],
    };

    let adds_nothing = |(keyword, value): (&String, &Json)| match keyword.as_str() {
        "const" | "enum" => true,
        "type" => value.as_str().is_some_and(|name| types.contains(&name)),
        other => ANNOTATIONS.contains(&other) || other.starts_with("x-"),
    };
    schema.as_object()?.iter().all(adds_nothing).then_some(constant)
}
