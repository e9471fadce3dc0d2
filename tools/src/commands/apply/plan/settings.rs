//! The settings of a topic or a group.

use super::topic_requests::Mode;
use super::{Action, Difference, Plan, Pruning, Result, Site};
use crate::commands::apply::file::Placed;
use crate::commands::apply::file::settings::Settings;
use crate::commands::config::{self, Alteration, Change, Entry};

/// A topic or a group, with the settings that it has itself and those of the file.
pub(super) struct Owner<'a> {
    pub(super) kind: &'static str,
    pub(super) name: &'a str,
    pub(super) has: &'a [Entry],
    pub(super) wanted: &'a Settings,
}

/// The changes of one owner's settings, for one request.
pub(super) struct Comparison {
    pub(super) differences: Vec<Difference>,
    pub(super) changes: Vec<Change>,
    /// Whether it deletes a setting, and so runs with the deletions.
    pub(super) is_resetting: bool,
}

/// A setting that the file lacks needs `--prune`, and is otherwise noted as an extra.
pub(super) fn compare(plan: &mut Plan<'_>, Owner { kind, name, has, wanted }: Owner<'_>) -> Comparison {
    let shown = |entry: &Entry| entry.value.clone().unwrap_or_default();

    let mut differences = Vec::new();
    let mut changes = Vec::new();
    for (key, Placed { value, .. }) in wanted {
        let before = match has.iter().find(|entry| entry.key == *key) {
            Some(entry) if is_same(entry.kind, &shown(entry), value) => continue,
            Some(entry) => shown(entry),
            None => "(default)".to_owned(),
        };
        differences.push(Action::Alter.of(kind, name, format!("{key}: {before} -> {value}")));
        changes.push(Change::set(key, value));
    }

    let extra = || has.iter().filter(|entry| !wanted.contains_key(&entry.key));
    let resets: Vec<_> = extra().map(|entry| Change::unset(&entry.key)).collect();
    let deleted = extra().map(|entry| Action::Delete.of("setting", name, format!("{}: {}", entry.key, shown(entry))));
    let is_resetting = plan.pruning == Pruning::On && !resets.is_empty();
    if is_resetting {
        // In one request: a mixture of both versions could delete records that each of them keeps.
        changes.extend(resets);
        differences.extend(deleted);
    } else {
        plan.extra.extend(deleted);
    }
    Comparison { differences, changes, is_resetting }
}

pub(super) fn alter(site: &mut Site, alterations: &[Alteration], mode: Mode) -> Vec<Result<()>> {
    let outcomes = config::alter_each(&mut site.cluster, alterations, mode == Mode::Validate);
    let mut outcomes: Vec<_> = outcomes.into_iter().map(|outcome| mode.excuse(outcome)).collect();

    // Only the first failure is shown.
    let first = alterations
        .iter()
        .zip(&mut outcomes)
        .find_map(|(alteration, outcome)| Some((alteration, outcome.as_mut().err()?)));
    if let Some((alteration, failure)) = first {
        *failure = alteration.explain(&mut site.cluster, failure.clone());
    }
    outcomes
}

/// A broker describes a value in its own spelling. `kind` is Kafka's name of the type.
pub(super) fn is_same(kind: &str, described: &str, written: &str) -> bool {
    match kind {
        "BOOLEAN" => described.eq_ignore_ascii_case(written),
        "SHORT" | "INT" | "LONG" => written.parse::<i64>().is_ok_and(|number| described.parse() == Ok(number)),
        "DOUBLE" => written.parse::<f64>().is_ok_and(|number| described.parse() == Ok(number)),
        "LIST" => described.split(',').map(str::trim).eq(written.split(',').map(str::trim)),
        _ => described == written,
    }
}
