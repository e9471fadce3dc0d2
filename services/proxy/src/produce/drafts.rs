//! The conversion of v3's records. Each key and each value names its own format or schema.

use std::collections::HashMap;
use std::rc::Rc;

use serde::Deserialize;
use serde_json::value::RawValue;
use thalweg_schema::wire::Side;
use thalweg_text::time;

use super::Record;
use super::headers::GivenHeaders;
use crate::error::{Brevity, Code, Result};
use crate::formats::json::Loose;
use crate::formats::{Choice, Chosen, Format, parse_time};
use crate::http::Call;

/// Each costs a question to the registry.
const SCHEMAS_PER_REQUEST_MAX: usize = 1000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Given<'a> {
    /// In a batch.
    pub(super) id: Option<String>,
    partition_id: Option<Loose<i32>>,
    timestamp: Option<String>,
    #[serde(borrow, default)]
    pub(super) headers: GivenHeaders<'a>,
    #[serde(borrow)]
    key: Option<Data<'a>>,
    #[serde(borrow)]
    value: Option<Data<'a>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Data<'a> {
    #[serde(rename = "type")]
    format: Option<Loose<Format>>,
    subject: Option<String>,
    subject_name_strategy: Option<Strategy>,
    schema: Option<String>,
    schema_id: Option<Loose<i32>>,
    schema_version: Option<Loose<i32>>,
    #[serde(borrow)]
    data: Option<&'a RawValue>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Deserialize)]
enum Strategy {
    #[serde(rename = "TOPIC_NAME")]
    Topic,
    #[serde(rename = "RECORD_NAME")]
    Record,
    #[serde(rename = "TOPIC_RECORD_NAME")]
    TopicAndRecord,
}

/// A key's or value's way to its schema.
#[derive(PartialEq, Eq, Hash)]
struct Wish {
    side: Side,
    subject: Option<String>,
    strategy: Strategy,
    choice: Choice,
}

/// A key or value after its conversion.
pub(super) struct Part {
    pub(super) format: Format,
    pub(super) schema: Option<Rc<Chosen>>,
    pub(super) bytes: Option<Vec<u8>>,
}

/// A record whose key and value are still apart.
pub(super) struct Draft {
    pub(super) record: Record,
    pub(super) key: Option<Part>,
    pub(super) value: Option<Part>,
}

/// A failure that can pass fails all, so that a retry keeps their order.
pub(super) async fn of(call: &Call, given: Vec<Result<Given<'_>>>) -> Result<Vec<Result<Draft>>> {
    let mut drafter = Drafter { call, schemas: HashMap::new() };
    let mut drafts = Vec::with_capacity(given.len());
    let mut brevity = Brevity::default();
    for one in given {
        drafts.push(match one {
            Ok(given) => drafter.draft(given).await.map_err(|error| brevity.apply(error)),
            Err(error) => Err(error),
        });
    }
    if let Some(passing) = drafts.iter().filter_map(|draft| draft.as_ref().err()).find(|error| error.is_passing()) {
        return Err(passing.clone());
    }
    encode(call, &mut drafts).await?;
    Ok(drafts)
}

/// Encodes all keys and values that have a schema, in one job.
async fn encode(call: &Call, drafts: &mut [Result<Draft>]) -> Result<()> {
    let mut indexes = Vec::new();
    let mut texts = Vec::new();
    for (index, draft) in drafts.iter_mut().enumerate() {
        for part in draft.iter_mut().flat_map(|draft| [&mut draft.key, &mut draft.value]).flatten() {
            if let Some(schema) = part.schema.as_deref() {
                indexes.push(index);
                texts.push((schema, &mut part.bytes));
            }
        }
    }
    for (outcome, index) in call.proxy.schemas.encode(texts).await?.into_iter().zip(indexes) {
        if let (Err(error), Some(draft)) = (outcome, drafts.get_mut(index)) {
            *draft = Err(error);
        }
    }
    Ok(())
}

struct Drafter<'a> {
    call: &'a Call,
    schemas: HashMap<Wish, Result<Rc<Chosen>>>,
}

