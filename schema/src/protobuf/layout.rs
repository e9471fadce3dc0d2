//! The fields of a schema's messages as plain tables. `prost-reflect` counts a reference at each step, which takes longer
//! than reading a value.

use std::collections::HashMap;

use prost_reflect::{DescriptorPool, FieldDescriptor, Kind, MessageDescriptor};

use super::payload::DECIMAL;

/// One bit for each field of a layout.
pub(super) type FieldSet = u128;

/// The messages whose JSON is an object of their fields.
pub(super) struct Layouts {
    indexes: HashMap<String, usize>,
    all: Vec<Layout>,
}

pub(super) struct Layout {
    /// By number.
    pub(super) fields: Vec<Field>,
    pub(super) is_map_entry: bool,
}

pub(super) struct Field {
    pub(super) number: u32,
    pub(super) name: String,
    pub(super) kind: Kind,
    /// The layout of a message field.
    inner: Option<usize>,
    pub(super) is_repeated: bool,
    /// Without a value, the JSON lacks it.
    pub(super) has_presence: bool,
    /// The other fields of its `oneof`.
    pub(super) rivals: FieldSet,
}

/// Well-known types and decimals are no objects of their fields, and extensions add members.
fn is_plain(message: &MessageDescriptor) -> bool {
    message.package_name() != "google.protobuf"
        && message.full_name() != DECIMAL
        && message.extension_ranges().len() == 0
        && message.fields().len() <= FieldSet::BITS as usize
        && !message.fields().any(|field| field.is_group())
}

impl Layouts {
    pub(super) fn of(pool: &DescriptorPool) -> Self {
        let plain: Vec<_> = pool.all_messages().filter(is_plain).collect();
        let indexes = plain.iter().enumerate().map(|(index, it)| (it.full_name().to_owned(), index)).collect();
        let all = plain.iter().map(|message| Layout::of(message, &indexes)).collect();
        Self { indexes, all }
    }

    pub(super) fn named(&self, name: &str) -> Option<&Layout> {
        self.all.get(*self.indexes.get(name)?)
    }

    pub(super) fn inside(&self, field: &Field) -> Option<&Layout> {
        self.all.get(field.inner?)
    }
}

impl Layout {
    fn of(message: &MessageDescriptor, indexes: &HashMap<String, usize>) -> Self {
        let mut all: Vec<_> = message.fields().collect();
        all.sort_by_key(FieldDescriptor::number);
        let rivals = |field: &FieldDescriptor| {
            let Some(oneof) = field.containing_oneof() else { return 0 };
            let is_rival =
                |other: &FieldDescriptor| other != field && other.containing_oneof().as_ref() == Some(&oneof);
            all.iter().enumerate().filter(|(_, other)| is_rival(other)).map(|(index, _)| 1 << index).sum()
        };
        let fields = all.iter().map(|field| Field {
            number: field.number(),
            name: field.name().to_owned(),
            kind: field.kind(),
            inner: field.kind().as_message().and_then(|inner| indexes.get(inner.full_name()).copied()),
            is_repeated: field.is_list() || field.is_map(),
            has_presence: field.supports_presence(),
            rivals: rivals(field),
        });
        Self { fields: fields.collect(), is_map_entry: message.is_map_entry() }
    }

    /// The field, and its bit.
    pub(super) fn numbered(&self, number: u32) -> Option<(&Field, FieldSet)> {
        let index = self.fields.binary_search_by_key(&number, |field| field.number).ok()?;
        Some((self.fields.get(index)?, 1 << index))
    }
}
