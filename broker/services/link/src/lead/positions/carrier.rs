//! Writes the positions of one kind of group, and remembers what it has written.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use futures::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::link::{GroupOffset, GroupOffsets, Stage};
use thalweg_raft_types::Limit;
use thalweg_replica::replication::cut::coordinator_of;
use thalweg_service::cluster::TopicOffsets;

use super::Brought;
use super::decide::{self, Rule, Target, Targets};
use crate::limits::{GROUPS_IN_FLIGHT_MAX, OFFSETS_CHECK_INTERVAL};
use crate::{Error, GroupKind, Result, Site, SourceCluster as _};

pub(super) struct Carrier {
    pub(super) kind: GroupKind,
    /// The positions in mirrors that need no further write.
    written: GroupOffsets,
    /// Those are then read again, because they may have expired or been changed.
    check_due: Option<Instant>,
    pub(super) book: Book,
}

/// The part of a carrier's memory that outlasts its leader. Topics have their names in this cluster.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Book {
    /// The topics that this cluster serves, and that `carried` knows.
    served: BTreeSet<String>,
    /// The source's positions in those, when they last changed.
    carried: GroupOffsets,
    /// The positions of a failover's cut that could not be written.
    owed: GroupOffsets,
    /// By group.
    overruns: BTreeMap<String, Vec<Overrun>>,
}

/// A position beyond a rewind, which could not be lowered then. It no longer counts once the group has moved.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Overrun {
    pub(super) topic: String,
    pub(super) partition: i32,
    pub(super) position: i64,
    pub(super) end: i64,
}

#[derive(Default)]
pub(super) struct Outcome {
    /// The groups that are in use in this cluster.
    pub(super) active: BTreeSet<String>,
    /// By group, with the positions that it lacks.
    pub(super) failed: BTreeMap<String, (TopicOffsets, Error)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Written {
    Stored,
    /// The group has members.
    Refused,
}

impl Outcome {
    pub(super) fn failure(&self) -> Option<String> {
        self.failed.first_key_value().map(|(group, (_, error))| format!("group `{group:.100}`: {error}"))
    }
}

impl Book {
    /// Adds a stored book to one that has only the entries since this leader's election.
    pub(super) fn add_earlier(&mut self, earlier: Self) {
        let later = std::mem::replace(self, earlier);
        self.served.extend(later.served);
        self.overruns.extend(later.overruns);
        for (all, later) in [(&mut self.carried, later.carried), (&mut self.owed, later.owed)] {
            remember_all(all, later);
        }
    }
}

impl Carrier {
    pub(super) fn new(kind: GroupKind) -> Self {
        Self { kind, written: GroupOffsets::new(), check_due: None, book: Book::default() }
    }

    pub(super) fn forget_written(&mut self) {
        self.written.clear();
    }

    /// These positions are not written, unless the source changes them.
    pub(super) fn note_carried(&mut self, positions: GroupOffsets) {
        remember_all(&mut self.book.carried, positions);
    }

    /// Forgets the topics that are deleted, or that are copied again.
    pub(super) fn prune(&mut self, image: &ClusterImage) {
        let is_served = |topic: &String| {
            let stage = image.topic(topic).map(|topic| topic.mirror.as_ref().map(|mirror| mirror.stage));
            stage.is_some_and(|stage| !matches!(stage, Some(Stage::Returning | Stage::Following | Stage::Draining)))
        };

        let Book { served, carried, owed, overruns } = &mut self.book;
        served.retain(is_served);
        for all in [carried, owed] {
            all.values_mut().for_each(|topics| topics.retain(|topic, _| is_served(topic)));
            all.retain(|_, topics| !topics.is_empty());
        }
        overruns.values_mut().for_each(|all| all.retain(|overrun| image.topic(&overrun.topic).is_some()));
    }

