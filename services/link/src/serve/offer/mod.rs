//! Takes a cut of this cluster for a link. A topic in trouble is named, and does not prevent the others' bounds.

mod commits;
mod history;
mod marks;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use thalweg_messages::link::{
    Bounds, Cut, CutHold, CutKind, Digests, GroupOffsets, LinkState, MirrorCut, Offer, OfferRequest, OfferedTopic,
    Since, Stage,
};
use thalweg_model::internal_topics::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use thalweg_model::metadata::{ClusterImage, ClusterLevel, ForkCause, Link, Mirror, is_mirrorable};
use thalweg_model::selection::Selection;
use thalweg_raft_types::Term;
use thalweg_service::cut::{Cover, Covers, LocalPositions, NODE_ANSWER_TIME_MAX, Rounds, partitions};
use thalweg_service::tasks::unless;

use super::relay::{self, Relay};
use crate::lead::positions::{Brought, withhold};
use crate::level::TooOld;
use crate::status::{View, age_ms};
use crate::{Record, Result, Site, digests};

/// The reason why a topic has no bounds in an offer.
#[derive(Clone, Debug, thiserror::Error)]
enum Trouble {
    #[error("the leader of partition {0} is missing, busy or has changed")]
    NoLeader(usize),
    #[error("partition {0} lacks the marker of a commit")]
    Unmarked(usize),
    #[error("a transaction coordinator is missing or busy")]
    Unheld,
    #[error("it is changing between a mirror and a topic that takes writes")]
    Switching,
    #[error("it is a mirror without a cut of its own")]
    Uncut,
    #[error("it is a mirror whose link has not finished copying partition {0}")]
    Unfinished(usize),
    #[error("the cut of its own link cannot be read: {0:.200}")]
    Unreadable(String),
}

/// An offer in the making.
struct Draft<'a> {
    image: &'a ClusterImage,
    offer: Offer,
    groups: GroupOffsets,
    selection: Option<Selection>,
}

/// The cut of one of this cluster's links.
struct OwnCut {
    stored: Result<Option<Cut>>,
    reported: BTreeMap<String, MirrorCut>,
    now_ms: i64,
}

pub(crate) async fn offer(site: &impl Site, request: &OfferRequest) -> Result<Offer> {
    let since = request.since.as_ref().ok_or(TooOld::Follower)?;
    let image = site.image();
    let topics = Selection::parse(&request.topics)?;
    let groups = request.groups.as_deref().map(Selection::parse).transpose()?;
    // A drill's expression is the name of its topic.
    let is_selected = |name: &str| is_mirrorable(name) && topics.has(name) || name == request.topics;
    let names: Vec<String> = image.topics.keys().filter(|name| is_selected(name)).map(ToString::to_string).collect();

    // Below this level, a node may not know the question.
    let query = request.commits.clone().filter(|_| image.level >= ClusterLevel::SAFEGUARDS);
    let starts = Rounds::read_starts(site, &image, &names).await;
    let mut rounds =
        Rounds::finish(site, &image, starts, &names, request.groups.as_deref(), &is_selected, query.clone()).await?;
    let mut draft = Draft { image: &image, offer: Offer::default(), groups: GroupOffsets::new(), selection: groups };
    draft.add_topics(&rounds, &names);
    draft.add_groups(&mut rounds);
    if query.is_some() {
        draft.add_commits(std::mem::take(&mut rounds.held.rest.commits));
    }
    if let Some(cluster) = &request.cluster {
        draft.withhold_brought(site, cluster).await;
    }
    draft.add_marks(&rounds);

    let checked = draft.check_marks(site, &rounds, since).await;
    draft.add_history(site, &rounds, &checked).await;
    draft.distrust_unheld();
    draft.drop_silent_marks();

    let local = LocalPositions::take(&mut rounds.offsets.rest, image.level);
    for link in image.links.values() {
        draft.add_link(site, link, since, &local).await;
        draft.date_rehearsals(link, site.date_ms());
    }
    relay::add_lost_links(&mut draft.offer, &image, since);
    Ok(draft.finish(&request.known_groups))
}

