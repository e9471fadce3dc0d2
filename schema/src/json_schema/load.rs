//! From JSON to nodes. Definitions that no `$ref` reaches are not looked at.

use std::collections::{HashMap, HashSet};
use std::sync::OnceLock;

use indexmap::{IndexMap, IndexSet};

use super::documents::{Documents, Draft, Located};
use super::{
    Additional, Array, Bounds, Criterion, JsonSchema, Kind, Node, NodeId, Numeric, Object, Pattern, Rest, Text,
};
use crate::error::invalid;
use crate::json::{self, Dialect, Json, Number};
use crate::limits::Walk;
use crate::{Error, Import, Result};

pub(crate) fn load(text: &str, imports: &[Import<'_>]) -> Result<JsonSchema> {
    let mut document = json::parse(text, Dialect::JSON_SCHEMA)?;
    document.respell(Number::through_big_decimal);
    let imported = imports.iter().map(|import| {
        json::parse(import.text, Dialect::JSON_SCHEMA)
            .map(|document| (import.name.to_owned(), document))
            .map_err(|error| invalid!("in reference {:.200}: {error}", import.name))
    });
    let imports = imported.collect::<Result<Vec<_>>>()?;

    let (documents, root) = Documents::of(&document, &imports);
    let (loaded, patterns, walk) = (HashMap::new(), HashMap::new(), Walk::of_schema());
    let mut loader = Loader { documents, nodes: Vec::new(), loaded, unresolved: Vec::new(), patterns, walk };
    let root = loader.schema(&root)?;
    loader.link()?;
    let nodes = loader.nodes;
    Ok(JsonSchema { document, imports, nodes, root, validator: OnceLock::new() })
}

struct Loader<'a> {
    documents: Documents<'a>,
    nodes: Vec<Node>,
    /// By the subschema's address.
    loaded: HashMap<*const Json, NodeId>,
    /// References and their targets. They are loaded in a loop, so that a chain of them takes no stack.
    unresolved: Vec<(NodeId, Located<'a>)>,
    patterns: HashMap<&'a str, Pattern>,
    walk: Walk,
}

fn wrong(keyword: &str, value: &Json, expected: &str) -> Error {
    invalid!("\"{keyword}\" must be {expected}, not {}", value.brief())
}

/// The keywords that only one kind of value heeds, each with the first draft that knows it.
fn keywords_of(kind: &str) -> &'static [(&'static str, Draft)] {
    use Draft::{Four, Modern, Six};
    match kind {
        "string" => &[("minLength", Four), ("maxLength", Four), ("pattern", Four), ("format", Four)],
        "number" => &[
            ("minimum", Four),
            ("maximum", Four),
            ("exclusiveMinimum", Four),
            ("exclusiveMaximum", Four),
            ("multipleOf", Four),
        ],
        "array" => &[
            ("items", Four),
            ("additionalItems", Four),
            ("minItems", Four),
            ("maxItems", Four),
            ("uniqueItems", Four),
            ("contains", Six),
            ("prefixItems", Modern),
            ("unevaluatedItems", Modern),
        ],
        _ => &[
            ("properties", Four),
            ("patternProperties", Four),
            ("additionalProperties", Four),
            ("required", Four),
            ("minProperties", Four),
            ("maxProperties", Four),
            ("dependencies", Four),
            ("propertyNames", Six),
            ("dependentRequired", Modern),
            ("dependentSchemas", Modern),
            ("unevaluatedProperties", Modern),
        ],
    }
}

