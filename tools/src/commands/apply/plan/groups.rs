//! The settings of the section `groups`. A group's members and offsets are never touched.

use thalweg_protocol::ErrorCode;

use super::settings::{self, Owner};
use super::topic_requests::Mode;
use super::{Action, Plan, Pruning, Result, Site};
use crate::commands::apply::site::unless_denied;
use crate::commands::config::{self, Change, Resource};

pub(super) fn plan(plan: &mut Plan<'_>, site: &mut Site) -> Result<()> {
    let Some(wanted) = &plan.file.groups else { return Ok(()) };
    for (name, group) in wanted {
        let Some(config) = &group.config else { continue };
        let mut has = site.own_settings_of_group(name).map_err(group.place.blame())?;
        if plan.linked.copies_group(name) {
            // The others may be the link's.
            has.retain(|entry| config.contains_key(&entry.key));
        }
        has.retain(|entry| config.contains_key(&entry.key) || !plan.spared.keeps_group_setting(name, &entry.key));
        let send = move |site: &mut Site, changes: &[Change], mode: Mode| {
            alter(site, name, changes, mode).map_err(group.place.blame())
        };
        settings::plan(plan, site, Owner { kind: "group", name, has: &has, wanted: config }, send)?;
    }

    let existing = match plan.pruning {
        Pruning::On => site.configured_groups()?,
        Pruning::Off => unless_denied(site.configured_groups())?,
    };
    let existing: Vec<&str> = existing.iter().map(String::as_str).collect();
    let keep = &plan.file.keep.groups;
    let mut extra = existing.clone();
    extra.retain(|name| !wanted.contains_key(*name) && !keep.have(name) && !plan.linked.copies_group(name));
    plan.check_kept(keep, &existing, &extra)?;
    extra.into_iter().try_for_each(|name| prune(plan, site, name.to_owned()))
}

fn prune(plan: &mut Plan<'_>, site: &mut Site, name: String) -> Result<()> {
    let mut has = match site.own_settings_of_group(&name) {
        // A team may have rights on its own groups only.
        Err(failure) if plan.pruning == Pruning::Off && failure.code() == Some(ErrorCode::GroupAuthorizationFailed) => {
            return Ok(());
        }
        has => has?,
    };
    has.retain(|entry| !plan.spared.keeps_group_setting(&name, &entry.key));
    if has.is_empty() {
        return Ok(());
    }

    let keys: Vec<_> = has.iter().map(|entry| entry.key.as_str()).collect();
    let resets: Vec<_> = keys.iter().map(|key| Change::unset(key)).collect();
    let difference = Action::Delete.of("group", &name, format!("only its settings: {}", keys.join(", ")));
    plan.prune(vec![difference], move |site| alter(site, &name, &resets, Mode::Execute));
    Ok(())
}

fn alter(site: &mut Site, name: &str, changes: &[Change], mode: Mode) -> Result<()> {
    match config::alter(&mut site.cluster, &Resource::Group(name.to_owned()), changes, mode == Mode::Validate) {
        // A user who may only read can look for a drift, and the file's own rules may give the right.
        Err(failure) if mode == Mode::Validate && failure.code() == Some(ErrorCode::GroupAuthorizationFailed) => Ok(()),
        outcome => outcome,
    }
}
