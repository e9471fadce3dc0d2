//! The positions that a switch could not set. The link stores them, shows them in its status, and sets them later.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use thalweg_messages::link::{GroupOffsets, LinkState, LinkStatus, Problem, Stage};
use thalweg_model::metadata::{ClusterImage, Link, Topic};
use thalweg_service::cut::NODE_ANSWER_TIME_MAX;
use thalweg_service::tasks::unless;

use super::book::Book;
use super::decide::{Targets, promoted};
use super::{Books, Positions};
use crate::lead::Lead;
use crate::life::is_other_topic;
use crate::status::View;
use crate::{Record, Result, Site, SourceCluster};

/// The status names this many groups.
const NAMED_MAX: usize = 20;
/// The record has this much of a failure for each topic.
const FAILURE_CHARS_MAX: usize = 160;

/// Describes the debts in the link's record, or the reason that they are unknown. `None` without any.
pub(crate) async fn stored_debts(site: &impl Site, link: &Link) -> Option<String> {
    let has_switched = |stage| matches!(stage, Stage::Sealed | Stage::Promoted);
    if !site.image().mirrors(&link.spec.name).any(|(_, mirror)| has_switched(mirror.stage)) {
        return None;
    }

    match unless(site.sleep(NODE_ANSWER_TIME_MAX), Record::Positions.load::<Books>(site, link.id)).await {
        Some(Ok(books)) => books.and_then(|books| describe([&books.consumers, &books.shares], &books.unread)),
        Some(Err(error)) => Some(format!("unknown, because their record cannot be read: {error}")),
        None => Some("unknown, because their record cannot be read in time".to_owned()),
    }
}

/// Operators wait for the debts' line to go, so it must not go with the link's leader.
pub(crate) async fn add_stored_debts(site: &impl Site, link: &Link, status: &mut LinkStatus) {
    if !status.problems.iter().any(|line| Problem::is_among(line, &[Problem::OwedOffsets])) {
        status.problems.extend(stored_debts(site, link).await.map(|debts| Problem::OwedOffsets.line(&debts)));
    }
}

/// The topics whose promotion could not read all of the source's groups, by their names here, with that failure.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Unread(BTreeMap<String, String>);

impl Unread {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn has(&self, topic: &str) -> bool {
        self.0.contains_key(topic)
    }

    /// The failures that were noted before the record could be loaded stay.
    pub(super) fn add_earlier(&mut self, earlier: &Self) {
        for (topic, failure) in &earlier.0 {
            self.0.entry(topic.clone()).or_insert_with(|| failure.clone());
        }
    }

    /// Notes the last read of a promotion.
    pub(super) fn note_last_read(&mut self, view: &View, failure: Option<&str>) {
        for seen in view.in_stage(Stage::Sealed) {
            match failure {
                Some(failure) => self.0.insert(seen.status.name.clone(), format!("{failure:.FAILURE_CHARS_MAX$}")),
                None => self.0.remove(&seen.status.name),
            };
        }
    }

    /// Notes a round that has read and written all groups. A topic that the source has deleted took its positions along.
    pub(super) async fn note_whole_round(
        &mut self,
        source: &impl SourceCluster,
        view: &View,
        withheld: &BTreeSet<&str>,
    ) {
        let carried =
            promoted(&view.image, &view.link).filter(|topic| self.has(&topic.name) && !withheld.contains(&*topic.name));
        let carried: BTreeMap<&str, &Topic> =
            carried.map(|topic| (view.link.source_name(&topic.name), topic)).collect();
        if carried.is_empty() {
            return;
        }

        let names: Vec<&str> = carried.keys().copied().collect();
        for found in source.topics(Some(&names)).await.unwrap_or_default() {
            let Some(topic) = carried.get(found.name.as_str()) else { continue };
            if topic.mirror.as_ref().is_some_and(|mirror| !is_other_topic(found.id, mirror.source_id)) {
                self.0.remove(&*topic.name);
            }
        }
    }

    /// Forgets the topics that are deleted, failed over or copied again. A failback needs consent to give up the others.
    fn prune(&mut self, image: &ClusterImage, link: &Link) {
        self.0.retain(|name, _| {
            let Some(topic) = image.topic(name).filter(|_| link.state != LinkState::Turned) else { return false };
            match topic.mirror.as_ref().map(|mirror| mirror.stage) {
                Some(Stage::Sealed) => true,
                Some(Stage::Promoted) => !topic.succession.has_failed_over,
                _ => false,
            }
        });
    }
}

fn describe(books: [&Book; 2], unread: &Unread) -> Option<String> {
    let groups: Vec<&String> = books.iter().flat_map(|book| book.owed.keys()).collect();
    let mut parts: Vec<String> = groups.iter().take(NAMED_MAX).map(|group| format!("group `{group:.100}`")).collect();
    if groups.len() > NAMED_MAX {
        parts.push(format!("{} further groups", groups.len() - NAMED_MAX));
    }
    if let Some((topic, failure)) = unread.0.first_key_value() {
        let others = if unread.0.len() > 1 { " and other topics" } else { "" };
        parts
            .push(format!("the groups that the source did not give at the promotion of `{topic}`{others} ({failure})"));
    }

    (!parts.is_empty()).then(|| parts.join(", "))
}

impl Positions {
    /// The last writes of a switch. Returns the first failure.
    pub(super) async fn carry_or_owe<S: Site>(
        &mut self,
        lead: &Lead<S>,
        consumers: &GroupOffsets,
        shares: &GroupOffsets,
        targets: &Targets,
    ) -> Option<String> {
        self.note_level(lead.site.image().level);
        let of_consumers = self.consumers.carry_or_owe(&lead.site, consumers, targets).await;
        let of_shares = self.shares.carry_or_owe(&lead.site, shares, targets).await;

        let failure = of_consumers.or(of_shares);
        lead.tell(Problem::CutOffsets, None);
        self.tell_debts(lead, failure.clone());
        failure
    }

    pub(super) async fn pay_debts<S: Site>(&mut self, lead: &Lead<S>) {
        let failure = self.try_to_pay(lead).await.unwrap_or_else(|error| Some(error.to_string()));
        self.tell_debts(lead, failure);
    }

    /// Returns the first group's failure.
    async fn try_to_pay<S: Site>(&mut self, lead: &Lead<S>) -> Result<Option<String>> {
        if self.stored.is_none() {
            self.load(lead).await?;
            self.tell_debts(lead, None);
        }

        let image = lead.site.image();
        self.pairings.retain(|topic, _| image.topic(topic).is_some());
        self.renewal_due.retain(|topic, _| image.topic(topic).is_some());

        if let Some(link) = lead.current() {
            self.unread.prune(&image, &link);
        }

        let mut failure = None;
        for carrier in [&mut self.consumers, &mut self.shares] {
            carrier.book.prune(&image, lead.has_prefix());
            failure = failure.or(carrier.pay_debts(&lead.site).await.failure());
        }
        self.save(lead).await?;
        Ok(failure)
    }

    fn tell_debts<S: Site>(&self, lead: &Lead<S>, failure: Option<String>) {
        let debts = describe([&self.consumers.book, &self.shares.book], &self.unread);
        let parts: Vec<String> = debts.into_iter().chain(failure).collect();
        lead.tell(Problem::OwedOffsets, (!parts.is_empty()).then(|| parts.join("; ")));
    }
}
