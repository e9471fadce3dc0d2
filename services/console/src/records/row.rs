//! A record's line in the list.

use serde::{Deserialize, Serialize};
use thalweg_text::filter::{Field, Operand};

use super::lens::{Decoding, Fate, Part, Seen, as_text};
use super::query::Appearance;
use super::sift::View;
use crate::ui::{clipped, format};

/// Keys often differ only at their ends.
const KEY_CHARACTERS_MAX: usize = 500;
const VALUE_CHARACTERS_MAX: usize = 300;
const COLUMN_CHARACTERS_MAX: usize = 120;
const TYPE_CHARACTERS_MAX: usize = 40;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Rows {
    pub(super) columns: Vec<Field>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Row {
    pub(super) partition: i32,
    pub(super) offset: i64,
    pub(super) time: String,
    pub(super) fate: Fate,
    pub(super) key: Preview,
    pub(super) value: Preview,
    pub(super) columns: Vec<String>,
    pub(super) headers: usize,
}

/// The beginning of a key or a value.
#[derive(Serialize, Deserialize)]
pub(super) struct Preview {
    pub(super) text: String,
    /// Its format and type, or the reason that it has no text.
    pub(super) label: Option<String>,
}

impl View for Rows {
    const NAME: &'static str = "rows";
    type Item = Row;

    fn make(&self, record: &Seen<'_>) -> Row {
        let appearance = record.rules().appearance;
        let cell = |field: &Field| match field.of(record) {
            Operand::Missing => "–".to_owned(),
            found => line(found.text().unwrap_or(b"null"), COLUMN_CHARACTERS_MAX),
        };
        Row {
            partition: record.partition,
            offset: record.offset(),
            time: if record.timestamp_ms < 0 { "–".to_owned() } else { format::time(record.timestamp_ms) },
            fate: record.fate,
            key: Preview::of(record.key(), appearance, KEY_CHARACTERS_MAX),
            value: Preview::of(record.value(), appearance, VALUE_CHARACTERS_MAX),
            columns: self.columns.iter().map(cell).collect(),
            headers: record.header_count(),
        }
    }
}

impl Preview {
    fn of(part: &Part<'_>, appearance: Appearance, characters_max: usize) -> Self {
        let bytes = part.text().unwrap_or_default();
        let in_words =
            |label: Option<&str>| Self { text: line(&bytes, characters_max), label: label.map(str::to_owned) };
        let in_hex = |label: &str| {
            let digits: String = bytes.iter().take(characters_max).map(|byte| format!("{byte:02x} ")).collect();
            Self { text: clipped(&digits, characters_max), label: Some(label.to_owned()) }
        };
        match part {
            Part::Null => in_words(Some("null")),
            Part::Hidden => in_words(Some("masked")),
            Part::Decoded { by: Decoding::Json, .. } => in_words(None),
            Part::Decoded { by, .. } => match by.names() {
                (format, None) => in_words(Some(format)),
                (format, Some(name)) => {
                    let simple = name.trim_end_matches('.').rsplit('.').next().unwrap_or_default();
                    in_words(Some(&format!("{format} · {}", clipped(simple, TYPE_CHARACTERS_MAX))))
                }
            },
            Part::Bytes { bytes: [], .. } => in_words(Some("empty")),
            Part::Bytes { flaw: Some(_), .. } => in_hex("not decoded"),
            Part::Bytes { .. } if appearance == Appearance::Text => in_words(None),
            Part::Bytes { bytes, .. } if appearance != Appearance::Bytes && as_text(bytes).is_some() => in_words(None),
            Part::Bytes { .. } => in_hex("bytes"),
        }
    }
}

fn line(bytes: &[u8], characters_max: usize) -> String {
    let start = bytes.get(..4 * characters_max + 4).unwrap_or(bytes);
    let text = String::from_utf8_lossy(start).replace(['\n', '\r', '\t'], " ");
    // An escape is up to eight times as long as its character.
    clipped(&clipped(&text, characters_max), characters_max + 1)
}