impl<'a> Located<'a> {
    fn since(&self, draft: Draft, keyword: &str) -> Option<&'a Json> {
        self.json.get(keyword).filter(|_| self.draft >= draft)
    }

    fn read<T>(&self, keyword: &str, expected: &str, convert: impl Fn(&'a Json) -> Option<T>) -> Result<Option<T>> {
        self.json.get(keyword).map(|value| convert(value).ok_or_else(|| wrong(keyword, value, expected))).transpose()
    }

    fn number(&self, keyword: &str) -> Result<Option<Number>> {
        self.read(keyword, "a number", |value| value.as_number().cloned())
    }

    fn counts(&self, min: &str, max: &str) -> Result<Bounds> {
        let count = |value: &Json| value.as_number().filter(|number| number.as_f64().fract() == 0.0).cloned();
        Ok(Bounds { min: self.read(min, "an integer", count)?, max: self.read(max, "an integer", count)? })
    }

    fn mentions(&self, kind: &str) -> bool {
        let counts = |keyword: &str| keyword != "format" || self.draft < Draft::Modern;
        keywords_of(kind).iter().any(|(keyword, draft)| counts(keyword) && self.since(*draft, keyword).is_some())
    }

    fn numeric(&self, is_integer: bool) -> Result<Kind> {
        let inclusive = Bounds { min: self.number("minimum")?, max: self.number("maximum")? };
        // In draft 4, a flag makes the bound exclusive.
        let exclusive = |keyword, inclusive: &Option<Number>| match self.draft {
            Draft::Four => Ok(self.read(keyword, "a boolean", Json::as_bool)?.filter(|is| *is).and(inclusive.clone())),
            _ => self.number(keyword),
        };
        let exclusive = Bounds {
            min: exclusive("exclusiveMinimum", &inclusive.min)?,
            max: exclusive("exclusiveMaximum", &inclusive.max)?,
        };
        let multiple_of = self.number("multipleOf")?;
        Ok(Kind::Number(Box::new(Numeric { is_integer, inclusive, exclusive, multiple_of })))
    }
}

fn names(value: &Json) -> Option<IndexSet<String>> {
    value.as_array()?.iter().map(|name| name.as_str().map(str::to_owned)).collect()
}

impl<'a> Loader<'a> {
    fn add(&mut self, kind: Kind) -> NodeId {
        self.nodes.push(Node { kind, has_default: false, is_bytes: false });
        NodeId(self.nodes.len() - 1)
    }

    fn set(&mut self, id: NodeId, kind: Kind) {
        self.nodes.get_mut(id.0).expect("the loader made the id").kind = kind;
    }

    fn target(&self, id: NodeId) -> Option<NodeId> {
        if let Kind::Reference(target) = self.nodes.get(id.0)?.kind { Some(target) } else { None }
    }

    /// Loads the targets of references, and points each reference at the end of its chain.
    fn link(&mut self) -> Result<()> {
        while let Some((reference, place)) = self.unresolved.pop() {
            let target = self.schema(&place)?;
            self.set(reference, Kind::Reference(target));
        }
        let anything = self.add(Kind::Anything);
        for start in (0..anything.0).map(NodeId) {
            let (mut chain, mut end) = (HashSet::new(), start);
            while let Some(next) = self.target(end) {
                end = if chain.insert(end) { next } else { anything };
            }
            chain.into_iter().for_each(|link| self.set(link, Kind::Reference(end)));
        }
        Ok(())
    }

    fn schema(&mut self, place: &Located<'a>) -> Result<NodeId> {
        if let Some(&id) = self.loaded.get(&std::ptr::from_ref(place.json)) {
            return Ok(id);
        }
        self.walk.enter()?;
        let id = match place.json {
            Json::Bool(true) => self.add(Kind::Anything),
            Json::Bool(false) => self.add(Kind::Nothing),
            Json::Object(_) => {
                let parts = self.parts(place)?;
                match parts.as_slice() {
                    [] => self.add(Kind::Anything),
                    [only] => *only,
                    _ => self.add(Kind::Combined(Criterion::All, parts)),
                }
            }
            other => return Err(invalid!("{} is no JSON schema: use an object, true or false", other.brief())),
        };
        for keyword in ["title", "description", "$ref"] {
            place.read(keyword, "a string", Json::as_str)?;
        }
        if let Some(node) = self.nodes.get_mut(id.0) {
            node.has_default = place.json.get("default").is_some();
            node.is_bytes = place.json.get("connect.type").and_then(Json::as_str) == Some("bytes");
        }
        self.loaded.insert(place.json, id);
        self.walk.leave();
        Ok(id)
    }

