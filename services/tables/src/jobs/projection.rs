//! Leaves the fields out of a row that its table does not list.

use std::collections::BTreeSet;

use thalweg_schema::typed::{DataType, Member, Scalar, Value};

/// The parts of a type's values that stay.
pub(super) enum Projection<'a> {
    Whole,
    /// Text or bytes. They become null if they may be JSON, which could hold unlisted fields.
    PlainText,
    /// For each member of a struct.
    Members(Vec<Option<Self>>),
    Items(Box<Self>),
    /// The entries of a map whose keys are among these names.
    Entries(&'a BTreeSet<String>, Box<Self>),
}

pub(super) fn is_listed(fields: &BTreeSet<String>, name: &[u8]) -> bool {
    str::from_utf8(name).is_ok_and(|name| fields.contains(name))
}

/// Whether it is text that begins like a JSON object or array, perhaps within a string.
pub(super) fn may_have_fields(bytes: &[u8]) -> bool {
    // The rest need not be valid UTF-8.
    let text = bytes.utf8_chunks().next().map_or("", |chunk| chunk.valid());
    let is_padding = |character: char| character.is_whitespace() || matches!(character, '"' | '\u{feff}');
    text.trim_start_matches(is_padding).starts_with(['{', '['])
}

impl<'a> Projection<'a> {
    /// With the type of its results. `None` if nothing stays, as of a value without fields.
    pub(super) fn of_row(data_type: &DataType, fields: &'a BTreeSet<String>) -> Option<(Self, DataType)> {
        Self::of(data_type, fields).filter(|_| matches!(data_type, DataType::Struct(_)))
    }

    fn of(data_type: &DataType, fields: &'a BTreeSet<String>) -> Option<(Self, DataType)> {
        match data_type {
            DataType::Scalar(Scalar::String | Scalar::Binary) => Some((Self::PlainText, data_type.clone())),
            DataType::Scalar(_) => Some((Self::Whole, data_type.clone())),
            DataType::List(item) => {
                let (items, item) = Self::of(item, fields)?;
                Some((Self::Items(items.into()), DataType::List(item.into())))
            }
            DataType::Map(key, value) => {
                let (values, value) = Self::of(value, fields)?;
                Some((Self::Entries(fields, values.into()), DataType::Map(*key, value.into())))
            }
            DataType::Struct(members) => {
                let mut kept = Vec::new();
                let each = members.iter().map(|member| {
                    if !member.is_unnamed_branch && !fields.contains(&member.name) {
                        return None;
                    }
                    let (projection, data_type) = Self::of(&member.data_type, fields)?;
                    kept.push(Member::new(&member.name, data_type));
                    Some(projection)
                });
                let projection = Self::Members(each.collect());
                (!kept.is_empty()).then_some((projection, DataType::Struct(kept)))
            }
        }
    }

    pub(super) fn apply<'v>(&self, value: Value<'v>) -> Value<'v> {
        match (self, value) {
            (Self::Whole, value) => value,
            (Self::PlainText, Value::Bytes(text)) if !may_have_fields(&text) => Value::Bytes(text),
            (Self::Members(each), Value::Struct(members)) => {
                let kept = each.iter().zip(members).filter_map(|(part, member)| Some(part.as_ref()?.apply(member)));
                Value::Struct(kept.collect())
            }
            (Self::Items(part), Value::List(items)) => {
                Value::List(items.into_iter().map(|item| part.apply(item)).collect())
            }
            (Self::Entries(fields, part), Value::Map(mut entries)) => {
                entries.retain(|(key, _)| !matches!(key, Value::Bytes(name) if !is_listed(fields, name)));
                Value::Map(entries.into_iter().map(|(key, value)| (key, part.apply(value))).collect())
            }
            _ => Value::Null,
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn json_is_recognised_in_any_encoding_of_its_values() {
        for json in [&b"{\"name\":\"Jos\xe9\"}"[..], b"\xef\xbb\xbf{}", b" \" [1]"] {
            assert!(may_have_fields(json), "{json:?}");
        }
        assert!(!may_have_fields(b"Jos\xe9 {"));
    }

    #[test]
    fn a_listed_union_keeps_its_branches_and_a_record_does_not_keep_fields_of_their_names() {
        let field = Member::new("long", Scalar::Long);
        let branch = Member { is_unnamed_branch: true, ..field.clone() };
        let row = [Member::new("amount", vec![branch]), Member::new("position", vec![field])];
        let fields = ["amount", "position"].map(str::to_owned).into();

        let (_, kept) = Projection::of_row(&DataType::Struct(row.into()), &fields).unwrap();
        let amount = Member::new("amount", vec![Member::new("long", Scalar::Long)]);
        assert_eq!(kept, DataType::Struct(vec![amount]));
    }
}
