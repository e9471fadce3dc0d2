//! Asks the source for cuts, and stores what has arrived of them. Positions, deletion and compaction follow only a
//! stored cut.

mod arrival;
mod merge;
mod pending;
mod readers;
mod shares;
#[cfg(test)]
mod tests;

use std::rc::Rc;
use std::time::Instant;

use futures::future::join;
use thalweg_messages::link::{Cut, CutKind, GroupOffsets, Offer, OfferRequest, Problem, Since, Stage};
use thalweg_model::config::Config;
use thalweg_model::metadata::{Command, LinkChange};
use thalweg_model::selection::Selection;
use thalweg_service::cut::Covers;
use thalweg_service::tasks::unless;

use self::merge::Discovery;
pub(crate) use self::merge::{Cuts, Hold};
use self::pending::Pending;
use self::shares::ShareReader;
use super::{Lead, Standby, commits, plan, positions};
use crate::digests::KnownGroups;
use crate::limits::{
    CUT_RETRY, LAST_TIES_PATIENCE, LAST_TIES_RETRIES, OFFSETS_INTERVAL, SETTLE_INTERVAL, SUPERVISION_INTERVAL,
};
use crate::status::View;
use crate::{Error, Record, Result, Site, SourceCluster as _, remote};

/// The state of the task that asks.
#[derive(Default)]
struct Asker {
    groups: KnownGroups,
    /// Begins with those of the stored cut.
    shares: Option<Rc<GroupOffsets>>,
    settle_due: Option<Instant>,
    offers: u64,
}

pub(super) async fn run<S: Site>(lead: &Lead<S>) {
    if !lead.link.has_cuts {
        return;
    }
    let shares = ShareReader::default();
    join(shares.run(lead), follow(lead, &shares)).await;
}

async fn follow<S: Site>(lead: &Lead<S>, shares: &ShareReader) {
    let mut asker = Asker::default();
    loop {
        let began = lead.site.now();
        let outcome = asker.round(lead, shares).await;
        let interval = if outcome.is_ok() { OFFSETS_INTERVAL } else { CUT_RETRY };

        lead.note(Problem::Cut, outcome);
        lead.rest(began, interval).await;
    }
}

impl Asker {
    async fn round<S: Site>(&mut self, lead: &Lead<S>, shares: &ShareReader) -> Result<()> {
        let since = since(lead).await?;
        if !lead.has_mirror(|stage| stage.is_copying() || stage == Stage::Returning) {
            return Ok(());
        }

        if self.shares.is_none() {
            self.shares = lead.notes.borrow().cut.as_ref().map(|cut| Rc::new(cut.shares.clone()));
        }
        if let Some(read) = shares.take(&lead.site).await {
            self.note_shares(read);
        }
        let asked = self.ask(lead, since).await;
        // The cut's last records are still on their way.
        lead.site.sleep(SUPERVISION_INTERVAL).await;

        let Standby { cuts, positions } = &mut *lead.standby.lock().await;
        let cuts = loaded(lead, cuts).await?;
        let asked = asked.map(|pending| cuts.add(pending));
        let view = lead.view().await;
        // The failover chooses its cut itself.
        if !view.in_stage(Stage::Abandoned).is_empty() {
            return Ok(());
        }

        if let Some(cut) = store_arrived(lead, cuts, &view).await? {
            positions.follow_cut(lead, &view, &cut).await;
            self.settle(lead, &view, &cut).await?;
        }
        asked
    }

    async fn ask<S: Site>(&mut self, lead: &Lead<S>, since: Since) -> Result<Pending> {
        let spec = &lead.link.spec;
        let image = lead.site.image();
        let mirrors = image.mirrors(lead.name()).filter(|(_, mirror)| mirror.stage != Stage::Promoted);
        let copies =
            mirrors.map(|(topic, mirror)| (lead.link.source_name(&topic.name).to_owned(), mirror.began)).collect();
        let mut pending = Pending::new(lead.site.now(), lead.site.date_ms(), copies);
        pending.expression = expression(&plan::expression(&lead.link), pending.copies.keys().map(String::as_str))?;

        let commit_query = commits::query(lead).await?;
        let request = OfferRequest {
            topics: pending.expression.clone(),
            groups: spec.follows.offsets.then(|| spec.groups.clone()),
            known_groups: self.groups.digests.clone(),
            since: Some(since),
            cluster: spec.follows.offsets.then(|| lead.site.cluster_id()),
            commits: commit_query.clone(),
        };
        pending.offer = remote::offer(&lead.control, request).await?;
        commits::note_offer(lead, &mut pending.offer, commit_query, pending.asked_ms).await?;
        self.offers += 1;
        if self.offers == 1 {
            lead.pace.borrow_mut().forgive(lead.control.received_bytes(), lead.site.now());
        }

        let changed = std::mem::take(&mut pending.offer.changed);
        pending.groups = self.groups.update(std::mem::take(&mut pending.offer.groups), changed);
        if let Some(shares) = self.shares.as_mut().filter(|_| !pending.offer.brought_shares.is_empty()) {
            positions::withhold(Rc::make_mut(shares), &pending.offer.brought_shares);
        }
        if lead.has_prefix() && !pending.offer.silent_coordinators.is_empty() {
            self.keep_silent_shares(&pending, lead.notes.borrow().cut.as_deref());
        }
        if let Some(stored) = lead.notes.borrow().cut.as_deref() {
            self.drop_rewound_shares(&pending, stored);
        }
        pending.shares = self.shares.clone().unwrap_or_default();
        Ok(pending)
    }

