//! The definitions of the section `spaces`, and the names of a file that is confined to one.

use thalweg_admin::spaces::{self, Effect};
use thalweg_messages::space::Space;
use thalweg_protocol::ErrorCode;

use super::{Action, File, Plan, Result, Site};
use crate::cluster::wait;
use crate::commands::apply::file::{FileLine, Placed};
use crate::commands::space::{await_space, misfits};
use crate::registry::without_context;

/// Refuses a name outside the file's space.
pub(super) fn check_scope(file: &File, space: &Space) -> Result<()> {
    let mut names: Vec<(&str, &String, &FileLine)> = Vec::new();
    names.extend(file.topics.iter().flatten().map(|(name, topic)| ("topic", name, &topic.location)));
    names.extend(file.groups.iter().flatten().map(|(name, group)| ("group", name, &group.location)));
    names.extend(file.schemas.iter().flatten().map(|(name, subject)| ("subject", name, &subject.location)));

    match names
        .into_iter()
        .find(|(kind, name, _)| !space.contains(if *kind == "subject" { without_context(name) } else { name }))
    {
        Some((kind, name, location)) => Err(location
            .fail(format_args!("{kind} `{name}` lies outside space `{}`", space.name))
            .hint(format!("the names of that space begin with `{}`", space.prefix))),
        None => Ok(()),
    }
}

pub(super) fn plan(plan: &mut Plan<'_>, site: &mut Site) -> Result<()> {
    let Some(wanted) = &plan.file.spaces else { return Ok(()) };
    let existing = plan.spaces.clone();

    for Placed { value: space, location } in wanted.values() {
        let mut others = wanted.values().map(|other| &other.value).filter(|other| other.name != space.name);
        if let Some(other) = others.find(|other| other.contains(&space.prefix)) {
            return Err(location
                .fail(format_args!("the prefix of space `{}` overlaps that of space `{}`", space.name, other.name)));
        }

        let previous = existing.iter().find(|other| other.name == space.name).cloned();
        if previous.as_ref() == Some(space) {
            continue;
        }
        if let Some(previous) = previous.as_ref().filter(|previous| !space.contains(&previous.prefix)) {
            let problem = format!("the names that begin with `{}` would leave space `{}`", previous.prefix, space.name);
            return Err(location.fail(problem).hint(
                "`thalweg space alter --prefix` does that; --prune then deletes them, unless the file has them",
            ));
        }
        match wait(spaces::set(site.cluster.brokers(), space, previous.as_ref(), Effect::Validate)) {
            Ok(report) => plan.warnings.extend(misfits(&report)),
            // A user who may only read can look for a drift.
            Err(failure) if failure.code() == Some(ErrorCode::ClusterAuthorizationFailed) => {}
            Err(failure) => return Err(location.blame()(failure)),
        }

        let action = if previous.is_some() { Action::Alter } else { Action::Create };
        let details: Vec<String> =
            spaces::differences(previous.as_ref(), space).iter().map(ToString::to_string).collect();
        plan.changes_spaces = true;
        plan.add(vec![action.of("space", &space.name, details.join(", "))], move |site| {
            wait(spaces::set(site.cluster.brokers(), space, previous.as_ref(), Effect::Apply))
                .map_err(location.blame())?;
            await_space(&mut site.cluster, &space.name, Some(space));
            Ok(())
        });
    }

    // Without its space, a team's topics would be extras of the next run.
    for space in existing.iter().filter(|space| !wanted.contains_key(&space.name)) {
        plan.warnings
            .push(format!("space `{}` is not in the file; only `thalweg space delete` removes it", space.name));
    }
    Ok(())
}
