//! Handed-back positions (ADR 0082). Those of an undone switch go back at once. Those that the source lacks are
//! removed, because no copied position would ever replace them.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, stream};
use thalweg_messages::link::{GroupOffset, MetadataVersion, MovedPosition, Stage};
use thalweg_model::selection::Selection;
use thalweg_service::cluster::{NO_OFFSET, ResetRule, TopicOffsets};

use super::Moved;
use super::carrier::write;
use crate::lead::Lead;
use crate::limits::{GROUPS_IN_FLIGHT_MAX, OFFSETS_CHECK_INTERVAL, OFFSETS_INTERVAL};
use crate::{Error, GroupKind, Result, Site, SourceCluster as _, remote};

/// A group's positions that the link has not replaced.
struct HandedBackGroup {
    kind: GroupKind,
    name: String,
    positions: Vec<MovedPosition>,
}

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

/// The mirrors that undo a switch or follow a failover at a cut, each with the version of that step.
fn rewound_copies<S: Site>(lead: &Lead<S>, is_wanted: fn(Stage) -> bool) -> BTreeMap<String, MetadataVersion> {
    let image = lead.site.image();
    let mut copies = BTreeMap::new();
    for (topic, mirror) in image.mirrors(lead.name()) {
        // After any other switch, the source may lack a group only because the link could not read it.
        if (mirror.undoes_switch || mirror.hands_back_unmarked) && is_wanted(mirror.stage) {
            copies.insert(topic.name.to_string(), mirror.began);
        }
    }
    copies
}

/// Gives the groups the positions that they had before an undone switch. It needs no source, and precedes the stage in
/// which these returning mirrors can be failed over again.
pub(in crate::lead) async fn restore<S: Site>(lead: &Lead<S>, returning: &[String]) -> Result<()> {
    let image = lead.site.image();
    let mut topics = returning.to_vec();
    topics.retain(|name| {
        let mirror = image.topic(name).and_then(|topic| topic.mirror.as_ref());
        mirror.is_some_and(|mirror| mirror.undoes_switch)
    });

    let Moved { positions, gap } = Moved::handed_back_in(&lead.site, &lead.link, topics).await;
    if let Some(gap) = gap {
        return Err(Error::Unavailable(gap));
    }

    let restorations = by_group(lead, positions)?.into_iter().map(|group| restore_group(&lead.site, group));
    let results: Vec<_> = stream::iter(restorations).buffer_unordered(GROUPS_IN_FLIGHT_MAX).collect().await;
    results.into_iter().collect()
}

async fn restore_group(site: &impl Site, group: HandedBackGroup) -> Result<()> {
    let mut earlier = TopicOffsets::new();
    let mut added = TopicOffsets::new();
    for MovedPosition { topic, partition, moved_at, .. } in group.positions {
        let offsets = if moved_at.is_some() { &mut earlier } else { &mut added };
        let at = GroupOffset { offset: moved_at.unwrap_or(NO_OFFSET), metadata: String::new(), has_epoch: false };
        offsets.entry(topic).or_default().insert(partition, at);
    }

    write(site, group.kind, &group.name, ResetRule::Following, &earlier).await?;
    write(site, group.kind, &group.name, ResetRule::Removing, &added).await.map(drop)
}

/// Leaves out the groups that the link does not copy.
fn by_group<S: Site>(lead: &Lead<S>, positions: BTreeSet<MovedPosition>) -> Result<Vec<HandedBackGroup>> {
    let selection = Selection::parse(&lead.link.spec.groups)?;
    let mut groups = BTreeMap::new();
    for position in positions.into_iter().filter(|position| selection.has(&position.group)) {
        let kind = if position.is_share { GroupKind::Share } else { GroupKind::Consumer };
        let group = groups.entry((position.group.clone(), position.is_share)).or_insert_with(|| HandedBackGroup {
            kind,
            name: position.group.clone(),
            positions: Vec::new(),
        });
        group.positions.push(position);
    }
    Ok(groups.into_values().collect())
}

/// Covers the mirrors in the wanted stages. A group that fails does not prevent the others.
pub(super) async fn remove<S: Site>(lead: &Lead<S>, is_wanted: fn(Stage) -> bool) -> Result<()> {
    let topics = rewound_copies(lead, is_wanted).into_keys().collect();
    let Moved { positions, gap } = Moved::handed_back_in(&lead.site, &lead.link, topics).await;
    let mut outcome = gap.map_or(Ok(()), |gap| Err(Error::Unavailable(gap)));
    if positions.is_empty() {
        return outcome;
    }

    let removals = by_group(lead, positions)?.into_iter().map(|group| remove_in_group(lead, group));
    let mut results = stream::iter(removals).buffer_unordered(GROUPS_IN_FLIGHT_MAX);
    while let Some(result) = results.next().await {
        outcome = outcome.and(result);
    }
    outcome
}

/// Asks the source for the group by its name, because a cut or a list of groups can lack a position that it has.
async fn remove_in_group<S: Site>(lead: &Lead<S>, group: HandedBackGroup) -> Result<()> {
    let HandedBackGroup { kind, name, positions } = group;
    let at_source = match lead.control.positions(kind, &name).await {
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
    write(&lead.site, kind, &name, ResetRule::Removing, &lacking).await.map(drop)
}
