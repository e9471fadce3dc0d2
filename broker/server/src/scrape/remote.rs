//! The metrics of the remote store.

use thalweg_service::figures::Operation;

use crate::cores::Shared;
use crate::metrics::Metric;
use crate::metrics::series::Series;

pub(super) fn report(series: &mut Series, shared: &Shared) {
    let Some(figures) = shared.services.hooks.store.get().map(|remote| remote.figures()) else { return };
    series.add(Metric::remote_bytes, &[], figures.status.remote_bytes);
    series.add(Metric::remote_segments, &[], figures.status.segments);
    series.add(Metric::remote_waiting_bytes, &[], figures.status.waiting_bytes);
    series.add(Metric::remote_problems, &[], figures.status.problems.len());
    if let Some((age, interval)) = figures.unsaved_for.zip(shared.services.config.load().remote.cut_interval) {
        series.add(Metric::remote_cut_age_seconds, &[], age);
        series.add(Metric::remote_cut_interval_seconds, &[], interval);
    }
    for (operation, counters) in Operation::ALL.into_iter().zip(figures.counters) {
        let labels = &[operation.name().into()];
        series.add(Metric::remote_requests_total, labels, counters.requests);
        series.add(Metric::remote_failed_requests_total, labels, counters.failures);
        series.add(Metric::remote_request_seconds_total, labels, counters.time);
        series.add(Metric::remote_transferred_bytes_total, labels, counters.bytes);
    }
    for (operation, bytes) in
        [(Operation::Put, figures.upload_memory_bytes), (Operation::Get, figures.read_memory_bytes)]
    {
        series.add(Metric::remote_memory_bytes, &[operation.name().into()], bytes);
    }
}
