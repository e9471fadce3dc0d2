//! `POST /topics/TOPIC/raw`: any request's body as one record, for webhooks.

use serde_json::json;

use super::destination::require_right;
use super::{Destination, Header, Record};
use crate::error::{Code, Result};
use crate::http::{Call, JSON, Reply};

/// A reader needs these to understand the body.
const ALWAYS_COPIED: [&str; 2] = ["content-type", "content-encoding"];
const CREDENTIALS: [&str; 3] = ["authorization", "proxy-authorization", "cookie"];

pub(crate) async fn post(call: &Call) -> Result<Reply> {
    require_right(call)?;
    let record = Record {
        key: key(call)?,
        value: Some(call.body.to_vec()),
        headers: headers(call),
        partition: call.query("partition")?,
        timestamp_ms: None,
    };

    let destination = Destination::of(call).await?;
    destination.check_partition(&record)?;
    let stored = destination.store(vec![record]).await?.remove(0)?;
    Ok(Reply::json(&json!({"topic": call.named("topic"), "partition": stored.partition, "offset": stored.offset}))
        .media_type(JSON))
}

fn key(call: &Call) -> Result<Option<Vec<u8>>> {
    let Some(name) = call.query::<String>("key_header")?.map(|name| name.to_ascii_lowercase()) else {
        return Ok(call.query("key")?.map(String::into_bytes));
    };
    match call.head.headers.get(&name) {
        Some(value) if !CREDENTIALS.contains(&name.as_str()) => Ok(Some(value.as_bytes().to_vec())),
        _ => Err(Code::BadRequest.because(format_args!("The request has no header {name} for the key."))),
    }
}

fn headers(call: &Call) -> Vec<Header> {
    let wanted: Vec<_> = call.query_values("header").map(|name| name.to_ascii_lowercase()).collect();
    let is_copied = |name: &str| {
        ALWAYS_COPIED.contains(&name) || wanted.iter().any(|other| other == name) && !CREDENTIALS.contains(&name)
    };
    let copied = call.head.headers.iter().filter(|(name, _)| is_copied(name.as_str()));
    copied.map(|(name, value)| (name.to_string(), Some(value.as_bytes().to_vec()))).collect()
}
