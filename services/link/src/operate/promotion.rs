//! Begins and cancels promotions. A refusal comes before the fence, so the source still takes writes.

use std::collections::BTreeMap;

use thalweg_messages::link::{Cut, LeftBehind, LinkState, PartitionStatus, Problem, Stage, SwitchPlan, SwitchedTopic};
use thalweg_messages::loss::{Loss, LossKind};
use thalweg_model::metadata::ClusterLevel;

use super::losses::{Findings, cuts, groups, of_topic, retention, rules, transactions};
use super::{Move, Refusal, Switching, find};
use crate::lead::inspect::inspect;
use crate::lead::missing::{Listing, Missing};
use crate::lead::plan::Skip;
use crate::life::{Obstacle, Sight};
use crate::status::{Seen, View};
use crate::{Error, Record, Result, Site, remote};

pub(super) async fn promote(site: &impl Site, switching: &Switching<'_>, quiet_ms: u64) -> Result<SwitchPlan> {
    let Switching { request, view, selection, selected } = switching;
    let link = &view.link;
    let source = site.source(link);
    let moving: Vec<Seen<'_>> = selected.iter().filter(|seen| seen.mirror.stage.is_copying()).copied().collect();
    let closes = selection.is_none() && link.state == LinkState::Active;

    let named = |name: &String| SwitchedTopic { name: name.clone(), ..SwitchedTopic::default() };
    let mut plan =
        SwitchPlan { topics: selected.iter().map(|seen| named(&seen.status.name)).collect(), ..SwitchPlan::default() };
    let mut findings = Findings::default();
    let mut refusal = None;

    if !moving.is_empty() {
        let inspection = inspect(&source, view, &moving, &BTreeMap::new(), false).await?;
        match Obstacle::find(link, &moving, &inspection) {
            Some(obstacle) if obstacle.is_final() => refusal = Some(obstacle.into()),
            Some(obstacle) if request.is_dry => plan.notes.push(format!("the promotion would wait: {obstacle}")),
            _ => {}
        }
        plan.notes.extend(moving.iter().filter(|_| request.is_dry).filter_map(lag_note));
        let is_about_commits = |line: &&String| Problem::is_among(line, &[Problem::Commits, Problem::HiddenCommits]);
        plan.notes.extend(view.status.problems.iter().filter(|_| request.is_dry).filter(is_about_commits).cloned());
        let deleted = inspection.topics.iter().filter(|(_, sight)| matches!(sight, Sight::Deleted) && !link.is_thalweg);
        plan.notes.extend(
            deleted.map(|(name, _)| format!("the source has deleted `{name}`; its mirror is promoted as it is")),
        );

        let names: Vec<&str> = moving.iter().map(|seen| seen.source_name).collect();
        let described = retention::describe(site, &source, link, &names).await?;
        for seen in &moving {
            findings.others.extend(retention::of_mirror(site, seen, &described).await);
        }
        findings.others.extend(groups::unreadable(&source, view, &names).await);
        findings.others.extend(groups::unwritable(site, view, &request.accept).await);
        findings.others.extend(transactions::lasting(site, &source, view, &moving, &inspection).await?);
        if let Some(selection) = selection.as_ref().filter(|_| link.has_cuts)
            && let Some(cut) = Record::Cut.load::<Cut>(site, link.id).await?
        {
            findings.others.extend(cuts::of_selection(view, selection, &cut));
        }
        findings.others.extend(rules::unenforced(site, &source, link).await);
        plan.notes.extend(switching.moved_groups(site).await.conflicts_with(&source, link).await);
    }

    // The link's last look for topics may be a moment old.
    let mut missing = Missing::default();
    if closes && (link.spec.follows.topics || !moving.is_empty()) {
        let listing = Listing::read(&source, link, false).await?;
        missing =
            Missing::find(site, &source, link, &listing, (!link.spec.follows.topics).then_some(Skip::Ignored)).await?;
        plan.topics.extend(missing.mirrors.iter().map(|(mirror, _)| named(&mirror.name)));
        plan.left_behind = left_behind(switching, &missing);
    }

    findings.forcible.extend(plan.left_behind.iter().filter_map(|(topic, left)| loss_of(view, topic, left)));
    if !switching.decide(&mut plan, &findings, refusal)? {
        return Ok(plan);
    }

    missing.create(site, link).await?;

    // The checks can take seconds.
    if find(&site.image(), &link.spec.name)?.state != link.state {
        return Err(Error::Unavailable("another switch has come first, so nothing was promoted".to_owned()));
    }

    // A transaction can open between the check above and the fence.
    let may_abort = request.accept.accepts(LossKind::OpenTransactions);
    let drain = Move {
        from: &[Stage::Following, Stage::Draining],
        to: Stage::Draining,
        quiet_ms,
        end: None,
        fences_source: false,
        keeps_transactions: !may_abort && view.image.level >= ClusterLevel::SAFEGUARDS,
    };
    drain.submit(site, link, closes.then_some(LinkState::Promoted), selection.as_ref()).await?;
    Ok(plan)
}

