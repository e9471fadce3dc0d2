//! Waits for a report of `thalweg cluster health`.

use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::{Outcome, thalweg};

/// The report once it is `wanted`; the exit code says the same as it.
pub(crate) fn await_health(bootstrap: &str, wanted: impl Fn(&Value) -> bool) -> Value {
    let until = Instant::now() + Duration::from_secs(30);
    loop {
        let outcome: Outcome = thalweg(bootstrap, &["cluster", "health", "--json"]);
        let report: Value =
            serde_json::from_slice(&outcome.stdout).unwrap_or_else(|error| panic!("{error}: {outcome}"));
        assert_eq!(report["healthy"], json!(outcome.code == Some(0)), "{outcome}");
        if wanted(&report) {
            return report;
        }
        assert!(Instant::now() < until, "{report}");
        thread::sleep(Duration::from_millis(50));
    }
}
