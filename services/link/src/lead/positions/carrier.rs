//! Writes the positions of one kind of group, and remembers what it has written.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use futures::{StreamExt as _, stream};
use thalweg_messages::link::{GroupOffset, GroupOffsets, MetadataVersion};
use thalweg_model::metadata::ClusterLevel;
use thalweg_raft_types::Limit;
use thalweg_replica::replication::cut::coordinator_of;
use thalweg_service::cluster::{GroupReset, ResetRule, TopicOffsets};

use super::book::{Book, GroupPartition, Overrun, remember, remember_all, take, take_topics};
use super::decide::{Targets, lower_to_forks, rule_in_mirrors};
use super::{Brought, level_6};
use crate::limits::{GROUPS_IN_FLIGHT_MAX, OFFSETS_CHECK_INTERVAL};
use crate::{Error, GroupKind, Result, Site, SourceCluster as _};

pub(super) struct Carrier {
    pub(super) kind: GroupKind,
    /// The positions that need no further write, in the mirrors of a link without a prefix.
    written: GroupOffsets,
    /// The copies that `written` is about, by topic.
    copies: BTreeMap<String, MetadataVersion>,
    /// Those are then written again, because they may have expired or been deleted.
    check_due: Option<Instant>,
    pub(super) book: Book,
}

#[derive(Default)]
pub(super) struct Outcome {
    /// By group, with the positions that it lacks.
    pub(super) failed: BTreeMap<String, (TopicOffsets, Error)>,
}

#[derive(Debug)]
pub(super) enum Written {
    Stored,
    /// The group has members that the rule waits for.
    Refused,
    /// Only an operator can remove the obstacle, such as a group of another kind.
    Impossible(Error),
}

impl Outcome {
    pub(super) fn failure(&self) -> Option<String> {
        self.failed.first_key_value().map(|(group, (_, error))| format!("group `{group:.100}`: {error}"))
    }
}

impl Carrier {
    pub(super) fn new(kind: GroupKind) -> Self {
        Self { kind, written: GroupOffsets::new(), copies: BTreeMap::new(), check_due: None, book: Book::default() }
    }

    pub(super) fn forget_written(&mut self) {
        self.written.clear();
        self.copies.clear();
    }

    /// These positions are not written, unless the source changes them.
    pub(super) fn note_carried(&mut self, positions: GroupOffsets) {
        remember_all(&mut self.book.carried, positions);
    }

