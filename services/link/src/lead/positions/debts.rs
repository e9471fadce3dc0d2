//! The positions that a switch could not set. The link stores them, shows them in its status, and sets them later.

use std::collections::BTreeMap;

use thalweg_messages::link::{GroupOffsets, LinkState, LinkStatus, Problem, Stage};
use thalweg_model::metadata::{ClusterImage, Link, Topic};
use thalweg_service::tasks::unless;
use uuid::Uuid;

use super::book::Book;
use super::decide::{Targets, promoted};
use super::{Books, Positions};
use crate::lead::Lead;
use crate::life::is_other_topic;
use crate::status::View;
use crate::{Record, Result, Site, SourceCluster};
use thalweg_service::cut::NODE_ANSWER_TIME_MAX;

/// The status names this many groups.
const NAMED_MAX: usize = 20;

/// Describes the debts in the link's record, or the reason that they are unknown. `None` without any.
pub(crate) async fn stored_debts(site: &impl Site, link: &Link) -> Option<String> {
    let has_switched = |stage| matches!(stage, Stage::Sealed | Stage::Promoted);
    if !site.image().mirrors(&link.spec.name).any(|(_, mirror)| has_switched(mirror.stage)) {
        return None;
    }

    match unless(site.sleep(NODE_ANSWER_TIME_MAX), Record::Positions.load::<Books>(site, link.id)).await {
        Some(Ok(books)) => books.and_then(|books| describe([&books.consumers, &books.shares], books.unread.as_deref())),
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

/// Whether a promotion's topics still lack what its source has not given. A failback needs consent to give that up.
fn awaits_groups(image: &ClusterImage, link: &Link) -> bool {
    let mut mirrors = image.mirrors(&link.spec.name);
    let has_promoted = mirrors.any(|(topic, mirror)| {
        mirror.stage == Stage::Sealed || mirror.stage == Stage::Promoted && !topic.succession.has_failed_over
    });
    has_promoted && link.state != LinkState::Turned
}

/// Whether a read of the source's groups has covered the whole promotion. A deleted topic takes its positions along.
pub(super) async fn has_read_all(source: &impl SourceCluster, view: &View) -> bool {
    if !view.in_stage(Stage::Sealed).is_empty() {
        return false;
    }

    let source_of =
        |topic: &Topic| Some((view.link.source_name(&topic.name).to_owned(), topic.mirror.as_ref()?.source_id));
    let wanted: Vec<(String, Uuid)> = promoted(&view.image, &view.link).filter_map(source_of).collect();
    let names: Vec<&str> = wanted.iter().map(|(name, _)| name.as_str()).collect();
    let Ok(found) = source.topics(Some(&names)).await else { return false };

    let ids: BTreeMap<&str, Uuid> = found.iter().map(|topic| (topic.name.as_str(), topic.id)).collect();
    let is_there =
        |(name, id): &(String, Uuid)| ids.get(name.as_str()).is_some_and(|found| !is_other_topic(*found, *id));
    !wanted.is_empty() && wanted.iter().all(is_there)
}

fn describe(books: [&Book; 2], unread: Option<&str>) -> Option<String> {
    let groups: Vec<&String> = books.iter().flat_map(|book| book.owed.keys()).collect();
    let mut parts: Vec<String> = groups.iter().take(NAMED_MAX).map(|group| format!("group `{group:.100}`")).collect();
    if groups.len() > NAMED_MAX {
        parts.push(format!("{} further groups", groups.len() - NAMED_MAX));
    }
    parts.extend(unread.map(|failure| format!("the groups that the source did not give at the promotion ({failure})")));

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

        if !lead.current().is_some_and(|link| awaits_groups(&image, &link)) {
            self.unread = None;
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
        let debts = describe([&self.consumers.book, &self.shares.book], self.unread.as_deref());
        let parts: Vec<String> = debts.into_iter().chain(failure).collect();
        lead.tell(Problem::OwedOffsets, (!parts.is_empty()).then(|| parts.join("; ")));
    }
}
