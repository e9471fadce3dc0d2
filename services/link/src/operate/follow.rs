//! Makes topics of this cluster mirrors of another, from the prefix that both have.
//!
//! It undoes a rehearsed failover, points a second standby at the promoted site, and repairs a mirror that has records
//! which its source has lost.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_client::metadata;
use thalweg_messages::link::{
    End, Follow, LinkSpec, LinkState, MetadataVersion, Mirrored, Plan, PlannedTopic, Role, Stage, Stop,
};
use thalweg_messages::loss::{Loss, LossKind, Losses};
use thalweg_model::metadata::{ClusterImage, Link, LinkChange, Mirror, MovedBy, SourceFence, Topic, is_mirrorable};
use thalweg_model::selection::Selection;

use super::announce::announce;
use super::define::{forget, probe};
use super::losses::{Findings, groups, of_topic};
use super::returning::{self, Candidate, Returns};
use super::{Refusal, find};
use crate::lead::entries;
use crate::lead::missing::{Listing, Missing};
use crate::lead::plan::{self, SCHEMAS_TOPIC, Skip};
use crate::lead::positions::Moved;
use crate::lead::watch::has_only_aborts;
use crate::{Error, Record, Result, Site, SourceCluster as _, remote};

pub(super) async fn follow(site: &impl Site, request: Follow) -> Result<Plan> {
    let image = site.image();
    let as_of = MetadataVersion(image.version);
    let before = find(&image, &request.name)?;

    let login = match &request.login {
        Some(login) => login.clone(),
        None => site.unseal(&before).await?,
    };
    let spec =
        LinkSpec { from: request.from.clone().unwrap_or_else(|| before.spec.from.clone()), ..before.spec.clone() };
    let (probed, source) = probe(site, spec, &login).await?;
    let is_same_source = probed.source_cluster == before.source_cluster;
    let id = if is_same_source { before.id } else { probed.id };
    let mut link = Link { id, login: before.login.clone(), state: LinkState::Active, ..probed };

    let listing = Listing::read(&source, &link, true).await?;
    let has_mirrors = image.mirrors(&request.name).any(|(_, mirror)| mirror.stage != Stage::Promoted);
    let goes_on = has_mirrors || matches!(before.state, LinkState::Active | LinkState::FailedOver);
    let keeps_promoted = goes_on && request.topics.is_none();
    let has_other_topics = |rehearsed: &BTreeSet<&str>| before.state == LinkState::Active || !rehearsed.is_empty();
    let rehearsed = (is_same_source && request.topics.is_none()).then(|| rehearsed(&image, &request.name));
    let rehearsed = rehearsed.filter(has_other_topics);
    let search = Search {
        image: &image,
        link: &link,
        is_same_source,
        own_cluster: site.cluster_id(),
        keeps_first_moved: request.topics.is_none() && before.state != LinkState::Turned,
        keeps_promoted,
        rehearsed,
    };
    let candidates = search.candidates(&listing, request.topics.as_deref())?;
    let orphans = search.orphans(&candidates, request.topics.as_deref())?;
    let Returns { mirrors, mut failed, losses, notes } = returning::prepare(site, &source, &link, candidates).await?;
    failed.extend(orphans);

    // Afterwards the link has mirrors again, and a repetition would take such a topic for one that has moved for good.
    let is_switched = |topic: &Topic| topic.active_mirror().is_none() && !topic.is_in_rehearsal();
    if before.state != LinkState::Active
        && request.topics.is_none()
        && let Some((topic, error)) =
            failed.iter().find(|(topic, _)| image.topic(topic).is_some_and(|it| is_switched(it)))
    {
        return Err(Error::Unavailable(format!(
            "nothing was done, because `{topic}` cannot go back yet: {error}; repeat the command, or name the others \
             with --topics"
        )));
    }
    let names: Vec<String> = mirrors.iter().map(|(mirror, _)| mirror.name.clone()).collect();
    let readmitted = search.deleted_topics(request.topics.as_deref())?;
    let readmissions = readmitted.iter().map(|topic| readmission_note(&image, &request.name, topic));
    let kept = search.notes_on_kept();
    let notes: Vec<String> = notes.into_iter().chain(readmissions).chain(kept.clone()).collect();
    let readmission = LinkChange::Readmit { link: request.name.clone(), topics: readmitted.clone() };

    if names.is_empty() && (readmitted.is_empty() || !is_same_source) {
        Returns::check_complete(&failed)?;
        let is_following = |mirror: &Mirror| matches!(mirror.stage, Stage::Returning | Stage::Following);
        if !is_same_source || !image.mirrors(&request.name).any(|(_, mirror)| is_following(mirror)) {
            return Err(Refusal::NothingToFollow.into());
        }
        let mut notes = vec!["No topic needs to go back: the link's mirrors follow this source.".to_owned()];
        notes.extend(kept);
        return Ok(Plan { source_cluster: link.source_cluster, notes, ..Plan::default() });
    }

    let mut left = image.mirrors(&request.name).filter(|(topic, _)| !names.iter().any(|name| **name == *topic.name));
    if let Some((topic, _)) = left.find(|(_, mirror)| !is_same_source && mirror.stage != Stage::Promoted) {
        Returns::check_complete(&failed)?;
        return Err(Refusal::Stranded(topic.name.to_string()).into());
    }

    let mut missing =
        Missing::find(site, &source, &link, &listing, (!link.spec.follows.topics).then_some(Skip::Ignored)).await?;
    missing.skipped.retain(|name, _| !names.contains(&link.mirror_name(name)));
    missing.mirrors.retain(|(mirror, _)| !names.contains(&mirror.name));
    let mut plan = missing.plan(&link);
    plan.skipped.extend(failed.iter().map(|(topic, error)| (topic.clone(), error.to_string())));
    plan.topics.extend(mirrors.iter().map(|(_, planned)| planned.clone()));
    plan.notes.extend(notes);

    let writable = names.iter().filter_map(|name| image.topic(name));
    let writable: Vec<_> = writable.filter(|topic| topic.active_mirror().is_none() && topic.fence.is_none()).collect();
    plan.notes.extend(writable.iter().map(|topic| format!("`{}` stops taking writes here.", topic.name)));

    let moved = Moved::find_in(site, &before, names.clone()).await;
    plan.notes.extend(moved.handed_back());

    let mut findings = find_losses(site, &image, &plan, losses, has_other_writable(&image, &names)).await;
    if !is_same_source {
        findings.others.extend(forgotten_fences(&image, &request.name, &names));
        findings.others.extend(groups::owed(site, &before).await);
    }
    plan.losses = findings.all();
    if request.is_dry {
        return Ok(plan);
    }

    findings.check(&request.accept, request.is_forced)?;
    if !request.is_forced
        && let Some(topic) = writable.iter().find(|topic| is_promoted(topic))
    {
        return Err(Refusal::Promoted(topic.name.to_string()).into());
    }

    let mut mirrors: Vec<_> = mirrors.into_iter().map(|(mirror, _)| mirror).collect();
    announce(&image, &source, &link, listing.roles.as_ref(), mirrors.iter_mut().collect()).await?;

    if request.login.is_some() {
        link.login = site.seal(&login).await?;
    }
    if !is_same_source {
        let mut baseline = entries::load(site, before.id).await?;
        baseline.add_shared(remote::copied_entries(site, &source, &link).await?);
        Record::Entries.store(site, link.id, &baseline).await?;
    }
    if !readmitted.is_empty() {
        site.submit(vec![readmission.into()]).await?;
    }
    site.submit(vec![LinkChange::Follow { link: link.clone(), mirrors, as_of }.into()]).await?;

    let after = site.image();
    let has_begun = |name: &String| {
        after.topic(name).and_then(|topic| topic.mirror.as_ref()).is_some_and(|mirror| mirror.began > as_of)
    };
    if !names.iter().all(has_begun) {
        return Err(Error::Unavailable(format!(
            "link `{}` has changed meanwhile, so nothing was done; try again",
            request.name
        )));
    }
    if !is_same_source {
        forget(site, &before).await;
    }

    // The fork does the same after the rewind, but a commit must fail from the end of this request on.
    let _ = site.abort_transactions(&names).await;
    missing.create(site, &link).await?;
    Returns::check_complete(&failed).map(|()| plan)
}

