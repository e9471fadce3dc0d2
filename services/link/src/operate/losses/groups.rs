//! The groups that a switch would leave without their offsets.

use thalweg_messages::link::Problem;
use thalweg_messages::loss::{Consent, Loss, LossKind};
use thalweg_model::metadata::Link;

use crate::lead::positions;
use crate::limits::{OFFSETS_INTERVAL, SWITCH_PATIENCE};
use crate::status::View;
use crate::{GroupKind, Resource, Site, SourceCluster};

/// The source's groups whose offsets or settings a promotion of these topics cannot copy.
///
/// Kafka also lists other teams' groups to a user who may not describe them. Those are no loss, and the result names them.
pub(in crate::operate) async fn unreadable(source: &impl SourceCluster, view: &View, topics: &[&str]) -> Vec<Loss> {
    let link = &view.link;
    if !link.spec.follows.offsets {
        return Vec::new();
    }
    let unread = |failure: String| {
        let detail = format!("some cannot be read now: {failure}");
        Loss::new(LossKind::MissingOffsets, Problem::SourceGroups.title(), detail)
    };
    let read = match positions::read(source, link, &[GroupKind::Consumer, GroupKind::Share]).await {
        Ok(read) => read,
        Err(error) => return vec![unread(error.to_string())],
    };

    // The cuts show a silent coordinator also to a user who may not describe its topic.
    let silent = view.status.problems.iter().find(|line| Problem::is_among(line, &[Problem::SilentCoordinators]));
    let mut losses = Vec::from_iter(read.failure.or_else(|| silent.cloned()).map(unread));
    let mut readers = Vec::new();
    for (group, offsets) in &read.shares {
        // A group without positions may be about to read any topic.
        if offsets.is_empty() || offsets.keys().any(|topic| topics.contains(&topic.as_str())) {
            readers.push(group.as_str());
        }
    }
    losses.extend(undescribed(source, &readers).await);
    losses
}

/// The groups whose offsets this cluster's coordinators do not take. Before a refusal, those get time for an election.
pub(in crate::operate) async fn unwritable(site: &impl Site, view: &View, consent: &Consent) -> Option<Loss> {
    const KINDS: [Problem; 2] = [Problem::GroupOffsets, Problem::CutOffsets];
    let problem_of = |view: &View| view.status.problems.iter().find(|line| Problem::is_among(line, &KINDS)).cloned();

    let mut problem = problem_of(view)?;
    let deadline = site.now() + SWITCH_PATIENCE;
    while site.now() < deadline && !consent.accepts(LossKind::MissingOffsets) {
        site.sleep(OFFSETS_INTERVAL).await;
        problem = problem_of(&View::observe(site, &view.link).await)?;
    }

    let detail = format!("some offsets are not copied: {problem}");
    Some(Loss::new(LossKind::MissingOffsets, "this cluster's groups", detail))
}

/// The offsets that an earlier switch has yet to set, for a command after which the link no longer would.
pub(in crate::operate) async fn owed(site: &impl Site, link: &Link) -> Option<Loss> {
    let debts = positions::stored_debts(site, link).await?;
    Some(Loss::new(LossKind::MissingOffsets, Problem::OwedOffsets.title(), debts))
}

/// Only a share group's settings decide which records it gets.
async fn undescribed(source: &impl SourceCluster, share_groups: &[&str]) -> Vec<Loss> {
    let described = source.settings(Resource::Group, share_groups).await.unwrap_or_default();
    let unknown = share_groups.iter().filter(|group| !matches!(described.get(**group), Some(Ok(_))));
    let detail = "the source does not describe its settings, which decide the records that it gets";
    unknown.map(|group| Loss::new(LossKind::UnknownSettings, format!("share group `{group:.100}`"), detail)).collect()
}
