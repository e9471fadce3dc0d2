//! Begins a failover. It needs no source, and checks each mirror's cut against what the mirror has now.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use thalweg_messages::link::{
    Cut, LeftBehind, LinkState, MirrorCut, Problem, Stage, Switch, SwitchPlan, SwitchedTopic,
};
use thalweg_messages::loss::LossKind;
use thalweg_model::metadata::{ClusterLevel, Link, LinkChange, is_mirrorable};
use thalweg_model::selection::Selection;
use thalweg_service::cut::{Cover, Covers};

use super::losses::retention::{self, Described};
use super::losses::transactions::{self, OpenTransactions};
use super::losses::{Findings, cuts};
use super::old_site::Fencing;
use super::preview::Preview;
use super::{Move, Refusal, Switching};
use crate::lead::plan::SCHEMAS_TOPIC;
use crate::lead::positions::Read;
use crate::life::KEEP_ALL;
use crate::limits::{SUPERVISION_INTERVAL, SWITCH_PATIENCE};
use crate::status::{Seen, View, age_ms};
use crate::{Error, Record, Result, Site};

/// An abandoned mirror waits for its cut, which a forced repetition can do without.
const UNDECIDED: [Stage; 4] = [Stage::Following, Stage::Draining, Stage::Sealed, Stage::Abandoned];

/// Its failover has not begun.
pub(super) fn is_unswitched(seen: &Seen<'_>) -> bool {
    seen.mirror.stage.is_copying() || seen.mirror.stage == Stage::Sealed
}

/// Waits for elections, so that only a partition which stays without a leader needs consent.
pub(super) async fn observe(
    site: &impl Site,
    link: &Arc<Link>,
    request: &Switch,
    selection: Option<&Selection>,
) -> View {
    let is_accepted = request.is_forced || request.accept.accepts(LossKind::StalePartitions);
    let waits = !is_accepted && !request.is_dry;
    let is_silent = |seen: Seen<'_>| {
        let lacks_leader = seen.status.partitions.iter().any(|partition| partition.end.is_none());
        let lacks_lag = !link.has_cuts && cuts::of_unknown_lag(&seen).is_some();
        let is_selected = selection.is_none_or(|selection| selection.has(&seen.status.name));
        is_unswitched(&seen) && is_selected && (lacks_leader || lacks_lag)
    };

    let deadline = site.now() + SWITCH_PATIENCE;
    loop {
        let view = View::observe(site, link).await;
        if !waits || site.now() >= deadline || !view.mirrors().any(&is_silent) {
            return view;
        }
        site.sleep(SUPERVISION_INTERVAL).await;
    }
}

