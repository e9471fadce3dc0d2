//! Writes the positions of one kind of group, and remembers what it has written.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use futures::{StreamExt as _, stream};
use thalweg_messages::link::{GroupOffset, GroupOffsets};
use thalweg_raft_types::Limit;
use thalweg_replica::replication::cut::coordinator_of;
use thalweg_service::cluster::TopicOffsets;

use super::Brought;
use super::book::{Book, Overrun, Place, remember, remember_all, take_topics};
use super::decide::{self, Rule, Targets};
use crate::limits::{GROUPS_IN_FLIGHT_MAX, OFFSETS_CHECK_INTERVAL};
use crate::{Error, GroupKind, Result, Site, SourceCluster as _};

pub(super) struct Carrier {
    pub(super) kind: GroupKind,
    /// The positions that need no further write, in the mirrors of a link without a prefix.
    written: GroupOffsets,
    /// Those are then read again, because they may have expired or been changed.
    check_due: Option<Instant>,
    pub(super) book: Book,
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

    /// Writes the positions that are [`Self::due`].
    pub(super) async fn carry(&mut self, site: &impl Site, due: GroupOffsets, targets: &Targets) -> Outcome {
        let rule_of = |place: Place<'_>, wanted: &GroupOffset| self.book.rule(targets, place, wanted);
        let results = write_all(site, self.kind, due, &rule_of).await;

        let mut outcome = Outcome::default();
        for (group, wanted, refused) in results {
            match refused {
                Ok(refused) => {
                    self.note_written(&group, wanted, &refused, targets);
                    if !refused.is_empty() {
                        outcome.active.insert(group);
                    }
                }
                Err(error) => drop(outcome.failed.insert(group, (wanted, error))),
            }
        }
        outcome
    }

    fn note_written(&mut self, group: &str, wanted: TopicOffsets, refused: &TopicOffsets, targets: &Targets) {
        for (topic, mut offsets) in wanted {
            // In a promoted topic, a group with members has its own position for good. In active-active they may be dead.
            if let Some(refused) = refused.get(&topic).filter(|_| targets.is_paired(&topic)) {
                offsets.retain(|index, _| !refused.contains_key(index));
            }

            if targets.topics.get(&topic).is_some_and(|target| target.is_remembered) {
                remember(&mut self.book.carried, group, [(topic, offsets)].into());
            } else if refused.is_empty() {
                remember(&mut self.written, group, [(topic, offsets)].into());
            }
        }
    }

    /// Notes what [`Self::carry`] will write of these positions in this cluster's own topics. Returns those that it may write.
    pub(super) async fn announce(
        &self,
        site: &impl Site,
        due: GroupOffsets,
        targets: &Targets,
        brought: &mut Brought,
        outcome: &mut Outcome,
    ) -> GroupOffsets {
        let rule_of = |place: Place<'_>, wanted: &GroupOffset| self.book.rule(targets, place, wanted);

        let mut announced = GroupOffsets::new();
        for (group, wanted, present) in visit(site, self.kind, due, async |_, _, present| Ok(present)).await {
            match present {
                Ok(present) => {
                    brought.announce(self.kind, &group, &present, &changes(&group, &wanted, &present, &rule_of));
                    announced.insert(group, wanted);
                }
                Err(error) => drop(outcome.failed.insert(group, (wanted, error))),
            }
        }
        announced
    }

    /// Commits those positions in `topics` again that the source has too, so that they do not expire before the source's.
    pub(super) async fn renew(
        &self,
        site: &impl Site,
        source: &GroupOffsets,
        targets: &Targets,
        topics: &BTreeSet<String>,
    ) {
        let wanted = take_topics(&mut targets.wanted_by_all(source), &|topic| topics.contains(topic));
        let renew = async |group: &str, wanted: &TopicOffsets, present: TopicOffsets| {
            let agreeing = decide::agreeing(wanted, present);
            if agreeing.is_empty() { Ok(Written::Stored) } else { write(site, self.kind, group, &agreeing).await }
        };

        // Several renewals precede an expiry, so one may fail.
        visit(site, self.kind, wanted, renew).await;
    }

    /// The positions that have changed at the source, by group.
    pub(super) fn due(&mut self, source: &GroupOffsets, targets: &Targets, now: Instant) -> GroupOffsets {
        if self.check_due.is_none_or(|due| due <= now) {
            self.check_due = Some(now + OFFSETS_CHECK_INTERVAL);
            self.forget_written();
        }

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

        let remembered = targets.topics.iter().filter(|(_, target)| target.is_remembered && target.pairing.is_none());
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
        for (group, wanted, written) in write_all(site, self.kind, self.book.owed.clone(), &|_, _| Rule::Raising).await
        {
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

type RuleOf<'a> = &'a dyn Fn(Place<'_>, &GroupOffset) -> Rule;

fn changes(group: &str, wanted: &TopicOffsets, present: &TopicOffsets, rule_of: RuleOf<'_>) -> TopicOffsets {
    decide::changes(wanted, present, &|topic, partition, wanted| rule_of(Place { group, topic, partition }, wanted))
}

/// Returns each group with its wanted positions, and those that it has refused because it has members.
async fn write_all(
    site: &impl Site,
    kind: GroupKind,
    due: GroupOffsets,
    rule_of: RuleOf<'_>,
) -> Vec<(String, TopicOffsets, Result<TopicOffsets>)> {
    let merge = async |group: &str, wanted: &TopicOffsets, present: TopicOffsets| {
        let changes = changes(group, wanted, &present, rule_of);
        let is_refused = !changes.is_empty() && write(site, kind, group, &changes).await? == Written::Refused;
        Ok(if is_refused { changes } else { TopicOffsets::new() })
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
