//! Follows the source's access rules, quotas, groups' settings and spaces.
//! A link writes an entry only when the source changes it.

mod baseline;
pub(crate) mod rules;
mod spaces;

use std::collections::BTreeSet;

use thalweg_messages::link::{LinkState, Problem, Stage};
use thalweg_model::selection::Selection;
use uuid::Uuid;

pub(crate) use self::baseline::Baseline;
use self::baseline::{Sighted, group_key};
use self::rules::{RoleDenial, rule_of};
use super::Lead;
use crate::limits::SETTINGS_INTERVAL;
use crate::{
    Edit, Entries, Error, GroupKind, Groups, Record, Resource, Result, Site, SourceCluster as _, Subject, remote,
};

pub(super) async fn run<S: Site>(lead: &Lead<S>) {
    loop {
        let began = lead.site.now();
        let is_active = lead.current().is_some_and(|link| link.state == LinkState::Active);
        if is_active || lead.has_mirror(Stage::is_copying) {
            follow(lead).await;
        } else if !lead.has_mirror(|stage| stage == Stage::Sealed)
            && lead.current().is_some_and(|link| link.state != LinkState::Promoted)
        {
            for subject in [Subject::Rules, Subject::Quotas, Subject::GroupSettings] {
                lead.tell(problem_with(subject), None);
            }
            lead.tell(Problem::Spaces, None);
            lead.tell(Problem::Misfits, None);
        }
        lead.rest(began, SETTINGS_INTERVAL).await;
    }
}

const fn problem_with(subject: Subject) -> Problem {
    match subject {
        Subject::Rules => Problem::Rules,
        Subject::Quotas => Problem::Quotas,
        Subject::GroupSettings => Problem::GroupSettings,
    }
}

/// One round. Returns a failure that a repetition may avoid.
pub(super) async fn follow<S: Site>(lead: &Lead<S>) -> Option<String> {
    let follows = lead.link.spec.follows;
    let subjects =
        [(Subject::Rules, follows.rules), (Subject::Quotas, follows.quotas), (Subject::GroupSettings, follows.offsets)];
    let known = &mut *lead.baseline.lock().await;

    let mut passing = None;
    let mut note = |problem: Problem, outcome: Result<()>| {
        if let Some(error) = outcome.as_ref().err().filter(|error| !remote::is_final(error)) {
            passing.get_or_insert_with(|| problem.line(&error.to_string()));
        }
        lead.note(problem, outcome);
    };
    for (subject, _) in subjects.into_iter().filter(|(_, is_followed)| *is_followed) {
        note(problem_with(subject), follow_subject(lead, known, subject).await);
    }
    if follows.settings {
        note(Problem::Spaces, spaces::follow(lead).await);
        lead.tell(Problem::Misfits, spaces::misfits(lead));
    }
    passing
}

/// With the entries that a link of release 0.3.0 has added.
pub(crate) async fn load(site: &impl Site, link: Uuid) -> Result<Baseline> {
    let mut baseline: Baseline = Record::Entries.load(site, link).await?.unwrap_or_default();
    if let Some(added) = Record::Access.load::<BTreeSet<String>>(site, link).await? {
        baseline.add_earlier(added);
        Record::Entries.store(site, link, &baseline).await?;
        site.store(link, Record::Access, None).await?;
    }
    Ok(baseline)
}

async fn follow_subject<S: Site>(lead: &Lead<S>, known: &mut Option<Baseline>, subject: Subject) -> Result<()> {
    let baseline = match known.take() {
        Some(baseline) => known.insert(baseline),
        None => known.insert(load(&lead.site, lead.link.id).await?),
    };
    let Some(sighted) = read_source(lead, subject, baseline).await? else { return Ok(()) };
    copy(lead, baseline, subject, sighted).await
}

/// Writes the entries that the source has changed since the baseline.
async fn copy<S: Site>(lead: &Lead<S>, baseline: &mut Baseline, subject: Subject, sighted: Sighted) -> Result<()> {
    let site = &lead.site;
    let mut changed = baseline.changed(subject, &sighted);
    if subject == Subject::Rules {
        hold_back_grants(lead, &sighted.entries, &mut changed).await?;
    }
    if changed.is_empty() {
        return Ok(());
    }
    let edits = baseline::edits(&changed, &sighted.entries, &read_own(site, subject).await?);

    // Stored before and after, so that no crash leaves an addition unrecorded.
    let mut next = baseline.clone();
    next.mark(subject, &changed);
    if next != *baseline {
        Record::Entries.store(site, lead.link.id, &next).await?;
        baseline.clone_from(&next);
    }

    let failed = write(site, subject, &edits).await;
    let is_done = |key: &&String| failed.iter().all(|(edits, _)| edits.iter().all(|edit| edit.key != **key));
    next.note(subject, changed.iter().filter(is_done), &sighted.entries);
    if next != *baseline {
        Record::Entries.store(site, lead.link.id, &next).await?;
        *baseline = next;
    }
    failed.into_iter().next().map_or(Ok(()), |(_, error)| Err(error))
}

