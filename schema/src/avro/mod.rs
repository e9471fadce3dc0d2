//! Avro, by the rules of Apache Avro's Java library 1.12, which Confluent's registry uses.

mod compatibility;
mod decode;
mod encode;
mod logical;
mod parse;
mod print;
mod sample;
pub(crate) mod typed;

use std::ops::Index;
use std::sync::OnceLock;

pub(crate) use compatibility::compare;
pub(crate) use decode::{branches, check, decode, decode_field, decode_standard, each_word};
pub(crate) use encode::{encode, encode_standard};
use indexmap::{IndexMap, IndexSet};
use logical::Logical;
pub(crate) use parse::parse;
pub(crate) use print::Form;

use crate::Column;
use crate::json::{Json, Members};

/// A schema with those that it refers to. Types may form cycles, so they stand in one list.
pub(crate) struct Avro {
    types: Vec<Type>,
    root: TypeId,
    /// The roots of the references. The stored text only names them.
    imported: Vec<TypeId>,
    width: OnceLock<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct TypeId(usize);

pub(crate) struct Type {
    kind: Kind,
    /// For records, enums and fixed.
    naming: Option<Naming>,
    properties: Members,
    logical: Option<Logical>,
}

enum Kind {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Array(TypeId),
    Map(TypeId),
    Union(Vec<TypeId>),
    Record {
        fields: IndexMap<String, Field>,
        is_error: bool,
    },
    Enum {
        symbols: IndexSet<String>,
        default: Option<String>,
    },
    Fixed(usize),
    /// A name whose definition has not ended yet. None remains after parsing.
    Pending,
}

struct Naming {
    name: Name,
    doc: Option<String>,
    aliases: IndexSet<Name>,
}

/// A full name.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Name(String);

struct Field {
    kind: TypeId,
    doc: Option<String>,
    default: Option<Json>,
    /// `None` for ascending.
    order: Option<&'static str>,
    aliases: IndexSet<String>,
    properties: Members,
}

impl Name {
    /// A dot in `name` overrides `namespace`.
    fn within(name: &str, namespace: Option<&str>) -> Self {
        let (namespace, simple) = name.rsplit_once('.').unwrap_or((namespace.unwrap_or_default(), name));
        Self(if namespace.is_empty() { simple.to_owned() } else { format!("{namespace}.{simple}") })
    }

    fn simple(&self) -> &str {
        self.0.rsplit('.').next().unwrap_or_default()
    }

    fn namespace(&self) -> Option<&str> {
        self.0.rsplit_once('.').map(|(namespace, _)| namespace)
    }
}

impl Kind {
    fn primitive(word: &str) -> Option<Self> {
        [Self::Null, Self::Boolean, Self::Int, Self::Long, Self::Float, Self::Double, Self::Bytes, Self::String]
            .into_iter()
            .find(|kind| kind.word() == word)
    }

    const fn word(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Int => "int",
            Self::Long => "long",
            Self::Float => "float",
            Self::Double => "double",
            Self::Bytes => "bytes",
            Self::String => "string",
            Self::Array(_) => "array",
            Self::Map(_) => "map",
            Self::Union(_) => "union",
            Self::Record { .. } | Self::Pending => "record",
            Self::Enum { .. } => "enum",
            Self::Fixed(_) => "fixed",
        }
    }
}

impl Type {
    fn name(&self) -> Option<&Name> {
        self.naming.as_ref().map(|naming| &naming.name)
    }

    /// The name that tells it from the other branches of a union.
    fn label(&self) -> &str {
        self.naming.as_ref().map_or(self.kind.word(), |naming| &naming.name.0)
    }
}

impl Index<TypeId> for Avro {
    type Output = Type;

    #[expect(clippy::indexing_slicing, reason = "only the parser makes ids, from this list")]
    fn index(&self, id: TypeId) -> &Type {
        &self.types[id.0]
    }
}

impl Avro {
    pub(crate) fn record_name(&self) -> Option<&str> {
        matches!(self[self.root].kind, Kind::Record { .. }).then(|| self[self.root].label())
    }

    pub(crate) fn field_names(&self) -> Vec<&str> {
        let Kind::Record { fields, .. } = &self[self.root].kind else { return Vec::new() };
        fields.keys().map(String::as_str).collect()
    }

    fn branches<'a>(&'a self, id: &'a TypeId) -> &'a [TypeId] {
        if let Kind::Union(branches) = &self[*id].kind { branches } else { std::slice::from_ref(id) }
    }

    /// The branches other than null.
    fn filled(&self, branches: &[TypeId]) -> impl Iterator<Item = TypeId> {
        branches.iter().copied().filter(|branch| !matches!(self[*branch].kind, Kind::Null))
    }

    /// The name of the record that a payload holds, also as the branch of a union.
    pub(crate) fn type_name(&self, mut payload: &[u8]) -> Option<&str> {
        let Kind::Union(branches) = &self[self.root].kind else { return self.record_name() };
        let zigzag = prost::encoding::decode_varint(&mut payload).ok()?;
        self[*branches.get(usize::try_from(zigzag / 2).ok()?)?].name().map(|name| name.0.as_str())
    }

    /// The fields of all records. Those that are null or a record take no bytes.
    fn width(&self) -> usize {
        let fields = |one: &Type| if let Kind::Record { fields, .. } = &one.kind { fields.len() } else { 0 };
        *self.width.get_or_init(|| self.types.iter().map(fields).sum())
    }

    pub(crate) fn column(&self, name: &str) -> Option<Column> {
        let Kind::Record { fields, .. } = &self[self.root].kind else { return None };
        let types = self.branches(&fields.get(name)?.kind).iter().map(|&id| &self[id]);
        // A spreadsheet's number for a date counts from 1900, and Avro's from 1970.
        let is_text = |one: &Type| match one.logical {
            Some(Logical::Date) => true,
            Some(Logical::Decimal { .. }) => false,
            _ => matches!(one.kind, Kind::String | Kind::Enum { .. } | Kind::Bytes),
        };
        Some(Column {
            takes_text: types.clone().any(is_text),
            takes_null: types.clone().any(|one| matches!(one.kind, Kind::Null)),
        })
    }
}
