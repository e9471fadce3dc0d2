//! The log line of a request that took longer than `thalweg.slow.request.ms`.

use std::time::Duration;

use thalweg_model::metadata::ClusterImage;

use super::Finished;

#[cold]
pub(crate) fn write(image: &ClusterImage, request: &Finished<'_>) {
    let Finished { head, client, stages, error, .. } = request;

    let named = request.partition.and_then(|group| image.groups.get(&group));
    let [queued_ms, executed_ms, device_ms, replicated_ms, waited_ms, answered_ms] =
        stages.times.map(|time| (!time.is_zero()).then(|| milliseconds(time)));
    tracing::info!(
        target: "thalweg_broker::slow_requests",
        api = ?head.api,
        duration_ms = milliseconds(stages.duration),
        queued_ms,
        executed_ms,
        device_ms,
        replicated_ms,
        waited_ms,
        answered_ms,
        topic = named.map(|(topic, _)| &**topic),
        partition = named.map(|(_, index)| index.0),
        client = %client.address,
        client_id = head.client_id.as_deref(),
        principal = %client.principal(),
        correlation_id = head.correlation_id,
        request_bytes = request.request_bytes,
        response_bytes = request.response_bytes,
        error = error.is_error().then(|| error.name()),
        "slow request"
    );
}

fn milliseconds(time: Duration) -> f64 {
    time.as_micros() as f64 / 1000.0
}
