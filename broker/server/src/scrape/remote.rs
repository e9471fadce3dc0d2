//! The metrics of the remote store.

use std::sync::Once;
use std::time::{Duration, UNIX_EPOCH};

use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, CutNote, Topic};
use thalweg_service::figures::{Operation, StoreFigures};

use crate::cores::Shared;
use crate::metrics::Metric;
use crate::metrics::series::Series;

pub(super) fn report(series: &mut Series, shared: &Shared) {
    let image = shared.services.image.load();
    let config = shared.services.config.load();
    let figures = shared.services.hooks.store.get().map(|remote| remote.figures());

    let unsaved_for = figures.as_ref().and_then(|figures| figures.unsaved_for);
    if let Some(cut @ CutNote { interval_ms: Some(interval_ms), .. }) = image.remote.cut {
        report_cut(series, cut, Duration::from_millis(interval_ms));
    } else if let Some((age, interval)) = unsaved_for.zip(config.remote.cut_interval) {
        series.add(Metric::remote_cut_age_seconds, &[], age);
        series.add(Metric::remote_cut_interval_seconds, &[], interval);
    }

    let is_set_up = figures.is_some() && config.remote.is_enabled;
    let lacks_settings = !is_set_up && relies_on_store(&image, &config);
    if lacks_settings {
        warn_of_settings();
    }
    if let Some(figures) = &figures {
        series.add(Metric::remote_problems, &[], figures.status.problems.len() + usize::from(lacks_settings));
        report_figures(series, figures);
    } else if lacks_settings {
        series.add(Metric::remote_problems, &[], 1);
    }
}

/// The metadata has the newest cut, so a node without the store's settings reports it too.
fn report_cut(series: &mut Series, cut: CutNote, interval: Duration) {
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    let age = |date_ms: i64| now.abs_diff(Duration::from_millis(date_ms.unsigned_abs()));
    let stale_age = if cut.stale_partitions > 0 { age(cut.oldest_ms) } else { Duration::ZERO };

    series.add(Metric::remote_cut_age_seconds, &[], age(cut.taken_ms));
    series.add(Metric::remote_cut_interval_seconds, &[], interval);
    series.add(Metric::remote_stale_partitions, &[], cut.stale_partitions);
    series.add(Metric::remote_stale_age_seconds, &[], stale_age);
}

fn relies_on_store(image: &ClusterImage, config: &Config) -> bool {
    let takes_cuts = image.remote.cut_interval_ms().is_some();
    let needs_store =
        |topic: &Topic| topic.origin.is_some() || config.topic_config(&topic.configs).remote_storage_enable;
    image.remote.owner.is_some() && (takes_cuts || image.topics.values().any(|topic| needs_store(topic)))
}

fn warn_of_settings() {
    static WARNING: Once = Once::new();
    let hint = "set remote.log.storage.system.enable=true and thalweg.remote.url, and restart it";
    WARNING.call_once(|| tracing::warn!("the cluster uses a remote store, and this node lacks its settings: {hint}"));
}

fn report_figures(series: &mut Series, figures: &StoreFigures) {
    series.add(Metric::remote_bytes, &[], figures.status.remote_bytes);
    series.add(Metric::remote_segments, &[], figures.status.segments);
    series.add(Metric::remote_waiting_bytes, &[], figures.status.waiting_bytes);
    series.add(Metric::remote_audited_partitions_total, &[], figures.gauges.audited_partitions);
    series.add(Metric::remote_unreadable_segments, &[], figures.gauges.unreadable_segments);
    series.add(Metric::remote_mended_segments_total, &[], figures.gauges.mended_segments);
    series.add(Metric::remote_unnamed_objects, &[], figures.gauges.unnamed_objects);
    series.add(Metric::remote_unnamed_bytes, &[], figures.gauges.unnamed_bytes);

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
