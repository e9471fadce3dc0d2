//! Registers a version, also one from a subject's history that today's checks would refuse.

use crate::commands::apply::Result;
use crate::registry::{Config, Error, Registry, Version};

/// Confluent's registry before 8.0 has only the HTTP status as its code.
const INCOMPATIBLE: [u32; 2] = [409, 40901];
const INVALID_SCHEMA: u32 = 42201;
const VALIDATES_NEW_SCHEMAS: &str = "validateNewSchemas";

/// Whether a version must pass the subject's checks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Checks {
    Apply,
    Waived,
}

/// Returns the version's number. The checks are lifted only after a refusal, because that needs a further right.
pub(super) fn version(registry: &Registry, version: &Version, checks: Checks) -> Result<i32> {
    match registry.register(&version.subject, &version.definition, false) {
        Err(error) if checks == Checks::Waived && is_about_schema(&error) => without_checks(registry, version),
        outcome => Ok(outcome?.version),
    }
}

fn without_checks(registry: &Registry, version: &Version) -> Result<i32> {
    let mut lifted = Config::with_level("NONE");
    lifted.0.insert(VALIDATES_NEW_SCHEMAS.to_owned(), false.into());

    let subject = &version.subject;
    let own = registry.config(subject)?;
    registry.set_config(subject, &lifted)?;
    let registered = registry.register(subject, &version.definition, false);
    restore(registry, subject, own).map_err(|failure| {
        failure.also(format_args!("subject `{subject}` is left with the level NONE, and checks no schema"))
    })?;
    Ok(registered?.version)
}

fn is_about_schema(error: &Error) -> bool {
    error.code().is_some_and(|code| INCOMPATIBLE.contains(&code) || code == INVALID_SCHEMA)
}

/// `own` is the config that the subject had itself.
fn restore(registry: &Registry, subject: &str, own: Option<Config>) -> Result<()> {
    let Some(mut own) = own else { return Ok(registry.unset_config(subject)?) };
    // A member that a request lacks would keep its lifted value.
    own.0.entry(VALIDATES_NEW_SCHEMAS).or_insert(true.into());
    Ok(registry.set_config(subject, &own)?)
}
