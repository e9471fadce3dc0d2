//! Follows the positions of groups: as the source has them now, or as of the stored cut. The coordinators decide
//! which positions a write replaces (ADR 0082).

mod book;
mod brought;
mod carrier;
mod debts;
mod decide;
mod echoes;
mod leftovers;
mod level_6;
mod moved;
mod shared;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::future::join3;
use futures::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};
use thalweg_messages::link::{Cut, GroupOffsets, LinkState, Problem, Stage};
use thalweg_model::metadata::{ClusterLevel, Link};
use thalweg_model::selection::Selection;
use thalweg_service::cluster::TopicOffsets;
use thalweg_service::cut::Covers;

use self::book::{Book, remember_all, take_topics};
pub(crate) use self::brought::{Brought, withhold};
use self::carrier::{Carrier, Outcome};
use self::debts::Unread;
pub(crate) use self::debts::{add_stored_debts, stored_debts};
use self::decide::{Pairing, Targets};
use self::echoes::Echoes;
pub(crate) use self::echoes::add_copied;
pub(super) use self::leftovers::restore;
pub(super) use self::level_6::lower;
pub(crate) use self::moved::{Moved, hand_back};
use self::shared::SharedEnds;
use super::{Lead, Pace};
use crate::limits::{
    GROUPS_IN_FLIGHT_MAX, GROUPS_PER_READ_MAX, OFFSETS_CHECK_INTERVAL, OFFSETS_INTERVAL, RENEWAL_INTERVAL_MAX,
    RENEWALS_PER_RETENTION, WATCH_INTERVAL,
};
use crate::status::View;
use crate::{Error, GroupKind, Record, Result, Site, SourceCluster, remote};

const KINDS: [GroupKind; 2] = [GroupKind::Consumer, GroupKind::Share];

/// The positions of the source's groups.
#[derive(Clone, Default)]
pub(crate) struct Read {
    consumers: GroupOffsets,
    pub(crate) shares: GroupOffsets,
    /// The groups that the link's user may list, but not describe.
    forbidden: Vec<String>,
    /// The first failure that may pass.
    pub(crate) failure: Option<String>,
}

pub(super) struct Positions {
    consumers: Carrier,
    shares: Carrier,
    /// `None` until the record is loaded.
    stored: Option<Books>,
    pairings: Pairings,
    /// By topic.
    renewal_due: BTreeMap<String, Instant>,
    /// The coordinators record the positions' writers, as they do from cluster level 7 on.
    has_writers: bool,
    brought: Brought,
    unread: Unread,
}

/// By the name of the topic in this cluster.
type Pairings = BTreeMap<String, Pairing>;

/// The record `positions`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Books {
    consumers: Book,
    shares: Book,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pairings: Pairings,
    #[serde(default, skip_serializing_if = "Brought::is_empty")]
    brought: Brought,
    #[serde(default, skip_serializing_if = "Unread::is_empty")]
    unread: Unread,
}

impl Read {
    fn add(&mut self, kind: GroupKind, group: &str, answer: Result<TopicOffsets>) {
        match (answer, kind) {
            (Ok(offsets), GroupKind::Consumer) => drop(self.consumers.insert(group.to_owned(), offsets)),
            (Ok(offsets), GroupKind::Share) => drop(self.shares.insert(group.to_owned(), offsets)),
            (Err(error), _) if remote::is_forbidden(&error) => self.forbidden.push(group.to_owned()),
            (Err(error), _) => drop(self.failure.get_or_insert_with(|| format!("group `{group:.100}`: {error}"))),
        }
    }

    /// The topics in which some group has a position.
    fn topic_names(&self) -> Vec<&str> {
        let groups = self.consumers.values().chain(self.shares.values());
        let names: BTreeSet<&str> = groups.flat_map(|topics| topics.keys()).map(String::as_str).collect();
        names.into_iter().collect()
    }