    /// The last reading may be older than the loss for which a mirror was rewound.
    fn drop_rewound_shares(&mut self, pending: &Pending, stored: &Cut) {
        let Some(shares) = &mut self.shares else { return };
        for (name, began) in &pending.copies {
            if stored.topics.get(name).and_then(|topic| topic.copy).is_some_and(|copy| copy != *began) {
                Rc::make_mut(shares).values_mut().for_each(|topics| drop(topics.remove(name)));
            }
        }
    }

    /// The offer does not tell which positions at a silent coordinator came from this cluster.
    fn keep_silent_shares(&mut self, pending: &Pending, stored: Option<&Cut>) {
        let is_silent = |group: &str| pending.is_silent(&pending.coordinator_of(group));
        let shares = Rc::make_mut(self.shares.get_or_insert_default());
        shares.retain(|group, _| !is_silent(group));

        let kept = stored.iter().flat_map(|cut| &cut.shares).filter(|(group, _)| is_silent(group));
        shares.extend(kept.map(|(group, topics)| (group.clone(), topics.clone())));
    }

    /// They were read before the cut, so that it has the results of the records before them.
    fn note_shares(&mut self, read: positions::Read) {
        // A group that cannot be read keeps its last position.
        if read.is_whole() {
            self.shares = Some(Rc::new(read.shares));
        } else {
            Rc::make_mut(self.shares.get_or_insert_default()).extend(read.shares);
        }
    }

    async fn settle<S: Site>(&mut self, lead: &Lead<S>, view: &View, cut: &Cut) -> Result<()> {
        let with_compaction = self.settle_due.is_none_or(|due| due <= view.now);
        if with_compaction {
            self.settle_due = Some(view.now + SETTLE_INTERVAL);
        }

        let commands = settlements(view, &lead.site.settings(), cut, with_compaction);
        if commands.is_empty() { Ok(()) } else { lead.site.submit(commands).await }
    }
}

/// The stored cut, for the next request.
pub(super) async fn since<S: Site>(lead: &Lead<S>) -> Result<Since> {
    Ok(loaded(lead, &mut lead.standby.lock().await.cuts).await?.since(lead.site.date_ms()))
}

/// The cut that a failover may rely on.
pub(super) async fn stored<S: Site>(lead: &Lead<S>) -> Result<Option<Rc<Cut>>> {
    if !lead.link.has_cuts {
        return Ok(None);
    }
    Ok(loaded(lead, &mut lead.standby.lock().await.cuts).await?.stored())
}

/// An expression for the source's topics that the link copies, or has copied.
pub(super) fn offered_topics<S: Site>(lead: &Lead<S>) -> Result<String> {
    let image = lead.site.image();
    let mirrors = image.mirrors(lead.name()).map(|(topic, _)| lead.link.source_name(&topic.name));
    expression(&plan::expression(&lead.link), mirrors)
}

/// The link's expression, and the names of the mirrors that it no longer matches.
fn expression<'a>(of_link: &str, mirrors: impl Iterator<Item = &'a str>) -> Result<String> {
    let selection = Selection::parse(of_link)?;
    let mut expression = of_link.to_owned();
    for name in mirrors.filter(|name| !selection.has(name)) {
        // No other character of a topic's name has a meaning.
        expression.extend([",", &name.replace('.', "\\.")]);
    }
    Ok(expression)
}

async fn loaded<'a, S: Site>(lead: &Lead<S>, cuts: &'a mut Option<Cuts>) -> Result<&'a mut Cuts> {
    let loaded = match cuts.take() {
        Some(loaded) => loaded,
        None => {
            let loaded = Cuts::new(Record::Cut.load(&lead.site, lead.link.id).await?);
            lead.notes.borrow_mut().cut = loaded.stored();
            loaded
        }
    };
    Ok(cuts.insert(loaded))
}

async fn store<S: Site>(lead: &Lead<S>, cuts: &mut Cuts) -> Result<()> {
    if let Some(cut) = cuts.unstored() {
        Record::Cut.store(&lead.site, lead.link.id, &*cut).await?;
        cuts.note_stored(cut);
    }
    Ok(())
}

