//! The counters and gauges that any thread of the node may update.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use thalweg_model::counters::{Counter, Gauge};

use super::clients::ClientTable;
use super::throttled::Throttled;
use super::{Metric, Series};

macro_rules! node_metrics {
    ($($field:ident: $kind:ty = $metric:ident;)*) => {
        /// Shared by all cores and the admin thread.
        #[derive(Default)]
        pub struct Metrics {
            $(pub $field: $kind,)*
            pub throttled: Throttled,
            pub(crate) clients: ClientTable,
            pub(crate) started: StartTime,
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
    wal_drive_missing_bytes: Arc<Gauge> = wal_drive_missing_bytes;
    clock_disagrees: Gauge = clock_disagrees;
    forgotten_replicas: Gauge = forgotten_replicas;
    quarantine_bytes: Arc<Gauge> = quarantine_bytes;
    traces_exported: Arc<Counter> = traces_exported_total;
    traces_dropped: Arc<Counter> = traces_dropped_total;
}

impl Metrics {
    pub(crate) fn report(&self, series: &mut Series) {
        report_fields(self, series);
        self.throttled.report(series);
        self.clients.report(series);
    }
}

/// The time of its creation, after the Unix epoch.
pub(crate) struct StartTime(pub(crate) Duration);

impl Default for StartTime {
    fn default() -> Self {
        Self(UNIX_EPOCH.elapsed().unwrap_or_default())
    }
}
