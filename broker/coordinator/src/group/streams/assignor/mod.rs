//! Kafka's `StickyTaskAssignor`. An active task goes to its current owner, else to a member with its state, else to the
//! least loaded process. Standbys go to other processes than the active task. The lowest id breaks ties, where Kafka
//! depends on hash order.

mod copies;
mod racks;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use thalweg_protocol::StrBytes;

use self::racks::Racks;
use super::progress::Progress;
use super::tasks::{TaskSet, Tasks};

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct TaskId {
    subtopology: StrBytes,
    partition: i32,
}

/// The assignor's view of a member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct MemberSpec {
    pub(crate) process_id: StrBytes,
    /// The values of the rack-aware tags, most important first.
    pub(crate) rack: Vec<Option<StrBytes>>,
    /// The member's previous target.
    pub(crate) active: Tasks,
    pub(crate) standby: Tasks,
    /// Offsets of the member's local state, including tasks from before a restart.
    pub(crate) progress: Rc<Progress>,
}

/// The tasks to assign.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Work {
    /// The task count of each subtopology.
    pub(crate) tasks: BTreeMap<StrBytes, i32>,
    /// Stateful subtopologies. Only their tasks have standbys.
    pub(crate) stateful: BTreeSet<StrBytes>,
    pub(crate) standby_replicas: usize,
}

/// An application instance. Its members have separate task counts but share local state.
#[derive(Debug, Default)]
struct Process {
    /// The task count of each member.
    members: BTreeMap<StrBytes, usize>,
    /// Members in ascending order of task count.
    by_count: BTreeSet<(usize, StrBytes)>,
    tasks: usize,
    blocking: BTreeSet<TaskId>,
}

/// Tasks per member, as the bits of an `f64`. Non-negative floats sort like their bits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Load(u64);

impl Process {
    fn add_member(&mut self, id: &StrBytes) {
        self.members.insert(id.clone(), 0);
        self.by_count.insert((0, id.clone()));
    }

    #[expect(clippy::cast_precision_loss, reason = "there are not as many tasks as that")]
    fn load(&self) -> Load {
        Load((self.tasks as f64 / self.members.len() as f64).to_bits())
    }

    fn is_lighter_than(&self, other: &Self) -> bool {
        self.load() < other.load()
    }

    fn lightest_member(&self) -> Option<StrBytes> {
        self.by_count.first().map(|(_, id)| id.clone())
    }

    /// Returns the member's new task count.
    fn give(&mut self, member: &StrBytes, task: TaskId) -> usize {
        let count = self.members.entry(member.clone()).or_default();
        self.by_count.remove(&(*count, member.clone()));
        *count += 1;
        self.by_count.insert((*count, member.clone()));
        self.tasks += 1;
        self.blocking.insert(task);
        *count
    }
}

/// The task limit per member: an even share of the remaining tasks. The first members to fill up take the remainder.
#[derive(Debug)]
struct Quota {
    tasks: usize,
    members: usize,
    share: usize,
}

impl Quota {
    fn new(tasks: usize, members: usize) -> Self {
        Self { tasks, members, share: share(tasks, members) }
    }

    /// Records a member's new task count. Once it reaches the quota, the quota is recomputed for the other members.
    fn note(&mut self, count: usize) {
        if count == self.share {
            self.members = self.members.saturating_sub(1);
            self.tasks = self.tasks.saturating_sub(count);
            self.share = share(self.tasks, self.members);
        }
    }
}

const fn share(tasks: usize, members: usize) -> usize {
    if members == 0 { 0 } else { tasks.div_ceil(members) }
}

/// Targets by member; every member has one.
pub(crate) fn assign(members: &BTreeMap<StrBytes, MemberSpec>, work: &Work) -> BTreeMap<StrBytes, TaskSet> {
    let mut state = State::new(members, work);
    if !members.is_empty() {
        state.assign_active();
        if work.standby_replicas > 0 {
            state.assign_standby();
        }
    }
    state.targets
}

