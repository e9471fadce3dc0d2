//! Removes the handed-back positions that the source lacks, which no copied position would ever replace (ADR 0082).

use std::collections::BTreeMap;

use futures::{StreamExt as _, stream};
use thalweg_messages::link::{GroupOffset, MetadataVersion, MovedPosition, Stage};
use thalweg_model::selection::Selection;
use thalweg_service::cluster::{NO_OFFSET, ResetRule, TopicOffsets};

use super::Moved;
use super::carrier::write;
use crate::lead::Lead;
use crate::limits::{GROUPS_IN_FLIGHT_MAX, OFFSETS_CHECK_INTERVAL, OFFSETS_INTERVAL};
use crate::{Error, GroupKind, Result, Site, SourceCluster as _, remote};

/// Looks at once after a rewind. Later looks cover a failure, and a coordinator that learns of the rewind late.
pub(super) async fn run<S: Site>(lead: &Lead<S>) {
    let mut checked = BTreeMap::new();
    let mut check_due = lead.site.now();
    loop {
        lead.site.sleep(OFFSETS_INTERVAL).await;
        let copies = rewound_copies(lead, Stage::is_copying);
        if copies == checked && lead.site.now() < check_due {
            continue;
        }

        if let Err(error) = remove(lead, Stage::is_copying).await {
            tracing::info!(link = lead.name(), %error, "cannot compare the handed-back positions with the source's");
        }
        checked = copies;
        check_due = lead.site.now() + OFFSETS_CHECK_INTERVAL;
    }
}

/// The mirrors that a failback or `link follow` has begun, each with the version of that step.
fn rewound_copies<S: Site>(lead: &Lead<S>, is_wanted: fn(Stage) -> bool) -> BTreeMap<String, MetadataVersion> {
    let image = lead.site.image();
    let mut copies = BTreeMap::new();
    for (topic, mirror) in image.mirrors(lead.name()) {
        if mirror.has_returned && is_wanted(mirror.stage) {
            copies.insert(topic.name.to_string(), mirror.began);
        }
    }
    copies
}

/// Covers the mirrors in the wanted stages. A group that fails does not prevent the others.
pub(super) async fn remove<S: Site>(lead: &Lead<S>, is_wanted: fn(Stage) -> bool) -> Result<()> {
    let topics = rewound_copies(lead, is_wanted).into_keys().collect();
    let Moved { positions, gap } = Moved::handed_back_in(&lead.site, &lead.link, topics).await;
    let mut outcome = gap.map_or(Ok(()), |gap| Err(Error::Unavailable(gap)));
    if positions.is_empty() {
        return outcome;
    }

    let selection = Selection::parse(&lead.link.spec.groups)?;
    let mut by_group = BTreeMap::<(String, bool), Vec<MovedPosition>>::new();
    for position in positions.into_iter().filter(|position| selection.has(&position.group)) {
        by_group.entry((position.group.clone(), position.is_share)).or_default().push(position);
    }

    let removals = by_group.into_iter().map(|((group, is_share), positions)| {
        let kind = if is_share { GroupKind::Share } else { GroupKind::Consumer };
        remove_in_group(lead, kind, group, positions)
    });
    let mut results = stream::iter(removals).buffer_unordered(GROUPS_IN_FLIGHT_MAX);
    while let Some(result) = results.next().await {
        outcome = outcome.and(result);
    }
    outcome
}

/// Asks the source for the group by its name, because a cut or a list of groups can lack a position that it has.
async fn remove_in_group<S: Site>(
    lead: &Lead<S>,
    kind: GroupKind,
    group: String,
    positions: Vec<MovedPosition>,
) -> Result<()> {
    let at_source = match lead.control.positions(kind, &group).await {
        Err(error) if remote::is_forbidden(&error) => return Ok(()),
        answer => answer?,
    };

    let mut lacking = TopicOffsets::new();
    for MovedPosition { topic, partition, .. } in positions {
        if !at_source.get(&topic).is_some_and(|offsets| offsets.contains_key(&partition)) {
            let none = GroupOffset { offset: NO_OFFSET, metadata: String::new(), has_epoch: false };
            lacking.entry(topic).or_default().insert(partition, none);
        }
    }
    write(&lead.site, kind, &group, ResetRule::Removing, &lacking).await.map(drop)
}
