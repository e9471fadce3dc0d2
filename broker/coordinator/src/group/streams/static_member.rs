//! Static members (`group.instance.id`): one that says that it will be back keeps its tasks, and whoever comes under its name has them.

use std::rc::Rc;

use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::StreamsGroupHeartbeatRequest;

use super::draft::Draft;
use super::heartbeat::check_epoch;
use super::member::{CurrentTasks, EPOCH_JOIN, EPOCH_LEFT_FOR_NOW, Member};
use super::record::StreamsRecord;
use super::tasks::{GivenTasks, TaskSet};
use crate::group::ErrorCode;
use crate::group::caller::own;
use crate::group::consumer::Refusal;

/// The member that a heartbeat is of. One that comes back under another id gets its old place.
pub(crate) fn find(
    draft: &mut Draft,
    instance: &str,
    request: &StreamsGroupHeartbeatRequest,
    owned: Option<&TaskSet>,
) -> Result<Member, Refusal> {
    let (existing, id) = (draft.group.static_member(instance).cloned(), &request.member_id);
    if request.member_epoch != EPOCH_JOIN {
        let existing = check(existing.as_ref(), id, instance)?;
        check_epoch(existing, request.member_epoch, owned)?;
        return Ok(Member::clone(existing));
    }
    let Some(existing) = existing else {
        return Ok(draft.group.member(id).map_or_else(|| Member::new(own(id)), |member| Member::clone(member)));
    };
    if existing.current.epoch != EPOCH_LEFT_FOR_NOW {
        if existing.id == *id {
            // The same process: an answer was lost, or an error had it begin anew. Kafka takes it for another one.
            return Ok(Member::clone(&existing));
        }
        let owner = &existing.id;
        let message = format!(
            "Static member {id} with instance id {instance} cannot join the group because the instance id is owned by {owner} \
             member."
        );
        return Err(Refusal::new(ErrorCode::UnreleasedInstanceId, message));
    }
    replace(draft, &existing, &own(id));
    draft.group.member(id).map(|member| Member::clone(member)).ok_or_else(|| ErrorCode::UnknownServerError.into())
}

/// The instance is known, and the caller is it.
pub(crate) fn check<'a>(existing: Option<&'a Rc<Member>>, id: &str, instance: &str) -> Result<&'a Rc<Member>, Refusal> {
    let Some(existing) = existing else {
        return Err(Refusal::new(ErrorCode::UnknownMemberId, format!("Instance id {instance} is unknown.")));
    };
    if &*existing.id != id {
        let by = &existing.id;
        let message = format!("Static member {id} with instance id {instance} was fenced by member {by}.");
        return Err(Refusal::new(ErrorCode::FencedInstanceId, message));
    }
    Ok(existing)
}

/// The order is Kafka's. The group's epoch stays: nobody else has anything else to do.
fn replace(draft: &mut Draft, old: &Member, id: &StrBytes) {
    let target = draft.group.target_of(&old.id);
    draft.forget_member(&old.id);
    draft.write(StreamsRecord::Member(id.clone(), Some(Rc::clone(&old.metadata))));
    draft.write(StreamsRecord::Target(id.clone(), Some(target)));
    let current = CurrentTasks { epoch: EPOCH_JOIN, previous_epoch: EPOCH_JOIN, ..old.current.clone() };
    draft.write(StreamsRecord::Current(id.clone(), Some(current)));
}

/// The member keeps its tasks; since when does not matter to who takes its place.
pub(crate) fn leave_for_now(draft: &mut Draft, member: &Member) {
    let mut assigned = member.current.assigned.clone();
    assigned.active.values_mut().flat_map(|partitions| partitions.values_mut()).for_each(|since| *since = 0);
    let (epoch, revoking) = (EPOCH_LEFT_FOR_NOW, GivenTasks::default());
    let current = CurrentTasks { epoch, assigned, revoking, ..member.current.clone() };
    draft.write(StreamsRecord::Current(member.id.clone(), Some(current)));
}