    pub(crate) fn positions_in<'a>(&'a self, topic: &'a str, partition: i32) -> impl Iterator<Item = i64> + 'a {
        let groups = self.consumers.values().chain(self.shares.values());
        groups.filter_map(move |topics| Some(topics.get(topic)?.get(&partition)?.offset))
    }

    pub(super) const fn is_whole(&self) -> bool {
        self.failure.is_none()
    }

    pub(super) fn problem(&self) -> Option<String> {
        let forbidden = format!("the link's user may not describe `{:.300}`", self.forbidden.join("`, `"));
        self.failure.clone().or((!self.forbidden.is_empty()).then_some(forbidden))
    }
}

/// A group that cannot be read does not prevent the others.
pub(crate) async fn read(source: &impl SourceCluster, link: &Link, kinds: &[GroupKind]) -> Result<Read> {
    let selection = Selection::parse(&link.spec.groups)?;
    let groups = source.groups().await?;
    let mut read = Read { failure: groups.gap, ..Read::default() };

    let listed = groups.listed.iter().map(|(kind, group)| (*kind, group.as_str()));
    let wanted: Vec<_> = listed.filter(|(kind, group)| kinds.contains(kind) && selection.has(group)).collect();
    let fetch = async |some| (some, source.positions_of(some).await);
    let mut lists = stream::iter(wanted.chunks(GROUPS_PER_READ_MAX)).map(fetch).buffer_unordered(GROUPS_IN_FLIGHT_MAX);
    while let Some((some, answers)) = lists.next().await {
        match answers {
            Ok(answers) => some.iter().zip(answers).for_each(|(&(kind, group), answer)| read.add(kind, group, answer)),
            Err(error) => drop(read.failure.get_or_insert_with(|| error.to_string())),
        }
    }
    Ok(read)
}

pub(super) async fn run<S: Site>(lead: &Lead<S>) {
    join3(follow(lead), prune(lead), leftovers::run(lead)).await;
}

/// Forgets the lapsed and the brought positions that this cluster no longer has.
async fn prune<S: Site>(lead: &Lead<S>) {
    if !lead.has_prefix() {
        return;
    }
    loop {
        lead.site.sleep(OFFSETS_CHECK_INTERVAL).await;
        let (consumers, shares, brought) = {
            let positions = &lead.standby.lock().await.positions;
            (positions.consumers.book.lapsed.clone(), positions.shares.book.lapsed.clone(), positions.brought.clone())
        };
        if consumers.is_empty() && shares.is_empty() && brought.is_empty() {
            continue;
        }

        let own = read(&lead.site.own(), &lead.link, &KINDS).await;
        let Some(own) = own.ok().filter(Read::is_whole) else { continue };
        let positions = &mut lead.standby.lock().await.positions;
        positions.brought.prune(&brought, &own);
        positions.consumers.book.prune_lapsed(&consumers, &own.consumers);
        positions.shares.book.prune_lapsed(&shares, &own.shares);
    }
}

/// Follows the mirrors of a link without cuts, and the topics that this cluster serves.
async fn follow<S: Site>(lead: &Lead<S>) {
    let mut echoes = Echoes::default();
    let mut shared = SharedEnds::default();
    // Each round reads all offsets. Within the cuts' share of the bandwidth, that would make them rare.
    let own = lead.link.has_cuts.then(|| {
        let pace = Pace::new(lead.link.spec.bandwidth.map(|rate| rate.div_ceil(2)), lead.site.now());
        (lead.site.source(&lead.link), RefCell::new(pace))
    });
    let (source, pace) = own.as_ref().map_or((&lead.control, &lead.pace), |(source, pace)| (source, pace));

    loop {
        let began = lead.site.now();
        let with_mirrors = !lead.link.has_cuts && lead.has_mirror(Stage::is_copying);
        let outcome = round(lead, source, with_mirrors, &mut echoes, &mut shared).await;

        // A source that is switched off after a promotion is in order.
        let is_needed = with_mirrors || lead.has_prefix() && lead.has_mirror(Stage::is_copying);
        lead.note(Problem::GroupOffsets, if is_needed { outcome } else { Ok(()) });
        lead.rest_within(source, pace, began, if with_mirrors { OFFSETS_INTERVAL } else { WATCH_INTERVAL }).await;
    }
}