/// The source's denials that would apply to nobody in this cluster.
pub(crate) async fn unenforced_denials(site: &impl Site, source: &Entries) -> Result<Vec<RoleDenial>> {
    let mut denials = RoleDenial::all(source);
    denials.retain(|denial| !denial.is_enforced_by(source));
    if !denials.is_empty() {
        let own = read_own(site, Subject::Rules).await?;
        denials.retain(|denial| !denial.is_enforced_by(&own));
    }
    Ok(denials)
}

/// A grant is copied only with the denials that restrict it.
async fn hold_back_grants<S: Site>(lead: &Lead<S>, source: &Entries, changed: &mut Vec<String>) -> Result<()> {
    let denials = unenforced_denials(&lead.site, source).await?;
    lead.tell(Problem::HeldGrants, denials.first().map(RoleDenial::reason));
    if denials.is_empty() {
        return Ok(());
    }

    changed.retain(|key| {
        let added = source.get(key).and_then(|value| rule_of(key, value));
        added.is_none_or(|rule| !denials.iter().any(|denial| denial.restricts(&rule)))
    });
    Ok(())
}

/// `None` if the source has no such entries.
async fn read_source<S: Site>(lead: &Lead<S>, subject: Subject, baseline: &Baseline) -> Result<Option<Sighted>> {
    let whole = |entries| Sighted { entries, groups: None };
    match subject {
        Subject::Rules => {
            let Some(mut rules) = lead.control.rules().await? else { return Ok(None) };
            let denials = RoleDenial::all(&rules);
            rules.extend(denials.iter().map(RoleDenial::entry_of_own_role));
            return Ok(Some(whole(rules)));
        }
        Subject::Quotas => return Ok(Some(whole(lead.control.quotas().await?))),
        Subject::GroupSettings => {}
    }

    let selection = Selection::parse(&lead.link.spec.groups)?;
    let listed = lead.control.configured_groups().await?.into_iter().chain(baseline.groups());
    let groups: BTreeSet<String> = listed.filter(|group| selection.has(group)).collect();
    let names: Vec<&str> = groups.iter().map(String::as_str).collect();

    let mut entries = Entries::new();
    let mut described = BTreeSet::new();
    for (group, settings) in lead.control.settings(Resource::Group, &names).await? {
        let Ok(settings) = settings else { continue };
        let own = settings.into_iter().filter(|(_, setting)| setting.is_own);
        entries.extend(own.map(|(key, setting)| (group_key(&group, &key), setting.value)));
        described.insert(group);
    }
    tell_undescribed(lead, &groups, &described).await;
    Ok(Some(Sighted { entries, groups: Some(described) }))
}

/// Only a share group's settings decide which records it gets. A link needs no right to those of other groups.
async fn tell_undescribed<S: Site>(lead: &Lead<S>, all: &BTreeSet<String>, described: &BTreeSet<String>) {
    let mut shares = Vec::new();
    if described.len() < all.len() {
        let Ok(Groups { listed, .. }) = lead.control.groups().await else { return };
        let is_undescribed = |group: &String| all.contains(group) && !described.contains(group);
        let undescribed = listed.into_iter().filter(|(kind, group)| *kind == GroupKind::Share && is_undescribed(group));
        shares.extend(undescribed.map(|(_, group)| group));
    }

    let text = format!("the source does not describe those of `{:.300}`", shares.join("`, `"));
    lead.tell(Problem::ShareSettings, (!shares.is_empty()).then_some(text));
}

async fn read_own(site: &impl Site, subject: Subject) -> Result<Entries> {
    match subject {
        Subject::Rules => {
            let without_authorizer = || Error::Invalid("this cluster has no authorizer".to_owned());
            site.own().rules().await?.ok_or_else(without_authorizer)
        }
        Subject::Quotas => site.own().quotas().await,
        Subject::GroupSettings => {
            let mut entries = Entries::new();
            for (group, settings) in &site.image().group_configs {
                entries.extend(settings.iter().map(|(key, value)| (group_key(group, key), value.clone())));
            }
            Ok(entries)
        }
    }
}

/// Returns the edits that have failed. A refused list is halved, so that an entry in trouble holds up no other.
async fn write<'a>(site: &impl Site, subject: Subject, edits: &'a [Edit]) -> Vec<(&'a [Edit], Error)> {
    let mut failed = Vec::new();
    let mut lists = vec![edits];
    while let Some(list) = lists.pop().filter(|list| !list.is_empty()) {
        match site.edit(subject, list).await {
            Ok(()) => {}
            Err(error) if list.len() > 1 && remote::is_final(&error) => {
                let (first, second) = list.split_at(list.len() / 2);
                lists.extend([second, first]);
            }
            Err(error) => failed.push((list, error)),
        }
    }
    failed
}
