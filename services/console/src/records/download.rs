//! All matching records as a file, without those of aborted transactions.

use std::io;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thalweg_schema::Origin;
use thalweg_schema::wire::{KEY_HEADER, VALUE_HEADER};
use thalweg_text::escape::printable_json;
use thalweg_text::json_line::{self, Header, Payload};

use super::lens::{Decoding, Fate, Part, Seen};
use super::query::{Appearance, Query};
use super::sift::View;
use super::sweep::Sweep;
use super::table;
use super::topic_reader::TopicReader;
use crate::http::Reply;
use crate::limits::DECODED_BUDGET;
use crate::problem::{Problem, Result};
use crate::visit::Visit;

pub(crate) async fn download(visit: &Visit) -> Result<Reply> {
    let (topic, kind, mut query) = (
        visit.name().to_owned(),
        visit.query.get("as").unwrap_or("lines"),
        Query::parse(&visit.query, crate::now_ms())?,
    );
    let place = super::write::take_transfer(visit)?;
    let is_exact = kind == "lines";
    if !is_exact && query.appearance != Appearance::Protobuf {
        query.appearance = Appearance::Decoded;
    }
    let reader = TopicReader::open(visit, &topic, &query).await?;
    if is_exact && reader.has_masks() {
        return Err(Problem::forbidden("Some fields of this topic are masked, so it can only be downloaded decoded."));
    }
    let is_csv = kind == "csv";
    let view = match kind {
        "lines" => Lines::Exact,
        "csv" => Lines::Csv,
        _ => Lines::Decoded,
    };
    let sweep = Sweep::new(reader, query.start, view).await?;
    let chunks = futures::stream::try_unfold((sweep, place), async |(mut sweep, place)| {
        let lines = sweep.next().await.map_err(|problem| io::Error::other(problem.message))?;
        Ok(lines.map(|lines| (Bytes::from(lines.concat()), (sweep, place))))
    });
    // Excel needs the byte-order mark to read UTF-8.
    let (head, extension, media_type) = match is_csv {
        true => (format!("\u{feff}{}\r\n", table::HEADINGS.join(",")), "csv", "text/csv; charset=utf-8"),
        false => (String::new(), "jsonl", "application/jsonl"),
    };
    let chunks = futures::StreamExt::chain(futures::stream::iter([Ok(Bytes::from(head))]), chunks);
    Ok(Reply::download(&format!("{topic}.{extension}"), media_type, chunks))
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Lines {
    Exact,
    Decoded,
    Csv,
}

impl View for Lines {
    const NAME: &'static str = "lines";
    type Item = String;

    fn make(&self, record: &Seen<'_>) -> String {
        if record.fate != Fate::Committed {
            return String::new();
        }
        // A header that names a schema would be wrong for the JSON that replaces the payload.
        let has_schema = |part: &Part<'_>| matches!(part, Part::Decoded { by: Decoding::Schema(..), .. });
        let is_spent = |name: &[u8]| {
            (name == KEY_HEADER.as_bytes() && has_schema(record.key()))
                || (name == VALUE_HEADER.as_bytes() && has_schema(record.value()))
        };
        let kept: Vec<_> = record.headers().filter(|(name, _)| *self == Self::Exact || !is_spent(name)).collect();
        let headers: Vec<_> = kept.iter().map(|(key, value)| Header { key, value: plain(value.as_deref()) }).collect();

        let origins = || [record.key(), record.value()].map(|part| origin(part, record.stored().is_none()));
        match (self, record.stored()) {
            (Self::Csv, _) => table::row(record, &headers, origins()),
            (Self::Exact, Some(stored)) => {
                let side = |bytes| json_line::Side { payload: plain(bytes), decoding: None };
                line(record, side(stored.key), side(stored.value), headers)
            }
            _ => {
                let [of_key, of_value] = origins();
                line(
                    record,
                    decoded(record.key(), of_key.as_ref()),
                    decoded(record.value(), of_value.as_ref()),
                    headers,
                )
            }
        }
    }

    fn size_bytes(line: &String) -> usize {
        line.len()
    }
}

fn plain(bytes: Option<&[u8]>) -> Payload<'_> {
    bytes.map_or(Payload::Null, Payload::Text)
}

fn origin(part: &Part<'_>, has_masks: bool) -> Option<Origin> {
    let Part::Decoded { json, by: Decoding::Schema(schema, framed) } = part else { return None };
    // A whole origin can have the payload's bytes, and the keys of its maps.
    let whole = if has_masks { None } else { schema.origin(framed, json, DECODED_BUDGET).ok() };
    Some(whole.unwrap_or_else(|| Origin::of(framed.key)))
}

fn decoded<'a>(part: &'a Part<'_>, schema: Option<&'a Origin>) -> json_line::Side<'a> {
    let (payload, error) = match part {
        Part::Null => (Payload::Null, None),
        Part::Hidden => (Payload::Masked, None),
        Part::Bytes { bytes, flaw } => (Payload::Text(bytes), flaw.as_deref()),
        Part::Decoded { by: Decoding::Convention { bytes, .. }, .. } => (Payload::Text(bytes), None),
        Part::Decoded { json, .. } => (Payload::Json(json.to_string()), None),
    };
    json_line::Side { payload, decoding: Some(json_line::Decoding { schema, error }) }
}

fn line(record: &Seen<'_>, key: json_line::Side<'_>, value: json_line::Side<'_>, headers: Vec<Header<'_>>) -> String {
    let line = json_line::Record {
        topic: &record.rules().topic,
        partition: record.partition,
        offset: record.offset(),
        timestamp: (record.timestamp_ms != -1).then_some(record.timestamp_ms),
        key,
        value,
        headers,
        topic_partitions: Some(record.rules().partitions),
    };
    printable_json(&line.to_line().expect("decoded values are JSON")) + "\n"
}
