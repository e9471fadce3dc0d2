//! `POST /topics/TOPIC`. One record that cannot be converted refuses the whole request.

use hyper::header::CONTENT_TYPE;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use thalweg_client::driver::Delivered;
use thalweg_schema::wire::Side;
use thalweg_service::http::media_types;

use super::destination::{require_final, require_right};
use super::headers::GivenHeaders;
use super::{Destination, Record, pay_for_conversion, reserve_response};
use crate::error::{BRIEF_MESSAGE_BYTES, Code, Result};
use crate::formats::json::{List, Loose};
use crate::formats::{Choice, Format};
use crate::http::{Call, Reply};

/// One record's part of the response.
const OUTCOME_BYTES: usize = 68 + BRIEF_MESSAGE_BYTES;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Request<'a> {
    #[serde(borrow, default)]
    records: List<Given<'a>>,
    key_schema: Option<String>,
    key_schema_id: Option<Loose<i32>>,
    value_schema: Option<String>,
    value_schema_id: Option<Loose<i32>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Given<'a> {
    #[serde(borrow)]
    key: Option<&'a RawValue>,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
    partition: Option<Loose<i32>>,
    #[serde(borrow, default)]
    headers: GivenHeaders<'a>,
}

#[derive(Default, Serialize)]
struct Response<'a> {
    offsets: Vec<Offset<'a>>,
    key_schema_id: Option<i32>,
    value_schema_id: Option<i32>,
}

#[derive(Default, Serialize)]
struct Offset<'a> {
    partition: Option<i32>,
    offset: Option<i64>,
    error_code: Option<Code>,
    error: Option<&'a str>,
}

pub(crate) async fn post(call: &Call) -> Result<Reply> {
    let format = media_types(&call.head.headers, CONTENT_TYPE).find_map(Format::of_media_type).ok_or_else(|| {
        Code::WrongMediaType.because(
            "The Content-Type must be application/vnd.kafka.FORMAT.v2+json, with binary, json, avro, protobuf or jsonschema. \
             /topics/TOPIC/raw takes any body.",
        )
    })?;
    require_right(call)?;
    let request: Request<'_> = call.json()?;
    let given = request.records.0;
    let headers: usize = given.iter().map(|record| record.headers.count()).sum();
    let conversion = pay_for_conversion(call, given.len() + headers, call.body.len())?;
    let mut records = read_records(given, format, call.number("partition")?)?;

    let mut response = Response::default();
    if let Format::Schema(kind) = format {
        let choice = |id: Option<Loose<i32>>, text: Option<String>| {
            id.map(|id| Choice::Id(id.0)).or_else(|| Some(Choice::Text(kind, text?)))
        };
        let for_keys = choice(request.key_schema_id, request.key_schema);
        let for_values = choice(request.value_schema_id, request.value_schema);
        if for_keys.is_none() && records.iter().any(|record| record.key.is_some()) {
            return Err(Code::NoKeySchema.because("Keys need key_schema or key_schema_id."));
        }
        if for_values.is_none() && records.iter().any(|record| record.value.is_some()) {
            return Err(Code::NoValueSchema.because("Values need value_schema or value_schema_id."));
        }
        response.key_schema_id = encode(call, format, Side::Key, for_keys, &mut records).await?;
        response.value_schema_id = encode(call, format, Side::Value, for_values, &mut records).await?;
    }

    let destination = Destination::of(call).await?;
    records.iter().try_for_each(|record| destination.check_partition(record))?;
    let room = reserve_response(call, records.len() * OUTCOME_BYTES).await?;
    drop(conversion);
    let outcomes = destination.store(records).await?;
    require_final(&outcomes)?;
    require_some_success(&outcomes)?;

    response.offsets = outcomes.iter().map(offset).collect();
    Ok(Reply::json(&response).paid_from(room))
}

fn read_records(given: Vec<Given<'_>>, format: Format, partition: Option<i32>) -> Result<Vec<Record>> {
    if given.is_empty() {
        return Err(Code::Unprocessable.because("The request has no records."));
    }
    let read = |given: Given<'_>| -> Result<Record> {
        Ok(Record {
            key: given.key.map(|data| format.to_bytes(data)).transpose()?,
            value: given.value.map(|data| format.to_bytes(data)).transpose()?,
            headers: given.headers.read()?,
            partition: given.partition.map(|index| index.0).or(partition),
            timestamp_ms: None,
        })
    };
    given
        .into_iter()
        .enumerate()
        .map(|(index, given)| read(given).map_err(|error| error.within(format_args!("records[{index}]"))))
        .collect()
}

/// Encodes all keys or all values, and returns their schema's id.
async fn encode(
    call: &Call,
    format: Format,
    side: Side,
    choice: Option<Choice>,
    records: &mut [Record],
) -> Result<Option<i32>> {
    let Some(choice) = choice else { return Ok(None) };
    let schemas = &call.proxy.schemas;
    let chosen = schemas.choose(&call.caller, format!("{}-{side}", call.named("topic")), choice).await?;
    if Format::Schema(chosen.source.format) != format {
        return Err(Code::SchemaRefused.because(format_args!(
            "Schema {} is not of the format {}.",
            chosen.id,
            format.name()
        )));
    }

    let texts = records.iter_mut().map(|record| if side == Side::Key { &mut record.key } else { &mut record.value });
    let outcomes = schemas.encode(texts.map(|text| (&*chosen, text)).collect()).await?;
    for (index, outcome) in outcomes.into_iter().enumerate() {
        outcome.map_err(|error| error.within(format_args!("records[{index}].{side}")))?;
    }
    Ok(Some(chosen.id))
}

/// A topic that refuses everything, such as a mirror, must not look like a success. A record that is too large fails
/// within a 200, as with Confluent: log agents would repeat it for ever.
fn require_some_success(outcomes: &[Result<Delivered>]) -> Result<()> {
    let refusal =
        outcomes.iter().filter_map(|outcome| outcome.as_ref().err()).find(|error| error.code != Code::TooLarge);
    match refusal {
        Some(error) if outcomes.iter().all(Result::is_err) => Err(error.clone()),
        _ => Ok(()),
    }
}

fn offset(outcome: &Result<Delivered>) -> Offset<'_> {
    match outcome {
        Ok(stored) => Offset { partition: Some(stored.partition), offset: stored.offset, ..Offset::default() },
        Err(error) => Offset { error_code: Some(Code::Failed), error: Some(&error.message), ..Offset::default() },
    }
}
