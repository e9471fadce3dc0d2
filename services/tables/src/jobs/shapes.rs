//! The ways from a record's value to a row, one for each schema among a job's records.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;
use thalweg_columns::Layout;
use thalweg_decoder::{Serial, Shelf};
use thalweg_messages::table::TableMode;
use thalweg_schema::Schema;
use thalweg_schema::limits::DecodeBudget;
use thalweg_schema::typed::{DataType, Reader, Scalar, Value};
use thalweg_schema::wire::{Framed, SchemaKey};

use super::projection::Projection;

/// A Protobuf value can name any message, also one that does not exist.
const SHAPES_MAX: usize = 4096;
/// Debezium puts it in place of a large value that an update of PostgreSQL has not changed.
const UNAVAILABLE: &[u8] = b"__debezium_unavailable_value";
/// The same in base64, and as a UUID.
const UNAVAILABLE_ENCODED: [&[u8]; 2] =
    [b"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==", b"b68a35a7-17ad-35b3-af2a-ae46edb4545a"];

/// A position in [`Shapes::all`], or the reason why a record has none.
pub(super) type Found = Result<usize, String>;

pub(super) struct Shapes<'a> {
    shelf: &'a Shelf,
    mode: TableMode,
    fields: Option<&'a BTreeSet<String>>,
    pub(super) layout: Layout,
    pub(super) all: Vec<Shape<'a>>,
    /// By the schema and the key of its reader. `None` stands for values without a schema.
    found: FxHashMap<Option<(SchemaKey, &'a [u8])>, Found>,
}

pub(super) struct Shape<'a> {
    /// That of the rows.
    pub(super) data_type: DataType,
    /// `None` for bytes.
    reader: Option<(&'a Schema, Reader)>,
    change: Option<ChangeEvent>,
    projection: Projection<'a>,
}

/// The positions of two members of Debezium's envelope.
#[derive(Clone, Copy)]
struct ChangeEvent {
    after: usize,
    operation: usize,
}

impl<'a> Shapes<'a> {
    pub(super) fn new(shelf: &'a Shelf, mode: TableMode, fields: Option<&'a BTreeSet<String>>, layout: Layout) -> Self {
        Self { shelf, mode, fields, layout, all: Vec::new(), found: FxHashMap::default() }
    }

    pub(super) fn of_bytes(&mut self) -> Found {
        self.find(None, || {
            Ok(Shape { data_type: Scalar::Binary.into(), reader: None, change: None, projection: Projection::Whole })
        })
    }

    /// `serial` is `None` if the registry lacks the schema.
    pub(super) fn of_framed(&mut self, framed: &Framed<'a>, serial: Option<Serial>) -> Found {
        let serial =
            serial.ok_or_else(|| format!("the registry has no schema with {} that the table may read", framed.key))?;
        let schema = self.shelf.get(serial).map_err(|error| misfit(framed, &error))?;
        let reader_key = schema.reader_key(framed).map_err(|error| misfit(framed, &error))?;

        let mode = self.mode;
        self.find(Some((framed.key, reader_key)), || {
            let reader = schema.reader(framed).map_err(|error| misfit(framed, &error))?;
            let change = ChangeEvent::within(reader.data_type()).filter(|_| mode == TableMode::Upsert);
            let data_type = change.map_or(reader.data_type(), |(_, row)| row).clone();
            let change = change.map(|(change, _)| change);
            Ok(Shape { data_type, reader: Some((schema, reader)), change, projection: Projection::Whole })
        })
    }

    fn find(&mut self, key: Option<(SchemaKey, &'a [u8])>, make: impl FnOnce() -> Result<Shape<'a>, String>) -> Found {
        if let Some(found) = self.found.get(&key) {
            return found.clone();
        }

        let found = make().and_then(|mut shape| {
            if let Some(fields) = self.fields {
                (shape.projection, shape.data_type) =
                    Projection::of_row(&shape.data_type, fields).ok_or("it has none of the table's fields")?;
            }
            self.layout.adopt(&shape.data_type).map_err(|error| error.to_string())?;
            self.all.push(shape);
            Ok(self.all.len() - 1)
        });
        if found.is_ok() || self.found.len() < SHAPES_MAX {
            self.found.insert(key, found.clone());
        }
        found
    }
}

impl<'a> Shape<'a> {
    /// `None` for an event that deletes its key.
    pub(super) fn row(
        &self,
        bytes: &'a [u8],
        framed: Option<Framed<'a>>,
        budget: DecodeBudget,
    ) -> Result<Option<Value<'a>>, String> {
        let Some(((schema, reader), framed)) = self.reader.as_ref().zip(framed) else {
            return Ok(Some(Value::Bytes(bytes.into())));
        };
        let value = schema.decode_typed(reader, &framed, budget).map_err(|error| misfit(&framed, &error))?;
        let row = match self.change {
            Some(change) => change.row(value)?,
            None => Some(value),
        };
        match row.map(|row| self.projection.apply(row)) {
            Some(row) if self.change.is_some() && has_placeholder(&row) => {
                Err("it lacks a large value that has not changed: give the table REPLICA IDENTITY FULL".to_owned())
            }
            row => Ok(row),
        }
    }
}

impl ChangeEvent {
    /// With the type of its rows.
    fn within(data_type: &DataType) -> Option<(Self, &DataType)> {
        let DataType::Struct(members) = data_type else { return None };
        let find = |name: &str| members.iter().enumerate().find(|(_, member)| member.name == name);
        let (after, row) = find("after").filter(|(_, member)| matches!(member.data_type, DataType::Struct(_)))?;
        let (operation, _) = find("op").filter(|(_, member)| member.data_type == Scalar::String.into())?;
        find("before").and(find("source")).map(|_| (Self { after, operation }, &row.data_type))
    }

    fn row(self, event: Value<'_>) -> Result<Option<Value<'_>>, String> {
        let mut members = if let Value::Struct(members) = event { members } else { Vec::new() };
        if matches!(members.get(self.operation), Some(Value::Bytes(operation)) if **operation == *b"d") {
            return Ok(None);
        }
        match members.get_mut(self.after).map(|after| std::mem::replace(after, Value::Null)) {
            Some(row @ Value::Struct(_)) => Ok(Some(row)),
            _ => Err("it is a change event that neither has a row nor deletes one".to_owned()),
        }
    }
}

fn has_placeholder(value: &Value<'_>) -> bool {
    match value {
        Value::Bytes(text) if UNAVAILABLE_ENCODED.contains(&&**text) => true,
        Value::Bytes(text) => {
            text.starts_with(UNAVAILABLE) || text.strip_prefix(b"{\"").is_some_and(|it| it.starts_with(UNAVAILABLE))
        }
        Value::List(items) if spells_placeholder(items) => true,
        Value::Struct(parts) | Value::List(parts) => parts.iter().any(has_placeholder),
        Value::Map(entries) => entries.iter().any(|(key, value)| has_placeholder(key) || has_placeholder(value)),
        _ => false,
    }
}

/// In a list of numbers, Debezium spells it with one number for each byte.
fn spells_placeholder(items: &[Value<'_>]) -> bool {
    let is_byte = |item: &Value<'_>, byte: u8| *item == Value::Int(byte.into()) || *item == Value::Long(byte.into());
    items.len() == UNAVAILABLE.len() && items.iter().zip(UNAVAILABLE).all(|(item, byte)| is_byte(item, *byte))
}

fn misfit(framed: &Framed<'_>, error: &thalweg_schema::Error) -> String {
    format!("it does not fit the schema with {}: {error}", framed.key)
}
