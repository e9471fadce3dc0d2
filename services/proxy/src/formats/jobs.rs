//! The work that runs in a decoder. A job's keys and values lie one after another in its bytes.

use serde::{Deserialize, Serialize};
use thalweg_decoder::child::Handler;
use thalweg_decoder::{Job, SchemaSource, Serial, Shelf};
use thalweg_protocol::Quoted;
use thalweg_schema::limits::DecodeBudget;
use thalweg_schema::wire::{Framed, SchemaKey};
use thalweg_schema::{Error, Rigor};

use crate::error::Brevity;
use crate::limits::{PAGE_BYTES_MAX, RECORDS_BODY_BYTES_MAX};

pub const JOBS: &[Handler] = &[Handler::of::<Encode>(), Handler::of::<Decode>(), Handler::of::<NameRecord>()];

/// The memory of one decoded payload.
const PAYLOAD_BUDGET: DecodeBudget = DecodeBudget(256 << 20);
/// A page ends when its decoded text has this size.
const DECODED_BYTES_MAX: usize = 8 * PAGE_BYTES_MAX;
/// A list of doubles is four times as large as its text. Only the padding of a fixed decimal grows further.
const ENCODED_BYTES_MAX: usize = 4 * RECORDS_BODY_BYTES_MAX;

#[derive(Serialize, Deserialize)]
pub(crate) struct Payload {
    pub(crate) schema: Serial,
    pub(crate) key: SchemaKey,
    pub(crate) length: usize,
}

/// From JSON to stored bytes, with their schemas' ids.
#[derive(Serialize, Deserialize)]
pub(super) struct Encode(pub(super) Vec<Payload>);

impl Job for Encode {
    const NAME: &'static str = "encode for the proxy";
    type Output = Vec<Result<Vec<u8>, String>>;

    fn run(self, mut bytes: &[u8], shelf: &Shelf) -> Self::Output {
        let mut encode = |payload: &Payload| {
            let value = String::from_utf8_lossy(bytes.split_off(..payload.length).unwrap_or_default()).parse()?;
            let mut stored = Vec::new();
            payload.key.put(&mut stored);
            shelf.get(payload.schema)?.encode_standard(&value, &mut stored).map(|()| stored)
        };

        let mut brevity = Brevity::default();
        let mut total_bytes = 0;
        let mut outcomes = Vec::with_capacity(self.0.len());
        for payload in &self.0 {
            let outcome = if total_bytes > ENCODED_BYTES_MAX { Err(Error::TooLarge) } else { encode(payload) };
            total_bytes += outcome.as_ref().map_or(0, Vec::len);
            outcomes.push(outcome.map_err(|error| brevity.apply_to_text(brief(error))));
        }
        outcomes
    }
}

/// From the bytes after an id to JSON. The output may end early, but never within the first record.
#[derive(Serialize, Deserialize)]
pub(crate) struct Decode(pub(crate) Vec<Payload>);

impl Job for Decode {
    const NAME: &'static str = "decode for the proxy";
    type Output = Vec<Result<String, String>>;

    fn run(self, mut bytes: &[u8], shelf: &Shelf) -> Self::Output {
        let mut decode = |payload: &Payload| {
            let framed = Framed::from_body(payload.key, bytes.split_off(..payload.length).unwrap_or_default());
            let text = shelf.get(payload.schema)?.decode_standard(&framed, PAYLOAD_BUDGET)?.to_string();
            if text.len() > RECORDS_BODY_BYTES_MAX { Err(Error::TooLarge) } else { Ok(text) }
        };

        let mut texts = Vec::new();
        let mut total_bytes = 0;
        for payload in &self.0 {
            if total_bytes > DECODED_BYTES_MAX && texts.len() >= 2 {
                break;
            }
            let text = decode(payload).map_err(brief);
            total_bytes += text.as_ref().map_or(0, String::len);
            texts.push(text);
        }
        texts
    }
}

/// The name of a schema's record, for its subject.
#[derive(Serialize, Deserialize)]
pub(super) struct NameRecord(pub(super) SchemaSource);

impl Job for NameRecord {
    const NAME: &'static str = "name a record for the proxy";
    type Output = Result<String, String>;

    fn run(self, _: &[u8], shelf: &Shelf) -> Self::Output {
        let names = shelf.parse(&self.0, Rigor::Stored).map_err(brief)?.record_names();
        let first_message = Framed::from_body(SchemaKey::Id(0), &[0]);
        Ok(names.of(&first_message).map_err(brief)?.ok_or("The schema has no name.")?.into_owned())
    }
}

fn brief(error: Error) -> String {
    Quoted(error.to_string()).to_string()
}