fn readmission_note(image: &ClusterImage, link: &str, topic: &str) -> String {
    if image.topic(topic).is_some() {
        format!(
            "`{topic}` was deleted and created again here, so it is not mirrored; delete it, and the link copies it again."
        )
    } else if image.moved_names(link).any(|moved| moved == (topic, MovedBy::EarlierLink)) {
        format!(
            "`{topic}` is copied again. An earlier link has fenced it, so run `thalweg link unfence` at the source."
        )
    } else {
        format!("`{topic}` was deleted here, and is copied again.")
    }
}

/// A link with another source no longer fences its earlier one. A topic that goes back after its own
/// failover leaves that to the site which has failed it over too.
fn forgotten_fences(image: &ClusterImage, link: &str, returning: &[String]) -> Vec<Loss> {
    const DETAIL: &str = "the old site is not fenced yet, and would take writes again when it returns";
    let returning: BTreeSet<&str> = returning.iter().map(String::as_str).collect();
    let owed =
        image.unfenced_sources(link).filter(|source| source.left.is_handed_on || !returning.contains(source.name));
    owed.map(|source| of_topic(LossKind::LiveSource, source.name, DETAIL)).collect()
}

/// Whether clients' topics go on taking writes here.
fn has_other_writable(image: &ClusterImage, returning: &[String]) -> bool {
    let returning: BTreeSet<&str> = returning.iter().map(String::as_str).collect();
    let mut others = image.topics.values().filter(|topic| !returning.contains(&*topic.name));
    others.any(|topic| {
        let is_of_clients = !topic.internal && is_mirrorable(&topic.name);
        is_of_clients && topic.active_mirror().is_none() && topic.fence.is_none()
    })
}