/// Stores the ties of the sealed mirrors' last commits, for the next link of a chain.
pub(super) async fn store_last_ties<S: Site>(lead: &Lead<S>, view: &View) -> Result<()> {
    if !lead.link.has_cuts {
        return Ok(());
    }
    let sealed_ms = lead.site.date_ms();
    let since = since(lead).await?;
    let request = OfferRequest {
        topics: expression(&plan::expression(&lead.link), view.mirrors().map(|seen| seen.source_name))?,
        // The ties then name groups, and no offsets travel.
        groups: lead.link.spec.follows.offsets.then(String::new),
        since: Some(Since { is_thorough: false, ..since }),
        ..OfferRequest::default()
    };
    let offer = ask_last_ties(lead, &request).await?;

    let standby = &mut *lead.standby.lock().await;
    let cuts = loaded(lead, &mut standby.cuts).await?;
    cuts.note_sealed(view, &offer, sealed_ms);
    store(lead, cuts).await
}

/// A coordinator serves one cut at a time. If a backup or another link has it, the offer ties all transactional topics.
async fn ask_last_ties<S: Site>(lead: &Lead<S>, request: &OfferRequest) -> Result<Offer> {
    let ask = async || {
        // Producers wait for the promotion.
        let offer = unless(lead.site.sleep(LAST_TIES_PATIENCE), remote::offer(&lead.control, request.clone())).await;
        offer.ok_or_else(|| Error::Unavailable("the source does not respond".to_owned()))?
    };

    let mut offer = ask().await?;
    for _ in 0..LAST_TIES_RETRIES {
        if offer.history.as_ref().is_none_or(|history| history.unread.is_empty()) {
            break;
        }
        lead.site.sleep(SUPERVISION_INTERVAL).await;
        let Ok(next) = ask().await else { break };
        offer = next;
    }
    Ok(offer)
}

/// Returns the cut that may be relied on afterwards.
async fn store_arrived<S: Site>(lead: &Lead<S>, cuts: &mut Cuts, view: &View) -> Result<Option<Rc<Cut>>> {
    cuts.merge(view, &Discovery { skipped: &lead.notes.borrow().skipped, began: lead.discovered_at.get() });
    store(lead, cuts).await?;

    let cut = cuts.stored();
    let covers = cut.as_deref().map(|cut| Covers::new(cut, &view.link));
    let lacking = view.mirrors().filter(|seen| {
        covers.as_ref().and_then(|covers| covers.of(seen.topic)).is_some_and(|cover| seen.lacks(&cover))
    });

    let held_groups = cuts.held_groups().join(", ");
    lead.tell(Problem::HeldGroups, (!held_groups.is_empty()).then(|| format!("{held_groups:.500}")));
    let silent = cuts.silent_coordinators().iter().map(|index| format!("__consumer_offsets-{index}"));
    let silent = silent.collect::<Vec<_>>().join(", ");
    let is_missed = !silent.is_empty() && view.link.spec.follows.offsets;
    lead.tell(Problem::SilentCoordinators, is_missed.then(|| format!("{silent:.500}")));

    let mut notes = lead.notes.borrow_mut();
    notes.lacking = lacking.map(|seen| seen.status.name.clone()).collect();
    notes.holds = cuts.holds().clone();
    notes.hidden = cuts.hidden().clone();
    notes.cut.clone_from(&cut);
    Ok(cut)
}

/// The cut of a failover. The abandoned mirrors get its positions.
pub(super) async fn choose<S: Site>(lead: &Lead<S>, view: &View) -> Result<Option<Rc<Cut>>> {
    let Standby { cuts, positions } = &mut *lead.standby.lock().await;
    let cuts = loaded(lead, cuts).await?;

    let cut = match store_arrived(lead, cuts, view).await {
        Ok(cut) => cut,
        // Nothing has followed a later cut than this one.
        Err(error) => Some(cuts.stored().ok_or(error)?),
    };
    if let Some(cut) = &cut {
        positions.end_at_cut(lead, view, cut).await;
    }
    Ok(cut)
}

/// Lets the mirrors' log starts, and `with_compaction` their compaction, follow the stored cut.
fn settlements(view: &View, config: &Config, cut: &Cut, with_compaction: bool) -> Vec<Command> {
    let covers = Covers::new(cut, &view.link);
    let mut commands = Vec::new();
    for seen in view.mirrors().filter(|seen| seen.mirror.stage.is_copying()) {
        let Some(cover) = covers.of(seen.topic).filter(|cover| cover.kind != CutKind::Deleted && !seen.lacks(cover))
        else {
            continue;
        };

        let pairs = || cover.partitions.iter().zip(&seen.mirror.partitions);
        let may_delete = seen.mirror.follows_start && pairs().any(|(bounds, known)| bounds.start > known.settled_start);
        let may_compact = with_compaction
            && pairs().any(|(bounds, known)| bounds.end.stable > known.settled_end)
            && config.topic_config(&seen.topic.configs).cleanup_policy.compact;

        if may_delete || may_compact {
            let offsets = cover.partitions.iter().map(|bounds| (bounds.start, bounds.end.stable)).collect();
            commands.push(LinkChange::Settle { id: seen.topic.id, offsets }.into());
        }
    }
    commands
}
