//! A member's next step towards its target (Kafka's `CurrentAssignmentBuilder` for tasks): it gives up what it is not to
//! have, and only then goes on to the new epoch, and it gets what others have given up. Where only its role in a task changes, the
//! state stays in use all the while.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_protocol::StrBytes;

use super::group::Held;
use super::member::{CurrentTasks, MemberState};
use super::tasks::{EpochTasks, GivenTasks, TaskSet, Tasks};
use crate::group::consumer::Refusal;

/// What the next step depends on.
pub(crate) struct Situation<'a> {
    pub(crate) target_epoch: i32,
    pub(crate) target: &'a TaskSet,
    /// What the member says that it has, if it says so.
    pub(crate) owned: Option<&'a TaskSet>,
    pub(crate) held: &'a Held<'a>,
}

/// Where the member is after the step; as it was, if it cannot go on.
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

/// What stays, what is to go, what is new, and whether something new is not free yet.
#[derive(Default)]
struct Difference {
    kept: GivenTasks,
    revoked: GivenTasks,
    added: GivenTasks,
    waits: bool,
}

impl Difference {
    /// Of a task that the member is not to run any more, but to keep a copy of, it makes the copy at once.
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

/// Whether the task was among them.
fn take(from: &mut Tasks, id: &StrBytes, partition: i32) -> bool {
    let Some(partitions) = from.get_mut(id) else { return false };
    let was_there = partitions.remove(&partition);
    if partitions.is_empty() {
        from.remove(id);
    }
    was_there
}

impl Situation<'_> {
    /// As long as the member does not say what it has, it has everything.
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

    /// A copy of a task that the member is to run is not given up, but kept until the task is the member's. Whether there is something else
    /// that it has to give up first.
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
                if self.held.is_free(id, *partition) {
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
                if self.held.is_free_for_copy(id, *partition) {
                    copies.of(&mut difference.added).entry(id.clone()).or_default().insert(*partition);
                } else {
                    difference.waits = true;
                }
            }
        }
    }
}

/// What a member keeps copies of a task's state for.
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
