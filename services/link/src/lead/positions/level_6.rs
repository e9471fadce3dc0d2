//! The positions of a cluster whose upgrade from release 0.4.0 is unfinished. Its coordinators judge no rule, follow no
//! fork, and refuse all offsets for a group with members.

use std::collections::BTreeMap;

use thalweg_coordinator::{Position, Verdict, Writer};
use thalweg_messages::link::{CutStep, GroupOffset, GroupOffsets, Stage};
use thalweg_model::internal_topics::OFFSETS_TOPIC;
use thalweg_model::metadata::{ClusterImage, ClusterLevel};
use thalweg_service::cluster::{ResetRule, TopicOffsets};
use thalweg_service::cut::{ask, partitions};

use super::carrier::{Written, write};
use crate::life::Ends;
use crate::{Error, GroupKind, Result, Site, SourceCluster as _};

/// A group for each topic in which one could not be moved back, because it has members.
type Readers = BTreeMap<String, String>;

/// Those of the wanted positions that `rule` lets through.
pub(super) fn changes(
    image: &ClusterImage,
    rule: ResetRule,
    wanted: &TopicOffsets,
    present: &TopicOffsets,
) -> TopicOffsets {
    let mut changes = TopicOffsets::new();
    for (topic, offsets) in wanted {
        let mirror = image.topic(topic).and_then(|topic| topic.mirror.as_deref());
        let link = mirror.and_then(|mirror| image.links.get(mirror.link.as_str()));
        let has_prefix = link.is_some_and(|link| !link.spec.prefix.is_empty());

        for (index, wanted) in offsets {
            let present = present.get(topic).and_then(|offsets| offsets.get(index));
            let position = present.map(|at| {
                let writer = if at.has_epoch || has_prefix { Writer::Unknown } else { Writer::Link };
                Position { offset: at.offset, writer }
            });

            let is_equal = present.is_some_and(|at| at.offset == wanted.offset);
            let is_due = match rule.judge(mirror, position, wanted.offset) {
                _ if is_equal => rule == ResetRule::Renewing,
                verdict => verdict == Verdict::Replace,
            };
            if is_due {
                changes.entry(topic.clone()).or_default().insert(*index, wanted.clone());
            }
        }
    }
    changes
}

/// Moves the groups back that lie beyond these ends. From level 7 on the coordinators do that at the fork.
///
/// # Errors
/// When some groups cannot be listed or read. The others are moved anyway.
pub(in crate::lead) async fn lower(site: &impl Site, image: &ClusterImage, ends: &Ends) -> Result<Readers> {
    let mut readers = Readers::new();
    if image.level >= ClusterLevel::SAFEGUARDS {
        return Ok(readers);
    }

    let step = CutStep::Read { topics: ends.keys().cloned().collect(), groups: Some("(?s).*".to_owned()) };
    let mut findings = ask(site, image, &site.members().await.up, step).await;
    let silent = partitions(image, OFFSETS_TOPIC).position(|info| findings.leader(info).is_none());
    let mut gap = silent.map(|index| format!("for the leader of {OFFSETS_TOPIC}-{index}"));
    let consumers = findings.take_offsets(image);

    let mut shares = GroupOffsets::new();
    let groups = site.own().groups().await?;
    gap = gap.or(groups.gap);
    for (kind, group) in groups.listed.into_iter().filter(|(kind, _)| *kind == GroupKind::Share) {
        match site.own().positions(kind, &group).await {
            Ok(offsets) => drop(shares.insert(group, offsets)),
            Err(error) => gap = Some(error.to_string()),
        }
    }

    for (kind, groups) in [(GroupKind::Consumer, consumers), (GroupKind::Share, shares)] {
        for (group, offsets) in groups {
            let lowered = lowered(image, kind, &offsets, ends);
            match write(site, kind, &group, ResetRule::Fencing, &lowered).await {
                Ok(Written::Stored) => {}
                Ok(Written::Refused | Written::Impossible(_)) => {
                    readers.extend(lowered.into_keys().map(|topic| (topic, group.clone())))
                }
                Err(error) => gap = Some(error.to_string()),
            }
        }
    }
    gap.map_or(Ok(readers), |gap| Err(Error::Unavailable(gap)))
}

/// A share group may have acknowledged any record after its start offset. Writing that offset forgets those.
fn lowered(image: &ClusterImage, kind: GroupKind, offsets: &TopicOffsets, ends: &Ends) -> TopicOffsets {
    let mut lowered = TopicOffsets::new();
    for (topic, ends) in ends {
        let mirror = image.topic(topic).and_then(|topic| topic.mirror.as_deref());
        let returning = mirror.filter(|mirror| mirror.stage == Stage::Returning);

        for (end, index) in ends.iter().zip(0..) {
            let Some(at) = offsets.get(topic).and_then(|offsets| offsets.get(&index)) else { continue };
            let partition = returning.and_then(|mirror| mirror.partitions.get(index as usize));
            let keeps_all = partition.is_some_and(|partition| partition.keeps_all);
            if at.offset > *end || kind == GroupKind::Share && !keeps_all {
                let at = GroupOffset { offset: at.offset.min(*end), metadata: String::new(), has_epoch: false };
                lowered.entry(topic.clone()).or_default().insert(index, at);
            }
        }
    }
    lowered
}
