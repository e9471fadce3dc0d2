//! Refuses or reports the settings about membership or identity that have no effect.

use std::path::Path;

use thalweg_model::config::{Config, Ignored, ignored_dynamic};
use thalweg_protocol::admin::Concern;

use super::meta::Meta;
use crate::cores::Shared;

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
pub fn report_ignored_settings(shared: &Shared, config: &Config) {
    let mut lines: Vec<String> = shared.ignored_settings.iter().map(|setting| setting.warning.to_string()).collect();
    lines.extend(ignored_dynamic(&config.layers));

    if lines.is_empty() {
        shared.concerns.clear(SUBJECT);
    } else {
        shared.concerns.raise(Concern { subject: SUBJECT.to_owned(), message: lines.join("; "), is_ailment: false });
    }
    shared.metrics.ignored_settings.set(lines.len() as u64);
}
