//! The settings of a topic or a group.

use super::topic_requests::Mode;
use super::{Action, Plan, Pruning, Result, Site};
use crate::commands::apply::file::Placed;
use crate::commands::apply::file::settings::Settings;
use crate::commands::config::{Change, Entry};

/// A topic or a group, with the settings that it has itself and those of the file.
pub(super) struct Owner<'a> {
    pub(super) kind: &'static str,
    pub(super) name: &'a str,
    pub(super) has: &'a [Entry],
    pub(super) wanted: &'a Settings,
}

/// Returns the planned changes. A setting that the file lacks needs `--prune`.
pub(super) fn plan<'a>(
    plan: &mut Plan<'a>,
    site: &mut Site,
    Owner { kind, name, has, wanted }: Owner<'_>,
    send: impl Fn(&mut Site, &[Change], Mode) -> Result<()> + 'a,
) -> Result<Vec<Change>> {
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
    if changes.is_empty() {
        return Ok(changes);
    }

    send(site, &changes, Mode::Validate)?;
    let planned = changes.clone();
    let alter = move |site: &mut Site| send(site, &changes, Mode::Execute);
    if is_resetting {
        plan.prune(differences, alter);
    } else {
        plan.add(differences, alter);
    }
    Ok(planned)
}

/// A broker describes a value in its own spelling. `kind` is Kafka's name of the type.
fn is_same(kind: &str, described: &str, written: &str) -> bool {
    match kind {
        "BOOLEAN" => described.eq_ignore_ascii_case(written),
        "SHORT" | "INT" | "LONG" => written.parse::<i64>().is_ok_and(|number| described.parse() == Ok(number)),
        "DOUBLE" => written.parse::<f64>().is_ok_and(|number| described.parse() == Ok(number)),
        "LIST" => described.split(',').map(str::trim).eq(written.split(',').map(str::trim)),
        _ => described == written,
    }
}
