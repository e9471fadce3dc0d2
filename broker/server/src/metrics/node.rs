//! The counters and gauges that any thread of the node may update.

use std::sync::Arc;

use thalweg_model::counters::{Counter, Gauge};

use super::clients::ClientTable;
use super::process::StartTime;
use super::scrape::Sources;
use super::throttled::Throttled;
use super::{Metric, Series};

macro_rules! node_metrics {
    ($($field:ident: $kind:ident = $metric:ident;)*) => {
        /// Shared by all cores and the admin thread.
        #[derive(Default)]
        pub struct Metrics {
            $(pub $field: $kind,)*
            pub throttled: Throttled,
            pub(crate) clients: ClientTable,
            pub(super) started: StartTime,
            /// By core.
            pub(super) sources: Vec<Sources>,
            pub(super) scraping: Arc<futures::lock::Mutex<()>>,
        }

        fn report_fields(metrics: &Metrics, series: &mut Series) {
            $(series.add(Metric::$metric, &[], metrics.$field.get());)*
        }
    };
}

node_metrics! {
    requests: Counter = requests_total;
    request_bytes: Counter = request_bytes_total;
    connections_opened: Counter = connections_opened_total;
    connections_refused: Counter = connections_refused_total;
    requests_denied: Counter = requests_denied_total;
    connections_throttled: Counter = connections_throttled_total;
    connections_moved: Counter = connections_moved_total;
    responses_recalled: Counter = slow_responses_recalled_total;
    reread_bytes: Counter = slow_responses_reread_bytes_total;
    requests_parked: Counter = slow_requests_parked_total;
    slow_connections_closed: Counter = slow_connections_closed_total;
    migrations: Counter = migrations_total;
    authentications: Counter = authentications_total;
    authentications_failed: Counter = authentications_failed_total;
    dead_letters: Counter = dead_letters_total;
    dead_letters_failed: Counter = dead_letters_failed_total;
    ignored_settings: Gauge = ignored_settings;
    wal_drive_missing_bytes: Gauge = wal_drive_missing_bytes;
    clock_disagrees: Gauge = clock_disagrees;
    forgotten_replicas: Gauge = forgotten_replicas;
    traces_exported: Counter = traces_exported_total;
    traces_dropped: Counter = traces_dropped_total;
}

impl Metrics {
    pub fn new(cores: usize) -> Self {
        Self { sources: (0..cores).map(|_| Sources::default()).collect(), ..Self::default() }
    }

    pub(super) fn report(&self, series: &mut Series) {
        report_fields(self, series);
        self.throttled.report(series);
        self.clients.report(series);
    }
}