    fn child(&mut self, place: &Located<'a>, since: Draft, keyword: &str) -> Result<Option<NodeId>> {
        place.since(since, keyword).map(|json| self.schema(&place.at(json))).transpose()
    }

    fn list(&mut self, place: &Located<'a>, keyword: &str) -> Result<Option<Vec<NodeId>>> {
        let items = place.read(keyword, "an array", Json::as_array)?;
        items.map(|items| items.iter().map(|item| self.schema(&place.at(item))).collect()).transpose()
    }

    fn parts(&mut self, place: &Located<'a>) -> Result<Vec<NodeId>> {
        let mut parts = Vec::new();
        let modern = ["$dynamicRef", "$recursiveRef"].map(|keyword| place.since(Draft::Modern, keyword));
        for reference in [place.json.get("$ref")].into_iter().chain(modern).filter_map(|json| json?.as_str()) {
            let id = self.add(Kind::Anything);
            self.unresolved.push((id, self.documents.resolve(place, reference)?));
            parts.push(id);
        }
        // Before 2019-09, the keywords beside `$ref` mean nothing.
        if !parts.is_empty() && place.draft < Draft::Modern {
            return Ok(parts);
        }
        let mut kinds = Vec::new();
        kinds.extend(place.read("enum", "an array", Json::as_array)?.map(|values| Kind::Enum(values.to_vec())));
        for criterion in [Criterion::All, Criterion::Any, Criterion::One] {
            kinds.extend(self.list(place, criterion.keyword())?.map(|parts| Kind::Combined(criterion, parts)));
        }
        kinds.extend(self.child(place, Draft::Four, "not")?.map(Kind::Not));
        kinds.extend(place.since(Draft::Six, "const").cloned().map(Kind::Const));
        self.typed_parts(place, &mut kinds)?;
        let [condition, then, otherwise] =
            ["if", "then", "else"].map(|keyword| self.child(place, Draft::Seven, keyword));
        let (condition, then, otherwise) = (condition?, then?, otherwise?);
        kinds.extend(condition.or(then).or(otherwise).map(|_| Kind::Conditional));
        parts.extend(kinds.into_iter().map(|kind| self.add(kind)));
        Ok(parts)
    }

    /// Adds the parts for `type`, and for keywords of kinds that `type` does not name.
    fn typed_parts(&mut self, place: &Located<'a>, kinds: &mut Vec<Kind>) -> Result<()> {
        let listed = |value: &Json| value.as_str().map_or_else(|| names(value), |only| Some([only.to_owned()].into()));
        let types = place.read("type", "a string or an array of strings", listed)?.unwrap_or_default();
        let typed = types.iter().map(|name| self.typed(place, name)).collect::<Result<Vec<_>>>()?;
        if place.json.get("type").and_then(Json::as_array).is_some() {
            kinds.push(Kind::Combined(Criterion::Any, typed.into_iter().map(|kind| self.add(kind)).collect()));
        } else {
            kinds.extend(typed);
        }
        for name in ["array", "object", "number", "string"] {
            let is_named = types.contains(name) || (name == "number" && types.contains("integer"));
            if !is_named && place.mentions(name) {
                kinds.push(self.typed(place, name)?);
            }
        }
        Ok(())
    }

    fn typed(&mut self, place: &Located<'a>, name: &str) -> Result<Kind> {
        match name {
            "null" => Ok(Kind::Null),
            "boolean" => Ok(Kind::Boolean),
            "number" | "integer" => place.numeric(name == "integer"),
            "string" => {
                let pattern = place.read("pattern", "a string", Json::as_str)?.map(|source| self.pattern(source));
                let length = place.counts("minLength", "maxLength")?;
                let format = place.json.get("format").and_then(Json::as_str).map(str::to_owned);
                Ok(Kind::String(Box::new(Text { length, pattern: pattern.transpose()?, format })))
            }
            "array" => self.array(place),
            "object" => self.object(place),
            other => {
                Err(invalid!("{other:.60} is no type: use null, boolean, integer, number, string, array or object"))
            }
        }
    }

