//! Stateless heartbeat validation, with the order of checks and the messages of Kafka's `GroupCoordinatorService`.

use thalweg_protocol::Quoted;
use thalweg_protocol::messages::StreamsGroupHeartbeatRequest;
use thalweg_protocol::messages::streams_group_heartbeat_request::{TaskIds, Topology};

use super::member::{EPOCH_JOIN, EPOCH_LEFT, EPOCH_LEFT_FOR_NOW};
use crate::group::ErrorCode;
use crate::group::consumer::Refusal;
use crate::group::limits::STRING_LENGTH_MAX;

pub(crate) fn heartbeat(request: &StreamsGroupHeartbeatRequest) -> Result<(), Refusal> {
    unsupported(request)?;
    texts(request)?;
    match request.member_epoch {
        EPOCH_JOIN => joining(request)?,
        EPOCH_LEFT_FOR_NOW => check(request.instance_id.is_some(), "InstanceId can't be null.")?,
        epoch if epoch < EPOCH_LEFT => {
            let message = format!("MemberEpoch is {epoch}, but must be greater than or equal to -2.");
            return Err(Refusal::invalid(&message));
        }
        _ => {}
    }
    let tasks = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    let given = tasks.iter().filter(|tasks| tasks.is_some()).count();
    check(given == 0 || given == tasks.len(), "If one task-type is non-null, all must be non-null.")?;
    let joins = request.member_epoch == EPOCH_JOIN;
    check(joins || request.topology.is_none(), "Topology can only be provided when (re-)joining.")?;
    sizes(request)
}

fn check(holds: bool, message: &str) -> Result<(), Refusal> {
    if holds { Ok(()) } else { Err(Refusal::invalid(message)) }
}

fn unsupported(request: &StreamsGroupHeartbeatRequest) -> Result<(), Refusal> {
    let mut parts = request.topology.iter().flat_map(|topology| &topology.subtopologies);
    let message = "Regular expressions for source topics are not supported yet.";
    check(parts.all(|part| part.source_topic_regex.is_empty()), message)
}

fn texts(request: &StreamsGroupHeartbeatRequest) -> Result<(), Refusal> {
    let is_blank = |text: &str| text.trim().is_empty();
    check(!is_blank(&request.member_id), "MemberId can't be empty.")?;
    check(!is_blank(&request.group_id), "GroupId can't be empty.")?;
    check(!request.instance_id.as_deref().is_some_and(is_blank), "InstanceId can't be empty.")?;
    check(!request.rack_id.as_deref().is_some_and(is_blank), "RackId can't be empty.")
}

fn joining(request: &StreamsGroupHeartbeatRequest) -> Result<(), Refusal> {
    check(request.rebalance_timeout_ms != -1, "RebalanceTimeoutMs must be provided in first request.")?;
    // The lists must be non-null and empty.
    let empty = |tasks: &Option<Vec<TaskIds>>| tasks.as_ref().is_some_and(Vec::is_empty);
    check(empty(&request.active_tasks), "ActiveTasks must be empty when (re-)joining.")?;
    check(empty(&request.standby_tasks), "StandbyTasks must be empty when (re-)joining.")?;
    check(empty(&request.warmup_tasks), "WarmupTasks must be empty when (re-)joining.")?;
    match &request.topology {
        Some(sent) => topology(sent),
        None => Err(Refusal::invalid("Topology must be non-null when (re-)joining.")),
    }
}

fn topology(topology: &Topology) -> Result<(), Refusal> {
    let mut changelogs = topology.subtopologies.iter().flat_map(|part| &part.state_changelog_topics);
    let Some(changelog) = changelogs.find(|changelog| changelog.partitions != 0) else { return Ok(()) };
    let message = format!(
        "Changelog topic {} must have an undefined partition count, but it is set to {}.",
        Quoted(changelog.name.as_str()),
        changelog.partitions
    );
    Err(Refusal::new(ErrorCode::StreamsInvalidTopology, message))
}

/// Enforces the length limits of record keys.
fn sizes(request: &StreamsGroupHeartbeatRequest) -> Result<(), Refusal> {
    if request.group_id.len() > STRING_LENGTH_MAX {
        return Err(ErrorCode::InvalidGroupId.into());
    }
    check(request.member_id.len() <= STRING_LENGTH_MAX, "MemberId is too long.")
}
