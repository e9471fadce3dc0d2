//! Moves this cluster's groups back after a rewind. Other records get the removed ones' offsets, and must not be skipped.

use std::collections::BTreeMap;

use thalweg_coordinator::partition_for;
use thalweg_messages::link::{CutStep, GroupOffsets, Stage};
use thalweg_model::internal_topics::OFFSETS_TOPIC;
use thalweg_model::metadata::ClusterImage;
use thalweg_service::cluster::TopicOffsets;
use thalweg_service::cut::{ask, partitions};

use super::book::Overrun;
use super::carrier::Written;
use super::{Lead, Positions};
use crate::life::{Ends, Silence};
use crate::status::View;
use crate::{Error, GroupKind, Result, Site, SourceCluster as _};

/// The rewinds that have yet to reach the groups of a partition of `__consumer_offsets`, by its index.
pub(super) type Deferred = BTreeMap<i32, Ends>;

/// A share group for each topic in which one could not be moved, because it has members.
type Readers = BTreeMap<String, String>;

/// The consumer groups' offsets in the rewound topics.
struct Found {
    offsets: GroupOffsets,
    /// The partitions of `__consumer_offsets` without an answer.
    silent: Vec<i32>,
}

/// # Errors
/// When some groups cannot be listed or read. The others are moved anyway.
pub(in crate::lead) async fn lower<S: Site>(
    lead: &Lead<S>,
    view: &View,
    ends: &Ends,
    silence: Silence,
) -> Result<Readers> {
    let site = &lead.site;
    let positions = &mut lead.standby.lock().await.positions;
    let Found { offsets, silent } = find_groups(site, &view.image, ends).await;

    let returning = view.in_stage(Stage::Returning).into_iter().map(|seen| seen.status.name.clone());
    positions.roll_call.call(site, returning.filter(|name| ends.contains_key(name)).collect()).await;

    let mut outcome = positions.lower_among(site, &view.image, &offsets, ends, &|_| true).await;
    for index in silent {
        match silence {
            Silence::Fails => outcome = Err(Error::Unavailable(format!("for the leader of {OFFSETS_TOPIC}-{index}"))),
            Silence::IsRemembered => defer(&mut positions.deferred, index, ends),
        }
    }

    positions.save(lead).await?;
    outcome
}

/// Of two rewinds of one partition, the lower end counts.
pub(super) fn defer(deferred: &mut Deferred, index: i32, ends: &Ends) {
    for (topic, ends) in ends {
        let known = deferred.entry(index).or_default().entry(topic.clone()).or_default();
        known.resize(known.len().max(ends.len()), i64::MAX);
        known.iter_mut().zip(ends).for_each(|(known, end)| *known = (*known).min(*end));
    }
}

impl Positions {
    /// Comes before the link writes other positions, which it would take for earlier ones.
    pub(super) async fn lower_deferred(&mut self, site: &impl Site) -> Result<()> {
        let image = site.image();
        let coordinators = partitions(&image, OFFSETS_TOPIC).count() as u32;
        if self.deferred.is_empty() {
            return Ok(());
        }

        let topics: Ends = self.deferred.values().flat_map(Ends::clone).collect();
        let Found { offsets, silent } = find_groups(site, &image, &topics).await;
        for (index, ends) in self.deferred.clone().into_iter().filter(|(index, _)| !silent.contains(index)) {
            self.roll_call.call(site, ends.keys().cloned().collect()).await;
            self.lower_among(site, &image, &offsets, &ends, &|group| partition_for(group, coordinators).0 == index)
                .await?;
            self.deferred.remove(&index);
        }

        let waiting = |index| Error::Unavailable(format!("those of {OFFSETS_TOPIC}-{index}, which has no leader"));
        self.deferred.keys().next().map(waiting).map_or(Ok(()), Err)
    }

    async fn lower_among(
        &mut self,
        site: &impl Site,
        image: &ClusterImage,
        consumers: &GroupOffsets,
        ends: &Ends,
        is_wanted: &dyn Fn(&str) -> bool,
    ) -> Result<Readers> {
        self.consumers.forget_written();
        self.shares.forget_written();
        for (group, offsets) in consumers.iter().filter(|(group, _)| is_wanted(group)) {
            // A group that cannot be moved now is remembered.
            let _ = self.consumers.lower(site, group, overruns(offsets, ends, &|_, _| false)).await;
        }

        // A share group may have acknowledged any record after its start offset. Writing that offset forgets those.
        let may_have_lost = |topic: &str, index: usize| {
            let mirror = image.topic(topic).and_then(|topic| topic.mirror.as_ref());
            mirror.is_none_or(|it| {
                it.stage != Stage::Returning || it.partitions.get(index).is_none_or(|it| !it.keeps_all)
            })
        };
        let mut readers = Readers::new();
        let mut outcome = Ok(());
        let listed = site.own().groups().await?;
        for (_, group) in listed.listed.iter().filter(|(kind, group)| *kind == GroupKind::Share && is_wanted(group)) {
            let lowered = async {
                let overruns = overruns(&site.own().positions(GroupKind::Share, group).await?, ends, &may_have_lost);
                if self.shares.lower(site, group, overruns.clone()).await? == Written::Refused {
                    readers.extend(overruns.into_iter().map(|overrun| (overrun.topic, group.clone())));
                }
                Ok(())
            };
            outcome = outcome.and(lowered.await);
        }
        outcome.and(listed.gap.map_or(Ok(readers), |gap| Err(Error::Unavailable(gap))))
    }
}

async fn find_groups(site: &impl Site, image: &ClusterImage, ends: &Ends) -> Found {
    let step = CutStep::Read { topics: ends.keys().cloned().collect(), groups: Some("(?s).*".to_owned()) };
    let mut findings = ask(site, image, &site.members().await.up, step).await;

    let silent = partitions(image, OFFSETS_TOPIC).zip(0..).filter(|(info, _)| findings.leader(info).is_none());
    Found { silent: silent.map(|(_, index)| index).collect(), offsets: findings.take_offsets(image) }
}

/// The positions beyond the ends, and all in the partitions for which `takes_all` holds.
fn overruns(offsets: &TopicOffsets, ends: &Ends, takes_all: &dyn Fn(&str, usize) -> bool) -> Vec<Overrun> {
    let mut overruns = Vec::new();
    for (topic, ends) in ends {
        for (end, partition) in ends.iter().zip(0..) {
            let Some(at) = offsets.get(topic).and_then(|offsets| offsets.get(&partition)) else { continue };
            if at.offset > *end || takes_all(topic, partition as usize) {
                overruns.push(Overrun {
                    topic: topic.clone(),
                    partition,
                    position: at.offset,
                    end: at.offset.min(*end),
                });
            }
        }
    }
    overruns
}
