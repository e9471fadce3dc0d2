//! Plans resets of groups' offsets, and commits them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::Serialize;
use thalweg_client::Brokers;
use thalweg_client::metadata::Topic;
use thalweg_client::offsets::TopicOffsets;
use thalweg_messages::admin::AdminRequest;
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::{AlterShareGroupOffsetsRequest, OffsetCommitRequest};

use super::Listed;
use super::commit::{self, Commit, Refusals};
use super::committed::{self, Offsets, Reader};
use super::members::{self, Assigned, Member};
pub use super::target::Target;
use super::target::{Known, moved};
use crate::extents::{Extent, Extents};
use crate::lists::merge;
use crate::scope::{self, Scope, Topics};
use crate::{Error, Result, nodes};

#[derive(Debug, Clone)]
pub struct Goal {
    pub group: String,
    /// Empty for every partition with a committed offset.
    pub scopes: Vec<Scope>,
    pub targets: Targets,
    /// A group that does not exist becomes a share group.
    pub creates_share_group: bool,
    pub members: Members,
}

/// The treatment of a consumer group's members. A share group must have none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Members {
    /// A group with members is refused.
    Refuse,
    /// They lose their partitions, and join again at the new offsets. Only Thalweg can do that (ADR 0078).
    Fence,
}

#[derive(Debug, Clone)]
pub enum Targets {
    Same(Target),
    /// An offset for each topic and partition, as from a file.
    Listed(BTreeMap<(String, i32), i64>),
}

/// One partition's offset, before and after.
#[derive(Debug, Clone, Serialize)]
pub struct Change {
    pub group: String,
    pub topic: String,
    pub partition: i32,
    pub before: Option<i64>,
    pub after: i64,
    /// The requested offset, if it is out of range and `after` is the nearest one.
    #[serde(skip)]
    pub wanted: Option<i64>,
}

/// One group's reset.
#[derive(Debug, Clone)]
pub struct Plan {
    group: String,
    is_share: bool,
    fences_members: bool,
    pub changes: Vec<Change>,
    /// The offsets of each change's log.
    logs: Vec<Range<i64>>,
    /// They keep the fenced members where they are in their other partitions.
    pins: Pins,
}

/// The partitions to reset, by topic. `None` stands for all.
type Partitions = BTreeMap<String, Option<BTreeSet<i32>>>;

/// Offsets by topic and partition.
type Pins = BTreeMap<String, BTreeMap<i32, i64>>;

/// A reset whose topics are not looked up yet.
struct Draft<'a> {
    goal: &'a Goal,
    is_share: bool,
    committed: Offsets,
    partitions: Partitions,
    /// The topic and the index of each further partition that a member to be fenced reads.
    others: BTreeSet<(String, i32)>,
}

/// A topic's offsets at its start, at its end, and at the target's time.
struct Lookups<'a> {
    topic: &'a str,
    extent: Extent<'a>,
}

/// Changes nothing. `all` is the list of groups; a commit creates a group that it lacks. Any failed lookup fails the
/// plans that need it.
pub async fn plan(brokers: &mut impl Brokers, all: &[Listed], goals: &[Goal]) -> Vec<Result<Plan>> {
    let mut drafts = draft(brokers, all, goals).await;
    find_others(brokers, all, &mut drafts).await;
    let names: BTreeSet<&str> = drafts.iter().flatten().flat_map(Draft::topics).collect();
    let names = Vec::from_iter(names);
    let topics = Topics::look_up(brokers, &names).await;

    let mut times: Vec<(&Topic, i64)> = Vec::new();
    for draft in drafts.iter().flatten() {
        let Some(unix_ms) = draft.goal.time_ms() else { continue };
        times.extend(draft.partitions.keys().filter_map(|name| Some((topics.get(name).ok()?, unix_ms))));
    }
    let mut extents = Extents::look_up(brokers, &topics.found()).await;
    extents.look_up_times(brokers, &times).await;

    drafts.into_iter().map(|draft| Plan::new(draft?, &topics, &extents)).collect()
}

