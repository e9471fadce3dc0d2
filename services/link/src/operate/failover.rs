//! Begins a failover. It needs no source, and checks each mirror's cut against what the mirror has now.

use std::time::Duration;

use thalweg_messages::link::{Cut, LinkState, MirrorCut, Stage, SwitchPlan, SwitchedTopic};
use thalweg_service::cut::{Cover, Covers};

use super::preview::Preview;
use super::{Move, Refusal, Switching};
use crate::life::KEEP_ALL;
use crate::status::{Seen, age_ms};
use crate::ties::{Components, Part};
use crate::{Error, Record, Result, Site};

/// An abandoned mirror waits for its cut, which a forced repetition can do without.
const UNDECIDED: [Stage; 4] = [Stage::Following, Stage::Draining, Stage::Sealed, Stage::Abandoned];

pub(super) async fn fail_over(
    site: &impl Site,
    switching: &Switching<'_>,
    max_age_ms: Option<u64>,
) -> Result<SwitchPlan> {
    let Switching { request, view, selection, selected } = switching;
    let link = &view.link;
    let is_undecided = |seen: &Seen<'_>| UNDECIDED.contains(&seen.mirror.stage);
    let is_needed = selected.iter().any(is_undecided);

    let stored = if link.has_cuts && is_needed { Record::Cut.load::<Cut>(site, link.id).await } else { Ok(None) };
    if let Err(error) = &stored
        && !request.is_forced
    {
        return Err(Error::Unavailable(format!("the link's cut cannot be read: {error}; --force does without it")));
    }
    let covers = stored.as_ref().ok().and_then(Option::as_ref).map(|cut| Covers::new(cut, link));

    let mut plan = SwitchPlan::default();
    let mut uncut = Vec::new();
    let mut unconfirmed = Vec::new();
    let mut too_old = None;
    let mut preview = Preview::new(site);
    for seen in selected {
        let mut topic =
            SwitchedTopic { name: seen.status.name.clone(), cut: seen.status.cut.clone(), ..SwitchedTopic::default() };
        if is_undecided(seen) {
            let cover = covers.as_ref().and_then(|covers| covers.of(seen.topic)).filter(|cover| !seen.lacks(cover));
            topic.cut = link.has_cuts.then(|| cut_of(seen, cover, site.date_ms()));
            if link.has_cuts && cover.is_none() && seen.mirror.stage != Stage::Abandoned {
                uncut.push(topic.name.clone());
            }
            if cover.is_some_and(|cover| seen.may_lack(&cover)) {
                unconfirmed.push(topic.name.clone());
            }
            too_old = too_old.or_else(|| check_age(seen, topic.cut.as_ref(), max_age_ms?));
            if request.is_dry {
                (topic.offsets_after_cut, topic.set_aside) = preview.of(seen, cover).await;
            }
        }
        plan.topics.push(topic);
    }

    let no_cut = uncut
        .first()
        .filter(|_| !request.is_forced)
        .map(|topic| Refusal::NoCut { topic: topic.clone(), others: uncut.len() - 1 });
    plan.left_behind = view.status.left_behind.clone();
    plan.notes.extend(silence_note(&unconfirmed));
    if let Ok(Some(cut)) = &stored {
        plan.notes.extend(split_note(switching, cut));
    }
    if !switching.decide(&mut plan, no_cut.or(too_old))? {
        return Ok(plan);
    }

    let ends_link = selection.is_none() && (is_needed || link.state == LinkState::Active);
    let abandon = match stored {
        Ok(_) => Move { from: &UNDECIDED, to: Stage::Abandoned, quiet_ms: 0, end: None },
        Err(_) => Move { from: &UNDECIDED, to: Stage::Cutting, quiet_ms: 0, end: Some(KEEP_ALL) },
    };
    if abandon.end.is_some() {
        plan.notes.push("the link's cut cannot be read, so the mirrors keep all that has arrived".to_owned());
    }
    abandon.submit(site, link, ends_link.then_some(LinkState::FailedOver), selection.as_ref()).await?;
    Ok(plan)
}

fn silence_note(mirrors: &[String]) -> Option<String> {
    let names = mirrors.join("`, `");
    (!names.is_empty())
        .then(|| format!("the cut of `{names:.300}` was not checked beforehand: a partition's leader did not answer"))
}

/// Names the mirrors that stay, although commits have tied them to one that fails over.
fn split_note(switching: &Switching<'_>, cut: &Cut) -> Option<String> {
    let selection = switching.selection.as_ref()?;
    let log = cut.tie_log.as_ref()?;
    let link = &switching.view.link;
    let is_selected = |part: &Part| matches!(part, Part::Topic(name) if selection.has(&link.mirror_name(name)));

    let ties = Components::of_log(log).ties_with(&is_selected);
    let staying =
        switching.view.mirrors().filter(|seen| seen.mirror.stage.is_copying() && !selection.has(&seen.status.name));
    let tied = staying.filter(|seen| ties.iter().any(|tie| tie.topics.contains(seen.source_name)));

    let names = tied.map(|seen| seen.status.name.as_str()).collect::<Vec<_>>().join("`, `");
    (!names.is_empty())
        .then(|| format!("`{names:.300}` may share transactions with these topics, and will get later ones in part"))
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
        None => seen.status.partitions.iter().try_fold(0, |longest: u64, partition| {
            partition.source_end.filter(|_| partition.stop.is_none()).map(|_| longest.max(partition.lag_ms))
        }),
    };

    let is_too_old = age_ms.is_none_or(|age_ms| age_ms > max_age_ms);
    is_too_old.then(|| Refusal::TooOld { topic: seen.status.name.clone(), age: age_ms.map(Duration::from_millis) })
}