pub(super) async fn fail_over(
    site: &impl Site,
    switching: &Switching<'_>,
    max_age_ms: Option<u64>,
    is_rehearsal: bool,
) -> Result<SwitchPlan> {
    let Switching { request, view, selection, selected } = switching;
    let link = &view.link;
    let is_undecided = |seen: &Seen<'_>| UNDECIDED.contains(&seen.mirror.stage);
    let is_needed = selected.iter().any(is_undecided);

    let stored = if link.has_cuts && is_needed { Record::Cut.load::<Cut>(site, link.id).await } else { Ok(None) };
    if let Err(error) = &stored
        && !request.is_forced
        && !request.accept.accepts(LossKind::SplitTransactions)
    {
        return Err(Error::Unavailable(format!("the link's cut cannot be read: {error}; --force does without it")));
    }
    let cut = stored.as_ref().ok().and_then(Option::as_ref);
    let covers = cut.map(|cut| Covers::new(cut, link));
    let cut_age_ms = cut.map(|cut| age_ms(cut.taken_ms, site.date_ms()));
    let silent_ms = view.status.silent_ms.into_iter().chain(cut_age_ms).min();

    let mut plan = SwitchPlan { left_behind: left_behind(view, cut), ..SwitchPlan::default() };
    let mut findings = Findings::default();
    let mut too_old = None;
    let knows_rehearsals = view.image.level >= ClusterLevel::SAFEGUARDS;
    let mut preview = Preview::new(site);
    let mut open = OpenTransactions::new();
    for seen in selected {
        let mut topic =
            SwitchedTopic { name: seen.status.name.clone(), cut: seen.status.cut.clone(), ..SwitchedTopic::default() };
        let cover = covers.as_ref().and_then(|covers| covers.of(seen.topic)).filter(|cover| !seen.lacks(cover));
        // Its copy has ended at the rehearsal, and its source has gone on.
        if max_age_ms.is_some() && !is_rehearsal && knows_rehearsals && seen.topic.is_in_rehearsal() {
            too_old = too_old.or_else(|| Some(Refusal::TooOld { topic: topic.name.clone(), age: None }));
        }
        if is_undecided(seen) {
            topic.cut = link.has_cuts.then(|| cut_of(seen, cover, site.date_ms()));
            too_old = too_old.or_else(|| check_age(seen, topic.cut.as_ref(), max_age_ms?));
            for producer in preview.open_transactions(seen, cover).await {
                open.entry(producer).or_default().insert(topic.name.clone());
            }
            if request.is_dry {
                (topic.offsets_after_cut, topic.set_aside) = preview.of(seen, cover).await;
            }
        }

        if is_unswitched(seen) {
            if link.has_cuts {
                findings.forcible.extend(cuts::of_doubtful_cut(seen, cover));
            } else {
                findings.forcible.extend(cuts::of_first_copy(seen).or_else(|| cuts::of_unknown_lag(seen)));
            }
            findings.others.extend(cuts::of_new_copy(seen));
            findings.others.extend(cut.and_then(|cut| cuts::of_earlier_promotion(view, seen, cut)));
            if let (None, Some(silent_ms)) = (max_age_ms, silent_ms) {
                findings.others.extend(cuts::of_age(seen, topic.cut.as_ref(), silent_ms));
            }
            findings.others.extend(retention::of_mirror(site, seen, &Described::new()).await);
        }
        plan.topics.push(topic);
    }
    plan.notes.extend(transactions::notes(site, view, &open).await);

    let is_of_groups = |line: &&String| Problem::is_among(line, &[Problem::HeldGroups, Problem::SilentCoordinators]);
    plan.notes.extend(view.status.problems.iter().filter(is_of_groups).cloned());

    let moved = switching.moved_groups(site).await;
    plan.notes.extend(moved.conflicts(cut.map(Read::of_cut).as_ref()));
    if let Some((selection, cut)) = selection.as_ref().zip(cut)
        && selected.iter().any(is_unswitched)
    {
        findings.others.extend(cuts::of_selection(view, selection, cut));
    }

    if selected.iter().any(is_unswitched) {
        findings.forcible.extend(cuts::of_sibling(view));
    }

    // A rehearsal of the whole link leaves an earlier failover of some topics as it is.
    let has_others = selected.iter().any(|seen| is_unswitched(seen) || seen.topic.is_in_rehearsal());
    if is_rehearsal
        && (selection.is_some() || !has_others)
        && let Some(seen) = selected.iter().find(|seen| seen.mirror.source_fence.is_some())
    {
        return Err(Refusal::NoRehearsal(seen.status.name.clone()).into());
    }
    let fencing = Fencing::plan(site, switching, is_rehearsal).await;
    findings.others.extend(fencing.losses().iter().cloned());
    plan.notes.extend(fencing.note().map(str::to_owned));
    if !switching.decide(&mut plan, &findings, too_old)? {
        return Ok(plan);
    }

    let ends_link = selection.is_none() && (is_needed || link.state == LinkState::Active);
    // The state goes first, so that the topics of a rehearsal do not count as failed over before the link.
    if ends_link {
        site.submit(vec![LinkChange::SetState { link: link.spec.name.clone(), state: LinkState::FailedOver }.into()])
            .await?;
    }
    fencing.prepare(site).await?;
    let mut abandon = Move {
        from: &UNDECIDED,
        to: Stage::Abandoned,
        quiet_ms: 0,
        end: None,
        fences_source: fencing.is_on(),
        keeps_transactions: false,
    };
    if stored.is_err() {
        abandon.to = Stage::Cutting;
        abandon.end = Some(KEEP_ALL);
        plan.notes.push("the link's cut cannot be read, so the mirrors keep all that has arrived".to_owned());
    }
    abandon.submit(site, link, None, selection.as_ref()).await?;
    Ok(plan)
}

/// The link's leader knows the reasons. If it is silent or new, the stored cut still has the names.
fn left_behind(view: &View, cut: Option<&Cut>) -> BTreeMap<String, LeftBehind> {
    let mut topics = view.status.left_behind.clone();
    // Under a prefix, the cut also names the source's copies of this cluster's topics.
    let Some(cut) = cut.filter(|_| view.link.spec.prefix.is_empty()) else { return topics };

    for name in cut.uncovered.iter().filter(|name| is_mirrorable(name) && *name != SCHEMAS_TOPIC) {
        let mirror = view.image.topic(name).and_then(|topic| topic.mirror.as_ref());
        if mirror.is_none_or(|mirror| mirror.link != view.link.spec.name) {
            let left = LeftBehind { reason: "it had no mirror at the last cut".to_owned(), is_intended: false };
            topics.entry(name.clone()).or_insert(left);
        }
    }
    topics
}

/// The link's leader knows a later date than the stored one, if nothing else has changed.
fn cut_of(seen: &Seen<'_>, cover: Option<Cover<'_>>, now_ms: i64) -> MirrorCut {
    let reported = seen.status.cut.clone().unwrap_or_default();
    let stored_age_ms = cover.map(|cover| age_ms(cover.as_of_ms, now_ms));
    MirrorCut {
        age_ms: stored_age_ms.map(|stored| reported.age_ms.map_or(stored, |reported| reported.min(stored))),
        kind: cover.map(|cover| cover.kind).unwrap_or_default(),
        hold: reported.hold,
    }
}

/// Without cuts, the age is the longest lag. It is unknown for a partition whose leader has never heard the source.
fn check_age(seen: &Seen<'_>, cut: Option<&MirrorCut>, max_age_ms: u64) -> Option<Refusal> {
    let age_ms = match cut {
        Some(cut) if cut.is_final() => return None,
        Some(cut) => cut.age_ms,
        None => seen.lag_ms(),
    };

    let is_too_old = age_ms.is_none_or(|age_ms| age_ms > max_age_ms);
    is_too_old.then(|| Refusal::TooOld { topic: seen.status.name.clone(), age: age_ms.map(Duration::from_millis) })
}
