//! One scrape: gathers the cores' samples and the node's counters.
//!
//! Each core takes its own sample. A worker thread merges and encodes them.

pub(crate) mod cluster;
mod groups;
mod lag;
mod links;
mod per_core;
mod process;
mod remote;
mod replicas;
mod tables;

use std::sync::Arc;
use std::time::{Duration, Instant};

use thalweg_model::config::monitoring::Detail;
use thalweg_reactor::unblock;

use self::groups::GroupsSample;
pub(crate) use self::lag::backlogs_here;
use crate::cores::{Core, Shared};
use crate::metrics::sample_channel::Taken;
use crate::metrics::samples::{CoreSample, Sample, SampleChannels};
use crate::metrics::schema::PREFIX;
use crate::metrics::series::Label;
use crate::metrics::{Metric, Series};

/// After this time a core counts as unresponsive.
const CORE_WAIT_MAX: Duration = Duration::from_secs(2);

/// Lag depends on other nodes and on reads from segments. A slower measurement serves the next scrape.
const GROUPS_WAIT_MAX: Duration = Duration::from_millis(500);

/// A measurement of lag that is overdue by this time is omitted.
const GROUPS_OVERDUE_MAX: Duration = Duration::from_secs(150);

/// The choice of metrics.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Query {
    /// Overrides `thalweg.metrics.detail`.
    pub(crate) detail: Option<Detail>,
    /// The beginnings of the wanted names. Empty for all metrics, including those that clients push.
    pub(crate) prefixes: Vec<String>,
}

impl Query {
    fn wants(&self, metric: Metric, detail: Detail) -> bool {
        let row = metric.row();
        let name = format!("{PREFIX}{}", row.name);
        row.detail <= Some(detail)
            && (self.prefixes.is_empty() || self.prefixes.iter().any(|prefix| name.starts_with(prefix)))
    }
}

/// Takes samples when a scrape requests them.
pub(crate) async fn run_samples(core: Core) {
    let Some(channels) = core.shared.samples.by_core.get(core.id.0) else { return };
    futures::join!(
        channels.core.serve(async || per_core::take(&core).await),
        channels.groups.serve(async || Box::new(GroupsSample::take(&core).await) as Box<dyn Sample>),
    );
}

/// The node's metrics as Prometheus text. Scrapes run one at a time, so they occupy one worker thread at most.
pub(crate) async fn scrape(shared: Arc<Shared>, query: Query) -> String {
    let asked = Instant::now();
    let turn = Arc::clone(&shared.samples.scraping).lock_owned().await;
    unblock(move || {
        let mut text = gather(&shared, &query, asked).into_text();
        if query.prefixes.is_empty() {
            text += &shared.telemetry.render(shared.clock.now().monotonic);
        }
        drop(turn);
        text
    })
    .await
}

fn gather(shared: &Shared, query: &Query, asked: Instant) -> Series {
    let channels = &shared.samples.by_core;
    channels.iter().for_each(|of| of.core.request(asked));
    let cores: Vec<_> = channels.iter().map(|of| of.core.wait(asked, asked + CORE_WAIT_MAX)).collect();
    let newest = cores.iter().flatten().max_by_key(|taken| taken.at);
    let config = newest.map_or(&shared.config, |taken| &taken.sample.config);
    let detail = query.detail.unwrap_or(config.monitoring.detail);

    let mut series = Series::default();
    for (core, taken) in (0..).zip(&cores) {
        report_core(&mut series, &[core.into()], taken.as_deref(), asked, detail);
    }
    // A tool that asks for the lag by name computes rates from it, so it gets a fresh measurement.
    let names_lag = !query.prefixes.is_empty() && query.wants(Metric::group_lag_records, detail);
    let lag_since = asked.checked_sub(config.monitoring.lag_interval).filter(|_| !names_lag).unwrap_or(asked);
    report_groups(&mut series, channels, lag_since, detail);
    shared.metrics.clients.review(config.monitoring.clients_max);
    shared.metrics.report(&mut series);
    cluster::report(&mut series, &shared.figures);
    process::report(&mut series, shared, config);

    series.0.retain(|metric, _| query.wants(*metric, detail));
    let dropped = series.truncate(config.monitoring.series_max);
    if query.wants(Metric::metrics_dropped_series, detail) {
        series.add(Metric::metrics_dropped_series, &[], dropped);
    }
    series
}

fn report_core(series: &mut Series, core: &[Label], taken: Option<&Taken<CoreSample>>, asked: Instant, detail: Detail) {
    series.add(Metric::core_unresponsive, core, taken.is_none_or(|taken| taken.at < asked));
    match taken {
        Some(taken) => taken.sample.figures.report(series, detail),
        // The core is still recovering its storage.
        None => {
            let by_core = Metric::ALL.iter().filter(|metric| metric.row().labels == ["core"]);
            by_core.for_each(|metric| series.add(*metric, core, 0));
        }
    }
}

fn report_groups(series: &mut Series, channels: &[SampleChannels], since: Instant, detail: Detail) {
    channels.iter().for_each(|of| of.groups.request(since));
    let deadline = Instant::now() + GROUPS_WAIT_MAX;
    for taken in channels.iter().filter_map(|of| of.groups.wait(since, deadline)) {
        if taken.at + GROUPS_OVERDUE_MAX >= since {
            taken.sample.report(series, detail);
        }
    }
}