    /// Writes the positions that are [`Self::due`].
    pub(super) async fn carry(&mut self, site: &impl Site, due: GroupOffsets, targets: &Targets) -> Outcome {
        let rule_of = |key: GroupPartition<'_>, wanted: &GroupOffset| self.book.rule(targets, key, wanted);
        let results = write_all(site, self.kind, due, &rule_of).await;

        let mut outcome = Outcome::default();
        for (group, wanted, refused) in results {
            match refused {
                Ok(refused) => self.note_written(&group, wanted, &refused, targets),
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
        brought: &mut Brought,
        outcome: &mut Outcome,
    ) -> GroupOffsets {
        let present_of = async |group: &str, _: &TopicOffsets| site.own().positions(self.kind, group).await;

        let mut announced = GroupOffsets::new();
        for (group, wanted, present) in visit(site, due, present_of).await {
            match present {
                Ok(present) => {
                    brought.announce(self.kind, &group, &present, &higher(&wanted, &present));
                    announced.insert(group, wanted);
                }
                Err(error) => drop(outcome.failed.insert(group, (wanted, error))),
            }
        }
        announced
    }

    /// Commits those positions in `topics` again that the source has too, so that they do not expire before the source's.
    /// It also corrects those that belong to the link.
    pub(super) async fn renew(
        &self,
        site: &impl Site,
        source: &GroupOffsets,
        targets: &Targets,
        topics: &BTreeSet<String>,
    ) -> Outcome {
        let wanted = take_topics(&mut targets.wanted_by_all(source), &|topic| topics.contains(topic));
        failures(write_all(site, self.kind, wanted, &|_, _| ResetRule::Renewing).await)
    }

    /// The positions that have changed at the source, by group.
    pub(super) fn due(&mut self, source: &GroupOffsets, targets: &Targets, now: Instant) -> GroupOffsets {
        if self.check_due.is_none_or(|due| due <= now) {
            self.check_due = Some(now + OFFSETS_CHECK_INTERVAL);
            self.forget_written();
        }

        // A failback or `link follow` hands all positions back.
        for (topic, target) in &targets.topics {
            if self.copies.insert(topic.clone(), target.began).is_some_and(|began| began != target.began) {
                take_topics(&mut self.written, &|name| name == topic);
            }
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

    /// The positions that cannot be written now become debts, in place of their groups' earlier ones.
    pub(super) async fn carry_or_owe(
        &mut self,
        site: &impl Site,
        source: &GroupOffsets,
        targets: &Targets,
    ) -> Option<String> {
        take(&mut self.book.owed, &|key| source.contains_key(key.group) && targets.topics.contains_key(key.topic));
        let due = self.due(source, targets, site.now());
        let outcome = self.carry(site, due, targets).await;

        let failure = outcome.failure();
        for (group, (offsets, _)) in outcome.failed {
            remember(&mut self.book.owed, &group, offsets);
        }
        failure
    }

    pub(super) async fn pay_debts(&mut self, site: &impl Site) -> Outcome {
        let image = site.image();
        let rule_of = |key: GroupPartition<'_>, _: &GroupOffset| {
            // A group may have continued since the failover. Only a mirror's positions tell their writers.
            let link = image.topic(key.topic).and_then(|topic| image.links.get(&*topic.mirror.as_ref()?.link));
            match link {
                Some(link) if image.level >= ClusterLevel::SAFEGUARDS => rule_in_mirrors(link),
                _ => ResetRule::Raising,
            }
        };
        self.book.owed.values_mut().for_each(|offsets| lower_to_forks(&image, offsets));
        let mut outcome = failures(write_all(site, self.kind, self.book.owed.clone(), &rule_of).await);
        self.book.owed.retain(|group, _| outcome.failed.contains_key(group));

        for (group, overruns) in self.book.overruns.clone() {
            match self.lower(site, &group, &overruns).await {
                Ok(()) => drop(self.book.overruns.remove(&group)),
                Err(error) => drop(outcome.failed.insert(group, (TopicOffsets::new(), error))),
            }
        }
        outcome
    }

    /// Finishes a rewind of release 0.4.0.
    async fn lower(&self, site: &impl Site, group: &str, overruns: &[Overrun]) -> Result<()> {
        let present = site.own().positions(self.kind, group).await?;
        let mut offsets = TopicOffsets::new();
        for Overrun { topic, partition, position, end } in overruns {
            if present.get(topic).and_then(|offsets| offsets.get(partition)).is_some_and(|at| at.offset == *position) {
                let at = GroupOffset { offset: *end, metadata: String::new(), has_epoch: false };
                offsets.entry(topic.clone()).or_default().insert(*partition, at);
            }
        }

        match write(site, self.kind, group, ResetRule::Fencing, &offsets).await? {
            Written::Stored => Ok(()),
            Written::Refused => Err(Error::Unavailable("it may have read removed records, and has members".to_owned())),
            Written::Impossible(error) => Err(error),
        }
    }
}

type RuleOf<'a> = &'a dyn Fn(GroupPartition<'_>, &GroupOffset) -> ResetRule;

/// Those of the wanted positions that are missing, or higher than the present ones.
fn higher(wanted: &TopicOffsets, present: &TopicOffsets) -> TopicOffsets {
    let mut higher = wanted.clone();
    for (topic, offsets) in &mut higher {
        let present = |index: &i32| present.get(topic)?.get(index);
        offsets.retain(|index, wanted| present(index).is_none_or(|at| at.offset < wanted.offset));
    }
    higher
}

fn failures(results: Vec<(String, TopicOffsets, Result<TopicOffsets>)>) -> Outcome {
    let failed = results.into_iter().filter_map(|(group, wanted, result)| Some((group, (wanted, result.err()?))));
    Outcome { failed: failed.collect() }
}

/// Returns each group with its wanted positions, and those that it has refused.
async fn write_all(
    site: &impl Site,
    kind: GroupKind,
    due: GroupOffsets,
    rule_of: RuleOf<'_>,
) -> Vec<(String, TopicOffsets, Result<TopicOffsets>)> {
    let write_group = async |group: &str, wanted: &TopicOffsets| {
        let mut refused = TopicOffsets::new();
        for (rule, offsets) in by_rule(group, wanted, rule_of) {
            match write(site, kind, group, rule, &offsets).await? {
                Written::Stored => {}
                Written::Refused => {
                    offsets.into_iter().for_each(|(topic, offsets)| refused.entry(topic).or_default().extend(offsets));
                }
                Written::Impossible(error) => return Err(error),
            }
        }
        Ok(refused)
    };
    visit(site, due, write_group).await
}

fn by_rule(group: &str, wanted: &TopicOffsets, rule_of: RuleOf<'_>) -> BTreeMap<ResetRule, TopicOffsets> {
    let mut parts = BTreeMap::<ResetRule, TopicOffsets>::new();
    for (topic, offsets) in wanted {
        for (partition, at) in offsets {
            let rule = rule_of(GroupPartition { group, topic, partition: *partition }, at);
            parts.entry(rule).or_default().entry(topic.clone()).or_default().insert(*partition, at.clone());
        }
    }
    parts
}

/// Runs `step` with each group's name and its wanted positions.
async fn visit<T>(
    site: &impl Site,
    due: GroupOffsets,
    step: impl AsyncFn(&str, &TopicOffsets) -> Result<T>,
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
        step(group, wanted).await
    };
    let one = async |(group, wanted): (String, TopicOffsets)| {
        let result = attempt(&group, &wanted).await;
        (group, wanted, result)
    };

    let at_once = Limit::GroupCommits.for_demand(due.len(), GROUPS_IN_FLIGHT_MAX);
    stream::iter(due).map(one).buffer_unordered(at_once).collect().await
}

pub(super) async fn write(
    site: &impl Site,
    kind: GroupKind,
    group: &str,
    rule: ResetRule,
    offsets: &TopicOffsets,
) -> Result<Written> {
    let image = site.image();
    let offsets = if image.level < ClusterLevel::SAFEGUARDS && rule != ResetRule::Fencing {
        &level_6::changes(&image, rule, offsets, &site.own().positions(kind, group).await?)
    } else {
        offsets
    };
    if offsets.is_empty() {
        return Ok(Written::Stored);
    }

    let reset = GroupReset { rule, ..GroupReset::new(&image, group, kind == GroupKind::Share, offsets) };
    match site.reset_group(reset).await {
        Ok(()) => Ok(Written::Stored),
        Err(Error::HasMembers) => Ok(Written::Refused),
        Err(error @ Error::Invalid(_)) => Ok(Written::Impossible(error)),
        Err(error) => Err(error),
    }
}
