//! JSON Schema, drafts 4 to 2020-12.
//!
//! Confluent compares schemas after splitting each into parts of one kind: `{"type": "string", "enum": […]}` is all
//! of a string and an enum. The verdicts depend on that shape, so [`Node`] has it too.

mod compatibility;
mod containers;
mod dialect;
mod documents;
mod instance;
mod load;
mod numbers;
mod pattern;
mod sample;
mod standard;
pub(crate) mod typed;
mod validate;

use std::ops::Index;
use std::sync::OnceLock;

pub(crate) use compatibility::compare;
use indexmap::{IndexMap, IndexSet};
pub(crate) use load::load;
use pattern::Pattern;
use validate::Validator;

use crate::json::{Json, Number};
use crate::{Column, Error, Result};

pub(crate) struct JsonSchema {
    document: Json,
    /// With their names.
    imports: Vec<(String, Json)>,
    nodes: Vec<Node>,
    root: NodeId,
    /// Compiled for the first payload.
    validator: OnceLock<Result<Validator>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct NodeId(usize);

pub(crate) struct Node {
    kind: Kind,
    has_default: bool,
    /// Kafka Connect's `"connect.type": "bytes"`.
    is_bytes: bool,
}

enum Kind {
    Anything,
    Nothing,
    Null,
    Boolean,
    String(Box<Text>),
    Number(Box<Numeric>),
    Array(Box<Array>),
    Object(Box<Object>),
    Enum(Vec<Json>),
    Const(Json),
    Combined(Criterion, Vec<NodeId>),
    Not(NodeId),
    Conditional,
    /// After loading, its target is no reference.
    Reference(NodeId),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Criterion {
    All,
    Any,
    One,
}

/// A minimum and a maximum.
#[derive(Default)]
struct Bounds {
    min: Option<Number>,
    max: Option<Number>,
}

struct Text {
    length: Bounds,
    pattern: Option<Pattern>,
    /// Only a column heeds it.
    format: Option<String>,
}

struct Numeric {
    is_integer: bool,
    inclusive: Bounds,
    exclusive: Bounds,
    multiple_of: Option<Number>,
}

struct Array {
    /// For all items of an array that is no tuple.
    items: Option<NodeId>,
    tuple: Vec<NodeId>,
    rest: Rest,
    count: Bounds,
    is_unique: bool,
    contained: Bounds,
}

struct Object {
    properties: IndexMap<String, NodeId>,
    patterns: Vec<(Pattern, NodeId)>,
    rest: Rest,
    count: Bounds,
    required: IndexSet<String>,
    dependent_names: IndexMap<String, IndexSet<String>>,
    dependent_schemas: IndexMap<String, NodeId>,
}

/// The rule for the items or properties that have no schema of their own.
struct Rest {
    additional: Additional,
    unevaluated: Option<NodeId>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Additional {
    Allowed,
    Forbidden,
    Only(NodeId),
}

impl Criterion {
    const fn keyword(self) -> &'static str {
        match self {
            Self::All => "allOf",
            Self::Any => "anyOf",
            Self::One => "oneOf",
        }
    }
}

impl Index<NodeId> for JsonSchema {
    type Output = Node;

    #[expect(clippy::indexing_slicing, reason = "only the loader makes ids, from this list")]
    fn index(&self, id: NodeId) -> &Node {
        &self.nodes[id.0]
    }
}

impl JsonSchema {
    pub(crate) fn text(&self) -> String {
        self.document.to_string()
    }

    pub(crate) fn normalized(&self) -> String {
        let mut document = self.document.clone();
        document.sort();
        document.to_string()
    }

    pub(crate) fn title(&self) -> Option<&str> {
        self.document.get("title")?.as_str()
    }

    /// The title, or else the `$id`, which draft 4 calls `id`. Empty if the schema has neither.
    pub(crate) fn type_name(&self) -> &str {
        let mut names = ["title", "$id", "id"].into_iter().filter_map(|key| self.document.get(key)?.as_str());
        names.find(|name| !name.is_empty()).unwrap_or_default()
    }

    fn resolved(&self, id: NodeId) -> NodeId {
        if let Kind::Reference(target) = self[id].kind { target } else { id }
    }

    /// The kinds that a schema is made of, two combinations deep.
    fn parts(&self, id: NodeId) -> Vec<&Kind> {
        let spread = |id| match &self[self.resolved(id)].kind {
            Kind::Combined(_, parts) => parts.iter().take(64).copied().collect(),
            _ => vec![id],
        };
        spread(id).into_iter().flat_map(spread).map(|id| &self[self.resolved(id)].kind).collect()
    }

    fn objects(&self) -> impl Iterator<Item = &Object> {
        self.parts(self.root)
            .into_iter()
            .filter_map(|kind| if let Kind::Object(one) = kind { Some(&**one) } else { None })
    }

    pub(crate) fn property_names(&self) -> Vec<&str> {
        self.objects().flat_map(|object| object.properties.keys()).map(String::as_str).collect()
    }

    /// A document's path, with `*` for each step that is no name in the schema.
    pub(crate) fn declared_part(&self, path: &str) -> String {
        let declares = |name: &str| {
            self.nodes.iter().any(|node| {
                matches!(&node.kind, Kind::Object(object) if object.properties.contains_key(name) || object.required.contains(name))
            })
        };
        path.split('/').skip(1).flat_map(|step| ["/", if declares(step) { step } else { "*" }]).collect()
    }

    pub(crate) fn column(&self, name: &str) -> Option<Column> {
        let parts = self.parts(*self.objects().find_map(|object| object.properties.get(name))?);
        let takes_text = parts.iter().any(|kind| match kind {
            Kind::Enum(values) => values.iter().all(|value| value.as_str().is_some()),
            other => matches!(other, Kind::String(_) | Kind::Anything | Kind::Const(Json::String(_))),
        });
        Some(Column { takes_text, takes_null: parts.iter().any(|kind| matches!(kind, Kind::Null)) })
    }

    pub(crate) fn check(&self, payload: &[u8]) -> Result<()> {
        let validator = self.validator.get_or_init(|| Validator::compile(&self.document, &self.imports));
        let validator = validator.as_ref().map_err(Error::clone)?;
        validator.check(&crate::json_payload(payload)?)
    }
}
