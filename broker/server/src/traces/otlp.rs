//! Encodes traces as OTLP's `ExportTraceServiceRequest`, in JSON.

use std::time::{Duration, UNIX_EPOCH};

use serde::Serialize;
use serde_json::{Value, json};
use thalweg_cluster::LocalNode;
use uuid::Uuid;

use super::Traced;
use crate::metrics::Stage;

const SPAN_KIND_INTERNAL: u8 = 1;
const SPAN_KIND_SERVER: u8 = 2;
const STATUS_CODE_ERROR: u8 = 2;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Span {
    trace_id: String,
    span_id: String,
    /// Empty for a root.
    parent_span_id: String,
    name: String,
    kind: u8,
    start_time_unix_nano: String,
    end_time_unix_nano: String,
    attributes: Vec<Value>,
    status: Value,
}

impl Span {
    fn new(trace_id: u128, parent_span_id: String, name: String, start: Duration, length: Duration) -> Self {
        Self {
            trace_id: format!("{trace_id:032x}"),
            span_id: format!("{:016x}", Uuid::new_v4().as_u64_pair().1),
            parent_span_id,
            name,
            kind: SPAN_KIND_INTERNAL,
            start_time_unix_nano: start.as_nanos().to_string(),
            end_time_unix_nano: (start + length).as_nanos().to_string(),
            attributes: Vec::new(),
            status: json!({}),
        }
    }
}

pub(super) fn encode(node: &LocalNode, requests: &[Traced]) -> String {
    let attributes = [
        attribute("service.name", "thalweg"),
        attribute("service.version", env!("CARGO_PKG_VERSION")),
        attribute("service.instance.id", &format!("{}/{}", node.cluster_id(), node.config.node_id)),
    ];
    let spans: Vec<Span> = requests.iter().flat_map(spans).collect();
    let scope = json!({ "scope": { "name": "thalweg" }, "spans": spans });
    json!({ "resourceSpans": [{ "resource": { "attributes": attributes }, "scopeSpans": [scope] }] }).to_string()
}

/// A span for the request, with a child for each stage. Only the stages' lengths are known, so they follow each other.
fn spans(request: &Traced) -> Vec<Span> {
    let length: Duration = request.stages.times.iter().sum();
    let mut at = request.ended.duration_since(UNIX_EPOCH).unwrap_or_default().saturating_sub(length);
    let trace_id = request.parent.map_or_else(|| Uuid::new_v4().as_u128(), |parent| parent.trace_id);
    let parent_id = request.parent.map(|parent| format!("{:016x}", parent.span_id)).unwrap_or_default();
    let mut whole = Span::new(trace_id, parent_id, format!("{:?}", request.api), at, length);
    (whole.kind, whole.attributes) = (SPAN_KIND_SERVER, attributes(request));
    if request.error.is_error() {
        whole.status = json!({ "code": STATUS_CODE_ERROR, "message": request.error.name() });
    }
    let mut spans = Vec::new();
    for (stage, length) in Stage::ALL.into_iter().zip(request.stages.times).filter(|(_, time)| !time.is_zero()) {
        spans.push(Span::new(trace_id, whole.span_id.clone(), stage.name().to_owned(), at, length));
        at += length;
    }
    spans.push(whole);
    spans
}

/// The names follow OpenTelemetry's conventions for messaging.
fn attributes(request: &Traced) -> Vec<Value> {
    let mut attributes = vec![
        attribute("messaging.system", "kafka"),
        attribute("messaging.client.id", &request.client_id),
        attribute("client.address", &request.address.ip().to_canonical().to_string()),
        attribute("network.protocol.version", &request.version.to_string()),
    ];
    if let Some((topic, index)) = &request.partition {
        attributes.push(attribute("messaging.destination.name", topic));
        attributes.push(attribute("messaging.destination.partition.id", &index.0.to_string()));
    }
    attributes
}

fn attribute(key: &str, value: &str) -> Value {
    json!({ "key": key, "value": { "stringValue": value } })
}
