//! The checks that need a time without faults and commands. Hidden and stopped topics stay as they are.

use thalweg_coordinator::group::OFFSETS_TOPIC;
use thalweg_messages::link::{Cut, GroupOffset, SET_ASIDE_SUFFIX, Stage, Tie};
use thalweg_model::metadata::{ClusterImage, Topic};
use thalweg_service::cut::Covers;
use uuid::Uuid;

use super::watch::{records, values};
use super::{APART_TOPIC, HEALTHY_TOPICS, READER, application_ids, is_watched, source_of, takes_writes, world};
use crate::links::site::{leader_of, offsets_on};
use crate::links::sites::Sites;
use crate::links::{EAST, LINK, SITES_MAX, TOPICS};
use crate::model::{CommittedRecord, Verdict};
use crate::seen::Count;

/// Enough for each link to compare its rules, and to note what it has written.
const RULES_ROUNDS: usize = 60;
/// Enough for elections at both sites, and for several attempts.
const FENCE_ROUNDS_MAX: usize = 600;

pub(super) fn check(sites: &mut Sites) -> Verdict {
    sites.wire.isolated.set(None);
    sites.until("a switch does not end", |sites| {
        let is_resting = |stage| matches!(stage, Stage::Following | Stage::Promoted);
        sites.runs.iter().all(|run| run.model.image().mirrors(LINK).all(|(_, mirror)| is_resting(mirror.stage)))
    })?;

    check_old_sites(sites)?;
    check_served(sites)?;
    for site in 0..SITES_MAX {
        HEALTHY_TOPICS.iter().try_for_each(|name| check_cuts_advance(sites, site, name))?;
        check_offsets_are_whole(sites, site)?;
        check_readers(sites, site)?;
    }

    sites.calm_rounds(RULES_ROUNDS)?;
    let site = sites.runs[EAST].below(SITES_MAX);
    world::revoke_a_rule(sites, site);
    sites.wire.entries.borrow().verdict()
}

fn check_old_sites(sites: &mut Sites) -> Verdict {
    sites.within(FENCE_ROUNDS_MAX, "the old site takes writes after a failover", &mut |sites| {
        sites.watch.as_ref().unwrap().unfenced_original().is_none()
    })
}

fn check_served(sites: &mut Sites) -> Verdict {
    let unserved = |sites: &Sites| {
        let images: Vec<_> = sites.runs.iter().map(|run| run.model.image()).collect();
        let all = || images.iter().flat_map(|image| image.topics.values()).filter(|topic| is_watched(topic));
        let mut kept = all().filter(|topic| !sites.watch.as_ref().unwrap().deleted.contains(&topic.id));
        kept.find(|topic| !all().any(|other| other.id == topic.id && takes_writes(other))).map(|it| it.name.clone())
    };
    let outcome = sites.until("", |sites| unserved(sites).is_none());
    outcome
        .map_err(|what| unserved(sites).map_or(what.clone(), |name| format!("no site takes writes for {name}{what}")))
}

/// The topic at a site that copies it with cuts.
fn healthy_mirror<'a>(image: &'a ClusterImage, name: &str) -> Option<&'a Topic> {
    let topic = image.topic(name)?;
    let mirror = topic.active_mirror()?;
    (mirror.stage == Stage::Following && mirror.has_cuts && mirror.partitions[0].stop.is_none()).then_some(topic)
}

/// The site's link, and the offset that its cut of the topic must reach.
fn expected_cut(sites: &Sites, site: usize, name: &str) -> Option<(Uuid, i64)> {
    let image = sites.runs[site].model.image();
    let id = healthy_mirror(&image, name)?.id;
    let link = image.links[LINK].id;

    let mut origin = &sites.runs[source_of(&image)?];
    let source_image = origin.model.image();
    let source = source_image.topic_by_id(id)?;
    if source.active_mirror().is_some() {
        healthy_mirror(&source_image, name)?;
        origin = &sites.runs[source_of(&source_image)?];
    }

    // A copied commit whose ties were lost may span any of the copied topics.
    let is_copy = source.mirror.is_some() || !source.succession.generation.is_first();
    let has_others = |tie: &Tie| tie.topics.contains(name) && (tie.topics.len() > 1 || !tie.coordinators.is_empty());
    let is_tied = |cut: Cut| cut.ties.iter().any(has_others);
    // The link's own log of ties counts once the source has lost records.
    let has_logged_it =
        |cut: Cut| cut.tie_log.iter().flat_map(|log| &log.entries).any(|entry| entry.tie.topics.contains(name));
    // A source that cannot read a commit's group names its coordinator.
    let may_be_tied = is_copy || name == APART_TOPIC || sites.wire.cut_of(link).is_some_and(has_logged_it);
    let mut links = image.links.values().chain(source_image.links.values());
    if may_be_tied
        && sites.watch.as_ref()?.may_lack_ties
        && links.any(|link| sites.wire.cut_of(link.id).is_some_and(is_tied))
    {
        return None;
    }

    let origin_image = origin.model.image();
    let original = origin_image.topic_by_id(id).filter(|topic| topic.active_mirror().is_none())?;
    Some((link, records(origin, original).end()))
}

