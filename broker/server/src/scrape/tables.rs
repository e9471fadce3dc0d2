//! The metrics of tables. Every node has all of them in its metadata.

use std::time::Duration;

use thalweg_messages::table::TableState;

use crate::cores::Shared;
use crate::metrics::Metric;
use crate::metrics::series::Series;

pub(super) fn report(series: &mut Series, shared: &Shared) {
    let image = shared.services.image.load();
    let now_ms = shared.clock.date().0;
    for table in image.tables.named.values() {
        let status = table.status(&image, now_ms);
        let labels = &[table.name.as_str().into()];
        if let Some(lag_ms) = status.lag_ms {
            series.add(Metric::table_lag_seconds, labels, Duration::from_millis(lag_ms));
        }
        series.add(Metric::table_blocked, labels, status.state == TableState::Blocked);
        series.add(Metric::table_rows, labels, status.size.rows);
        series.add(Metric::table_error_rows, labels, status.size.errors);
        series.add(Metric::table_size_bytes, labels, status.size.size_bytes);
        series.add(Metric::table_missed_offsets, labels, status.missed_offsets);
    }
}