async fn draft<'a>(brokers: &mut impl Brokers, all: &[Listed], goals: &'a [Goal]) -> Vec<Result<Draft<'a>>> {
    let by_name: BTreeMap<&str, &Listed> = all.iter().map(|listed| (listed.group.as_str(), listed)).collect();
    let must_be_idle = |goal: &Goal| {
        by_name.get(goal.group.as_str()).copied().filter(|listed| goal.members == Members::Refuse || listed.is_share())
    };
    let mut checks = check_idle(brokers, &goals.iter().filter_map(must_be_idle).collect::<Vec<_>>()).await.into_iter();

    let mut idle = Vec::new();
    for goal in goals {
        let is_share = by_name.get(goal.group.as_str()).is_some_and(|listed| listed.is_share());
        let check = must_be_idle(goal).and_then(|_| checks.next());
        idle.push(check.unwrap_or(Ok(())).map(|()| Reader { group: &goal.group, is_share }));
    }
    let readers: Vec<Reader<'_>> = idle.iter().flatten().copied().collect();
    let committed = merge(idle, committed::of_groups(brokers, &readers).await);

    let drafts = goals.iter().zip(committed).map(|(goal, committed)| {
        let committed = committed?;
        let is_share = by_name.get(goal.group.as_str()).map_or(goal.creates_share_group, |listed| listed.is_share());
        Ok(Draft { goal, is_share, partitions: partitions(goal, &committed)?, committed, others: BTreeSet::new() })
    });
    drafts.collect()
}

async fn find_others(brokers: &mut impl Brokers, all: &[Listed], drafts: &mut [Result<Draft<'_>>]) {
    let running = |draft: &Result<Draft<'_>>| {
        let draft = draft.as_ref().ok().filter(|draft| draft.goal.members == Members::Fence && !draft.is_share)?;
        all.iter().find(|listed| listed.group == draft.goal.group)
    };
    let groups: Vec<&Listed> = drafts.iter().filter_map(running).collect();
    if groups.is_empty() {
        return;
    }

    let described = members::describe(brokers, &groups).await;
    for (outcome, described) in drafts.iter_mut().filter(|draft| running(draft).is_some()).zip(described) {
        match (outcome, described) {
            (Ok(draft), Ok(described)) => draft.note_members(&described.members),
            (outcome, Err(error)) => *outcome = Err(error),
            (Err(_), Ok(_)) => {}
        }
    }
}

/// Commits the plans' offsets.
pub async fn commit(brokers: &mut impl Brokers, plans: &[Plan]) -> Vec<Result<()>> {
    let mut of_share_groups = Vec::new();
    let mut of_others = Vec::new();
    for plan in plans.iter().filter(|plan| !plan.fences_members) {
        let commits = if plan.is_share { &mut of_share_groups } else { &mut of_others };
        commits.push(Commit { group: &plan.group, changes: &plan.changes });
    }

    let mut of_share_groups =
        commit::send::<AlterShareGroupOffsetsRequest>(brokers, &of_share_groups).await.into_iter();
    let mut of_others = commit::send::<OffsetCommitRequest>(brokers, &of_others).await.into_iter();

    let mut outcomes = Vec::new();
    for plan in plans {
        if plan.fences_members {
            outcomes.push(nodes::call_thalweg(brokers, &plan.fencing_request()).await.map(drop));
        } else {
            let outcome = if plan.is_share { of_share_groups.next() } else { of_others.next() };
            outcomes.extend(outcome.map(|outcome| plan.explain(outcome)));
        }
    }
    outcomes
}

impl Goal {
    const fn time_ms(&self) -> Option<i64> {
        match self.targets {
            Targets::Same(Target::Time(unix_ms)) => Some(unix_ms),
            _ => None,
        }
    }
}

impl Draft<'_> {
    fn topics(&self) -> impl Iterator<Item = &str> {
        self.partitions.keys().chain(self.others.iter().map(|(topic, _)| topic)).map(String::as_str)
    }

    fn note_members(&mut self, members: &[Member]) {
        let is_fenced = |member: &&Member| {
            let assigned = member.assigned.iter().map(|assigned| &assigned.topic);
            assigned.chain(member.subscribed.iter().flatten()).any(|topic| self.partitions.contains_key(topic))
        };
        for Assigned { topic, partitions } in members.iter().filter(is_fenced).flat_map(|member| &member.assigned) {
            let is_reset = |index: &i32| {
                self.partitions.get(topic).is_some_and(|named| named.as_ref().is_none_or(|it| it.contains(index)))
            };
            let others = partitions.iter().filter(|index| !is_reset(index)).map(|index| (topic.clone(), *index));
            self.others.extend(others);
        }
    }

    /// Without a valid commit, a fenced member begins again where its `auto.offset.reset` says, by default at the end.
    ///
    /// Returns an offset for each such partition that is empty. In any other, only the member knows its position.
    fn pins(&self, extents: &Extents) -> Result<Pins> {
        let (mut pins, mut partitions) = (Pins::new(), Vec::new());
        for key @ (topic, index) in &self.others {
            let committed = self.committed.get(key).map(|committed| committed.offset);
            let Known { earliest, latest, .. } =
                Lookups { topic, extent: extents.of(topic, None)? }.known(*index, None)?;
            match committed {
                Some(offset) if offset >= earliest => {}
                _ if earliest == latest => _ = pins.entry(topic.clone()).or_default().insert(*index, earliest),
                _ => partitions.push(format!("{topic}:{index}")),
            }
        }
        if partitions.is_empty() {
            Ok(pins)
        } else {
            Err(Error::Uncommitted { group: self.goal.group.clone(), partitions })
        }
    }
}

