//! Static members (`group.instance.id`). A member that leaves temporarily keeps its tasks, and the next member with its
//! instance id inherits them.

use std::rc::Rc;

use thalweg_protocol::messages::StreamsGroupHeartbeatRequest;
use thalweg_protocol::{Quoted, StrBytes};

use super::draft::Draft;
use super::heartbeat::check_epoch;
use super::member::{CurrentTasks, EPOCH_JOIN, EPOCH_LEFT_FOR_NOW, Member};
use super::record::StreamsRecord;
use super::tasks::{GivenTasks, TaskSet};
use crate::group::ErrorCode;
use crate::group::caller::own;
use crate::group::consumer::Refusal;

/// Finds the static member for a heartbeat. A member that returns under a new id takes over its old place.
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
            // The same process rejoins after a lost response or an error. Kafka treats it as a different process.
            return Ok(Member::clone(&existing));
        }
        let owner = &existing.id;
        let message = format!(
            "Static member {id} with instance id {instance} cannot join the group because the instance id is owned by {owner} \
             member.",
            id = Quoted(id.as_str()),
            instance = Quoted(instance),
            owner = Quoted(owner.as_str())
        );
        return Err(Refusal::new(ErrorCode::UnreleasedInstanceId, message));
    }
    replace(draft, &existing, &own(id));
    draft.group.member(id).map(|member| Member::clone(member)).ok_or_else(|| ErrorCode::UnknownServerError.into())
}

/// Checks that the instance id is known and belongs to the caller.
pub(crate) fn check<'a>(existing: Option<&'a Rc<Member>>, id: &str, instance: &str) -> Result<&'a Rc<Member>, Refusal> {
    let Some(existing) = existing else {
        return Err(Refusal::new(
            ErrorCode::UnknownMemberId,
            format!("Instance id {instance} is unknown.", instance = Quoted(instance)),
        ));
    };
    if &*existing.id != id {
        let by = &existing.id;
        let message = format!(
            "Static member {id} with instance id {instance} was fenced by member {by}.",
            id = Quoted(id),
            instance = Quoted(instance),
            by = Quoted(by.as_str())
        );
        return Err(Refusal::new(ErrorCode::FencedInstanceId, message));
    }
    Ok(existing)
}

/// Writes the records in Kafka's order. The group epoch stays, because no other member's tasks change.
fn replace(draft: &mut Draft, old: &Member, id: &StrBytes) {
    let target = draft.group.target_of(&old.id);
    draft.forget_member(&old.id);
    draft.write(StreamsRecord::Member(id.clone(), Some(Rc::clone(&old.metadata))));
    draft.write(StreamsRecord::Target(id.clone(), Some(target)));
    let current = CurrentTasks { epoch: EPOCH_JOIN, previous_epoch: EPOCH_JOIN, ..old.current.clone() };
    draft.write(StreamsRecord::Current(id.clone(), Some(current)));
}

/// The member keeps its tasks. Their assignment epochs do not matter to its successor and are reset to 0.
pub(crate) fn leave_for_now(draft: &mut Draft, member: &Member) {
    let mut assigned = member.current.assigned.clone();
    assigned.active.values_mut().flat_map(|partitions| partitions.values_mut()).for_each(|since| *since = 0);
    let (epoch, revoking) = (EPOCH_LEFT_FOR_NOW, GivenTasks::default());
    let current = CurrentTasks { epoch, assigned, revoking, ..member.current.clone() };
    draft.write(StreamsRecord::Current(member.id.clone(), Some(current)));
}