    pub(super) async fn carry(&mut self, site: &impl Site, source: &GroupOffsets, targets: &Targets) -> Outcome {
        if self.check_due.is_none_or(|due| due <= site.now()) {
            self.check_due = Some(site.now() + OFFSETS_CHECK_INTERVAL);
            self.forget_written();
        }
        let due = self.due(source, targets);
        let rule_of = |topic: &str| targets.topics.get(topic).map_or(Rule::Raising, |target| target.rule);
        let is_remembered = |topic: &str| targets.topics.get(topic).is_some_and(|target| target.is_remembered);

        let mut outcome = Outcome::default();
        for (group, wanted, written) in write_all(site, self.kind, due, &rule_of).await {
            let written = match written {
                Ok(written) => written,
                Err(error) => {
                    outcome.failed.insert(group, (wanted, error));
                    continue;
                }
            };

            // In a topic that this cluster serves, a group with members has its own position for good.
            let (served, mirrored) = wanted.into_iter().partition(|(topic, _)| is_remembered(topic));
            remember(&mut self.book.carried, &group, served);
            match written {
                Written::Stored => remember(&mut self.written, &group, mirrored),
                Written::Refused => drop(outcome.active.insert(group)),
            }
        }
        outcome
    }

    /// Notes what [`Self::carry`] will write into this cluster's own topics. Returns whether there is anything.
    pub(super) async fn announce(
        &mut self,
        site: &impl Site,
        source: &GroupOffsets,
        targets: &Targets,
        brought: &mut Brought,
    ) -> bool {
        let mut due = self.due(source, targets);
        for topics in due.values_mut() {
            topics.retain(|topic, _| targets.topics.get(topic).is_some_and(Target::is_original));
        }
        due.retain(|_, topics| !topics.is_empty());

        let mut has_changes = false;
        for (group, wanted, present) in visit(site, self.kind, due, async |_, _, present| Ok(present)).await {
            // The write fails likewise, and tells of it.
            let Ok(present) = present else { continue };
            let changes = decide::changes(&wanted, &present, &|_| Rule::Raising);
            has_changes |= !changes.is_empty();
            brought.announce(self.kind, &group, &present, &changes);
        }
        has_changes
    }

    /// The positions that have changed at the source, by group.
    fn due(&mut self, source: &GroupOffsets, targets: &Targets) -> GroupOffsets {
        let mut due = GroupOffsets::new();
        for (group, offsets) in source {
            for (topic, mut offsets) in targets.wanted(offsets) {
                let Some(target) = targets.topics.get(&topic) else { continue };
                if target.is_promoted && !self.book.served.contains(&topic) {
                    remember(&mut self.book.carried, group, [(topic, offsets)].into());
                    continue;
                }

                let memory = if target.is_remembered { &self.book.carried } else { &self.written };
                let known = memory.get(group).and_then(|topics| topics.get(&topic));
                offsets.retain(|index, at| known.and_then(|known| known.get(index)) != Some(at));
                if !offsets.is_empty() {
                    due.entry(group.clone()).or_default().insert(topic, offsets);
                }
            }
        }

        let remembered = targets.topics.iter().filter(|(_, target)| target.is_remembered);
        self.book.served.extend(remembered.map(|(topic, _)| topic.clone()));
        due
    }

    pub(super) fn owe(&mut self, outcome: Outcome) {
        for (group, (offsets, _)) in outcome.failed {
            remember(&mut self.book.owed, &group, offsets);
        }
    }

    /// Moves a group back. If that is not possible now, it is tried in each later round.
    pub(super) async fn lower(&mut self, site: &impl Site, group: &str, overruns: Vec<Overrun>) -> Result<Written> {
        let mut offsets = TopicOffsets::new();
        for overrun in &overruns {
            let at = GroupOffset { offset: overrun.end, metadata: String::new(), has_epoch: false };
            offsets.entry(overrun.topic.clone()).or_default().insert(overrun.partition, at);
        }

        let written =
            if offsets.is_empty() { Ok(Written::Stored) } else { write(site, self.kind, group, &offsets).await };
        if !matches!(written, Ok(Written::Stored)) {
            let known = self.book.overruns.entry(group.to_owned()).or_default();
            known.retain(|known| {
                offsets.get(&known.topic).is_none_or(|offsets| !offsets.contains_key(&known.partition))
            });
            known.extend(overruns);
        }
        written
    }

