//! Plans a reset of a group's offsets, and commits it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::Serialize;
use thalweg_client::Brokers;
use thalweg_client::offsets::{Moment, TopicOffsets};
use thalweg_protocol::ErrorCode;

use super::committed::{self, Offsets};
pub use super::target::Target;
use super::target::{Known, moved};
use super::{Listed, commit, share_offsets};
use crate::scope::{self, Scope};
use crate::{Error, Result};

#[derive(Debug, Clone)]
pub struct Goal {
    /// Empty for every partition with a committed offset.
    pub scopes: Vec<Scope>,
    pub targets: Targets,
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
    pub changes: Vec<Change>,
    /// The offsets of each change's log.
    logs: Vec<Range<i64>>,
}

/// A topic's offsets at its start, at its end, and at the target's time.
struct Lookups<'a> {
    topic: &'a str,
    starts: TopicOffsets,
    ends: TopicOffsets,
    times: Option<TopicOffsets>,
}

impl Plan {
    /// Changes nothing. `all` is the list of groups; a commit creates a group that it lacks. Any failed lookup fails
    /// the plan.
    pub async fn new(brokers: &mut impl Brokers, all: &[Listed], group: &str, goal: &Goal) -> Result<Self> {
        let listed = all.iter().find(|listed| listed.group == group);
        if let Some(listed) = listed {
            check_idle(brokers, listed).await?;
        }
        let mut plan = Self {
            group: group.to_owned(),
            is_share: listed.is_some_and(Listed::is_share),
            changes: Vec::new(),
            logs: Vec::new(),
        };
        let committed = committed::of(brokers, group, plan.is_share).await?;
        for (name, named) in partitions(group, goal, &committed)? {
            let topic = scope::topic(brokers, &name).await?;
            let mut lookups = Lookups {
                topic: &name,
                starts: brokers.offsets(&topic, Moment::Earliest).await?,
                ends: brokers.offsets(&topic, Moment::Latest { read_committed: false }).await?,
                times: None,
            };
            if let Targets::Same(Target::Time(unix_ms)) = goal.targets {
                lookups.times = Some(brokers.offsets(&topic, Moment::Time { unix_ms, read_committed: false }).await?);
            }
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

    pub async fn commit(&self, brokers: &mut impl Brokers) -> Result<()> {
        if self.is_share {
            return share_offsets::alter(brokers, &self.group, &self.changes).await;
        }
        commit::commit(brokers, &self.group, &self.changes).await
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
        let (earliest, latest) = (get(&self.starts)?, get(&self.ends)?);
        Ok(Known { earliest, latest, committed, at_time: self.times.as_ref().map(get).transpose()? })
    }
}

/// Running members would continue at their own positions, and overwrite the reset.
pub async fn check_idle(brokers: &mut impl Brokers, listed: &Listed) -> Result<()> {
    match super::state(brokers, listed).await.filter(|state| state != "Empty" && state != "Dead") {
        Some(state) => Err(Error::GroupInUse { group: listed.group.clone(), state }),
        None => Ok(()),
    }
}

/// The partitions to reset, by topic. `None` stands for all.
fn partitions(group: &str, goal: &Goal, committed: &Offsets) -> Result<BTreeMap<String, Option<BTreeSet<i32>>>> {
    if !goal.scopes.is_empty() {
        return Ok(scope::merge(&goal.scopes));
    }
    if committed.is_empty() {
        return Err(Error::NoOffsets { group: group.to_owned() });
    }
    Ok(scope::merge(&committed.keys().map(|(topic, index)| Scope::one(topic, *index)).collect::<Vec<_>>()))
}
