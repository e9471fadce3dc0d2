//! A `.proto` file as it was written, without comments. Names are not resolved, and need not be valid.

use std::fmt;
use std::sync::Arc;

use indexmap::IndexMap;

/// The greatest field number, which is written `max`.
pub(super) const NUMBER_MAX: i32 = (1 << 29) - 1;

/// The names of the scalar types, in the order of their numbers in a descriptor, from 1.
pub(super) const SCALARS: [&str; 18] = [
    "double", "float", "int64", "uint64", "int32", "fixed64", "fixed32", "bool", "string", "", "", "bytes", "uint32",
    "", "sfixed32", "sfixed64", "sint32", "sint64",
];

#[derive(Clone, Default)]
pub(super) struct File {
    pub(super) syntax: Option<&'static str>,
    pub(super) package: Option<String>,
    pub(super) imports: Vec<String>,
    pub(super) public_imports: Vec<String>,
    pub(super) options: Vec<Setting>,
    pub(super) scope: Scope,
    pub(super) services: Vec<Service>,
}

/// The declarations that both a file and a message can hold.
#[derive(Clone, Default)]
pub(super) struct Scope {
    pub(super) messages: Vec<Arc<Message>>,
    pub(super) enums: Vec<Enum>,
    pub(super) extends: Vec<Extend>,
}

#[derive(Clone, Default)]
pub(super) struct Message {
    pub(super) name: String,
    pub(super) reserved: Vec<Vec<Span>>,
    pub(super) options: Vec<Setting>,
    pub(super) fields: Vec<Field>,
    pub(super) oneofs: Vec<Oneof>,
    pub(super) groups: Vec<Group>,
    pub(super) extensions: Vec<Extensions>,
    pub(super) scope: Scope,
}

#[derive(Clone)]
pub(super) struct Field {
    pub(super) label: Option<Label>,
    pub(super) kind: FieldType,
    pub(super) name: String,
    pub(super) number: i32,
    /// `default` and `json_name` come last.
    pub(super) options: Vec<Setting>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Label {
    Optional = 1,
    Required = 2,
    Repeated = 3,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) enum FieldType {
    /// A scalar, a message or an enum.
    Named(String),
    Map {
        key: String,
        value: String,
    },
}

#[derive(Clone, Default)]
pub(super) struct Oneof {
    pub(super) name: String,
    pub(super) options: Vec<Setting>,
    pub(super) fields: Vec<Field>,
    pub(super) groups: Vec<Group>,
}

#[derive(Clone)]
pub(super) struct Group {
    pub(super) label: Option<Label>,
    pub(super) name: String,
    pub(super) number: i32,
    pub(super) fields: Vec<Field>,
}

#[derive(Clone, Default)]
pub(super) struct Enum {
    pub(super) name: String,
    pub(super) reserved: Vec<Vec<Span>>,
    pub(super) options: Vec<Setting>,
    pub(super) constants: Vec<Constant>,
}

#[derive(Clone)]
pub(super) struct Constant {
    pub(super) name: String,
    pub(super) number: i32,
    pub(super) options: Vec<Setting>,
}

/// An entry of `reserved` or `extensions`. A range includes its end.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Span {
    One(i32),
    Range(i32, i32),
    Name(String),
}

#[derive(Clone)]
pub(super) struct Extensions {
    pub(super) spans: Vec<Span>,
    pub(super) options: Vec<Setting>,
}

#[derive(Clone)]
pub(super) struct Extend {
    pub(super) extended: String,
    pub(super) fields: Vec<Field>,
}

#[derive(Clone, Default)]
pub(super) struct Service {
    pub(super) name: String,
    pub(super) options: Vec<Setting>,
    pub(super) methods: Vec<Method>,
}

#[derive(Clone)]
pub(super) struct Method {
    pub(super) name: String,
    pub(super) request: Argument,
    pub(super) response: Argument,
    pub(super) options: Vec<Setting>,
}

#[derive(Clone)]
pub(super) struct Argument {
    pub(super) is_stream: bool,
    pub(super) message: String,
}

/// An option, such as `(validate.rules).string.min_len = 1`.
#[derive(Clone)]
pub(super) struct Setting {
    pub(super) name: String,
    /// Whether the name stands in parentheses.
    pub(super) is_extension: bool,
    /// The parts after the name, with their parentheses.
    pub(super) path: Vec<String>,
    pub(super) value: Value,
}

#[derive(Clone, PartialEq)]
pub(super) enum Value {
    Text(String),
    /// A number, a boolean or an enum's constant.
    Word(String),
    Map(IndexMap<String, Value>),
    List(Vec<Value>),
}

pub(super) fn is_scalar(name: &str) -> bool {
    !name.is_empty() && SCALARS.contains(&name)
}

pub(super) fn is_map_key(name: &str) -> bool {
    is_scalar(name) && !matches!(name, "bytes" | "float" | "double")
}

impl File {
    pub(super) fn package(&self) -> &str {
        self.package.as_deref().unwrap_or_default()
    }

    pub(super) fn is_proto3(&self) -> bool {
        self.syntax == Some("proto3")
    }
}

impl Message {
    /// The key's and the value's type, if this is the entry type that a descriptor has for a map.
    pub(super) fn as_map_entry(&self) -> Option<(&str, &str)> {
        let part = |name, number| match self.fields.iter().take(2).find(|field| field.name == name)? {
            Field { kind: FieldType::Named(kind), number: found, .. } if *found == number => Some(kind.as_str()),
            _ => None,
        };
        part("key", 1).zip(part("value", 2)).filter(|(key, _)| is_map_key(key) && self.claims_map_entry())
    }

    pub(super) fn claims_map_entry(&self) -> bool {
        self.options.iter().any(|option| option.is("map_entry") && option.value.as_str() == Some("true"))
    }
}

impl Label {
    pub(super) const ALL: [Self; 3] = [Self::Optional, Self::Required, Self::Repeated];

    pub(super) const fn word(self) -> &'static str {
        match self {
            Self::Optional => "optional",
            Self::Required => "required",
            Self::Repeated => "repeated",
        }
    }
}

impl Setting {
    pub(super) fn plain(name: &str, value: Value) -> Self {
        Self { name: name.to_owned(), is_extension: false, path: Vec::new(), value }
    }

    pub(super) fn is(&self, name: &str) -> bool {
        !self.is_extension && self.name == name
    }
}

impl Value {
    pub(super) fn as_str(&self) -> Option<&str> {
        if let Self::Text(text) | Self::Word(text) = self { Some(text) } else { None }
    }

    pub(super) fn items(&self) -> &[Self] {
        if let Self::List(items) = self { items } else { std::slice::from_ref(self) }
    }

    /// A key that occurs twice has a list as its value.
    pub(super) fn append(&mut self, more: Self) {
        let into_items = |value| if let Self::List(items) = value { items } else { vec![value] };
        let mut items = into_items(std::mem::replace(self, Self::List(Vec::new())));
        items.extend(into_items(more));
        *self = Self::List(items);
    }
}

impl fmt::Display for FieldType {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Named(name) => formatter.write_str(name),
            Self::Map { key, value } => write!(formatter, "map<{key}, {value}>"),
        }
    }
}
