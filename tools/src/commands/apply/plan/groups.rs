//! The settings of the section `groups`. A group's members and offsets are never touched.

use thalweg_protocol::ErrorCode;

use super::settings::{self, Owner};
use super::topic_requests::Mode;
use super::{Action, Batch, Plan, Pruning, Result, Site};
use crate::commands::apply::file::FileLine;
use crate::commands::apply::site::unless_denied;
use crate::commands::config::{Alteration, Change, Resource};

/// The changes of a group of the file.
struct Update<'a> {
    alteration: Alteration,
    location: &'a FileLine,
}

pub(super) fn plan(plan: &mut Plan<'_>, site: &mut Site) -> Result<()> {
    let Some(wanted) = &plan.file.groups else { return Ok(()) };
    let configured: Vec<_> = wanted
        .iter()
        .filter_map(|(name, group)| Some((name.as_str(), &group.location, group.config.as_ref()?)))
        .collect();
    let names: Vec<&str> = configured.iter().map(|(name, _, _)| *name).collect();

    let mut updates = Batch::new();
    let mut resets = Batch::new();
    for ((name, location, config), has) in configured.into_iter().zip(site.own_settings_of_groups(&names)) {
        let mut has = has.map_err(location.blame())?;
        if plan.linked.copies_group(name) || plan.belongs_to_a_team(name) {
            // The others may be the link's, or the team's.
            has.retain(|entry| config.contains_key(&entry.key));
        }
        has.retain(|entry| config.contains_key(&entry.key) || !plan.spared.keeps_group_setting(name, &entry.key));

        let compared = settings::compare(plan, Owner { kind: "group", name, has: &has, wanted: config });
        let alteration = Alteration { resource: Resource::Group(name.to_owned()), changes: compared.changes };
        let batch = if compared.is_resetting { &mut resets } else { &mut updates };
        batch.push(compared.differences, Update { alteration, location });
    }
    for batch in [&updates, &resets] {
        update(site, batch.items(), Mode::Validate).into_iter().collect::<Result<()>>()?;
    }
    plan.add_all(updates, |site, updates| update(site, updates, Mode::Execute));
    plan.prune_all(resets, |site, resets| update(site, resets, Mode::Execute));

    let existing = match plan.pruning {
        Pruning::On => site.configured_groups()?,
        Pruning::Off => unless_denied(site.configured_groups())?,
    };
    let existing: Vec<&str> = existing.iter().map(String::as_str).collect();
    let keep = &plan.file.keep.groups;
    let mut extra = existing.clone();
    extra.retain(|name| !wanted.contains_key(*name) && !keep.have(name) && !plan.linked.copies_group(name));
    extra.retain(|name| !plan.belongs_to_a_team(name) && !plan.is_protected("group", name));
    plan.check_kept(keep, &existing, &extra)?;
    prune(plan, site, &extra)
}

fn prune(plan: &mut Plan<'_>, site: &mut Site, names: &[&str]) -> Result<()> {
    let mut resets = Batch::new();
    for (&name, has) in names.iter().zip(site.own_settings_of_groups(names)) {
        let is_denied = has.as_ref().is_err_and(|failure| failure.code() == Some(ErrorCode::GroupAuthorizationFailed));
        // A team may have rights on its own groups only.
        if is_denied && plan.pruning == Pruning::Off {
            continue;
        }
        let mut has = has?;
        has.retain(|entry| !plan.spared.keeps_group_setting(name, &entry.key));
        if has.is_empty() {
            continue;
        }

        let keys: Vec<_> = has.iter().map(|entry| entry.key.as_str()).collect();
        let changes = keys.iter().map(|key| Change::unset(key)).collect();
        let difference = Action::Delete.of("group", name, format!("only its settings: {}", keys.join(", ")));
        resets.push(vec![difference], Alteration { resource: Resource::Group(name.to_owned()), changes });
    }
    plan.prune_all(resets, |site, resets| settings::alter(site, resets, Mode::Execute));
    Ok(())
}

fn update(site: &mut Site, updates: &[Update<'_>], mode: Mode) -> Vec<Result<()>> {
    let alterations: Vec<_> = updates.iter().map(|update| update.alteration.clone()).collect();
    let outcomes = settings::alter(site, &alterations, mode);
    updates.iter().zip(outcomes).map(|(update, outcome)| outcome.map_err(update.location.blame())).collect()
}
