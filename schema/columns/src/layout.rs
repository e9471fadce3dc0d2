//! A table's columns, and their changes. They only grow, by the rules of Iceberg's format version 2.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use thalweg_schema::typed::{DataType, Member, Scalar};

use crate::row::{ENVELOPE, Envelope, WHOLE_VALUE};
use crate::{Error, Result};

/// Of all levels together. Each takes memory in a writer, and a level in each row.
const COLUMNS_MAX: usize = 10_000;

/// Iceberg's field id. No two columns of a table ever have the same.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct ColumnId(pub(crate) i32);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Column {
    pub(crate) id: ColumnId,
    /// Unique among its siblings, regardless of case.
    pub(crate) name: String,
    /// The name of the member whose values it takes. A member has one column for each type that it has had.
    pub(crate) member: String,
    pub(crate) kind: Kind,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Kind {
    Scalar(Scalar),
    Struct(Vec<Column>),
    List(Box<Column>),
    Map { key: Box<Column>, value: Box<Column> },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Layout {
    pub(crate) envelope: Column,
    /// Those of the value's fields.
    pub(crate) columns: Vec<Column>,
    ids: Ids,
}

/// The number of ids that were given.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Ids(usize);

impl Default for Layout {
    fn default() -> Self {
        let mut ids = Ids::default();
        let envelope = ids.column(ENVELOPE.to_owned(), ENVELOPE, &Envelope::data_type());
        Self { envelope, columns: Vec::new(), ids }
    }
}

impl Layout {
    /// The highest id of a column.
    pub const fn last_id(&self) -> usize {
        self.ids.0
    }

    /// Adds and widens columns, so that they can take values of this type. A failure changes nothing.
    pub fn adopt(&mut self, data_type: &DataType) -> Result<()> {
        let mut ids = self.ids;
        let mut columns = self.columns.clone();
        ids.adopt(&mut columns, &members_of(data_type), &[ENVELOPE]);
        if ids.0 > COLUMNS_MAX {
            return Err(Error::TooManyColumns(COLUMNS_MAX));
        }

        self.ids = ids;
        self.columns = columns;
        Ok(())
    }
}

/// A value that is no struct has one column.
pub(crate) fn members_of(data_type: &DataType) -> Cow<'_, [Member]> {
    match data_type {
        DataType::Struct(members) => members.into(),
        other => vec![Member::new(WHOLE_VALUE, other.clone())].into(),
    }
}

impl Ids {
    fn adopt(&mut self, columns: &mut Vec<Column>, members: &[Member], reserved: &[&str]) {
        for member in members {
            if let Some(column) = columns.iter_mut().find(|column| column.takes(member)) {
                self.widen(column, &member.data_type);
                continue;
            }

            let is_taken = |name: &str| {
                let mut names = columns.iter().map(|column| column.name.as_str()).chain(reserved.iter().copied());
                names.any(|other| is_same_name(other, name))
            };
            let name = names_for(member).find(|name| !is_taken(name)).expect("the names have no end");
            columns.push(self.column(name, &member.name, &member.data_type));
        }
    }

    fn widen(&mut self, column: &mut Column, data_type: &DataType) {
        match (&mut column.kind, data_type) {
            (Kind::Scalar(own), DataType::Scalar(other)) => *own = wider(*own, *other).expect("the column takes it"),
            (Kind::Struct(columns), DataType::Struct(members)) => self.adopt(columns, members, &[]),
            (Kind::List(element), DataType::List(other))
            | (Kind::Map { value: element, .. }, DataType::Map(_, other)) => {
                self.widen(element, other);
            }
            _ => unreachable!("the column takes it"),
        }
    }

    fn column(&mut self, name: String, member: &str, data_type: &DataType) -> Column {
        self.0 += 1;
        let id = ColumnId(i32::try_from(self.0).expect("a type has a limit"));
        let mut inner = |name: &str, data_type: &DataType| Box::new(self.column(name.to_owned(), name, data_type));
        let kind = match data_type {
            DataType::Scalar(scalar) => Kind::Scalar(*scalar),
            DataType::List(element) => Kind::List(inner("element", element)),
            DataType::Map(key, value) => Kind::Map { key: inner("key", &(*key).into()), value: inner("value", value) },
            DataType::Struct(members) => {
                let mut columns = Vec::new();
                self.adopt(&mut columns, members, &[]);
                Kind::Struct(columns)
            }
        };
        Column { id, name, member: member.to_owned(), kind }
    }
}

impl Column {
    /// Whether the member's values belong here, if need be after a widening. No sibling then takes them too.
    pub(crate) fn takes(&self, member: &Member) -> bool {
        self.member == member.name && self.kind.can_widen_to(&member.data_type)
    }
}

impl Kind {
    fn can_widen_to(&self, data_type: &DataType) -> bool {
        match (self, data_type) {
            (Self::Scalar(own), DataType::Scalar(other)) => wider(*own, *other).is_some(),
            (Self::Struct(_), DataType::Struct(_)) => true,
            (Self::List(element), DataType::List(other)) => element.kind.can_widen_to(other),
            (Self::Map { key, value }, DataType::Map(other_key, other)) => {
                key.kind == Self::Scalar(*other_key) && value.kind.can_widen_to(other)
            }
            _ => false,
        }
    }
}

/// `None` if Iceberg has no promotion between the two.
fn wider(one: Scalar, other: Scalar) -> Option<Scalar> {
    use Scalar::{Decimal, Double, Float, Int, Long};
    match (one, other) {
        _ if one == other => Some(one),
        (Int, Long) | (Long, Int) => Some(Long),
        (Float, Double) | (Double, Float) => Some(Double),
        (Decimal { precision, scale }, Decimal { precision: other, scale: other_scale }) if scale == other_scale => {
            Some(Decimal { precision: precision.max(other), scale })
        }
        _ => None,
    }
}

/// Spark and DuckDB ignore the case of names.
fn is_same_name(one: &str, other: &str) -> bool {
    one.chars().flat_map(char::to_lowercase).eq(other.chars().flat_map(char::to_lowercase))
}

/// `total`, `total_double`, `total_double_2`, and so on. A dot would read as a path.
fn names_for(member: &Member) -> impl Iterator<Item = String> {
    let plain = member.name.replace(|character: char| !character.is_alphanumeric(), "_");
    let plain = if plain.is_empty() { "_".to_owned() } else { plain };
    let typed = format!("{plain}_{}", word_for(&member.data_type));
    [plain, typed.clone()].into_iter().chain((2..).map(move |number| format!("{typed}_{number}")))
}

const fn word_for(data_type: &DataType) -> &'static str {
    match data_type {
        DataType::Scalar(Scalar::Boolean) => "boolean",
        DataType::Scalar(Scalar::Int) => "int",
        DataType::Scalar(Scalar::Long) => "long",
        DataType::Scalar(Scalar::Float) => "float",
        DataType::Scalar(Scalar::Double) => "double",
        DataType::Scalar(Scalar::Decimal { .. }) => "decimal",
        DataType::Scalar(Scalar::Date) => "date",
        DataType::Scalar(Scalar::Time) => "time",
        DataType::Scalar(Scalar::Timestamp) => "timestamp",
        DataType::Scalar(Scalar::TimestampTz) => "timestamptz",
        DataType::Scalar(Scalar::String) => "string",
        DataType::Scalar(Scalar::Json) => "json",
        DataType::Scalar(Scalar::Binary) => "binary",
        DataType::Struct(_) => "struct",
        DataType::List(_) => "list",
        DataType::Map(..) => "map",
    }
}
