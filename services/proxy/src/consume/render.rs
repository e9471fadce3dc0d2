//! Records as JSON. A key or value that is not of the format comes as `{"@bytes": BASE64}`, and its record has `error`.

use std::collections::HashMap;

use serde_json::value::RawValue;
use thalweg_decoder::SchemaSource;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_schema::wire::{Framed, SchemaKey, Side};

use super::reader::Found;
use super::unpack::size_bytes;
use crate::error::{Code, Result};
use crate::formats::{Decode, Format, Payload, json, write_base64};
use crate::http::{Call, Reservation};
use crate::limits::RECORDS_BODY_BYTES_MAX;

const SIDES: [Side; 2] = [Side::Key, Side::Value];

/// A key's or value's JSON, or the reason why it has none.
type Text = Result<Vec<u8>, String>;

/// Pays for a page's records before they are rendered, which can wait for a decoder. Their text may need more.
pub(super) async fn reserve(call: &Call, page: &[Found]) -> Result<Reservation> {
    let shown = page.iter().filter(|found| !found.is_omitted());
    call.reserve(shown.map(|found| size_bytes(&found.record)).sum()).await
}

/// One line for each of the first records: at least one, if there is any.
pub(super) async fn lines(call: &Call, format: Format, page: &[Found]) -> Result<Vec<Vec<u8>>> {
    // The fetch had the rights of the instance's creator, at an earlier time.
    for first in
        page.chunk_by(|one, next| one.topic_partition.topic == next.topic_partition.topic).filter_map(<[_]>::first)
    {
        call.require(Operation::Read, ResourceType::Topic, &first.topic_partition.topic)?;
    }
    let texts = match (format, page) {
        (_, [huge, ..]) if huge.is_omitted() => return Ok(vec![omitted(huge)]),
        (Format::Schema(_), _) => decode_some(call, page).await?,
        _ => page.iter().flat_map(|found| SIDES.map(|side| plain(format, found.part(side)))).collect(),
    };
    let (texts, _) = texts.as_chunks::<{ SIDES.len() }>();
    Ok(page.iter().zip(texts).map(|(found, texts)| line(found, texts)).collect())
}

impl Found {
    fn is_omitted(&self) -> bool {
        size_bytes(&self.record) > RECORDS_BODY_BYTES_MAX
    }

    fn part(&self, side: Side) -> Option<&[u8]> {
        if side == Side::Key { self.record.key.as_deref() } else { self.record.value.as_deref() }
    }

    fn framed(&self, side: Side) -> Option<Framed<'_>> {
        let header = self.record.headers.iter().rfind(|(name, _)| name == side.header());
        Framed::of(self.part(side)?, header.and_then(|(_, value)| value.as_deref()))
    }
}

fn unreadable(bytes: Option<&[u8]>, why: &str) -> Text {
    if bytes.is_some() { Err(why.to_owned()) } else { Ok(b"null".to_vec()) }
}

fn plain(format: Format, bytes: Option<&[u8]>) -> Text {
    let Some(bytes) = bytes else { return Ok(b"null".to_vec()) };
    let mut text = Vec::with_capacity(bytes.len());
    match format {
        Format::Binary | Format::Schema(_) => write_base64(&mut text, bytes),
        Format::String => json::write(&mut text, &str::from_utf8(bytes).map_err(|_| "it is not UTF-8")?),
        Format::Json => {
            json::write_compact(&mut text, serde_json::from_slice::<&RawValue>(bytes).map_err(|_| "it is not JSON")?)
        }
    }
    Ok(text)
}

/// A record that exhausts a decoder is found by halving, and is unreadable alone.
async fn decode_some(call: &Call, mut page: &[Found]) -> Result<Vec<Text>> {
    loop {
        match (decode(call, page).await, page) {
            (Err(error), [only]) if error.code == Code::BadRequest => {
                return Ok(SIDES.map(|side| unreadable(only.part(side), &error.message)).into());
            }
            (Err(error), [_, _, ..]) if error.code == Code::BadRequest => page = page.split_at(page.len() / 2).0,
            (outcome, _) => return outcome,
        }
    }
}