struct State<'a> {
    members: &'a BTreeMap<StrBytes, MemberSpec>,
    work: &'a Work,
    processes: BTreeMap<StrBytes, Process>,
    /// Processes in ascending order of load.
    by_load: BTreeSet<(Load, StrBytes)>,
    active_before: BTreeMap<TaskId, StrBytes>,
    /// The members with a copy of each task's state, best first.
    standby_before: BTreeMap<TaskId, Vec<StrBytes>>,
    racks: Racks,
    targets: BTreeMap<StrBytes, TaskSet>,
    active_quota: Quota,
    quota: Quota,
}

impl<'a> State<'a> {
    fn new(members: &'a BTreeMap<StrBytes, MemberSpec>, work: &'a Work) -> Self {
        let mut processes: BTreeMap<StrBytes, Process> = BTreeMap::new();
        let (mut active_before, mut racks) = (BTreeMap::new(), Racks::default());
        for (id, member) in members {
            processes.entry(member.process_id.clone()).or_default().add_member(id);
            active_before.extend(ids(&member.active).map(|task| (task, id.clone())));
        }
        for member in members.values() {
            if let Some(process) = processes.get(&member.process_id) {
                racks.add(&member.process_id, &member.rack, process.load());
            }
        }
        let count = |stateful: bool| -> usize {
            let counted = work.tasks.iter().filter(|(id, _)| !stateful || work.stateful.contains(*id));
            counted.map(|(_, count)| usize::try_from(*count).unwrap_or(0)).sum()
        };
        let (active, copies) = (count(false), count(true) * work.standby_replicas);
        Self {
            members,
            work,
            by_load: processes.iter().map(|(id, process)| (process.load(), id.clone())).collect(),
            processes,
            active_before,
            standby_before: copies::owners(members, work),
            racks,
            targets: members.keys().map(|id| (id.clone(), TaskSet::default())).collect(),
            active_quota: Quota::new(active, members.len()),
            quota: Quota::new(active + copies, members.len()),
        }
    }

    /// All tasks, sorted by subtopology and partition.
    fn all(&self) -> Vec<TaskId> {
        let of = |(id, count): (&StrBytes, &i32)| {
            let id = id.clone();
            (0..*count).map(move |partition| TaskId { subtopology: id.clone(), partition })
        };
        self.work.tasks.iter().flat_map(of).collect()
    }

    fn assign_active(&mut self) {
        let mut tasks = self.all();
        // Partition by partition, so that no member gets all of one subtopology.
        tasks.sort_by(|a, b| (a.partition, &a.subtopology).cmp(&(b.partition, &b.subtopology)));
        let tasks = self.keep(tasks, |state, task| state.active_before.get(task).cloned());
        let mut tasks = self.keep(tasks, |state, task| state.lightest_with_copy(task, |_| true));
        tasks.sort();
        for task in tasks {
            if let Some(member) = self.lightest(None) {
                self.give(&member, task, true);
            }
        }
    }

    /// Assigns each task to the member that `owner` selects, if it is below its quota. Returns the unassigned tasks.
    fn keep(&mut self, tasks: Vec<TaskId>, owner: impl Fn(&Self, &TaskId) -> Option<StrBytes>) -> Vec<TaskId> {
        let mut left = Vec::new();
        for task in tasks {
            match owner(self, &task).filter(|member| self.count(member) < self.active_quota.share) {
                Some(member) => self.give(&member, task, true),
                None => left.push(task),
            }
        }
        left
    }

    /// Picks an eligible member with a copy of the task's state (Kafka's `findPrevMemberWithLeastLoad`). A later
    /// candidate wins only if both it and its process are less loaded.
    fn lightest_with_copy(&self, task: &TaskId, fits: impl Fn(&StrBytes) -> bool) -> Option<StrBytes> {
        let mut best: Option<(&StrBytes, &Process)> = None;
        for owner in self.standby_before.get(task)?.iter().filter(|owner| fits(owner)) {
            let process = self.process_of(owner)?;
            let is_lighter = |(known, of): (&StrBytes, &Process)| {
                process.is_lighter_than(of) && self.count(owner) < self.count(known)
            };
            if best.is_none_or(is_lighter) {
                best = Some((owner, process));
            }
        }
        best.map(|(owner, _)| owner.clone())
    }

