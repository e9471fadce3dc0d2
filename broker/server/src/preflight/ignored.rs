//! Refuses or reports the settings about membership or identity that have no effect.

use std::path::Path;

use thalweg_cluster::Concerns;
use thalweg_messages::admin::Concern;
use thalweg_model::config::{Config, Ignored, ignored_dynamic};
use thalweg_model::counters::Gauge;

use super::meta::Meta;

const SUBJECT: &str = "settings";

/// Refuses a node that is in no cluster yet. It changes nothing, so `--check` gives the same answer as a start.
///
/// # Errors
/// With each line to change.
pub fn refuse_ignored_settings(config: &Config, ignored: &[Ignored]) -> Result<(), String> {
    let refused = ignored.iter().filter(|setting| setting.stops_fresh_node);
    let lines: Vec<String> = refused.map(|setting| setting.warning.to_string()).collect();
    if lines.is_empty() || config.log_dirs.iter().any(|dir| may_have_data(dir)) {
        return Ok(());
    }
    Err(lines.join("\n"))
}

fn may_have_data(dir: &Path) -> bool {
    match Meta::read(dir) {
        Ok(meta) => meta.is_some_and(|meta| meta.cluster_id().is_some()),
        Err(_) => true,
    }
}

/// Shows the ignored settings in health and the metrics. They are no ailment, which would stop a rolling upgrade at
/// the first node.
pub fn report_ignored_settings(at_start: &[Ignored], config: &Config, concerns: &Concerns, count: &Gauge) {
    let mut lines: Vec<String> = at_start.iter().map(|setting| setting.warning.to_string()).collect();
    lines.extend(ignored_dynamic(&config.layers));

    if lines.is_empty() {
        concerns.clear(SUBJECT);
    } else {
        concerns.raise(Concern { subject: SUBJECT.to_owned(), message: lines.join("; "), is_ailment: false });
    }
    count.set(lines.len() as u64);
}