async fn round<S: Site>(
    lead: &Lead<S>,
    source: &S::Source,
    with_mirrors: bool,
    echoes: &mut Echoes,
    shared: &mut SharedEnds,
) -> Result<()> {
    lead.standby.lock().await.positions.pay_debts(lead).await;

    let has_served = || {
        let roles = lead.roles.borrow();
        let link = lead.current().filter(|link| link.state != LinkState::Turned);
        link.is_some_and(|link| decide::has_served(&lead.site.image(), &link, &lead.site.cluster_id(), roles.as_ref()))
    };
    if !lead.link.spec.follows.offsets || !with_mirrors && !has_served() {
        return Ok(());
    }
    // A source that returns from a backup uses its leader epochs again.
    let read = read(source, &lead.link, &KINDS).await.inspect_err(|_| *shared = SharedEnds::default())?;
    lead.tell(Problem::SourceGroups, read.problem());
    let mut committed = read.clone();
    let echoed = echoes.separate(lead, source, &mut committed).await?;
    let source_topics = source.topics(Some(&read.topic_names())).await?;
    if has_served() {
        shared.compare(&lead.site, source, &lead.view().await, &source_topics).await?;
    }

    // The view comes after the offsets, so that they are clamped as little as possible.
    let positions = &mut lead.standby.lock().await.positions;
    let view = lead.view().await;
    let mut targets = Targets::default();
    if with_mirrors {
        targets.add_followed(&view, None);
    }
    match positions.load(lead).await {
        Ok(()) => targets.add_served(&view, &lead.site.cluster_id(), lead.roles.borrow().as_ref()),
        Err(error) if lead.has_prefix() => return Err(error),
        Err(_) => {}
    }
    if view.image.level >= ClusterLevel::SAFEGUARDS {
        targets.follow_in(&positions.unread, &view.link);
    }
    targets.withhold_unshared(&view, &source_topics);
    shared.limit(&mut targets, &view, &source_topics);

    positions.note_pairings(&targets);
    positions.consumers.note_carried(echoed.consumers);
    positions.shares.note_carried(echoed.shares);
    if read.is_whole() {
        positions.note_lapses(&read.consumers, &read.shares, &targets);
    }

    let outcome = positions.carry(lead, &committed.consumers, &committed.shares, &targets).await;
    if !positions.unread.is_empty() && read.is_whole() && outcome.failed.is_empty() {
        positions.unread.note_whole_round(source, &view, &targets.withheld_from(&read)).await;
    }
    positions.save(lead).await?;
    outcome.failure().map_or(Ok(()), |failure| Err(Error::Unavailable(failure)))
}

/// The last round of a promotion. Returns a failure that a repetition may avoid.
pub(super) async fn carry_last<S: Site>(lead: &Lead<S>, view: &View) -> Result<Option<String>> {
    if !lead.link.spec.follows.offsets {
        return Ok(None);
    }
    let read = read(&lead.control, &lead.link, &KINDS).await?;
    lead.tell(Problem::SourceGroups, read.problem());
    let removed = leftovers::remove(lead, |stage| stage == Stage::Sealed).await;

    let positions = &mut lead.standby.lock().await.positions;
    let loaded = positions.load(lead).await;

    let mut targets = Targets::default();
    targets.add_mirrors(view, None, &|stage| stage == Stage::Sealed);

    positions.unread.note_last_read(view, read.failure.as_deref());
    lead.tell(Problem::SilentCoordinators, None);

    let owed = positions.carry_or_owe(lead, &read.consumers, &read.shares, &targets.remembered()).await;
    let saved = loaded.and(positions.save(lead).await);
    Ok(read.failure.or(owed).or(saved.and(removed).err().map(|error| error.to_string())))
}

