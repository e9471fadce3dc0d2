//! Generates `docs/reference/metrics.md` from the table, and checks the table's names.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use super::Metric;
use super::schema::{Kind, PREFIX};

const HEAD: &str = "# Metrics

<!-- Generated from broker/server/src/metrics/table.rs. -->
All metrics of `GET /metrics`. [monitoring.md](../operations/monitoring.md) explains the stages, the lag and the limits on series. A metric with a detail needs at least that
`thalweg.metrics.detail`.
";

fn page() -> String {
    let (mut page, mut area) = (HEAD.to_owned(), "");
    for row in Metric::ALL.iter().map(|metric| metric.row()) {
        if std::mem::replace(&mut area, row.area) != row.area {
            write!(page, "\n## {area}\n| metric | type | labels | detail | meaning |\n|---|---|---|---|---|\n")
                .unwrap();
        }
        let kind = format!("{:?}", if row.kind == Kind::Peak { Kind::Gauge } else { row.kind }).to_lowercase();
        let detail = row.detail.map(|detail| format!("{detail:?}").to_lowercase()).unwrap_or_default();
        let (name, labels, meaning) = (row.name, row.labels.join(", "), row.description());
        writeln!(page, "| `{PREFIX}{name}` | {kind} | {labels} | {detail} | {meaning} |").unwrap();
    }
    page
}

#[test]
fn reference_page_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/metrics.md");
    if std::env::var_os("THALWEG_WRITE_DOCS").is_some() {
        fs::write(&path, page()).unwrap();
    }
    assert!(fs::read_to_string(path).unwrap() == page(), "run this test with THALWEG_WRITE_DOCS=1");
}

#[test]
fn names_follow_the_conventions() {
    for row in Metric::ALL.iter().map(|metric| metric.row()) {
        assert_eq!(row.name.ends_with("_total"), row.kind == Kind::Counter, "{row:?}");
        assert!(!row.name.starts_with("client_"), "that prefix is for the metrics that clients push: {row:?}");
        let has_odd_unit = row.name.split('_').any(|word| ["ms", "milliseconds", "percent"].contains(&word));
        assert!(!has_odd_unit, "{row:?}");
    }
}
