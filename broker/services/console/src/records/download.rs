//! All matching records as a file, without those of aborted and open transactions.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use thalweg_schema::json::{Json, Members};
use thalweg_schema::wire::{KEY_HEADER, VALUE_HEADER};
use thalweg_text::encoding::{base64, from_base64};
use thalweg_text::escape::printable_json;
use thalweg_text::time::format_ms;

use super::lens::{Fate, Part, Seen, as_text};
use super::query::{Appearance, Query};
use super::source::Source;
use super::sweep::Sweep;
use crate::http::Reply;
use crate::problem::{Problem, Result};
use crate::visit::Visit;

pub(super) const CSV_HEADINGS: [&str; 6] = ["partition", "offset", "timestamp", "key", "value", "headers"];
const BINARY: &str = "base64:";

pub(crate) async fn download(visit: &Visit) -> Result<Reply> {
    let (topic, kind, mut query) =
        (visit.name().to_owned(), visit.query.get("as").unwrap_or("lines"), Query::parse(&visit.query)?);
    let place = super::write::take_transfer(visit)?;
    let is_exact = kind == "lines";
    if !is_exact {
        query.appearance = Appearance::Decoded;
    }
    let source = Source::open(visit, &topic, &mut query).await?;
    if is_exact && source.has_masks() {
        return Err(Problem::forbidden("Some fields of this topic are masked, so it can only be downloaded decoded."));
    }
    let (is_csv, name) = (kind == "csv", topic.clone());
    let line = move |record: &Seen<'_>| match record.fate {
        Fate::Committed if is_csv => csv_row(record),
        Fate::Committed => printable_json(&envelope(&name, record, is_exact).to_string()) + "\n",
        Fate::Aborted | Fate::Undecided => String::new(),
    };
    let mut sweep = Sweep::new(source, query.start, Arc::new(line)).await?;
    sweep.weigh = String::len;
    let chunks = futures::stream::try_unfold((sweep, place), async |(mut sweep, place)| {
        let lines = sweep.next().await.map_err(|problem| io::Error::other(problem.message))?;
        Ok(lines.map(|lines| (Bytes::from(lines.concat()), (sweep, place))))
    });
    // Excel needs the byte-order mark to read UTF-8.
    let (head, extension, media_type) = match is_csv {
        true => (format!("\u{feff}{}\r\n", CSV_HEADINGS.join(",")), "csv", "text/csv; charset=utf-8"),
        false => (String::new(), "jsonl", "application/jsonl"),
    };
    let chunks = futures::StreamExt::chain(futures::stream::iter([Ok(Bytes::from(head))]), chunks);
    Ok(Reply::download(&format!("{topic}.{extension}"), media_type, chunks))
}

/// Bytes that are not UTF-8 go under `NAME_base64`.
fn member(name: &str, bytes: Option<&[u8]>) -> (String, Json) {
    match bytes.map(|bytes| (bytes, str::from_utf8(bytes))) {
        None => (name.to_owned(), Json::Null),
        Some((_, Ok(text))) => (name.to_owned(), text.into()),
        Some((bytes, Err(_))) => (format!("{name}_base64"), base64(bytes).into()),
    }
}

/// A header that names a schema would be wrong for the JSON that replaces the payload.
fn headers(record: &Seen<'_>, is_exact: bool) -> Json {
    let is_spent = |name: &[u8]| {
        let is_decoded = |part: &Part<'_>| matches!(part, Part::Decoded { .. });
        name == KEY_HEADER.as_bytes() && is_decoded(record.key())
            || name == VALUE_HEADER.as_bytes() && is_decoded(record.value())
    };
    let kept = record.headers().filter(|(name, _)| is_exact || !is_spent(name));
    kept.map(|(name, value)| Json::Object(Members::from([member("key", Some(name)), member("value", value)]))).collect()
}

/// The shape of `thalweg consume --json`.
fn envelope(topic: &str, record: &Seen<'_>, is_exact: bool) -> Json {
    let decoded = |name: &str, part: &Part<'_>| match part {
        Part::Decoded { json, .. } => (name.to_owned(), json.clone()),
        Part::Hidden => (format!("{name}_masked"), true.into()),
        other => member(name, other.text().as_deref()),
    };
    let [key, value] = match record.stored().filter(|_| is_exact) {
        Some(stored) => [member("key", stored.key), member("value", stored.value)],
        None => [decoded("key", record.key()), decoded("value", record.value())],
    };
    let timestamp = if record.timestamp_ms == -1 { Json::Null } else { record.timestamp_ms.into() };
    let place = [
        ("topic", topic.into()),
        ("partition", i64::from(record.partition).into()),
        ("offset", record.offset().into()),
        ("timestamp", timestamp),
    ];
    let place = place.into_iter().map(|(name, json)| (name.to_owned(), json));
    Json::Object(place.chain([key, value, ("headers".to_owned(), headers(record, is_exact))]).collect())
}

fn csv_row(record: &Seen<'_>) -> String {
    let time = if record.timestamp_ms < 0 { String::new() } else { format_ms(record.timestamp_ms) };
    let side =
        |part: &Part<'_>| if let Part::Hidden = part { "masked".to_owned() } else { cell(part.text().as_deref()) };
    let headers = Some(headers(record, false).to_string()).filter(|list| list != "[]");
    let (key, value, headers) =
        (side(record.key()), side(record.value()), cell(headers.as_ref().map(String::as_bytes)));
    format!("{},{},{time},{key},{value},{headers}\r\n", record.partition, record.offset())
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
pub(super) fn uncell(text: &str) -> Option<Vec<u8>> {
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
