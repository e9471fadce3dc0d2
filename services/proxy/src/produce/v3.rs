//! The records of v3, and `records:batch`. Each record has its own format and its own outcome.

use std::collections::HashSet;

use serde::{Deserialize, Serialize};
use thalweg_text::time;

use super::destination::{require_final, require_right};
use super::drafts::{self, Draft, Given, Part};
use super::{Destination, Record};
use crate::error::{Code, Error, Result};
use crate::formats::Chosen;
use crate::formats::json::List;
use crate::http::{Call, Reply};

const ID_BYTES_MAX: usize = 80;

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

#[derive(Serialize)]
struct SchemaReceipt {
    subject: String,
    schema_id: i32,
    schema_version: Option<i32>,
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

    let outcomes = store(call, entries.into_iter().map(Ok).collect()).await?;
    require_final(&outcomes)?;
    let mut response = Response::default();
    for (id, outcome) in ids.into_iter().zip(outcomes) {
        match outcome {
            Ok(outcome) => response.successes.push(Entry { id, outcome }),
            Err(outcome) => response.failures.push(Entry { id, outcome }),
        }
    }
    Ok(Reply::json(&response).status(207))
}

/// The outcome of each record, in order. After an error of its own, nothing was stored.
pub(super) async fn store<'a>(call: &'a Call, given: Vec<Result<Given<'_>>>) -> Result<Vec<Result<Receipt<'a>>>> {
    require_right(call)?;
    let drafts = drafts::of(call, given).await?;
    if drafts.iter().all(Result::is_err) {
        return Ok(drafts.into_iter().filter_map(Result::err).map(Err).collect());
    }

    let destination = Destination::of(call).await?;
    let mut records = Vec::new();
    let mut finish = |draft: Draft| {
        destination.check_partition(&draft.record)?;
        let receipt = draft.receipt(call);
        records.push(Record {
            key: draft.key.and_then(|key| key.bytes),
            value: draft.value.and_then(|value| value.bytes),
            ..draft.record
        });
        Ok(receipt)
    };
    let receipts: Vec<_> = drafts.into_iter().map(|draft| draft.and_then(&mut finish)).collect();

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
    Ok(receipts.into_iter().map(|receipt| receipt.and_then(&mut complete)).collect())
}

impl Draft {
    /// Without the record's place.
    fn receipt<'a>(&self, call: &'a Call) -> Receipt<'a> {
        let of_schema = |schema: &Chosen| SchemaReceipt {
            subject: schema.subject.clone(),
            schema_id: schema.id,
            schema_version: schema.version,
        };
        let of_part = |part: &Part| PartReceipt {
            format: part.format.name(),
            schema: part.schema.as_deref().map(of_schema),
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