impl Default for Positions {
    fn default() -> Self {
        Self {
            consumers: Carrier::new(GroupKind::Consumer),
            shares: Carrier::new(GroupKind::Share),
            stored: None,
            pairings: Pairings::new(),
            renewal_due: BTreeMap::new(),
            brought: Brought::default(),
            unread: Unread::default(),
            has_writers: false,
        }
    }
}

impl Positions {
    pub(super) async fn follow_cut<S: Site>(&mut self, lead: &Lead<S>, view: &View, cut: &Cut) {
        let mut targets = Targets::default();
        targets.add_followed(view, Some(&Covers::new(cut, &view.link)));
        targets.drop_later_copies(view, cut);

        if lead.has_prefix() {
            if let Err(error) = self.load(lead).await {
                return lead.tell(Problem::CutOffsets, Some(error.to_string()));
            }
            self.note_pairings(&targets);
            self.note_lapses(&cut.groups, &cut.shares, &targets);
        }

        let outcome = self.carry(lead, &cut.groups, &cut.shares, &targets).await;
        lead.tell(Problem::CutOffsets, outcome.failure());
        if lead.has_prefix() {
            // The next payment of debts saves again, and tells of a failure.
            let _ = self.save(lead).await;
        }
    }

    /// A group that cannot be given its positions now gets them later, and does not delay the failover. A position that
    /// belongs to this site stays. If it lies in removed records, its coordinator lowers it at the fork.
    pub(super) async fn end_at_cut<S: Site>(&mut self, lead: &Lead<S>, view: &View, cut: &Cut) {
        let mut targets = Targets::default();
        targets.add_mirrors(view, Some(&Covers::new(cut, &view.link)), &|stage| stage == Stage::Abandoned);
        targets.drop_later_copies(view, cut);

        self.consumers.forget_written();
        self.shares.forget_written();
        self.carry_or_owe(lead, &cut.groups, &cut.shares, &targets).await;

        if let Err(error) = self.save(lead).await {
            lead.tell(Problem::OwedOffsets, Some(error.to_string()));
        }
    }

    /// A mirror that is copied again has none of the positions that the link remembers.
    fn note_pairings(&mut self, targets: &Targets) {
        for (topic, target) in &targets.topics {
            let Some(pairing) = target.pairing else { continue };
            if self.pairings.insert(topic.clone(), pairing).is_some_and(|earlier| earlier != pairing) {
                self.consumers.book.forget(topic);
                self.shares.book.forget(topic);
                self.brought.forget(topic);
            }
        }
    }

    fn note_lapses(&mut self, consumers: &GroupOffsets, shares: &GroupOffsets, targets: &Targets) {
        self.consumers.book.note_lapses(consumers, targets);
        self.shares.book.note_lapses(shares, targets);
    }

    /// Stores the due positions in this cluster's own topics as brought. Those that it cannot store are due no longer.
    async fn announce<S: Site>(&mut self, lead: &Lead<S>, due: &mut [GroupOffsets; 2], targets: &Targets) -> Outcome {
        let mut outcome = Outcome::default();
        let mut announced = Vec::new();
        for (carrier, due) in [&self.consumers, &self.shares].into_iter().zip(due.iter_mut()) {
            let own = take_topics(due, &|topic| targets.is_original(topic));
            announced.push(carrier.announce(&lead.site, own, &mut self.brought, &mut outcome).await);
        }

        // The round saves again, and fails then.
        if announced.iter().any(|groups| !groups.is_empty()) && self.save(lead).await.is_ok() {
            due.iter_mut().zip(announced).for_each(|(due, announced)| remember_all(due, announced));
        }
        outcome
    }

