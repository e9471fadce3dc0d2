//! The cluster's throughput, latency and lag over the last hour, in this node's memory.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use thalweg_admin::metrics::interpolate;
use thalweg_client::driver::Client;
use thalweg_service::Broker;
use thalweg_service::tasks::spawn_local;

use super::sheet::Fold::{Max, Rate};
use super::sheet::{Sheet, Survey};

const INTERVAL: Duration = Duration::from_secs(10);
/// Until the first point, so that a node that has just started shows one soon.
const FIRST_INTERVAL: Duration = Duration::from_secs(1);
const KEPT_MS: i64 = 3_600_000;
const DURATIONS: &str = "request_duration_seconds_bucket";

const SURVEY: Survey = Survey {
    detail: "node",
    labels: &["api", "le"],
    metrics: &[
        ("produced_bytes_total", Rate),
        ("fetched_bytes_total", Rate),
        ("produced_records_total", Rate),
        ("fetched_records_total", Rate),
        ("groups_lag_max_records", Max),
        ("groups_unmeasured_partitions", Max),
        (DURATIONS, Rate),
    ],
};

/// Rates are per second, over the time after the point before.
#[derive(Clone, Copy, Default)]
pub(crate) struct Point {
    pub(crate) at_ms: i64,
    pub(crate) bytes_in: Option<f64>,
    pub(crate) bytes_out: Option<f64>,
    pub(crate) records_in: Option<f64>,
    pub(crate) records_out: Option<f64>,
    pub(crate) produce_p50_seconds: Option<f64>,
    pub(crate) produce_p99_seconds: Option<f64>,
    /// Of the group that lags most.
    pub(crate) lag_records: Option<f64>,
}

#[derive(Default)]
pub(crate) struct History(RefCell<VecDeque<Point>>);

impl History {
    pub(super) fn start(broker: Broker, client: Client) -> Rc<Self> {
        let history = Rc::new(Self::default());
        spawn_local(Rc::clone(&history).run(broker, client));
        history
    }

    /// Oldest first.
    pub(crate) fn points(&self) -> Vec<Point> {
        self.0.borrow().iter().copied().collect()
    }

    async fn run(self: Rc<Self>, broker: Broker, client: Client) {
        let mut last = None;
        loop {
            last = SURVEY.take(client.clone(), last, broker.host().has_controller()).await.ok().map(Rc::new);
            let point = last.as_deref().filter(|sheet| sheet.has_rates && sheet.has_all_nodes()).map(point_of);
            let is_empty = self.add(point);
            tokio::time::sleep(if is_empty { FIRST_INTERVAL } else { INTERVAL }).await;
        }
    }

    /// Without a point, the charts get a gap. Returns whether there is none yet.
    fn add(&self, point: Option<Point>) -> bool {
        let (mut points, at_ms) = (self.0.borrow_mut(), crate::now_ms());
        // The clock may have been set back.
        points.retain(|point| (at_ms - KEPT_MS..at_ms).contains(&point.at_ms));
        if point.is_some() || !points.is_empty() {
            points.push_back(Point { at_ms, ..point.unwrap_or_default() });
        }
        points.is_empty()
    }
}

fn point_of(sheet: &Sheet) -> Point {
    let total = |metric| sheet.rows().find(|row| row.label("api").is_empty())?.get(metric);
    let produced = sheet.rows().filter(|row| row.label("api") == "Produce");
    let buckets: Vec<_> =
        produced.filter_map(|row| Some((row.label("le").parse().ok()?, row.get(DURATIONS)?))).collect();
    Point {
        at_ms: 0,
        bytes_in: total("produced_bytes_total"),
        bytes_out: total("fetched_bytes_total"),
        records_in: total("produced_records_total"),
        records_out: total("fetched_records_total"),
        produce_p50_seconds: interpolate(buckets.clone(), 0.5),
        produce_p99_seconds: interpolate(buckets, 0.99),
        lag_records: if sheet.is_whole() && total("groups_unmeasured_partitions").is_none_or(|count| count == 0.0) {
            total("groups_lag_max_records")
        } else {
            None
        },
    }
}
