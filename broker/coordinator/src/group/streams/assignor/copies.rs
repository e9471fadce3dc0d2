//! Finds the members with a copy of a task's state: standbys, and members with local state from an earlier assignment.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use thalweg_protocol::StrBytes;

use super::{MemberSpec, TaskId, Work, ids};

struct Copy {
    member: StrBytes,
    is_standby: bool,
    /// The task offset that the member reported.
    offset: i64,
}

/// The holders of each task's state: standbys first, then by descending offset.
pub(super) fn owners(members: &BTreeMap<StrBytes, MemberSpec>, work: &Work) -> BTreeMap<TaskId, Vec<StrBytes>> {
    let mut owners = BTreeMap::<TaskId, Vec<Copy>>::new();
    for (id, member) in members {
        for (task, is_standby, offset) in copies(member, work) {
            owners.entry(task).or_default().push(Copy { member: id.clone(), is_standby, offset });
        }
    }
    let ranked = |(task, mut copies): (TaskId, Vec<Copy>)| {
        copies.sort_by_key(|copy| (!copy.is_standby, Reverse(copy.offset)));
        (task, copies.into_iter().map(|copy| copy.member).collect())
    };
    owners.into_iter().map(ranked).collect()
}

fn copies(member: &MemberSpec, work: &Work) -> impl Iterator<Item = (TaskId, bool, i64)> {
    let offsets = &member.progress.offsets;
    let standby = ids(&member.standby).map(|task| {
        let offset = offsets.get(&task.subtopology).and_then(|offsets| offsets.get(&task.partition));
        (task, true, offset.copied().unwrap_or(0))
    });
    // Local state may include tasks from another version of the application.
    let known = offsets.iter().filter_map(|(id, offsets)| Some((id, offsets, *work.tasks.get(id)?)));
    let others = known.flat_map(|(id, offsets, count)| {
        let kept = member.standby.get(id);
        let is_other = move |partition: &i32| !kept.is_some_and(|kept| kept.contains(partition));
        let others = offsets.range(0..count.max(0)).filter(move |(partition, _)| is_other(partition));
        others.map(|(partition, offset)| (TaskId { subtopology: id.clone(), partition: *partition }, false, *offset))
    });
    standby.chain(others)
}