impl Draft<'_> {
    fn add_topics(&mut self, rounds: &Rounds, names: &[String]) {
        let unmarked: BTreeSet<u64> = rounds.held.rest.unmarked.iter().copied().collect();
        let mirrored: BTreeSet<u64> = rounds.ends.rest.mirrored.iter().copied().collect();
        let lacking_keys: BTreeSet<u64> = rounds.ends.rest.lacking_keys.iter().copied().collect();

        for topic in names.iter().filter_map(|name| self.image.topic(name)) {
            let is_copy = topic.mirror.is_some() || !topic.succession.generation.is_first() || topic.origin.is_some();
            let mut offered = OfferedTopic { id: topic.id, is_copy, ..OfferedTopic::default() };
            let judged = topic.partitions.iter().enumerate().try_for_each(|(index, info)| {
                let (leader, bounds) = rounds.partition(info).ok_or(Trouble::NoLeader(index))?;
                if unmarked.contains(&info.group.0) {
                    return Err(Trouble::Unmarked(index));
                }
                if mirrored.contains(&info.group.0) != topic.active_mirror().is_some() {
                    return Err(Trouble::Switching);
                }
                if lacking_keys.contains(&info.group.0) && topic.active_mirror().is_some_and(|mirror| !mirror.has_cuts)
                {
                    return Err(Trouble::Unfinished(index));
                }
                offered.partitions.push(bounds);
                offered.epochs.push(Term(leader.term).leader_epoch().0);
                Ok(())
            });

            if let Err(trouble) = judged {
                note_trouble(&mut offered, &trouble);
            }
            self.offer.topics.insert(topic.name.to_string(), offered);
        }
    }

    fn add_groups(&mut self, rounds: &mut Rounds) {
        if self.selection.is_none() {
            return;
        }
        for (info, index) in partitions(self.image, OFFSETS_TOPIC).zip(0..) {
            self.offer.coordinators += 1;
            if rounds.offsets.leader(info).is_none() || rounds.held.rest.unmarked.contains(&info.group.0) {
                self.offer.silent_coordinators.insert(index);
            }
        }
        self.groups = rounds.offsets.take_offsets(self.image);
    }

    /// Whether every transaction coordinator has held its markers back.
    fn have_all_held(&self) -> bool {
        partitions(self.image, TRANSACTIONS_TOPIC).all(|info| self.offer.marks.contains_key(&info.group.0))
    }

    /// A coordinator that has not held may have written a part of a commit's markers meanwhile.
    fn distrust_unheld(&mut self) {
        if self.have_all_held() {
            return;
        }
        let Offer { topics, silent_coordinators, coordinators, history, .. } = &mut self.offer;
        let possible = history.as_ref().map(|history| &history.possible);

        for (name, topic) in topics {
            if topic.trouble.is_none() && possible.is_none_or(|tie| tie.topics.contains(name)) {
                note_trouble(topic, &Trouble::Unheld);
            }
        }
        let all = 0..coordinators.cast_signed();
        silent_coordinators.extend(all.filter(|index| possible.is_none_or(|tie| tie.coordinators.contains(index))));
    }

    /// Offers the mirrors of one of this cluster's links at that link's cut, with the ties that it has learnt.
    async fn add_link(&mut self, site: &impl Site, link: &Arc<Link>, since: &Since, local: &LocalPositions) {
        let Some(relay) = Relay::new(self.image, link, &self.offer, since) else { return };
        if relay.has_no_news() {
            return relay.repeat_mark(&mut self.offer);
        }

        // The stored cut is read last, so it is no older than the offsets that the link has committed.
        let reported = if link.has_cuts { reported_cuts(site, link).await } else { reported_lags(site, link).await };
        let stored = Record::Cut.load::<Cut>(site, link.id).await;
        let own = OwnCut { stored, reported, now_ms: site.date_ms() };
        self.move_mirrors(link, &own, local);

        match &own.stored {
            _ if !link.has_cuts => {}
            Ok(cut) => relay.add(&mut self.offer, cut.as_ref()),
            Err(_) => relay.add_unread(&mut self.offer),
        }
    }

    /// A topic in a rehearsal has none of the records that its source has taken since.
    fn date_rehearsals(&mut self, link: &Link, now_ms: i64) {
        if link.state == LinkState::Turned {
            return;
        }
        for (topic, _) in self.image.mirrors(&link.spec.name).filter(|(topic, _)| topic.is_in_rehearsal()) {
            // A failover of release 0.4.0 looks like a rehearsal, and has no fork.
            let forks = topic.partitions.iter().flat_map(|info| info.forks.iter());
            let began = forks.filter(|fork| fork.cause == ForkCause::Failover).map(|fork| fork.date).max();
            if let Some((offered, began)) = self.offer.topics.get_mut(&*topic.name).zip(began) {
                offered.age_ms = Some(age_ms(began.0, now_ms));
            }
        }
    }

    /// A link copies each partition at its own pace, so the ends of its mirrors have transactions in part.
    fn move_mirrors(&mut self, link: &Link, own: &OwnCut, local: &LocalPositions) {
        let covers = own.stored.as_ref().map(|cut| cut.as_ref().map(|cut| Covers::new(cut, link)));

        for (topic, mirror) in self.image.mirrors(&link.spec.name).filter(|(_, mirror)| mirror.stage != Stage::Promoted)
        {
            let Some(offered) = self.offer.topics.get_mut(&*topic.name) else { continue };
            let moved = match &covers {
                _ if offered.trouble.is_some() => Ok(()),
                _ if mirror.stage == Stage::Returning => Err(Trouble::Switching),
                _ if !link.has_cuts => offer_loosely(offered, mirror, own.reported.get(&*topic.name)),
                Err(error) => Err(Trouble::Unreadable(error.to_string())),
                Ok(covers) => {
                    let cover = covers.as_ref().and_then(|covers| covers.of(topic)).ok_or(Trouble::Uncut);
                    cover.and_then(|cover| {
                        match (0..mirror.partitions.len()).find(|index| cover.precedes_copy(mirror, *index)) {
                            Some(index) => Err(Trouble::Unfinished(index)),
                            None => move_to(offered, cover, own.reported.get(&*topic.name), own.now_ms),
                        }
                    })
                }
            };
            if let Err(trouble) = moved {
                note_trouble(offered, &trouble);
            }

            if let (Ok(Some(covers)), Some(selection)) = (&covers, &self.selection) {
                covers.adopt_offsets(topic, &mut self.groups, local, &|group| selection.has(group));
            }
        }
    }

    /// A link notes a position before it writes it, so the notes are read after the offsets. Without them any position may
    /// be a brought one, and the groups stay at their last cut.
    async fn withhold_brought(&mut self, site: &impl Site, cluster: &str) {
        match unless(site.sleep(NODE_ANSWER_TIME_MAX), Brought::load(site, cluster)).await {
            Some(Ok(brought)) => {
                withhold(&mut self.groups, &brought.consumers);
                self.offer.brought_shares = brought.shares;
            }
            _ => self.offer.silent_coordinators.extend(0..self.offer.coordinators.cast_signed()),
        }
    }

    fn finish(self, known: &Digests) -> Offer {
        let (groups, changed) = digests::changes(self.groups, known);
        Offer { groups, changed, ..self.offer }
    }
}