    fn pattern(&mut self, source: &'a str) -> Result<Pattern> {
        if let Some(known) = self.patterns.get(source) {
            return Ok(known.clone());
        }
        let pattern = Pattern::new(source)?;
        self.patterns.insert(source, pattern.clone());
        Ok(pattern)
    }

    fn rest(&mut self, place: &Located<'a>, additional: &str, unevaluated: &str) -> Result<Rest> {
        let additional = match place.json.get(additional) {
            None | Some(Json::Bool(true)) => Additional::Allowed,
            Some(Json::Bool(false)) => Additional::Forbidden,
            Some(schema) => Additional::Only(self.schema(&place.at(schema))?),
        };
        Ok(Rest { additional, unevaluated: self.child(place, Draft::Modern, unevaluated)? })
    }

    fn array(&mut self, place: &Located<'a>) -> Result<Kind> {
        let has_prefix = place.since(Draft::Modern, "prefixItems").is_some();
        let (tuple, items, additional) = match place.json.get("items") {
            _ if has_prefix => (self.list(place, "prefixItems")?, None, "items"),
            Some(Json::Array(_)) => (self.list(place, "items")?, None, "additionalItems"),
            Some(Json::Bool(true)) if place.draft == Draft::Modern => (None, None, "additionalItems"),
            _ => (None, self.child(place, Draft::Four, "items")?, "additionalItems"),
        };
        let contains = self.child(place, Draft::Six, "contains")?;
        let mut contained = Bounds::default();
        if contains.is_some() && place.draft == Draft::Modern {
            contained = place.counts("minContains", "maxContains")?;
            contained.min.get_or_insert_with(|| Number::of("1".to_owned()));
        }
        Ok(Kind::Array(Box::new(Array {
            items,
            tuple: tuple.unwrap_or_default(),
            rest: self.rest(place, additional, "unevaluatedItems")?,
            count: place.counts("minItems", "maxItems")?,
            is_unique: place.read("uniqueItems", "a boolean", Json::as_bool)?.unwrap_or_default(),
            contained,
        })))
    }

    fn object(&mut self, place: &Located<'a>) -> Result<Kind> {
        let members =
            |keyword| Ok::<_, Error>(place.read(keyword, "an object", Json::as_object)?.into_iter().flatten());
        let mut object = Box::new(Object {
            properties: IndexMap::new(),
            patterns: Vec::new(),
            rest: self.rest(place, "additionalProperties", "unevaluatedProperties")?,
            count: place.counts("minProperties", "maxProperties")?,
            required: place.read("required", "an array of strings", names)?.unwrap_or_default(),
            dependent_names: IndexMap::new(),
            dependent_schemas: IndexMap::new(),
        });
        // No comparison reads it, but it must be a schema.
        self.child(place, Draft::Six, "propertyNames")?;
        for (name, json) in members("properties")? {
            object.properties.insert(name.clone(), self.schema(&place.at(json))?);
        }
        for (source, json) in members("patternProperties")? {
            object.patterns.push((self.pattern(source)?, self.schema(&place.at(json))?));
        }
        let keywords: &[&str] =
            if place.draft == Draft::Modern { &["dependentRequired", "dependentSchemas"] } else { &["dependencies"] };
        for keyword in keywords {
            for (name, json) in members(keyword)? {
                match names(json) {
                    Some(needed) => drop(object.dependent_names.insert(name.clone(), needed)),
                    None => drop(object.dependent_schemas.insert(name.clone(), self.schema(&place.at(json))?)),
                }
            }
        }
        Ok(Kind::Object(object))
    }
}