/// No transaction ties the topic to another, so no other topic's trouble holds its cut back.
fn check_cuts_advance(sites: &mut Sites, site: usize, name: &str) -> Verdict {
    let source_end = |sites: &Sites| expected_cut(sites, site, name);
    let Some((link, end)) = source_end(sites) else { return Ok(()) };

    sites.until(&format!("at site {site}, the cut of a healthy topic is held back: {name}"), |sites| {
        let reached = sites.wire.cut_of(link).and_then(|cut| Some(cut.topics.get(name)?.partitions.first()?.end));
        reached.is_some_and(|reached| reached.offset >= end) || source_end(sites).is_none()
    })?;

    let cut = sites.wire.cut_of(link).unwrap_or_default();
    let is_another_held = cut.topics.values().any(|topic| topic.as_of_ms < Some(cut.taken_ms - 3000));
    sites.runs[site].model.seen.add(Count::CutsBesideTrouble, is_another_held);
    Ok(())
}

/// A transactor's offset in a cut is that of its last commit there. After a switch, links also move that offset.
fn check_offsets_are_whole(sites: &Sites, site: usize) -> Verdict {
    let image = sites.runs[site].model.image();
    let source = sites.runs[EAST].model.image();
    let is_unswitched = |topic: &Topic| topic.mirror.is_none() && topic.succession.generation.is_first();
    let Some(link) = image.links.get(LINK).filter(|_| source_of(&image) == Some(EAST)) else { return Ok(()) };
    let Some(cut) = sites.wire.cut_of(link.id) else { return Ok(()) };

    for (group, name) in application_ids(EAST).iter().zip([TOPICS[0], APART_TOPIC]) {
        let Some(original) = source.topic(name).filter(|topic| is_unswitched(topic)) else { continue };
        let cover = healthy_mirror(&image, name).and_then(|mirror| Covers::new(&cut, link).of(mirror));
        let Some(cover) = cover else { continue };

        let committed = records(&sites.runs[EAST], original).before(cover.bounds(0).end.offset).committed();
        let last = committed.iter().rev().find_map(|record| record.value.strip_prefix(group)?.trim().parse().ok());
        let found = cut.groups.get(group).and_then(|topics| Some(topics.get(name)?[&0].offset));
        if found != last {
            return Err(format!(
                "at site {site}, the cut of {name} ends with transaction {last:?}, and its group's offset is {found:?}"
            ));
        }
    }
    Ok(())
}

/// The reader must be back at the fork. Where the topic takes writes, it then reads to the end.
fn check_readers(sites: &mut Sites, site: usize) -> Verdict {
    if let Some(fork) = sites.watch.as_mut().unwrap().forks[site].take() {
        sites.until(&format!("at site {site}, a group stays beyond the fork at {fork}"), |sites| {
            let offsets =
                leader_of(&sites.runs[site], OFFSETS_TOPIC).and_then(|core| offsets_on(&core, |id| id == READER));
            let mut topics = offsets.iter().flat_map(|groups| groups.values()).flat_map(|topics| topics.values());
            offsets.is_some() && topics.all(|partitions| partitions[&0].offset <= fork)
        })?;
    }

    if !sites.runs[site].model.image().topic(TOPICS[0]).is_some_and(|topic| takes_writes(topic)) {
        return Ok(());
    }
    let offset = sites.records(site, TOPICS[0]).end();
    sites.operate(site, move |site| async move {
        let position = GroupOffset { offset, metadata: String::new(), has_epoch: false };
        site.store_offsets(READER, &[(TOPICS[0].to_owned(), [(0, position)].into())].into()).await
    })
}

/// Each committed record that a rewind has removed is in its topic again, or set aside.
pub(super) fn check_nothing_lost(sites: &mut Sites) -> Verdict {
    sites.wire.hidden.borrow_mut().clear();
    sites.calm_rounds(RULES_ROUNDS)?;

    for (site, run) in sites.runs.iter().enumerate() {
        for topic in run.model.image().topics.values().filter(|topic| is_watched(topic)) {
            if let Some(what) = dropped_record(sites, site, topic) {
                return Err(format!("site {site} has dropped {what} of {}{}", topic.name, sites.standing()));
            }
        }
    }
    Ok(())
}

fn dropped_record(sites: &Sites, site: usize, topic: &Topic) -> Option<String> {
    let kept: [_; SITES_MAX] = std::array::from_fn(|site| {
        let aside = sites.records(site, &format!("{}{SET_ASIDE_SUFFIX}", topic.name));
        &values(&sites.records(site, &topic.name)) | &values(&aside)
    });
    let is_deleted = sites.watch.as_ref()?.deleted.contains(&topic.id);

    let model = &sites.runs[site].model;
    model.rewound(topic.partitions[0].group).into_iter().find_map(|(end, before)| {
        let committed = before.committed();
        // A copy that starts over leaves the shared records to its source, and the operator may end it early.
        let is_at_source = |value| end == 0 && (is_deleted || kept.iter().any(|values| values.contains(value)));
        let lost = committed.iter().find(|record| {
            !kept[site].contains(&record.value) && !is_at_source(&record.value) && !may_expire(sites, topic, record)
        })?;
        Some(format!("{lost:?} in a rewind to {end}"))
    })
}

/// By DeleteRecords at any site, or by compaction.
fn may_expire(sites: &Sites, topic: &Topic, record: &CommittedRecord) -> bool {
    let requested_starts = sites.runs.iter().filter_map(|run| {
        let group = run.model.image().topic_by_id(topic.id)?.partitions[0].group;
        Some(run.model.requested_start(group))
    });
    let is_compacted = *topic.name == *TOPICS[1] && sites.compacted()[1];
    Some(record.offset) < requested_starts.max() || is_compacted && !record.is_transactional
}
