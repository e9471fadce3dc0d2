//! PushTelemetry (KIP-714)
//!
//! Behaviour: accepts a client's metrics as OpenTelemetry protobuf, optionally compressed. `GET /metrics` exports them
//! until the client has been silent for three intervals. A malformed payload gets INVALID_RECORD, as from Kafka's
//! plugin.

use thalweg_protocol::VersionRange;
use thalweg_protocol::messages::{PushTelemetryRequest, PushTelemetryResponse};

use super::k71_get_telemetry_subscriptions::about;
use crate::request::{Context, View};
use crate::telemetry::Push;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

pub(crate) async fn handle(context: Context, request: PushTelemetryRequest) -> PushTelemetryResponse {
    let about = about(&context, request.client_instance_id);
    let pushing = move |view: &View| {
        let push = Push {
            id: request.client_instance_id,
            subscription_id: request.subscription_id,
            terminating: request.terminating,
            compression: request.compression_type,
            metrics: &request.metrics,
            size_max_bytes: view.config.telemetry_max_bytes,
        };
        view.shared.telemetry.push(&view.image.client_metrics, about, &push, view.shared.clock.now().monotonic)
    };
    let pushed = context.for_telemetry(pushing).await;
    PushTelemetryResponse::default().with_error_code(pushed.err().map_or(0, |code| code.code()))
}
