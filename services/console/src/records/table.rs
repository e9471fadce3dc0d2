//! Records as the rows of a download in CSV, and back.

use thalweg_schema::Origin;
use thalweg_schema::json::Json;
use thalweg_text::encoding::{base64, from_base64};
use thalweg_text::files::{Flaw, Options, Record, Written, json};
use thalweg_text::json_line::Header;
use thalweg_text::time::format_ms;

use super::lens::{Decoding, Part, Seen, as_text};
use super::masks::MASK;

pub(super) const HEADINGS: [&str; 9] =
    ["partition", "offset", "timestamp", "key", "value", "headers", "key_schema", "value_schema", "topic_partitions"];
/// A table that lacks the later ones is still a download.
const HEADINGS_MIN: usize = 6;
const BINARY: &str = "base64:";

pub(super) fn is_download(headings: &[String]) -> bool {
    headings.len() >= HEADINGS_MIN && HEADINGS.get(..headings.len()).is_some_and(|own| own == headings)
}

/// `origins` are those of the key and the value.
pub(super) fn row(record: &Seen<'_>, headers: &[Header<'_>], origins: [Option<Origin>; 2]) -> String {
    let time = if record.timestamp_ms < 0 { String::new() } else { format_ms(record.timestamp_ms) };
    let [key, value] = [record.key(), record.value()].map(part_cell);
    let headers = if headers.is_empty() { None } else { serde_json::to_vec(headers).ok() };
    let headers = cell(headers.as_deref());
    let [key_schema, value_schema] =
        origins.map(|origin| cell(origin.map(|it| it.to_string().into_bytes()).as_deref()));

    let partition = record.partition;
    let offset = record.offset();
    let partitions = record.rules().partitions;
    format!("{partition},{offset},{time},{key},{value},{headers},{key_schema},{value_schema},{partitions}\r\n")
}

fn part_cell(part: &Part<'_>) -> String {
    match part {
        Part::Hidden => cell(Some(MASK.as_bytes())),
        Part::Decoded { by: Decoding::Convention { bytes, .. }, .. } => cell(Some(bytes)),
        // Without its quotes, this string would come back as other JSON.
        Part::Decoded { json: json @ Json::String(text), by: Decoding::Schema(..) } if is_json(text.as_bytes()) => {
            cell(Some(json.to_string().as_bytes()))
        }
        _ => cell(part.text().as_deref()),
    }
}

fn is_json(text: &[u8]) -> bool {
    serde_json::from_slice::<serde::de::IgnoredAny>(text).is_ok()
}

/// The inverse of [`row`]. With `default_schema`, the origin for values that name none, the parts are left as JSON for
/// their encoders.
pub(super) fn record(
    mut cells: Vec<String>,
    columns: usize,
    default_schema: Option<String>,
    now_ms: i64,
) -> Result<Record, Flaw> {
    if cells.len() != columns {
        return Err(Flaw::new(format!("it has {} cells, and the first row has {columns}", cells.len())));
    }
    cells.resize(HEADINGS.len(), String::new());
    let cells = <[String; HEADINGS.len()]>::try_from(cells).unwrap_or_default();
    let [partition, _, time, key, value, headers, key_schema, value_schema, partitions] = cells;

    let headers = format!(r#"{{"headers":{}}}"#, if headers.is_empty() { "null" } else { &headers });
    let headers = json::records(headers.as_bytes(), &Options::default()).next().map(|(_, read)| read).transpose()?;
    let [key_schema, value_schema] =
        [key_schema, value_schema].map(|origin| Some(String::from_utf8_lossy(&uncell(&origin)?).into_owned()));
    let part = |text: &str, schema: &Option<String>| match uncell(text)? {
        text if schema.is_some() && default_schema.is_some() && !is_json(&text) => {
            Some(Json::from(String::from_utf8_lossy(&text).into_owned()).to_string().into_bytes())
        }
        bytes => Some(bytes),
    };

    Ok(Record {
        key: part(&key, &key_schema),
        value: part(&value, &value_schema),
        headers: headers.unwrap_or_default().headers,
        partition: parsed(&partition, "its partition is no number", |text| text.parse::<u16>().ok().map(i32::from))?,
        topic_partitions: parsed(&partitions, "its topic_partitions is no number", |text| text.parse().ok())?,
        timestamp: parsed(&time, "its timestamp is no time", |text| thalweg_text::time::parse(text, now_ms))?,
        written: match default_schema {
            None if key_schema.is_some() || value_schema.is_some() => Written::AsJsonOnly { key_schema: None },
            None => Written::AsText,
            default_schema => Written::AsLine { key_schema, value_schema: value_schema.or(default_schema) },
        },
    })
}

/// An empty cell has no value.
fn parsed<T>(cell: &str, problem: &str, parse: impl FnOnce(&str) -> Option<T>) -> Result<Option<T>, Flaw> {
    match cell.trim() {
        "" => Ok(None),
        text => parse(text).map(Some).ok_or_else(|| Flaw::new(problem)),
    }
}

/// Null is an empty cell. A `'` goes before text that a spreadsheet would run or change, and before text that
/// [`uncell`] would otherwise mistake.
fn cell(bytes: Option<&[u8]>) -> String {
    let Some(bytes) = bytes else { return String::new() };
    let Some(text) = as_text(bytes) else { return format!("{BINARY}{}", base64(bytes)) };
    let is_safe =
        text.starts_with(|first: char| first.is_alphabetic() || "{[".contains(first)) && !text.starts_with(BINARY);
    format!("\"{}{}\"", if is_safe { "" } else { "'" }, text.replace('"', "\"\""))
}

/// The inverse of [`cell`], after the quotes are gone.
fn uncell(text: &str) -> Option<Vec<u8>> {
    let binary = text.strip_prefix(BINARY).and_then(|encoded| from_base64(encoded.as_bytes()));
    binary.or_else(|| (!text.is_empty()).then(|| text.strip_prefix('\'').unwrap_or(text).into()))
}

#[cfg(test)]
mod tests {
    use super::{cell, uncell};

    #[test]
    fn no_cell_is_a_formula_and_every_cell_comes_back() {
        let texts = [
            "=1+1",
            "+1",
            "-1",
            "@a",
            "\t=1",
            " =1",
            "\u{ff1d}1",
            "007",
            "'",
            "",
            "base64:YQ==",
            "a,\"b\"\n",
            "{}",
            "\0",
        ];
        for bytes in texts.map(|text| Some(text.as_bytes())).into_iter().chain([None, Some(&b"\xff"[..])]) {
            let quoted = cell(bytes);
            let text =
                quoted.strip_prefix('"').and_then(|it| it.strip_suffix('"')).unwrap_or(&quoted).replace("\"\"", "\"");
            assert!(text.chars().next().is_none_or(|first| "'{ab".contains(first)), "{text}");
            assert_eq!(uncell(&text).as_deref(), bytes);
        }
    }
}
