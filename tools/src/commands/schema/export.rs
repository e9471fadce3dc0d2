//! `thalweg schema export`

use std::collections::BTreeSet;

use clap::Args;

use super::archive::{Archive, FORMAT, Settings, Versions, fetch_versions};
use crate::failure::Failure;
use crate::output::{Output, count};
use crate::progress;
use crate::registry::{Optional as _, Registry, context_of, context_prefix};

#[derive(Debug, Args)]
#[command(after_help = "Example:
  thalweg schema export --registry http://old:8081 > schemas.json")]
pub(super) struct Arguments {
    /// Only the subjects that begin with one of these, and the versions that they refer to
    #[arg(value_name = "PREFIX")]
    prefixes: Vec<String>,
}

pub(super) fn run(registry: &Registry, Arguments { prefixes }: &Arguments) -> Result<(), Failure> {
    let is_chosen = |scope: &str| prefixes.is_empty() || prefixes.iter().any(|prefix| scope.starts_with(prefix));
    let mut all = fetch_versions(registry)?;
    if let Some(prefix) = prefixes.iter().find(|prefix| !all.keys().any(|(subject, _)| subject.starts_with(*prefix))) {
        return Err(Failure::new(format!("no subject begins with `{prefix}`")).hint("see `thalweg schema list`"));
    }
    let mut wanted: Vec<_> = all.keys().filter(|(subject, _)| is_chosen(subject)).cloned().collect();
    let mut chosen = Versions::new();
    while let Some(key) = wanted.pop() {
        if let Some(version) = all.remove(&key) {
            wanted.extend(version.needs());
            chosen.insert(key, version);
        }
    }
    let contexts = registry.contexts().optional()?.unwrap_or_default();
    let mut scopes: BTreeSet<String> = contexts.iter().filter_map(|name| context_prefix(name).ok()).collect();
    for version in chosen.values() {
        scopes.extend([String::new(), context_of(&version.subject).to_owned(), version.subject.clone()]);
        scopes.extend(version.aliases.iter().cloned());
    }
    scopes.retain(|scope| is_chosen(scope));
    progress::show(format!("reading the settings of {} subjects", scopes.len()));
    let mut settings = registry.each(&Vec::from_iter(scopes), |registry, scope| Settings::fetch(registry, scope))?;
    settings.retain(|own| own.config.is_some() || own.mode.is_some());
    let subjects = chosen.keys().map(|(subject, _)| subject).collect::<BTreeSet<_>>().len();
    let summary =
        format!("exported {} of {}", count(chosen.len() as u64, "version"), count(subjects as u64, "subject"));
    let archive = Archive { thalweg_schemas: FORMAT, settings, schemas: chosen.into_values().collect() };
    Output { json: true }.emit(&archive, |_| String::new())?;
    progress::note(summary);
    Ok(())
}