impl Drafter<'_> {
    async fn draft(&mut self, given: Given<'_>) -> Result<Draft> {
        let timestamp_ms = match &given.timestamp {
            Some(text) => parse_time(text)?,
            None => time::now_ms(),
        };
        let record = Record {
            headers: given.headers.read()?,
            partition: given.partition_id.map(|index| index.0),
            timestamp_ms: Some(timestamp_ms),
            ..Record::default()
        };
        Ok(Draft {
            record,
            key: self.part(Side::Key, given.key).await.map_err(|error| error.within(Side::Key))?,
            value: self.part(Side::Value, given.value).await.map_err(|error| error.within(Side::Value))?,
        })
    }

    async fn part(&mut self, side: Side, data: Option<Data<'_>>) -> Result<Option<Part>> {
        let Some(data) = data else { return Ok(None) };
        let text = data.data;
        let named = data.format.map(|format| format.0);
        let schema = match data.wish(side)? {
            Some(wish) => Some(self.schema(wish).await?),
            None => None,
        };

        let format =
            schema.as_ref().map(|schema| Format::Schema(schema.source.format)).or(named).unwrap_or(Format::Binary);
        if named.is_some_and(|named| named != format) {
            return Err(Code::BadRequest.because(format_args!("The schema has the type {}.", format.name())));
        }
        Ok(Some(Part { format, schema, bytes: text.map(|text| format.to_bytes(text)).transpose()? }))
    }

    async fn schema(&mut self, wish: Wish) -> Result<Rc<Chosen>> {
        if let Some(known) = self.schemas.get(&wish) {
            return known.clone();
        }
        if self.schemas.len() == SCHEMAS_PER_REQUEST_MAX {
            return Err(
                Code::TooLarge.because(format_args!("A request names at most {SCHEMAS_PER_REQUEST_MAX} schemas."))
            );
        }
        let chosen = wish.fulfil(self.call).await;
        self.schemas.insert(wish, chosen.clone());
        chosen
    }
}

impl Data<'_> {
    /// `None` for a type without a schema.
    fn wish(self, side: Side) -> Result<Option<Wish>> {
        let format = self.format.map(|format| format.0);
        let is_plain = matches!(format, Some(Format::Binary | Format::Json | Format::String));
        let choice = match (format, self.schema, self.schema_id, self.schema_version) {
            (_, None, None, None) if is_plain && self.subject.is_none() && self.subject_name_strategy.is_none() => {
                return Ok(None);
            }
            _ if is_plain => {
                return Err(Code::BadRequest.because("BINARY, JSON and STRING take no schema and no subject."));
            }
            (Some(Format::Schema(kind)), Some(text), None, None) => Choice::Text(kind, text),
            (_, None, Some(id), None) => Choice::Id(id.0),
            (_, None, None, Some(version)) => Choice::Version(version.0),
            (_, None, None, None) => Choice::Latest,
            _ => {
                return Err(
                    Code::BadRequest.because("Give one of `schema` with its `type`, `schema_id` and `schema_version`.")
                );
            }
        };
        Ok(Some(Wish {
            side,
            subject: self.subject,
            strategy: self.subject_name_strategy.unwrap_or(Strategy::Topic),
            choice,
        }))
    }
}

impl Wish {
    async fn fulfil(&self, call: &Call) -> Result<Rc<Chosen>> {
        let schemas = &call.proxy.schemas;
        let topic = call.named("topic");
        let subject = match (&self.subject, self.strategy) {
            (Some(subject), _) => subject.clone(),
            (None, Strategy::Topic) => format!("{topic}-{}", self.side),
            (None, Strategy::Record) => schemas.record_name(&call.caller, &self.choice).await?,
            (None, Strategy::TopicAndRecord) => {
                format!("{topic}-{}", schemas.record_name(&call.caller, &self.choice).await?)
            }
        };
        match schemas.choose(&call.caller, subject, self.choice.clone()).await {
            // As with Confluent.
            Err(error) if error.code == Code::SchemaRefused && matches!(self.choice, Choice::Version(_)) => {
                Err(Code::BadRequest.because(error.message))
            }
            outcome => outcome,
        }
    }
}