/// The texts of the keys and values in turn. They may end early.
async fn decode(call: &Call, page: &[Found]) -> Result<Vec<Text>> {
    let mut sources = Sources::default();
    let mut payloads = Vec::new();
    let mut bytes = Vec::new();
    // `None` stands for the decoder's next text.
    let mut texts: Vec<Option<Text>> = Vec::new();
    for (found, side) in page.iter().flat_map(|found| SIDES.map(|side| (found, side))) {
        let Some(framed) = found.framed(side) else {
            texts.push(Some(unreadable(found.part(side), "it names no schema")));
            continue;
        };
        match sources.get(call, framed.key, &found.topic_partition.topic, side).await? {
            Ok(source) => {
                let start = bytes.len();
                framed.put_body(source.format, &mut bytes);
                payloads.push(Payload { schema: source.serial, key: framed.key, length: bytes.len() - start });
                texts.push(None);
            }
            Err(why) => texts.push(Some(Err(why))),
        }
    }

    let mut decoded = Vec::new().into_iter();
    if !payloads.is_empty() {
        decoded = call
            .proxy
            .schemas
            .run(Decode(payloads), bytes, sources.0.into_values().flatten().collect())
            .await?
            .into_iter();
    }
    Ok(texts.into_iter().map_while(|text| text.or_else(|| Some(decoded.next()?.map(String::into_bytes)))).collect())
}

/// The schemas of one page.
#[derive(Default)]
struct Sources<'a>(HashMap<(SchemaKey, &'a str), Result<SchemaSource, String>>);

impl<'a> Sources<'a> {
    /// An unavailable registry fails the poll. An unknown or forbidden id is its record's fault.
    async fn get(
        &mut self,
        call: &Call,
        key: SchemaKey,
        topic: &'a str,
        side: Side,
    ) -> Result<Result<SchemaSource, String>> {
        if let Some(known) = self.0.get(&(key, topic)) {
            return Ok(known.clone());
        }
        let source = match call.proxy.schemas.source(&call.caller, key, &format!("{topic}-{side}")).await {
            Err(error) if error.is_passing() => return Err(error),
            found => found.map_err(|error| error.message),
        };
        self.0.insert((key, topic), source.clone());
        Ok(source)
    }
}

/// The start of a record's object.
fn opening(Found { topic_partition, record, .. }: &Found) -> Vec<u8> {
    // A topic's name needs no escapes.
    format!(
        r#"{{"topic":"{}","partition":{},"offset":{}"#,
        topic_partition.topic, topic_partition.partition, record.offset.0
    )
    .into_bytes()
}

fn omitted(found: &Found) -> Vec<u8> {
    let size = size_bytes(&found.record);
    let rest = format!(
        r#","key":null,"value":{{"@omitted":{size}}},"error":"The record is too large for HTTP: read it with a Kafka client."}}"#
    );
    [opening(found), rest.into_bytes()].concat()
}

fn line(found: &Found, texts: &[Text]) -> Vec<u8> {
    let mut out = opening(found);
    let mut errors = Vec::new();
    for (side, text) in SIDES.into_iter().zip(texts) {
        out.extend_from_slice(if side == Side::Key { br#","key":"# } else { br#","value":"# });
        match text {
            Ok(text) => out.extend_from_slice(text),
            Err(why) => {
                out.extend_from_slice(br#"{"@bytes":"#);
                write_base64(&mut out, found.part(side).unwrap_or_default());
                out.push(b'}');
                errors.push(format!("{side}: {why}"));
            }
        }
    }

    for (index, (name, value)) in found.record.headers.iter().enumerate() {
        out.extend_from_slice(if index == 0 { br#","headers":[{"key":"# } else { br#",{"key":"# });
        json::write(&mut out, &String::from_utf8_lossy(name));
        out.extend_from_slice(br#","value":"#);
        out.extend(plain(Format::Binary, value.as_deref()).unwrap_or_default());
        out.extend_from_slice(if index + 1 == found.record.headers.len() { b"}]" } else { b"}" });
    }
    if !errors.is_empty() {
        out.extend_from_slice(br#","error":"#);
        json::write(&mut out, &errors.join("; "));
    }
    out.push(b'}');
    out
}
