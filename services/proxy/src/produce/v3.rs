//! The records of v3, and `records:batch`. Each record has its own format and its own outcome.

use std::collections::HashSet;
use std::rc::Rc;

use serde::ser::SerializeStruct as _;
use serde::{Deserialize, Serialize, Serializer};
use thalweg_text::time;

use super::destination::{require_final, require_right};
use super::drafts::{self, Draft, Given, Part};
use super::{Destination, Record, pay_for_conversion, reserve_response};
use crate::error::{Brevity, Code, Error, Result};
use crate::formats::Chosen;
use crate::formats::json::List;
use crate::http::{Call, Reply, Reservation};

const ID_BYTES_MAX: usize = 80;
/// A record's receipt or its brief error, apart from the names in it.
const OUTCOME_BYTES: usize = 170;
/// The receipt of a key or value.
const PART_BYTES: usize = 40;
/// The schema in such a receipt, apart from its subject.
const SCHEMA_BYTES: usize = 60;

/// The outcome of each record, in order.
pub(super) struct Outcomes<'a> {
    pub(super) list: Vec<Result<Receipt<'a>>>,
    /// For the response.
    pub(super) room: Reservation,
}

/// The sizes in a request's text that its records do not show.
pub(super) struct Sizes {
    pub(super) text_bytes: usize,
    /// The response of a batch repeats its entries' ids.
    pub(super) ids_bytes: usize,
}

#[derive(Serialize)]
pub(super) struct Receipt<'a> {
    cluster_id: &'a str,
    topic_name: &'a str,
    partition_id: i32,
    offset: Option<i64>,
    timestamp: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<PartReceipt>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<PartReceipt>,
}

#[derive(Serialize)]
struct PartReceipt {
    #[serde(rename = "type")]
    format: &'static str,
    #[serde(flatten)]
    schema: Option<SchemaReceipt>,
    size: usize,
}

/// All records with one schema share its subject.
struct SchemaReceipt(Rc<Chosen>);

impl Serialize for SchemaReceipt {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_struct("SchemaReceipt", 3)?;
        fields.serialize_field("subject", &self.0.subject)?;
        fields.serialize_field("schema_id", &self.0.id)?;
        fields.serialize_field("schema_version", &self.0.version)?;
        fields.end()
    }
}

pub(crate) async fn post_batch(call: &Call) -> Result<Reply> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Request<'a> {
        #[serde(borrow, default)]
        entries: List<Given<'a>>,
    }
    #[derive(Serialize)]
    struct Entry<T> {
        id: String,
        #[serde(flatten)]
        outcome: T,
    }
    #[derive(Default, Serialize)]
    struct Response<'a> {
        successes: Vec<Entry<Receipt<'a>>>,
        failures: Vec<Entry<Error>>,
    }

    let mut entries = call.json::<Request<'_>>()?.entries.0;
    let ids: Vec<_> = entries.iter_mut().filter_map(|entry| entry.id.take()).collect();
    let valid: HashSet<_> = ids.iter().filter(|id| (1..=ID_BYTES_MAX).contains(&id.len())).collect();
    if entries.is_empty() || valid.len() < entries.len() {
        return Err(Code::InvalidBatch
            .because(format_args!("A batch needs entries, each with its own id of at most {ID_BYTES_MAX} bytes.")));
    }

    let sizes = Sizes { text_bytes: call.body.len(), ids_bytes: ids.iter().map(String::len).sum() };
    let outcomes = store(call, entries.into_iter().map(Ok).collect(), sizes).await?;
    require_final(&outcomes.list)?;
    let mut response = Response::default();
    for (id, outcome) in ids.into_iter().zip(outcomes.list) {
        match outcome {
            Ok(outcome) => response.successes.push(Entry { id, outcome }),
            Err(outcome) => response.failures.push(Entry { id, outcome }),
        }
    }
    Ok(Reply::json(&response).status(207).paid_from(outcomes.room))
}

/// After an error of its own, nothing was stored.
pub(super) async fn store<'a>(call: &'a Call, given: Vec<Result<Given<'_>>>, sizes: Sizes) -> Result<Outcomes<'a>> {
    require_right(call)?;
    let headers: usize = given.iter().flatten().map(|record| record.headers.count()).sum();
    let conversion = pay_for_conversion(call, given.len() + headers, sizes.text_bytes)?;
    let drafts = drafts::of(call, given).await?;

    let topic = call.named("topic");
    let further_bytes: usize = drafts.iter().flatten().map(|draft| draft.further_bytes(topic)).sum();
    let room = reserve_response(call, drafts.len() * OUTCOME_BYTES + further_bytes + sizes.ids_bytes).await?;
    if drafts.iter().all(Result::is_err) {
        let list = drafts.into_iter().filter_map(Result::err).map(Err).collect();
        return Ok(Outcomes { list, room });
    }

    let destination = Destination::of(call).await?;
    let mut records = Vec::new();
    let mut brevity = Brevity::default();
    let mut finish = |draft: Draft| {
        destination.check_partition(&draft.record).map_err(|error| brevity.apply(error))?;
        let receipt = draft.receipt(call);
        records.push(Record {
            key: draft.key.and_then(|key| key.bytes),
            value: draft.value.and_then(|value| value.bytes),
            ..draft.record
        });
        Ok(receipt)
    };
    let receipts: Vec<_> = drafts.into_iter().map(|draft| draft.and_then(&mut finish)).collect();

    drop(conversion);
    let mut outcomes = destination.store(records).await?.into_iter();
    let mut complete = |receipt: Receipt<'a>| {
        let stored = outcomes.next().expect("each receipt has a record")?;
        Ok(Receipt {
            partition_id: stored.partition,
            offset: stored.offset,
            timestamp: stored.append_time_ms.map_or(receipt.timestamp, instant),
            ..receipt
        })
    };
    let list = receipts.into_iter().map(|receipt| receipt.and_then(&mut complete)).collect();
    Ok(Outcomes { list, room })
}

impl Draft {
    /// The size of its receipt, without [`OUTCOME_BYTES`].
    fn further_bytes(&self, topic: &str) -> usize {
        let of_schema = |schema: &Rc<Chosen>| SCHEMA_BYTES + schema.subject.len();
        let of_part = |part: &Part| PART_BYTES + part.schema.as_ref().map_or(0, of_schema);
        topic.len() + self.key.iter().chain(&self.value).map(of_part).sum::<usize>()
    }

    /// Without the record's place.
    fn receipt<'a>(&self, call: &'a Call) -> Receipt<'a> {
        let of_part = |part: &Part| PartReceipt {
            format: part.format.name(),
            schema: part.schema.clone().map(SchemaReceipt),
            size: part.bytes.as_ref().map_or(0, Vec::len),
        };
        Receipt {
            cluster_id: call.named("cluster"),
            topic_name: call.named("topic"),
            partition_id: -1,
            offset: None,
            timestamp: instant(self.record.timestamp_ms.unwrap_or_default()),
            key: self.key.as_ref().map(of_part),
            value: self.value.as_ref().map(of_part),
        }
    }
}

/// As Java prints it.
fn instant(unix_ms: i64) -> String {
    time::format_ms(unix_ms).replace(".000Z", "Z")
}