fn note_trouble(topic: &mut OfferedTopic, trouble: &Trouble) {
    *topic = OfferedTopic {
        id: topic.id,
        is_copy: topic.is_copy,
        trouble: Some(trouble.to_string()),
        ..OfferedTopic::default()
    };
}

/// A link does not store a cut that differs only in its date, so its leader knows later dates.
async fn reported_cuts(site: &impl Site, link: &Link) -> BTreeMap<String, MirrorCut> {
    let Some(leader) = site.members().await.controller else { return BTreeMap::new() };
    let progress = unless(site.sleep(NODE_ANSWER_TIME_MAX), site.progress_of(leader, &link.spec.name)).await;
    progress.and_then(Result::ok).map(|progress| progress.cuts).unwrap_or_default()
}

/// Without cuts, a mirror is as old as its lag. If that is unknown, it may be as old as its copy.
async fn reported_lags(site: &impl Site, link: &Arc<Link>) -> BTreeMap<String, MirrorCut> {
    let view = View::observe(site, link).await;
    let mut lags = BTreeMap::new();
    for seen in view.mirrors().filter(|seen| seen.mirror.stage.is_copying()) {
        let since_start_ms = seen.mirror.began_ms.map(|began_ms| age_ms(began_ms, site.date_ms()));
        let mut partitions = seen.mirror.partitions.iter().zip(&seen.status.partitions);
        let stale = partitions.find(|(known, status)| {
            let is_copied = known.is_fetched() && known.stop.is_none();
            is_copied && status.may_be_stale(view.status.silent_ms)
        });
        let hold = stale.map(|(_, status)| CutHold {
            topic: seen.status.name.clone(),
            reason: "its link lags far behind, or by an unknown time".to_owned(),
            for_ms: status.lag_ms,
        });
        let cut = MirrorCut { age_ms: seen.lag_ms().or(since_start_ms), hold, ..MirrorCut::default() };
        lags.insert(seen.status.name.clone(), cut);
    }
    lags
}

/// A mirror without cuts is offered as it is, once it has all that its source had when its copy began.
fn offer_loosely(offered: &mut OfferedTopic, mirror: &Mirror, reported: Option<&MirrorCut>) -> Result<(), Trouble> {
    let mut partitions = mirror.partitions.iter().zip(&offered.partitions);
    if let Some(index) = partitions.position(|(known, own)| known.is_unfinished_at(own.end.offset)) {
        return Err(Trouble::Unfinished(index));
    }
    offered.kind = CutKind::Loose;
    offered.age_ms = reported.and_then(|cut| cut.age_ms);
    offered.hold = reported.and_then(|cut| cut.hold.clone());
    offered.is_held = offered.hold.is_some() || mirror.partitions.iter().any(|partition| partition.stop.is_some());
    Ok(())
}

fn move_to(
    offered: &mut OfferedTopic,
    cover: Cover<'_>,
    reported: Option<&MirrorCut>,
    now_ms: i64,
) -> Result<(), Trouble> {
    offered.hold = reported.and_then(|cut| cut.hold.clone());
    offered.is_held = cover.is_held;
    match cover.kind {
        // The mirror may lack the last commits of its source.
        CutKind::Deleted => {
            offered.kind = CutKind::Loose;
            return Ok(());
        }
        CutKind::Loose => offered.kind = CutKind::Loose,
        CutKind::Exact => {}
    }

    for (index, own) in offered.partitions.iter_mut().enumerate() {
        let end = cover.bounds(index).end;
        if own.end.offset < end.offset {
            return Err(Trouble::Uncut);
        }
        *own = Bounds { start: own.start.min(end.offset), end };
    }

    let stored_age_ms = age_ms(cover.as_of_ms, now_ms);
    offered.age_ms =
        Some(reported.and_then(|cut| cut.age_ms).map_or(stored_age_ms, |age_ms| age_ms.min(stored_age_ms)));
    Ok(())
}