    fn assign_standby(&mut self) {
        let mut tasks: Vec<TaskId> =
            self.all().into_iter().filter(|task| self.work.stateful.contains(&task.subtopology)).collect();
        tasks.sort_by(|a, b| (b.partition, &b.subtopology).cmp(&(a.partition, &a.subtopology)));
        let given = self.assign_standby_by_rack(&tasks);
        let mut left = Vec::new();
        for task in tasks {
            let given = given.get(&task).copied().unwrap_or(0);
            for copies in (1..=self.work.standby_replicas.saturating_sub(given)).rev() {
                match self.standby_for(&task, |_| true) {
                    Some(member) => self.give(&member, task.clone(), false),
                    None => {
                        left.push((task, copies));
                        break;
                    }
                }
            }
        }
        left.sort_by(|(a, _), (b, _)| b.cmp(a));
        for (task, copies) in left {
            for _ in 0..copies {
                // There may be fewer processes than copies.
                let Some(member) = self.lightest(Some(&task)) else { break };
                self.give(&member, task.clone(), false);
            }
        }
    }

    /// Picks the task's previous owner, or else a member with a copy of its state. The member must satisfy `fits` and
    /// be below its quota, and its process must not hold the task yet.
    fn standby_for(&self, task: &TaskId, fits: impl Fn(&StrBytes) -> bool) -> Option<StrBytes> {
        let has_room = |member: &StrBytes| self.count(member) < self.quota.share;
        let lacks = |member: &StrBytes| {
            fits(member) && self.process_of(member).is_some_and(|process| !process.blocking.contains(task))
        };
        let ran = self.active_before.get(task).filter(|member| has_room(member) && lacks(member));
        ran.cloned().or_else(|| self.lightest_with_copy(task, lacks).filter(has_room))
    }

    /// The least loaded member of the least loaded process. Skips processes that hold the task `without`.
    fn lightest(&self, without: Option<&TaskId>) -> Option<StrBytes> {
        let fits = |process: &&Process| without.is_none_or(|task| !process.blocking.contains(task));
        let mut by_load = self.by_load.iter().filter_map(|(_, id)| self.processes.get(id));
        by_load.find(fits)?.lightest_member()
    }

    fn process_of(&self, member: &str) -> Option<&Process> {
        self.processes.get(&self.members.get(member.as_bytes())?.process_id)
    }

    fn count(&self, member: &str) -> usize {
        self.process_of(member).and_then(|process| process.members.get(member.as_bytes())).copied().unwrap_or(0)
    }

    fn give(&mut self, member: &StrBytes, task: TaskId, active: bool) {
        let Some(spec) = self.members.get(member) else { return };
        let Some(process) = self.processes.get_mut(&spec.process_id) else { return };
        let before = process.load();
        self.by_load.remove(&(before, spec.process_id.clone()));
        let count = process.give(member, task.clone());
        self.by_load.insert((process.load(), spec.process_id.clone()));
        self.racks.note(&spec.process_id, &task, before, process.load());
        if active {
            self.active_quota.note(count);
        }
        self.quota.note(count);
        if let Some(target) = self.targets.get_mut(member) {
            let tasks = if active { &mut target.active } else { &mut target.standby };
            tasks.entry(task.subtopology).or_default().insert(task.partition);
        }
    }
}

fn ids(tasks: &Tasks) -> impl Iterator<Item = TaskId> {
    tasks.iter().flat_map(|(subtopology, partitions)| {
        partitions.iter().map(|partition| TaskId { subtopology: subtopology.clone(), partition: *partition })
    })
}