/// Adds the losses of the plan's rewinds to the `known` ones.
async fn find_losses(
    site: &impl Site,
    image: &ClusterImage,
    plan: &Plan,
    known: Losses,
    has_writable: bool,
) -> Findings {
    let mut findings = Findings { others: known, ..Findings::default() };
    for planned in plan.topics.iter().filter(|planned| !planned.beyond.is_empty()) {
        // To remove a mirror's records that its source has lost is the command's purpose.
        let is_writable = image.topic(&planned.name).is_some_and(|topic| topic.active_mirror().is_none());
        if is_writable && has_own_records(site, planned).await {
            let offsets = planned.beyond.iter().map(|(_, fork, end)| end.abs_diff(*fork)).sum();
            let detail = "it takes writes here, and has records that the source lacks; --force sets them aside";
            findings.forcible.push(of_topic(LossKind::RemovedRecords, &planned.name, detail).of_records(offsets));

            if has_writable && planned.name == SCHEMAS_TOPIC {
                let detail = "the topics that stay here may have records with its later schemas, which would be gone";
                findings.others.push(of_topic(LossKind::RemovedRecords, &planned.name, detail));
            }
        }
    }
    findings
}

/// False if only the abort markers of a failover follow the forks.
async fn has_own_records(site: &impl Site, planned: &PlannedTopic) -> bool {
    let own = site.own();
    let described = own.topics(Some(&[planned.name.as_str()])).await.unwrap_or_default();
    let Some(topic) = described.first() else { return true };

    for (index, fork, end) in &planned.beyond {
        if !has_only_aborts(&own, topic, *index as usize, *fork..*end).await {
            return true;
        }
    }
    false
}

/// By a promotion, as opposed to a failover.
fn is_promoted(topic: &Topic) -> bool {
    topic.mirror.as_ref().is_some_and(|mirror| mirror.stage == Stage::Promoted) && !topic.succession.has_failed_over
}

/// The link's topics that are in a rehearsal, also deleted ones.
fn rehearsed<'a>(image: &'a ClusterImage, link: &'a str) -> BTreeSet<&'a str> {
    let existing = image.mirrors(link).filter(|(topic, _)| topic.is_in_rehearsal()).map(|(topic, _)| &*topic.name);
    let deleted = image.open_sources_of_deleted(link).filter(|source| source.left.fence == SourceFence::Rehearsed);
    existing.chain(deleted.map(|source| source.name)).collect()
}