    /// A position that is missing here counts as deleted by an operator, so none may expire while the source has it.
    /// A leader begins with a renewal, because its predecessor may have written positions that it has not noted.
    async fn renew(&mut self, site: &impl Site, consumers: &GroupOffsets, shares: &GroupOffsets, targets: &Targets) {
        let retention = Duration::from_secs(60 * u64::from(site.settings().offsets_retention_minutes.unsigned_abs()));
        let interval = (retention / RENEWALS_PER_RETENTION).min(RENEWAL_INTERVAL_MAX);
        let now = site.now();

        let mut topics = BTreeSet::new();
        for topic in targets.topics.keys().filter(|topic| targets.is_paired(topic)) {
            if self.renewal_due.get(topic).is_none_or(|due| now >= *due) {
                self.renewal_due.insert(topic.clone(), now + interval);
                topics.insert(topic.clone());
            }
        }

        if !topics.is_empty() {
            let consumers = self.consumers.renew(site, consumers, targets, &topics).await;
            let shares = self.shares.renew(site, shares, targets, &topics).await;
            let failed = consumers.failed.values().chain(shares.failed.values());
            for topic in failed.flat_map(|(offsets, _)| offsets.keys()) {
                self.renewal_due.insert(topic.clone(), now + interval.min(OFFSETS_CHECK_INTERVAL));
            }
        }
    }

    /// Once the coordinators record writers, all positions are written again, so that the link's are known as such.
    fn note_level(&mut self, level: ClusterLevel) {
        if level >= ClusterLevel::SAFEGUARDS && !std::mem::replace(&mut self.has_writers, true) {
            self.consumers.forget_written();
            self.shares.forget_written();
            self.renewal_due.clear();
        }
    }

    async fn carry<S: Site>(
        &mut self,
        lead: &Lead<S>,
        consumers: &GroupOffsets,
        shares: &GroupOffsets,
        targets: &Targets,
    ) -> Outcome {
        self.note_level(lead.site.image().level);

        let now = lead.site.now();
        let mut due = [self.consumers.due(consumers, targets, now), self.shares.due(shares, targets, now)];
        let mut all = self.announce(lead, &mut due, targets).await;
        self.renew(&lead.site, consumers, shares, targets).await;

        for (carrier, due) in [&mut self.consumers, &mut self.shares].into_iter().zip(due) {
            all.failed.extend(carrier.carry(&lead.site, due, targets).await.failed);
        }
        all
    }

    async fn load<S: Site>(&mut self, lead: &Lead<S>) -> Result<()> {
        if self.stored.is_none() {
            let books: Books = Record::Positions.load(&lead.site, lead.link.id).await?.unwrap_or_default();
            self.consumers.book.add_earlier(books.consumers.clone());
            self.shares.book.add_earlier(books.shares.clone());
            self.pairings.clone_from(&books.pairings);
            self.brought.extend(books.brought.clone());
            self.unread.add_earlier(&books.unread);
            self.stored = Some(books);
        }
        Ok(())
    }

    async fn save<S: Site>(&mut self, lead: &Lead<S>) -> Result<()> {
        let is_unchanged = |stored: &Books| {
            stored.consumers == self.consumers.book
                && stored.shares == self.shares.book
                && stored.pairings == self.pairings
                && stored.brought == self.brought
                && stored.unread == self.unread
        };
        if is_unchanged(self.stored.as_ref().unwrap_or(&Books::default())) {
            return Ok(());
        }
        self.load(lead).await?;

        let books = Books {
            consumers: self.consumers.book.clone(),
            shares: self.shares.book.clone(),
            pairings: self.pairings.clone(),
            brought: self.brought.clone(),
            unread: self.unread.clone(),
        };
        Record::Positions.store(&lead.site, lead.link.id, &books).await?;
        self.stored = Some(books);
        Ok(())
    }
}
