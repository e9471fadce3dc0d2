//! GetTelemetrySubscriptions (KIP-714)
//!
//! Behaviour: returns the metrics that the client should push and the push interval, from the matching CLIENT_METRICS
//! resources. A client without an instance id is assigned one. Kafka offers this API only with a receiver plugin.
//! Thalweg needs none, because `GET /metrics` exports the metrics.

use thalweg_protocol::messages::{GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse};
use thalweg_protocol::records::Compression;
use thalweg_protocol::{ErrorCode, StrBytes, VersionRange};

use crate::request::{Context, View};
use crate::telemetry::About;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

pub(crate) async fn handle(
    context: Context,
    request: GetTelemetrySubscriptionsRequest,
) -> GetTelemetrySubscriptionsResponse {
    let id = request.client_instance_id;
    let id = if id.is_nil() { uuid::Uuid::new_v4() } else { id };
    let about = about(&context, id);

    // The patterns of subscriptions are compiled and matched under locks that all cores share.
    let response = context.for_telemetry(move |view| subscribe(view, id, about)).await;
    response.unwrap_or_else(|code| GetTelemetrySubscriptionsResponse::default().with_error_code(code.code()))
}

fn subscribe(view: &View, id: uuid::Uuid, about: About) -> Result<GetTelemetrySubscriptionsResponse, ErrorCode> {
    let wanted = view.shared.telemetry.get(&view.image.client_metrics, id, about, view.shared.clock.now().monotonic)?;
    Ok(GetTelemetrySubscriptionsResponse::default()
        .with_client_instance_id(id)
        .with_subscription_id(wanted.subscription_id)
        .with_accepted_compression_types(accepted())
        .with_push_interval_ms(wanted.interval_ms)
        .with_telemetry_max_bytes(i32::try_from(view.config.telemetry_max_bytes).unwrap_or(i32::MAX))
        .with_delta_temporality(true)
        .with_requested_metrics(wanted.metrics.iter().cloned().map(StrBytes::from_string).collect()))
}

/// In Kafka's order of preference (`ClientMetricsManager.SUPPORTED_COMPRESSION_TYPES`).
fn accepted() -> Vec<i8> {
    [Compression::Zstd, Compression::Lz4, Compression::Gzip, Compression::Snappy].map(|codec| codec.id() as i8).into()
}

/// The client's attributes, as known from its connection.
pub(crate) fn about(context: &Context, id: uuid::Uuid) -> About {
    let client = &context.client;
    let software = client.software();
    let client_id = context.client_id.as_ref().map_or("", |id| id.as_str());
    About::new(id, client_id, (&software.name, &software.version), client.address)
}