struct Search<'a> {
    image: &'a ClusterImage,
    /// As it will be.
    link: &'a Link,
    is_same_source: bool,
    own_cluster: String,
    /// A topic that a real failover has moved before the others stays, until a failback.
    keeps_first_moved: bool,
    /// The link goes on with other mirrors, so a promoted topic has moved for good.
    keeps_promoted: bool,
    /// Set if the link has topics besides those of real failovers, which then stay.
    rehearsed: Option<BTreeSet<&'a str>>,
}

impl<'a> Search<'a> {
    fn candidates(&self, listing: &Listing, topics: Option<&str>) -> Result<Vec<Candidate<'a>>> {
        let asked = topics.map(Selection::parse).transpose()?;
        let of_link = Selection::parse(&plan::expression(self.link))?;
        let roles: BTreeMap<&String, &Role> = listing.roles.iter().flatten().collect();

        let mut candidates = Vec::new();
        for topic in &listing.topics {
            let Some(local) = self.image.topic(&self.link.mirror_name(&topic.name)).filter(|local| !local.internal)
            else {
                continue;
            };
            let own_mirror = local.mirror.as_deref().filter(|mirror| mirror.link == self.link.spec.name);
            let is_selected = (own_mirror.is_some() || of_link.has(&topic.name))
                && asked.as_ref().is_none_or(|asked| asked.has(&local.name));
            if !is_selected
                || self.is_kept(local)
                || !self.is_related(local, own_mirror, topic)
                || own_mirror.is_some_and(|mirror| self.is_in_order(mirror))
            {
                continue;
            }

            let role = roles.get(&topic.name).copied();
            self.check(local, role)?;
            let copy_ends = copy_ends(local, role);
            candidates.push(Candidate {
                local,
                source_name: topic.name.clone(),
                generation: role.map(|role| role.generation).unwrap_or_default(),
                has_stable_ends: copy_ends.is_some(),
                copy_ends: copy_ends.or_else(|| self.known_forks(own_mirror?)),
                known_settings: own_mirror.and_then(|mirror| mirror.settings.clone()),
                hands_back_unmarked: false,
            });
        }
        Ok(candidates)
    }

    /// Whether the topic has moved here for good, so that the command must name it.
    fn is_kept(&self, topic: &Topic) -> bool {
        let has_moved_first =
            topic.mirror.as_ref().is_some_and(|mirror| mirror.has_moved_first) && topic.fence.is_none();
        self.keeps_promoted && is_promoted(topic)
            || self.keeps_first_moved && has_moved_first
            || self.rehearsed.is_some() && topic.is_failed_over() && !topic.is_in_rehearsal()
    }

    fn notes_on_kept(&self) -> Vec<String> {
        let kept = self.image.mirrors(&self.link.spec.name).filter(|(topic, _)| self.is_kept(topic));
        kept.map(|(topic, _)| format!("`{}` has moved here and stays; --topics would undo that.", topic.name)).collect()
    }

    /// The selected topics of a failover that cannot go back, with the reason.
    fn orphans(&self, candidates: &[Candidate<'_>], topics: Option<&str>) -> Result<BTreeMap<String, Error>> {
        const REASON: &str =
            "its source is deleted, hidden or created again, so it cannot go back; save and delete it here";
        let asked = topics.map(Selection::parse).transpose()?;
        let returning: BTreeSet<&str> = candidates.iter().map(|candidate| &*candidate.local.name).collect();

        let mut orphans = BTreeMap::new();
        for (topic, mirror) in self.image.mirrors(&self.link.spec.name) {
            let is_selected = self.is_same_source && asked.as_ref().is_none_or(|asked| asked.has(&topic.name));
            let is_due = topic.is_failed_over() && mirror.stage == Stage::Promoted && !self.is_kept(topic);
            if is_selected && is_due && !returning.contains(&*topic.name) {
                orphans.insert(topic.name.to_string(), Error::Invalid(REASON.to_owned()));
            }
        }
        Ok(orphans)
    }

    /// The promoted topics that were deleted here, and that the command would otherwise have turned into mirrors.
    /// A name that is in use again counts too, so that the link reports its topic as an obstacle.
    fn deleted_topics(&self, topics: Option<&str>) -> Result<Vec<String>> {
        let asked = topics.map(Selection::parse).transpose()?;
        let mut names = Vec::new();
        for (name, moved_by) in self.image.moved_names(&self.link.spec.name) {
            let is_kept = match moved_by {
                MovedBy::Promotion => self.keeps_promoted,
                MovedBy::Failover => self.rehearsed.as_ref().is_some_and(|rehearsed| !rehearsed.contains(name)),
                MovedBy::LaterSwitch => self.is_same_source,
                MovedBy::EarlierLink => self.is_same_source && asked.is_none(),
            };
            if !is_kept && asked.as_ref().is_none_or(|asked| asked.has(name)) {
                names.push(name.to_owned());
            }
        }
        Ok(names)
    }

    /// The forks at which the copy has stopped. The source may have deleted the records around them by now.
    fn known_forks(&self, mirror: &Mirror) -> Option<Vec<End>> {
        if !self.is_same_source || mirror.stage != Stage::Following {
            return None;
        }
        let forks =
            mirror.partitions.iter().map(|partition| partition.stop.as_ref().map_or(Some(i64::MAX), Stop::lost_from));
        forks.map(|fork| Some(End { offset: fork?, stable: 0 })).collect()
    }

    /// A mirror keeps its source's id, or notes it.
    fn is_related(&self, local: &Topic, own_mirror: Option<&Mirror>, topic: &metadata::Topic) -> bool {
        let was_its_mirror = own_mirror
            .is_some_and(|mirror| mirror.source_id == topic.id && (self.is_same_source || !topic.id.is_nil()));
        local.id == topic.id || was_its_mirror
    }

    /// Such a mirror follows this source already, or is being promoted.
    fn is_in_order(&self, mirror: &Mirror) -> bool {
        let is_stopped = mirror.partitions.iter().any(|partition| partition.stop.is_some());
        let needs_nothing = match mirror.stage {
            Stage::Following => !is_stopped,
            Stage::Returning | Stage::Draining | Stage::Sealed => true,
            Stage::Abandoned | Stage::Cutting | Stage::Promoted => false,
        };
        self.is_same_source && needs_nothing
    }

    fn check(&self, local: &Topic, role: Option<&Role>) -> Result<(), Refusal> {
        let topic = local.name.to_string();
        match local.active_mirror() {
            Some(mirror) if mirror.link != self.link.spec.name => {
                return Err(Refusal::OtherLink { topic, link: mirror.link.clone() });
            }
            // Its earlier source would stay fenced.
            Some(mirror) if matches!(mirror.stage, Stage::Draining | Stage::Sealed) => {
                return Err(Refusal::Switching(topic));
            }
            _ => {}
        }

        let Some(role) = role else { return Ok(()) };
        // The link would lift the source's fence, although a third cluster has taken the topic over from this one.
        if local.fence.is_some() && role.fence.as_ref().is_some_and(|owner| owner.link == Some(self.link.id)) {
            return Err(Refusal::TakenOver(topic));
        }

        // The mirror of a mirror may lead back to this cluster, unless this cluster has only left it in a failover.
        let takes_writes = local.active_mirror().is_none() && local.fence.is_none();
        let is_followed = local.mirror.as_ref().is_some_and(|mirror| local.succession.announced > mirror.changed);
        let has_left_it = self.is_same_source && !is_followed && role.generation < local.succession.generation;
        let is_circle = |original: &Mirrored| original.cluster == self.own_cluster || takes_writes && !has_left_it;
        let follows_us = role.mirrors.as_ref().is_some_and(is_circle);
        // The link lifts its own fence once it follows.
        let has_moved_on = role.fence.as_ref().is_some_and(|owner| owner.link != Some(self.link.id));
        if follows_us || has_moved_on { Err(Refusal::Unwritable(topic)) } else { Ok(()) }
    }
}

/// A promoted topic's own records can be at the other site only if that has followed it, and so has its generation.
fn copy_ends(local: &Topic, role: Option<&Role>) -> Option<Vec<End>> {
    let own = local.succession.generation;
    let theirs = role.map(|role| role.generation).unwrap_or_default();

    match local.mirror.as_ref().filter(|mirror| mirror.stage == Stage::Promoted) {
        Some(mirror) if theirs <= own => Some(mirror.partitions.iter().map(|partition| partition.end).collect()),
        _ => role.map(|role| role.copy_ends.clone()).filter(|ends| !ends.is_empty() && own < theirs),
    }
}
