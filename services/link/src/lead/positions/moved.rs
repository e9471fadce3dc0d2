//! The groups that have moved to this site's mirrors: the status lists them, a plan compares them with the source's, and
//! an operator hands them back (ADR 0082). In active-active a group may be at either site, so none counts as moved.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_messages::link::{Cut, CutStep, GroupOffset, LinkStatus, MovedPosition, Problem, Stage};
use thalweg_model::internal_topics::{OFFSETS_TOPIC, SHARE_STATE_TOPIC};
use thalweg_model::metadata::{ClusterLevel, Link};
use thalweg_model::selection::Selection;
use thalweg_service::cluster::{GroupReset, NO_OFFSET, TopicOffsets};
use thalweg_service::cut::{Covers, ask, partitions};

use super::book::GroupPartition;
use super::decide::Targets;
use super::{KINDS, Read, read};
use crate::status::View;
use crate::{Error, Record, Result, Site, SourceCluster};

/// A plan names this many groups.
const GROUPS_NAMED_MAX: usize = 50;

/// The positions in some mirrors that belong to this site.
#[derive(Default)]
pub(crate) struct Moved {
    pub(super) positions: BTreeSet<MovedPosition>,
    /// A coordinator whose positions are missing.
    pub(super) gap: Option<String>,
}

impl Moved {
    /// Looks at those of the link's mirrors that are still copied.
    pub(crate) async fn find(site: &impl Site, link: &Link, is_topic: &dyn Fn(&str) -> bool) -> Self {
        let image = site.image();
        let copied = image.mirrors(&link.spec.name).filter(|(_, mirror)| mirror.stage.is_copying());
        let mut topics: Vec<String> = copied.map(|(topic, _)| topic.name.to_string()).collect();
        topics.retain(|topic| is_topic(topic));
        Self::find_in(site, link, topics).await
    }

    /// Looks at these mirrors, which may be promoted.
    pub(crate) async fn find_in(site: &impl Site, link: &Link, topics: Vec<String>) -> Self {
        Self::list(site, link, topics, |topics| CutStep::Moved { topics }).await
    }

    /// The positions in these mirrors that are handed back, and that the link has not replaced.
    pub(super) async fn handed_back_in(site: &impl Site, link: &Link, topics: Vec<String>) -> Self {
        Self::list(site, link, topics, |topics| CutStep::HandedBack { topics }).await
    }

    async fn list(site: &impl Site, link: &Link, mut topics: Vec<String>, step: fn(Vec<String>) -> CutStep) -> Self {
        let image = site.image();
        topics.sort();

        let is_copied = link.spec.follows.offsets && link.spec.prefix.is_empty();
        if topics.is_empty() || !is_copied || image.level < ClusterLevel::SAFEGUARDS {
            return Self::default();
        }

        let findings = ask(site, &image, &site.members().await.up, step(topics)).await;
        let gap = [OFFSETS_TOPIC, SHARE_STATE_TOPIC].into_iter().find_map(|topic| {
            let index = partitions(&image, topic).position(|info| findings.leader(info).is_none())?;
            Some(format!("the leader of {topic}-{index} does not answer"))
        });
        Self { positions: findings.rest.moved.into_iter().collect(), gap }
    }

    pub(crate) fn add_to(self, status: &mut LinkStatus) {
        status.problems.extend(self.gap.map(|gap| Problem::MovedGroups.line(&format!("some may be missing: {gap}"))));
        for position in self.positions {
            status.moved_groups.entry(position.group).or_default().insert(position.topic);
        }
    }

    /// Like [`Self::conflicts`], with the source's present positions.
    pub(crate) async fn conflicts_with(&self, source: &impl SourceCluster, link: &Link) -> Vec<String> {
        let read = if self.positions.is_empty() { None } else { read(source, link, &KINDS).await.ok() };
        self.conflicts(read.filter(Read::is_whole).as_ref())
    }

    /// The remarks of a switch's plan. `source` is `None` if the source's positions are unknown.
    pub(crate) fn conflicts(&self, source: Option<&Read>) -> Vec<String> {
        let mut by_group = BTreeMap::new();
        for position in &self.positions {
            let MovedPosition { group, topic, partition, offset, .. } = position;
            let conflict = match source.map(|source| position_at_source(source, position)) {
                None => "it may also have committed at the source since it moved".to_owned(),
                Some(Some(at_source)) if has_committed_at_source(position, at_source) => {
                    format!("it has also committed at the source since it moved, and is at {at_source} there")
                }
                Some(_) => continue,
            };
            by_group.entry(group).or_insert_with(|| {
                format!("group `{group:.100}` keeps its position {offset} in {topic}-{partition}, but {conflict}")
            });
        }

        let unnamed = by_group.len().saturating_sub(GROUPS_NAMED_MAX);
        let mut notes: Vec<String> = by_group.into_values().take(GROUPS_NAMED_MAX).collect();
        if unnamed > 0 {
            notes.push(format!("the same holds for {unnamed} more groups"));
        }
        if !notes.is_empty() {
            notes.push("before the switch, `thalweg link hand-back` gives a group the source's positions".to_owned());
        }
        notes.extend(self.gap.iter().map(|gap| format!("some groups that have moved here are unknown: {gap}")));
        notes
    }