/// Only the link's own settings and a deletion here leave a topic behind on purpose. A missing right may be an oversight,
/// and a deletion in a rehearsal says nothing about production.
fn loss_of(view: &View, topic: &str, left: &LeftBehind) -> Option<Loss> {
    let is_intended = [Skip::Ignored, Skip::Moved].iter().any(|skip| skip.left_behind().as_ref() == Some(left));
    let name = view.link.mirror_name(topic);
    let is_rehearsed = view.image.open_sources_of_deleted(&view.link.spec.name).any(|source| source.name == name);
    if is_intended && !is_rehearsed {
        return None;
    }
    let detail =
        format!("the source's `{topic}` would stay behind: {}; --force promotes the other topics", left.reason);
    Some(of_topic(LossKind::RemovedRecords, topic, detail))
}

fn lag_note(seen: &Seen<'_>) -> Option<String> {
    let offsets: i64 = seen.status.partitions.iter().filter_map(PartitionStatus::lag).sum();
    let name = &seen.status.name;
    (offsets > 0).then(|| {
        format!("`{name}` lacks {offsets} of its source's offsets; no site takes writes until they have arrived")
    })
}

fn left_behind(switching: &Switching<'_>, missing: &Missing) -> BTreeMap<String, LeftBehind> {
    let view = switching.view;
    // The promotion waits for the mirror of a topic whose reason passes.
    let skipped = missing.skipped.iter().filter(|(_, skip)| !skip.is_passing());
    let skipped = skipped.filter_map(|(topic, skip)| Some((topic.clone(), skip.left_behind()?)));

    // Only the link's leader knows the hidden ones.
    let intended = view.status.left_behind.iter().filter(|(_, left)| left.is_intended);
    intended.map(|(topic, left)| (topic.clone(), left.clone())).chain(skipped).collect()
}

/// Returns the names of the mirrors that go on. Those that were sealed meanwhile stay fenced.
pub(super) async fn cancel(site: &impl Site, name: &str) -> Result<Vec<String>> {
    let image = site.image();
    let link = find(&image, name)?;
    if !image.mirrors(name).any(|(_, mirror)| mirror.stage == Stage::Draining) {
        return Err(Refusal::NotDraining(name.to_owned()).into());
    }

    let state = (link.state == LinkState::Promoted).then_some(LinkState::Active);
    Move {
        from: &[Stage::Draining],
        to: Stage::Following,
        quiet_ms: 0,
        end: None,
        fences_source: false,
        keeps_transactions: false,
    }
    .submit(site, &link, state, None)
    .await?;

    let still_fenced = |error| {
        Error::Unavailable(format!("the source may still be fenced: {error}; run `thalweg link unfence` there"))
    };
    remote::lift_fences(site, &site.source(&link), &link).await.map_err(still_fenced)
}