impl Plan {
    fn new(draft: Draft<'_>, topics: &Topics, extents: &Extents) -> Result<Self> {
        let pins = draft.pins(extents)?;
        let Draft { goal, is_share, committed, partitions, .. } = draft;
        let fences_members = goal.members == Members::Fence && !is_share;
        let mut plan =
            Self { group: goal.group.clone(), is_share, fences_members, changes: Vec::new(), logs: Vec::new(), pins };
        for (name, named) in partitions {
            let topic = topics.get(&name)?;
            let lookups = Lookups { topic: &name, extent: extents.of(&name, goal.time_ms())? };
            for partition in named.unwrap_or_else(|| topic.partitions.iter().map(|it| it.index).collect()) {
                plan.add(&lookups, partition, &goal.targets, &committed)?;
            }
        }
        Ok(plan)
    }

    /// For offsets from an earlier plan. Outside its log, an offset makes a member follow its `auto.offset.reset`.
    pub fn keep_within_logs(&mut self) {
        for (change, log) in self.changes.iter_mut().zip(&self.logs) {
            change.after = change.after.max(log.start).min(log.end);
        }
    }

    fn fencing_request(&self) -> AdminRequest {
        let mut offsets = self.pins.clone();
        for change in &self.changes {
            offsets.entry(change.topic.clone()).or_default().insert(change.partition, change.after);
        }
        AdminRequest::ResetGroup { group: self.group.clone(), offsets }
    }

    fn explain(&self, outcome: thalweg_client::Result<Refusals>) -> Result<()> {
        let refusals = outcome.map_err(|refusal| match refusal.code() {
            // The coordinator's errors for a commit without a member id, in a group that has members.
            Some(code @ (ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration)) => {
                Error::GroupRejoined { group: self.group.clone(), code }
            }
            _ => refusal.into(),
        })?;
        let Some(error) = refusals.values().next().cloned() else { return Ok(()) };

        let is_done = |change: &&Change| !refusals.contains_key(&(change.topic.clone(), change.partition));
        Err(Error::PartlyReset { done: self.changes.iter().filter(is_done).cloned().collect(), error })
    }

    fn add(&mut self, lookups: &Lookups<'_>, partition: i32, targets: &Targets, committed: &Offsets) -> Result<()> {
        let key = (lookups.topic.to_owned(), partition);
        let before = committed.get(&key).map(|committed| committed.offset);
        let known = lookups.known(partition, before)?;
        let target = match targets {
            Targets::Same(target) => Some(*target),
            Targets::Listed(offsets) => offsets.get(&key).copied().map(Target::Offset),
        };
        let (topic, group) = (key.0, self.group.clone());
        let Some(target) = target else { return Err(Error::NotListed { topic, partition }) };
        let Ok(moved) = moved(&target, known) else { return Err(Error::NothingToShift { topic, partition }) };
        self.logs.push(known.earliest..known.latest);
        self.changes.push(Change { group, topic, partition, before, after: moved.offset, wanted: moved.wanted });
        Ok(())
    }
}

impl Lookups<'_> {
    fn known(&self, partition: i32, committed: Option<i64>) -> Result<Known> {
        let get = |offsets: &TopicOffsets| {
            offsets.get(partition).map_err(|error| match error.code() {
                Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::LeaderNotAvailable) => {
                    Error::NoLeader { topic: self.topic.to_owned(), partition }
                }
                _ => Error::Lookup { topic: self.topic.to_owned(), error },
            })
        };
        let earliest = get(self.extent.starts)?;
        let latest = get(self.extent.ends)?;
        Ok(Known { earliest, latest, committed, at_time: self.extent.times.map(get).transpose()? })
    }
}

/// Running members would continue at their own positions, and overwrite the reset.
pub async fn check_idle(brokers: &mut impl Brokers, groups: &[&Listed]) -> Vec<Result<()>> {
    let states = super::states(brokers, groups).await;
    let checks = groups.iter().zip(states).map(|(listed, state)| match state {
        Some(state) if state != "Empty" && state != "Dead" => {
            Err(Error::GroupInUse { group: listed.group.clone(), state })
        }
        _ => Ok(()),
    });
    checks.collect()
}

fn partitions(goal: &Goal, committed: &Offsets) -> Result<Partitions> {
    if !goal.scopes.is_empty() {
        return Ok(scope::merge(&goal.scopes));
    }
    if committed.is_empty() {
        return Err(Error::NoOffsets { group: goal.group.clone() });
    }
    Ok(scope::merge(&committed.keys().map(|(topic, index)| Scope::one(topic, *index)).collect::<Vec<_>>()))
}
