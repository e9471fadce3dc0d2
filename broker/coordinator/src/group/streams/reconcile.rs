//! Moves a member towards its target assignment (Kafka's `CurrentAssignmentBuilder` for tasks). The member first
//! revokes tasks outside its target. It then advances to the new epoch and receives tasks as others release them. A
//! task that only changes role keeps its state open throughout.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_protocol::StrBytes;

use super::group::BlockingTasks;
use super::member::{CurrentTasks, MemberState};
use super::tasks::{EpochTasks, GivenTasks, TaskSet, Tasks};
use crate::group::consumer::Refusal;

/// The inputs of one reconciliation step.
pub(crate) struct Situation<'a> {
    pub(crate) target_epoch: i32,
    pub(crate) target: &'a TaskSet,
    /// The owned tasks, if the request reports them.
    pub(crate) owned: Option<&'a TaskSet>,
    pub(crate) blocking: &'a BlockingTasks<'a>,
}

/// Returns the member's next assignment, or the current one if it cannot advance.
pub(crate) fn reconcile(current: &CurrentTasks, to: &Situation<'_>) -> Result<CurrentTasks, Refusal> {
    match current.state {
        MemberState::Stable if current.epoch == to.target_epoch => Ok(current.clone()),
        MemberState::Stable | MemberState::Unreleased => Ok(to.next(current, current.epoch)),
        MemberState::Unrevoked if to.still_has(&current.revoking) => Ok(current.clone()),
        MemberState::Unrevoked => Ok(to.next(current, current.epoch.saturating_add(1))),
        MemberState::Unknown if to.owned.is_some_and(TaskSet::is_empty) => Ok(to.next(current, to.target_epoch)),
        MemberState::Unknown => Err(Refusal::fenced(
            "The streams group member is in a unknown state. The member must abandon all its tasks and rejoin.",
        )),
    }
}

/// The difference between assignment and target. `waits` is set if a new task is not released yet.
#[derive(Default)]
struct Difference {
    kept: GivenTasks,
    revoked: GivenTasks,
    added: GivenTasks,
    waits: bool,
}

impl Difference {
    /// Converts active tasks directly to standbys when the target demotes them.
    fn demote(&mut self, assigned: &GivenTasks) {
        for (id, partitions) in &assigned.active {
            for partition in partitions.keys() {
                if take(&mut self.added.standby, id, *partition) {
                    self.kept.standby.entry(id.clone()).or_default().insert(*partition);
                }
            }
        }
    }
}

fn tasks(of: &Tasks) -> impl Iterator<Item = (&StrBytes, i32)> {
    of.iter().flat_map(|(id, partitions)| partitions.iter().map(move |partition| (id, *partition)))
}

/// Removes the task. Returns whether it was present.
fn take(from: &mut Tasks, id: &StrBytes, partition: i32) -> bool {
    let Some(partitions) = from.get_mut(id) else { return false };
    let was_there = partitions.remove(&partition);
    if partitions.is_empty() {
        from.remove(id);
    }
    was_there
}

impl Situation<'_> {
    /// Assumed true if the request omits the member's tasks.
    fn still_has(&self, revoking: &GivenTasks) -> bool {
        self.owned.is_none_or(|owned| owned.contains_any(revoking))
    }

    fn next(&self, current: &CurrentTasks, epoch: i32) -> CurrentTasks {
        let mut difference = Difference::default();
        self.compare_active(&current.assigned.active, &mut difference);
        for copies in [Copies::Standby, Copies::Warmup] {
            self.compare_copies(copies, &current.assigned, &mut difference);
        }
        difference.demote(&current.assigned);
        let revokes = self.promote(&current.assigned, &mut difference);
        let Difference { kept, revoked, added, waits } = difference;
        if revokes {
            return moved(current, MemberState::Unrevoked, epoch, kept, revoked);
        }
        let state = if waits { MemberState::Unreleased } else { MemberState::Stable };
        moved(current, state, self.target_epoch, kept.merged(added), GivenTasks::default())
    }

    /// Keeps a standby that the target promotes until the active task is assigned. Returns whether the member must
    /// revoke other tasks first.
    fn promote(&self, assigned: &GivenTasks, difference: &mut Difference) -> bool {
        let is_promoted = |(id, partition): &(&StrBytes, i32)| {
            self.target.active.get(*id).is_some_and(|partitions| partitions.contains(partition))
        };
        let promoted: Vec<(&StrBytes, i32)> = tasks(&assigned.standby).filter(is_promoted).collect();
        for (id, partition) in &promoted {
            take(&mut difference.revoked.standby, id, *partition);
        }
        let revokes = !difference.revoked.is_empty() && self.still_has(&difference.revoked);
        for (id, partition) in promoted {
            let runs = difference.added.active.get(id).is_some_and(|partitions| partitions.contains_key(&partition));
            if revokes || !runs {
                difference.kept.standby.entry(id.clone()).or_default().insert(partition);
            }
        }
        revokes
    }

    fn compare_active(&self, assigned: &EpochTasks, difference: &mut Difference) {
        let ids: BTreeSet<&StrBytes> = assigned.keys().chain(self.target.active.keys()).collect();
        let (none, nothing) = (BTreeMap::new(), BTreeSet::new());
        for id in ids {
            let assigned = assigned.get(id).unwrap_or(&none);
            let target = self.target.active.get(id).unwrap_or(&nothing);
            for (partition, since) in assigned {
                let into = if target.contains(partition) { &mut difference.kept } else { &mut difference.revoked };
                into.active.entry(id.clone()).or_default().insert(*partition, *since);
            }
            for partition in target.iter().filter(|partition| !assigned.contains_key(*partition)) {
                if self.blocking.is_free(id, *partition) {
                    difference.added.active.entry(id.clone()).or_default().insert(*partition, self.target_epoch);
                } else {
                    difference.waits = true;
                }
            }
        }
    }

    fn compare_copies(&self, copies: Copies, assigned: &GivenTasks, difference: &mut Difference) {
        let (assigned, target) = match copies {
            Copies::Standby => (&assigned.standby, &self.target.standby),
            Copies::Warmup => (&assigned.warmup, &self.target.warmup),
        };
        let ids: BTreeSet<&StrBytes> = assigned.keys().chain(target.keys()).collect();
        let nothing = BTreeSet::new();
        for id in ids {
            let (assigned, target) = (assigned.get(id).unwrap_or(&nothing), target.get(id).unwrap_or(&nothing));
            for partition in assigned {
                let into = if target.contains(partition) { &mut difference.kept } else { &mut difference.revoked };
                copies.of(into).entry(id.clone()).or_default().insert(*partition);
            }
            for partition in target.difference(assigned) {
                if self.blocking.is_free_for_copy(id, *partition) {
                    copies.of(&mut difference.added).entry(id.clone()).or_default().insert(*partition);
                } else {
                    difference.waits = true;
                }
            }
        }
    }
}

/// The roles in which a member holds a copy of a task's state.
#[derive(Clone, Copy)]
enum Copies {
    Standby,
    Warmup,
}

impl Copies {
    const fn of(self, tasks: &mut GivenTasks) -> &mut Tasks {
        match self {
            Self::Standby => &mut tasks.standby,
            Self::Warmup => &mut tasks.warmup,
        }
    }
}

fn moved(
    current: &CurrentTasks,
    state: MemberState,
    epoch: i32,
    assigned: GivenTasks,
    revoking: GivenTasks,
) -> CurrentTasks {
    CurrentTasks { epoch, previous_epoch: current.epoch, state, assigned, revoking }
}
