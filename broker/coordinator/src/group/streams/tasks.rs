//! Task sets. A task is one subtopology on one partition of its source topics.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_protocol::StrBytes;

/// Partitions by subtopology.
pub(crate) type Tasks = BTreeMap<StrBytes, BTreeSet<i32>>;

/// Tasks with their assignment epochs.
pub(crate) type EpochTasks = BTreeMap<StrBytes, BTreeMap<i32, i32>>;

/// A member's target tasks, or the tasks that it reports.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct TaskSet {
    pub(crate) active: Tasks,
    pub(crate) standby: Tasks,
    pub(crate) warmup: Tasks,
}

/// The tasks assigned to a member.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct GivenTasks {
    pub(crate) active: EpochTasks,
    pub(crate) standby: Tasks,
    pub(crate) warmup: Tasks,
}

impl TaskSet {
    pub(crate) fn is_empty(&self) -> bool {
        self.active.is_empty() && self.standby.is_empty() && self.warmup.is_empty()
    }

    /// Whether the set contains any task of `given` in the same role.
    pub(crate) fn contains_any(&self, given: &GivenTasks) -> bool {
        let active = given.active.iter().any(|(id, partitions)| {
            self.active.get(id).is_some_and(|mine| partitions.keys().any(|partition| mine.contains(partition)))
        });
        active || overlap(&self.standby, &given.standby) || overlap(&self.warmup, &given.warmup)
    }

    /// Whether the set is a subset of `given`.
    pub(crate) fn is_within(&self, given: &GivenTasks) -> bool {
        let active = self.active.iter().all(|(id, partitions)| {
            given.active.get(id).is_some_and(|given| partitions.iter().all(|partition| given.contains_key(partition)))
        });
        active && is_subset(&self.standby, &given.standby) && is_subset(&self.warmup, &given.warmup)
    }
}

impl GivenTasks {
    pub(crate) fn is_empty(&self) -> bool {
        self.active.is_empty() && self.standby.is_empty() && self.warmup.is_empty()
    }

    pub(crate) fn merged(mut self, other: Self) -> Self {
        for (id, partitions) in other.active {
            self.active.entry(id).or_default().extend(partitions);
        }
        for (id, partitions) in other.standby {
            self.standby.entry(id).or_default().extend(partitions);
        }
        for (id, partitions) in other.warmup {
            self.warmup.entry(id).or_default().extend(partitions);
        }
        self
    }

    /// Without the epochs.
    pub(crate) fn tasks(&self) -> TaskSet {
        let active = self.active.iter().map(|(id, partitions)| (id.clone(), partitions.keys().copied().collect()));
        TaskSet { active: active.collect(), standby: self.standby.clone(), warmup: self.warmup.clone() }
    }
}

fn overlap(a: &Tasks, b: &Tasks) -> bool {
    a.iter().any(|(id, partitions)| b.get(id).is_some_and(|other| !partitions.is_disjoint(other)))
}

fn is_subset(a: &Tasks, b: &Tasks) -> bool {
    a.iter().all(|(id, partitions)| b.get(id).is_some_and(|other| partitions.is_subset(other)))
}
