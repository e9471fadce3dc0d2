//! Rack-aware standby assignment. A process's rack is its values for the tags in `rack.aware.assignment.tags`.
//!
//! Kafka 4.4 passes the tags to its assignor, which ignores them. This module follows Kafka's next release. A standby
//! goes to a rack whose tag values are new to the task, comparing the most important tag first. Ties go to a process
//! that had the task's state, then to the least loaded one. No member exceeds its quota for rack awareness.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_protocol::StrBytes;

use super::{Load, Process, State, TaskId};

/// Limit on the tag values examined in one assignment. Any remaining standbys are placed regardless of rack.
const LOOKS_MAX: usize = 5_000_000;

/// One bit for each tag, the most important one first: whether its value is new to a task.
type Novelty = u32;

/// Value of each tag.
pub(super) type RackTags = Vec<Option<StrBytes>>;

/// The processes in each rack, and the racks that hold each task.
#[derive(Debug, Default)]
pub(super) struct Racks {
    /// Processes in ascending order of load.
    by_rack_tags: BTreeMap<RackTags, BTreeSet<(Load, StrBytes)>>,
    all_rack_tags: BTreeMap<StrBytes, RackTags>,
    holders: BTreeMap<TaskId, Vec<RackTags>>,
    looks: usize,
}

impl Racks {
    pub(super) fn add(&mut self, process: &StrBytes, rack_tags: &RackTags, load: Load) {
        if rack_tags.is_empty() || self.all_rack_tags.contains_key(process) {
            return;
        }
        self.all_rack_tags.insert(process.clone(), rack_tags.clone());
        self.by_rack_tags.entry(rack_tags.clone()).or_default().insert((load, process.clone()));
    }

    /// Records that the process received the task, and updates its load.
    pub(super) fn note(&mut self, process: &StrBytes, task: &TaskId, before: Load, after: Load) {
        let Some(rack_tags) = self.all_rack_tags.get(process) else { return };
        if let Some(processes) = self.by_rack_tags.get_mut(rack_tags) {
            processes.remove(&(before, process.clone()));
            processes.insert((after, process.clone()));
        }
        self.holders.entry(task.clone()).or_default().push(rack_tags.clone());
    }

    fn novelty(&self, rack_tags: &RackTags, task: &TaskId) -> Novelty {
        let holders = self.holders.get(task).map(Vec::as_slice).unwrap_or_default();
        let is_new = |(at, value): (usize, &Option<StrBytes>)| {
            value.is_some() && !holders.iter().any(|holder| holder.get(at) == Some(value))
        };
        let bits = rack_tags.iter().enumerate().take(Novelty::BITS as usize);
        bits.fold(0, |novelty, bit| novelty | Novelty::from(is_new(bit)) << (Novelty::BITS - 1 - bit.0 as u32))
    }
}

impl State<'_> {
    /// Assigns the standbys that add a rack to their task, and returns their count per task. Standbys that return to
    /// existing state go first, so others cannot use up those members' quotas.
    pub(super) fn assign_standby_by_rack(&mut self, tasks: &[TaskId]) -> BTreeMap<TaskId, usize> {
        let mut given = BTreeMap::new();
        if self.racks.all_rack_tags.is_empty() {
            return given;
        }
        for back in [true, false] {
            for task in tasks {
                let given = given.entry(task.clone()).or_default();
                while *given < self.work.standby_replicas {
                    let Some(member) = self.in_new_rack(task, back) else { break };
                    self.give(&member, task.clone(), false);
                    *given += 1;
                }
            }
        }
        given
    }

    /// Picks a member in a rack that is new to the task. With `back`, only members that had its state qualify.
    fn in_new_rack(&mut self, task: &TaskId, back: bool) -> Option<StrBytes> {
        self.racks.looks += self.racks.by_rack_tags.keys().map(Vec::len).sum::<usize>();
        if self.racks.looks > LOOKS_MAX {
            return None;
        }
        let mut best: (Novelty, Option<(Load, StrBytes)>) = (0, None);
        for (rack_tags, processes) in &self.racks.by_rack_tags {
            let novelty = self.racks.novelty(rack_tags, task);
            if novelty == 0 || novelty < best.0 {
                continue;
            }
            let Some((load, member)) = self.lightest_of(processes, task) else { continue };
            if novelty > best.0 || best.1.as_ref().is_none_or(|(lightest, _)| load < *lightest) {
                best = (novelty, Some((load, member)));
            }
        }
        let (novelty, lightest) = best;
        let is_as_new = |member: &StrBytes| {
            let rack_tags = self.members.get(member).and_then(|spec| self.racks.all_rack_tags.get(&spec.process_id));
            rack_tags.is_some_and(|rack_tags| self.racks.novelty(rack_tags, task) == novelty)
        };
        let had = self.standby_for(task, is_as_new).filter(|_| novelty > 0);
        if back { had } else { had.or_else(|| lightest.map(|(_, member)| member)) }
    }

    /// The least loaded member of the first process without the task, if it is below its quota.
    fn lightest_of(&self, processes: &BTreeSet<(Load, StrBytes)>, task: &TaskId) -> Option<(Load, StrBytes)> {
        let lacks = |process: &&Process| !process.blocking.contains(task);
        let with_load = |(load, id): &(Load, StrBytes)| Some((*load, self.processes.get(id).filter(lacks)?));
        let (load, process) = processes.iter().find_map(with_load)?;
        let member = process.lightest_member().filter(|member| self.count(member) < self.quota.share)?;
        Some((load, member))
    }
}