    /// The remark in the plan of `link follow`.
    pub(crate) fn handed_back(&self) -> Option<String> {
        let groups: BTreeSet<&str> = self.positions.iter().map(|position| position.group.as_str()).collect();
        let names = Vec::from_iter(groups).join("`, `");
        (!names.is_empty())
            .then(|| format!("these groups have committed here, and go back to the source's positions: `{names:.500}`"))
    }
}

impl Read {
    pub(crate) fn of_cut(cut: &Cut) -> Self {
        Self { consumers: cut.groups.clone(), shares: cut.shares.clone(), ..Self::default() }
    }
}

/// A link without a prefix keeps the topics' names.
fn position_at_source(source: &Read, position: &MovedPosition) -> Option<i64> {
    let groups = if position.is_share { &source.shares } else { &source.consumers };
    let key = GroupPartition { group: &position.group, topic: &position.topic, partition: position.partition };
    key.among(groups).map(|at| at.offset)
}

fn has_committed_at_source(position: &MovedPosition, at_source: i64) -> bool {
    position.moved_at != Some(at_source) && position.offset != at_source
}

/// Gives the matching groups the source's positions, and fences their members here. A position that the source lacks
/// becomes what it was before the group moved here. Returns the positions as they were.
pub(crate) async fn hand_back(
    site: &impl Site,
    view: &View,
    groups: &Selection,
    topics: &Selection,
) -> Result<Vec<MovedPosition>> {
    let link = &view.link;
    let moved = Moved::find(site, link, &|topic| topics.has(topic)).await;
    if let Some(gap) = moved.gap {
        return Err(Error::Unavailable(format!("the groups that have moved here cannot be listed: {gap}")));
    }
    let positions: Vec<_> = moved.positions.into_iter().filter(|position| groups.has(&position.group)).collect();
    if positions.is_empty() {
        return Ok(positions);
    }

    let wanted = wanted_positions(site, view).await?;
    let copied_groups = Selection::parse(&link.spec.groups)?;
    let mut resets = BTreeMap::<(&str, bool), TopicOffsets>::new();
    for position in &positions {
        let groups = if position.is_share { &wanted.shares } else { &wanted.consumers };
        let key = GroupPartition { group: &position.group, topic: &position.topic, partition: position.partition };
        let is_copied = copied_groups.has(&position.group);
        let offset = if is_copied { position.moved_at.unwrap_or(NO_OFFSET) } else { position.offset };
        let earlier = GroupOffset { offset, metadata: String::new(), has_epoch: false };
        let at = key.among(groups).cloned().unwrap_or(earlier);

        let topics = resets.entry((&position.group, position.is_share)).or_default();
        topics.entry(position.topic.clone()).or_default().insert(position.partition, at);
    }

    for ((group, is_share), offsets) in resets {
        site.reset_group(GroupReset::new(&view.image, group, is_share, &offsets)).await?;
    }
    Ok(positions)
}

/// The positions that the link would write now.
async fn wanted_positions(site: &impl Site, view: &View) -> Result<Read> {
    let link = &view.link;
    let mut targets = Targets::default();
    let source = if link.has_cuts {
        let cut: Cut = Record::Cut.load(site, link.id).await?.unwrap_or_default();
        targets.add_mirrors(view, Some(&Covers::new(&cut, link)), &Stage::is_copying);
        targets.drop_later_copies(view, &cut);
        Read::of_cut(&cut)
    } else {
        let source = site.source(link);
        let read = read(&source, link, &KINDS).await?;
        targets.add_mirrors(view, None, &Stage::is_copying);
        targets.withhold_unshared(view, &source.topics(Some(&read.topic_names())).await?);
        read
    };

    if let Some(failure) = source.failure {
        return Err(Error::Unavailable(format!("the source's positions cannot be read: {failure}")));
    }
    let consumers = targets.wanted_by_all(&source.consumers);
    Ok(Read { consumers, shares: targets.wanted_by_all(&source.shares), ..Read::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_names_a_group_only_if_it_has_also_committed_at_the_source() {
        let position = MovedPosition {
            group: "billing".to_owned(),
            is_share: false,
            topic: "orders".to_owned(),
            partition: 0,
            offset: 20,
            moved_at: Some(2),
        };
        let moved = Moved { positions: [position].into(), gap: None };
        let is_named = |offset: Option<i64>| {
            let at = offset.map(|offset| (0, GroupOffset { offset, metadata: String::new(), has_epoch: false }));
            let topics = [("orders".to_owned(), at.into_iter().collect())].into();
            let source = Read { consumers: [("billing".to_owned(), topics)].into(), ..Read::default() };
            !moved.conflicts(Some(&source)).is_empty()
        };

        assert_eq!([None, Some(2), Some(20)].map(is_named), [false; 3]);
        assert_eq!([Some(0), Some(7), Some(25)].map(is_named), [true; 3]);
        assert!(!moved.conflicts(None).is_empty());
    }
}
