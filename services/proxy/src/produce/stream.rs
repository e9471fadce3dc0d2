//! `POST …/records` of v3: one record, or any number. Each gets a line in the response, in order.
//!
//! A body of known length is answered as a whole. Otherwise the response begins with the first outcomes.

use std::rc::Rc;

use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use serde::Serialize;
use thalweg_service::http::body::BodyError;
use thalweg_service::http::{BODY_TIME_MAX, Transfer};
use thalweg_service::tasks::{spawn_local, unless};
use tokio::time::timeout;

use super::destination::require_final;
use super::v3::{self, Outcomes, Receipt, Sizes};
use crate::error::{Brevity, Code, Result};
use crate::formats::json;
use crate::http::{Call, Outlet, Reply, Reservation};
use crate::limits::{LIST_ITEMS_MAX, RECORDS_BODY_BYTES_MAX};

/// Many clients read no response until they have sent everything. The parts count against the budget.
const BACKLOG_PARTS: usize = 4096;

/// The response to some records.
struct Lines {
    text: Vec<u8>,
    room: Reservation,
}

pub(crate) async fn post(call: &Rc<Call>) -> Result<Reply> {
    let Some(body) = call.stream.take() else {
        let Lines { text, room } = first_lines(store(call, call.text()?.as_bytes()).await?)?;
        return Ok(Reply::bytes(text).paid_from(room));
    };

    let mut body_reader = BodyReader { body, buffer: Vec::new(), splitter: Splitter::default(), memory: None };
    let text = body_reader.next(call).await?;
    call.check_login().await?;
    let first = first_lines(store(call, &text).await?)?;
    drop(text);
    let (reply, outlet) = Reply::in_parts(call.wire(), BACKLOG_PARTS);
    let call = Rc::clone(call);
    spawn_local(async move {
        if let Some(Err(error)) = unless(outlet.closed(), continue_after(first, &call, body_reader, &outlet)).await {
            outlet.end_with(lines(&[Err(error)])).await;
        }
    });
    Ok(reply)
}

/// These can still decide the status.
fn first_lines(outcomes: Outcomes<'_>) -> Result<Lines> {
    if outcomes.list.is_empty() {
        return Err(Code::InvalidPayload.because("The request has no records."));
    }
    require_final(&outcomes.list)?;
    Ok(Lines { text: lines(&outcomes.list), room: outcomes.room })
}

async fn continue_after(first: Lines, call: &Call, mut body_reader: BodyReader, outlet: &Outlet) -> Result<()> {
    outlet.send(first.text, Some(first.room)).await?;
    loop {
        let text = body_reader.next(call).await?;
        if text.trim_ascii().is_empty() {
            return Ok(());
        }
        call.check_login().await?;
        let Outcomes { list, room } = store(call, &text).await?;
        let part = lines(&list);
        drop(list);
        outlet.send(part, Some(room)).await?;
    }
}

async fn store<'a>(call: &'a Call, text: &[u8]) -> Result<Outcomes<'a>> {
    let mut given = Vec::new();
    let mut brevity = Brevity::default();
    let mut rest = text.trim_ascii();
    while !rest.is_empty() {
        if given.len() == LIST_ITEMS_MAX {
            return Err(Code::TooLarge
                .because(format_args!("More than {LIST_ITEMS_MAX} records need Transfer-Encoding: chunked.")));
        }
        let (one, after) = rest.split_at(Splitter::default().ends_in(rest).next().unwrap_or(rest.len()));
        given.push(serde_json::from_slice(one).map_err(|error| brevity.apply(error.into())));
        rest = after;
    }
    v3::store(call, given, Sizes { text_bytes: text.len(), ids_bytes: 0 }).await
}

fn lines(outcomes: &[Result<Receipt<'_>>]) -> Vec<u8> {
    #[derive(Serialize)]
    struct Success<'a> {
        error_code: u16,
        #[serde(flatten)]
        receipt: &'a Receipt<'a>,
    }

    let mut out = Vec::new();
    for outcome in outcomes {
        match outcome {
            Ok(receipt) => json::write(&mut out, &Success { error_code: 200, receipt }),
            Err(error) => json::write(&mut out, error),
        }
        out.extend_from_slice(b"\r\n");
    }
    out
}

struct BodyReader {
    body: Incoming,
    /// The start of the next record.
    buffer: Vec<u8>,
    splitter: Splitter,
    memory: Option<Transfer>,
}

impl BodyReader {
    /// The records that have arrived whole, or at the body's end all that is left.
    async fn next(&mut self, call: &Call) -> Result<Vec<u8>> {
        self.memory = None;
        timeout(BODY_TIME_MAX, self.receive(call)).await.map_err(|_| BodyError::TooSlow)?
    }

    async fn receive(&mut self, call: &Call) -> Result<Vec<u8>> {
        while let Some(frame) = self.body.frame().await {
            let Ok(data) = frame.map_err(BodyError::Broken)?.into_data() else { continue };
            let memory = self.memory.get_or_insert_with(|| call.proxy.requests.transfer(&call.wire().occupant));
            if self.buffer.len() > RECORDS_BODY_BYTES_MAX {
                return Err(BodyError::TooLarge.into());
            }
            if !memory.grow(data.len()).await {
                return Err(BodyError::NoMemory.into());
            }

            let Some(end) = self.splitter.ends_in(&data).last() else {
                self.buffer.extend_from_slice(&data);
                continue;
            };
            let (whole, begun) = data.split_at(end);
            self.buffer.extend_from_slice(whole);
            return Ok(std::mem::replace(&mut self.buffer, begun.to_vec()));
        }
        Ok(std::mem::take(&mut self.buffer))
    }
}

/// Finds the ends of JSON objects in pieces of text. It validates nothing, so one bad record does not end the stream.
#[derive(Default)]
struct Splitter {
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
}

impl Splitter {
    fn ends_in(&mut self, piece: &[u8]) -> impl Iterator<Item = usize> {
        (1..).zip(piece).filter_map(|(end, byte)| self.ends_with(*byte).then_some(end))
    }

    fn ends_with(&mut self, byte: u8) -> bool {
        match byte {
            _ if self.is_escaped => self.is_escaped = false,
            b'\\' => self.is_escaped = self.is_in_string,
            b'"' => self.is_in_string = !self.is_in_string,
            _ if self.is_in_string => {}
            b'{' | b'[' => self.depth += 1,
            b'}' | b']' => {
                self.depth = self.depth.saturating_sub(1);
                return self.depth == 0;
            }
            _ => {}
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_end_at_the_same_bytes_wherever_a_stream_is_cut() {
        let text = br#"{"a":"}\"\\"} {"b":[{}]}{"#;
        for cut in 0..text.len() {
            let (first, second) = text.split_at(cut);
            let mut splitter = Splitter::default();
            let mut ends: Vec<_> = splitter.ends_in(first).collect();
            ends.extend(splitter.ends_in(second).map(|end| cut + end));
            assert_eq!(ends, [13, 24]);
        }
    }
}
