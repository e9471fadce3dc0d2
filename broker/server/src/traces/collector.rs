//! Posts to an OpenTelemetry collector, and reads its responses as OTLP/HTTP defines them.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use jiff::fmt::rfc2822::DateTimeParser;
use serde_json::Value;
use thalweg_service::http_client;
use ureq::http::{HeaderName, header};

/// The statuses after which OTLP allows a retry.
const RETRYABLE: [u16; 4] = [429, 502, 503, 504];
const RETRY_AFTER_MAX: Duration = Duration::from_secs(300);
const RESPONSE_SIZE_MAX_BYTES: u64 = 64 << 10;

pub(super) struct Collector {
    agent: ureq::Agent,
    url: String,
}

/// A request whose spans the collector did not all accept.
#[derive(PartialEq, Debug)]
pub(super) struct Refusal {
    /// `None` if it accepted no span.
    pub(super) rejected_spans: Option<u64>,
    /// The pause that the collector asks for before the next request.
    pub(super) retry_after: Option<Duration>,
    pub(super) reason: String,
}

impl Collector {
    pub(super) fn new(url: String) -> Self {
        Self { agent: http_client::agent(&url), url }
    }

    /// Blocks.
    pub(super) fn post(&self, spans: &str) -> Result<(), Refusal> {
        // A client that follows a redirect turns the POST into a GET, which succeeds without the spans.
        let request = self.agent.post(&self.url).config().max_redirects(0).http_status_as_error(false).build();
        let mut response = request.content_type("application/json").send(spans).map_err(Refusal::whole)?;
        // The connection is reused only after the body was read.
        let body = response.body_mut().with_config().limit(RESPONSE_SIZE_MAX_BYTES).read_to_vec();
        let status = response.status();
        let header = |name: HeaderName| response.headers().get(name).and_then(|value| value.to_str().ok());
        if status.is_success() {
            return partial_success(&body.map_err(Refusal::whole)?).map_or(Ok(()), Err);
        }
        let retry_after = header(header::RETRY_AFTER).filter(|_| RETRYABLE.contains(&status.as_u16()));
        let retry_after = retry_after.and_then(|text| pause(text, SystemTime::now()));
        let reason = match header(header::LOCATION) {
            Some(location) => format!("status {status}: set the endpoint to {location}"),
            None => format!("status {status}"),
        };
        Err(Refusal { rejected_spans: None, retry_after, reason })
    }
}

impl Refusal {
    fn whole(error: ureq::Error) -> Self {
        Self { rejected_spans: None, retry_after: None, reason: error.to_string() }
    }
}

fn partial_success(body: &[u8]) -> Option<Refusal> {
    let response: Value = serde_json::from_slice(body).ok()?;
    let partial = response.get("partialSuccess")?;
    // Protobuf's JSON has 64-bit numbers as strings, and allows numbers too.
    let rejected = partial.get("rejectedSpans")?;
    let rejected = rejected.as_u64().or_else(|| rejected.as_str()?.parse().ok()).filter(|count| *count > 0)?;
    let message = partial.get("errorMessage").and_then(Value::as_str).unwrap_or("no reason was given");
    let reason = format!("{rejected} spans were rejected: {message}");
    Some(Refusal { rejected_spans: Some(rejected), retry_after: None, reason })
}

/// `Retry-After` has seconds or a date (RFC 9110).
fn pause(text: &str, now: SystemTime) -> Option<Duration> {
    let until_date = || {
        let date = DateTimeParser::new().parse_timestamp(text).ok()?;
        let until = UNIX_EPOCH + Duration::from_secs(date.as_second().try_into().ok()?);
        Some(until.duration_since(now).unwrap_or_default())
    };
    let pause = text.parse().ok().map(Duration::from_secs).or_else(until_date)?;
    Some(pause.min(RETRY_AFTER_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_is_seconds_or_a_date_and_has_a_limit() {
        let now = UNIX_EPOCH + Duration::from_secs(1_445_412_480);
        let texts = ["7", "86400", "Wed, 21 Oct 2015 07:28:30 GMT", "Wed, 21 Oct 2015 07:00:00 GMT", "soon"];
        let seconds = texts.map(|text| pause(text, now).map(|pause| pause.as_secs()));
        assert_eq!(seconds, [Some(7), Some(300), Some(30), Some(0), None]);
    }

    #[test]
    fn only_a_positive_count_of_rejected_spans_is_a_refusal() {
        let rejected = |body: &str| partial_success(body.as_bytes()).and_then(|refusal| refusal.rejected_spans);
        assert_eq!(rejected(r#"{"partialSuccess":{"rejectedSpans":"3"}}"#), Some(3));
        assert_eq!(rejected(r#"{"partialSuccess":{"rejectedSpans":4}}"#), Some(4));
        for body in ["", "{}", r#"{"partialSuccess":{}}"#, r#"{"partialSuccess":{"rejectedSpans":"0"}}"#] {
            assert_eq!(rejected(body), None, "{body}");
        }
    }
}