    pub(super) async fn pay_debts(&mut self, site: &impl Site) -> Outcome {
        let mut outcome = Outcome::default();
        for (group, wanted, written) in write_all(site, self.kind, self.book.owed.clone(), &|_| Rule::Raising).await {
            match written {
                Ok(_) => drop(self.book.owed.remove(&group)),
                Err(error) => drop(outcome.failed.insert(group, (wanted, error))),
            }
        }

        for (group, mut overruns) in self.book.overruns.clone() {
            let lowered = async {
                let present = site.own().positions(self.kind, &group).await?;
                let position = |overrun: &Overrun| Some(present.get(&overrun.topic)?.get(&overrun.partition)?.offset);
                overruns.retain(|overrun| position(overrun) == Some(overrun.position));

                self.book.overruns.remove(&group);
                match self.lower(site, &group, overruns).await? {
                    Written::Stored => Ok(()),
                    Written::Refused => {
                        Err(Error::Unavailable("it may have read removed records, and has members; stop it".to_owned()))
                    }
                }
            };
            if let Err(error) = lowered.await {
                outcome.failed.insert(group, (TopicOffsets::new(), error));
            }
        }
        outcome
    }
}

pub(super) fn remember_all(memory: &mut GroupOffsets, groups: GroupOffsets) {
    groups.into_iter().for_each(|(group, topics)| remember(memory, &group, topics));
}

fn remember(memory: &mut GroupOffsets, group: &str, topics: TopicOffsets) {
    for (topic, offsets) in topics {
        memory.entry(group.to_owned()).or_default().entry(topic).or_default().extend(offsets);
    }
}

async fn write_all(
    site: &impl Site,
    kind: GroupKind,
    due: GroupOffsets,
    rule_of: &dyn Fn(&str) -> Rule,
) -> Vec<(String, TopicOffsets, Result<Written>)> {
    let merge = async |group: &str, wanted: &TopicOffsets, present: TopicOffsets| {
        let changes = decide::changes(wanted, &present, rule_of);
        if changes.is_empty() { Ok(Written::Stored) } else { write(site, kind, group, &changes).await }
    };
    visit(site, kind, due, merge).await
}

/// Runs `step` with each group's name, its wanted positions and its present ones.
async fn visit<T>(
    site: &impl Site,
    kind: GroupKind,
    due: GroupOffsets,
    step: impl AsyncFn(&str, &TopicOffsets, TopicOffsets) -> Result<T>,
) -> Vec<(String, TopicOffsets, Result<T>)> {
    if due.is_empty() {
        return Vec::new();
    }
    let image = site.image();
    let up = site.members().await.up;

    let attempt = async |group: &str, wanted: &TopicOffsets| {
        // Each such group would wait for its whole timeout.
        let is_down =
            coordinator_of(&image, group).is_some_and(|info| !info.replicas.iter().any(|node| up.contains(node)));
        if is_down {
            return Err(Error::Unavailable("its coordinator is down".to_owned()));
        }
        step(group, wanted, site.own().positions(kind, group).await?).await
    };
    let one = async |(group, wanted): (String, TopicOffsets)| {
        let result = attempt(&group, &wanted).await;
        (group, wanted, result)
    };

    let at_once = Limit::GroupCommits.for_demand(due.len(), GROUPS_IN_FLIGHT_MAX);
    stream::iter(due).map(one).buffer_unordered(at_once).collect().await
}

async fn write(site: &impl Site, kind: GroupKind, group: &str, offsets: &TopicOffsets) -> Result<Written> {
    let is_stored = match kind {
        GroupKind::Consumer => site.commit(group, offsets).await?,
        GroupKind::Share => match site.set_share_offsets(group, offsets).await {
            Err(Error::Invalid(_)) => false,
            other => other.map(|()| true)?,
        },
    };
    Ok(if is_stored { Written::Stored } else { Written::Refused })
}
