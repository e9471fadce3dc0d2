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
    let content = text.trim_start_matches(is_padding);

    // In a JSON string, an escape may stand for padding or for the bracket itself.
    let is_escaped = text.trim_start().starts_with('"') && content.starts_with('\\');
    is_escaped || content.starts_with(['{', '['])
}

impl<'a> Projection<'a> {
    /// With the type of its results. `None` if nothing stays, as of a value without fields.
    pub(super) fn of_row(data_type: &DataType, fields: &'a BTreeSet<String>) -> Option<(Self, DataType)> {
        let DataType::Struct(members) = data_type else { return None };
        Self::of_members(members, fields, |member| fields.contains(&member.name))
    }

    fn of_members(
        members: &[Member],
        fields: &'a BTreeSet<String>,
        is_listed: impl Fn(&Member) -> bool,
    ) -> Option<(Self, DataType)> {
        let mut each = Vec::new();
        let mut kept = Vec::new();
        for member in members {
            let part = if is_listed(member) { Self::of(&member.data_type, fields) } else { None };
            let (projection, data_type) = part.unzip();
            each.push(projection);
            kept.extend(data_type.map(|data_type| Member::new(&member.name, data_type)));
        }
        (!kept.is_empty()).then_some((Self::Members(each), DataType::Struct(kept)))
    }

    fn of(data_type: &DataType, fields: &'a BTreeSet<String>) -> Option<(Self, DataType)> {
        match data_type {
            DataType::Scalar(Scalar::String | Scalar::Json | Scalar::Binary) => {
                Some((Self::PlainText, data_type.clone()))
            }
            DataType::Scalar(_) => Some((Self::Whole, data_type.clone())),
            DataType::List(item) => {
                let (items, item) = Self::of(item, fields)?;
                Some((Self::Items(items.into()), DataType::List(item.into())))
            }
            DataType::Map(key, value) => {
                let (values, value) = Self::of(value, fields)?;
                Some((Self::Entries(fields, values.into()), DataType::Map(*key, value.into())))
            }
            // A listed union has listed its branches.
            DataType::Struct(members) => {
                Self::of_members(members, fields, |member| member.is_unnamed_branch || fields.contains(&member.name))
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
    fn a_document_in_a_json_string_may_have_fields_behind_any_escape() {
        let texts = [r#""\n{\"card\": 1}""#, r#""\"{\\\"card\\\": 1}\"""#, r#""\u007b""#, r#""plain""#, r"\plain"];
        assert_eq!(texts.map(|text| may_have_fields(text.as_bytes())), [true, true, true, false, false]);
    }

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
        let row = [
            Member::new("amount", DataType::Struct(vec![branch])),
            Member::new("position", DataType::Struct(vec![field])),
        ];
        let fields = ["amount", "position"].map(str::to_owned).into();

        let (_, kept) = Projection::of_row(&DataType::Struct(row.into()), &fields).unwrap();
        let amount = Member::new("amount", DataType::Struct(vec![Member::new("long", Scalar::Long)]));
        assert_eq!(kept, DataType::Struct(vec![amount]));

        let whole_value = Member { is_unnamed_branch: true, ..Member::new("string", Scalar::String) };
        assert!(Projection::of_row(&DataType::Struct(vec![whole_value]), &fields).is_none());
    }
}
