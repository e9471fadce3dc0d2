//! Applies a heartbeat to its group (Kafka's `streamsGroupHeartbeat`). It updates the member and checks the topology
//! against the existing topics. It then updates the epoch and the target assignment, and reconciles the member.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use thalweg_protocol::{Quoted, StrBytes};

use super::assignor::{self, MemberSpec, Work};
use super::config::{RACK_TAGS, STANDBY_REPLICAS, Terms};
use super::draft::Draft;
use super::group::StreamsGroup;
use super::member::{Member, MemberMetadata};
use super::progress::Progress;
use super::reconcile::{Situation, reconcile};
use super::record::{GroupEpoch, NOT_VALIDATED, StreamsRecord, TargetEpoch};
use super::tasks::{TaskSet, Tasks};
use super::topology::Topology;
use super::topology::configure::{Configured, Status, StatusCode, configure};
use crate::group::caller::own;
use crate::group::consumer::{Refusal, is_over};

/// The contents of a heartbeat.
pub(crate) struct Said<'a> {
    /// The member before the heartbeat. It may be new.
    pub(crate) member: &'a Member,
    pub(crate) metadata: MemberMetadata,
    /// Sent only by a joining member.
    pub(crate) topology: Option<Topology>,
    /// The owned tasks, if the request reports them.
    pub(crate) owned: Option<&'a TaskSet>,
    /// The task offsets, if the request reports them.
    pub(crate) progress: Option<Progress>,
    /// The initial rebalance delay is running.
    pub(crate) delayed: bool,
}

/// The response's contents other than the member's tasks.
pub(crate) struct Told {
    pub(crate) configured: Rc<Configured>,
    pub(crate) statuses: Vec<Status>,
}

pub(crate) fn advance(draft: &mut Draft, said: Said<'_>, terms: &Terms) -> Result<Told, Refusal> {
    let mut statuses = Vec::new();
    let member_epoch = said.metadata.topology_epoch;
    let mut changed = update_member(draft, said.member, said.metadata);
    let first = draft.group.topology.is_none();
    let topology = update_topology(draft, said.topology)?;
    if !first && member_epoch < topology.epoch {
        let detail = format!(
            "The member's topology epoch {member_epoch} is behind the group's topology epoch {}.",
            topology.epoch
        );
        statuses.push(Status::new(StatusCode::StaleTopology, detail));
    }
    let (configured, metadata_hash) = look_at_topics(draft, &topology, terms)?;
    let validated = if configured.is_ready() { topology.epoch } else { NOT_VALIDATED };
    if let (true, Some(owned)) = (configured.is_ready(), said.owned) {
        check_tasks(&configured, owned)?;
    }
    if let Some(progress) = said.progress {
        draft.group.soft.progress.insert(said.member.id.clone(), Rc::new(progress));
    }
    let epoch = &draft.group.epoch;
    changed |= metadata_hash != epoch.metadata_hash;
    changed |= validated != epoch.validated_topology_epoch;
    let assignment_configs = terms.config.assignment_configs();
    changed |= assignment_configs != epoch.assignment_configs;
    if changed {
        let validated_topology_epoch = validated;
        draft.bump(GroupEpoch { epoch: 0, metadata_hash, validated_topology_epoch, assignment_configs });
    }
    statuses.extend(update_target(draft, &configured, said.delayed, terms));
    step(draft, &said.member.id, said.owned, said.delayed)?;
    Ok(Told { configured, statuses })
}

/// Returns whether the member is new or its metadata changed. For a static member, only changes that affect the
/// assignment count.
fn update_member(draft: &mut Draft, member: &Member, metadata: MemberMetadata) -> bool {
    let is_new = draft.group.member(&member.id).is_none();
    if !is_new && *member.metadata == metadata {
        return false;
    }
    let place =
        |of: &MemberMetadata| (of.topology_epoch, of.rack_id.clone(), of.client_tags.clone(), of.process_id.clone());
    let matters = is_new || metadata.instance_id.is_none() || place(&member.metadata) != place(&metadata);
    draft.write(StreamsRecord::Member(member.id.clone(), Some(Rc::new(metadata))));
    matters
}

/// The first member sets the group's topology. Later members must send the same topology or an older epoch.
fn update_topology(draft: &mut Draft, sent: Option<Topology>) -> Result<Rc<Topology>, Refusal> {
    match (draft.group.topology.clone(), sent) {
        (Some(known), Some(sent)) if sent.epoch >= known.epoch && !sent.is_same(&known) => {
            Err(Refusal::invalid("Topology updates are not supported yet."))
        }
        (Some(known), _) => Ok(known),
        (None, Some(sent)) => {
            let topology = Rc::new(sent);
            draft.write(StreamsRecord::Topology(Some(Rc::clone(&topology))));
            Ok(topology)
        }
        (None, None) => Err(Refusal::new(
            crate::group::ErrorCode::UnknownServerError,
            "The topology is null and the group topology is also null.",
        )),
    }
}

/// Reconfigures the topology if its topics changed. Returns it with the hash of its topics.
fn look_at_topics(draft: &mut Draft, topology: &Topology, terms: &Terms) -> Result<(Rc<Configured>, i64), Refusal> {
    let version = terms.cluster.topics_version();
    let known = draft.group.soft.configured.clone();
    let hash = draft.group.epoch.metadata_hash;
    if let (Some(configured), true) = (&known, draft.group.soft.checked_version == version) {
        return Ok((Rc::clone(configured), hash));
    }
    let now = terms.cluster.hash(&StreamsGroup::required_topics(topology));
    let configured = match known.filter(|_| now == hash) {
        Some(configured) => configured,
        None => {
            let count = |name: &str| {
                terms.cluster.topic(name).map(|topic| i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX))
            };
            Rc::new(configure(topology, &count)?)
        }
    };
    draft.group.soft.configured = Some(Rc::clone(&configured));
    draft.group.soft.checked_version = version;
    Ok((configured, now))
}

/// Rejects owned tasks that are not in the topology.
fn check_tasks(configured: &Configured, owned: &TaskSet) -> Result<(), Refusal> {
    let Some(counts) = &configured.tasks else { return Ok(()) };
    for (id, partitions) in owned.active.iter().chain(&owned.standby).chain(&owned.warmup) {
        let Some(count) = counts.get(id) else {
            return Err(Refusal::invalid(&format!(
                "Subtopology {id} does not exist in the topology.",
                id = Quoted(id.as_str())
            )));
        };
        if let Some(partition) = partitions.iter().find(|partition| !(0..*count).contains(*partition)) {
            return Err(Refusal::invalid(&format!(
                "Task {partition} for subtopology {id} is invalid. Number of tasks for this subtopology: {count}",
                id = Quoted(id.as_str())
            )));
        }
    }
    Ok(())
}

/// Computes the target for the group epoch if it is due. Returns a status if the assignment is delayed.
pub(crate) fn update_target(
    draft: &mut Draft,
    configured: &Configured,
    delayed: bool,
    terms: &Terms,
) -> Option<Status> {
    let wait = |why: &str| {
        Some(Status::new(StatusCode::AssignmentDelayed, format!("Assignment delayed due to the configured {why}.")))
    };
    if delayed {
        return wait("initial rebalance delay");
    }
    let target = draft.group.target_epoch;
    if target.epoch >= draft.group.epoch.epoch {
        return None;
    }
    if !is_over(terms.config.assignment_interval_ms, target.computed_at, terms.now.date) {
        return wait("assignment interval");
    }
    retarget(draft, configured, terms);
    None
}

/// Writes a record for each member whose target changed. All targets are empty until the topics are ready.
fn retarget(draft: &mut Draft, configured: &Configured, terms: &Terms) {
    let mut targets = match (&configured.tasks, configured.is_ready()) {
        (Some(tasks), true) => assignor::assign(&specs(&draft.group), &work(&draft.group, tasks)),
        _ => BTreeMap::new(),
    };
    let ids: Vec<StrBytes> = draft.group.members.keys().cloned().collect();
    for id in ids {
        let target = targets.remove(&id).unwrap_or_default();
        let known = draft.group.target.contains_key(&id);
        if !known || *draft.group.target_of(&id) != target {
            draft.write(StreamsRecord::Target(id, Some(Rc::new(target))));
        }
    }
    let epoch = draft.group.epoch.epoch;
    draft.write(StreamsRecord::TargetEpoch(Some(TargetEpoch { epoch, computed_at: terms.now.date })));
}

fn specs(group: &StreamsGroup) -> BTreeMap<StrBytes, MemberSpec> {
    let tags: Vec<StrBytes> = told(group, RACK_TAGS).map_or_else(Vec::new, |tags| tags.split(',').map(own).collect());
    let spec = |member: &Rc<Member>| {
        let target = group.target_of(&member.id);
        let tag = |wanted: &StrBytes| member.metadata.client_tags.iter().find(|(key, _)| key == wanted);
        MemberSpec {
            process_id: member.metadata.process_id.clone(),
            rack: tags.iter().map(|wanted| tag(wanted).map(|(_, value)| value.clone())).collect(),
            active: target.active.clone(),
            standby: target.standby.clone(),
            progress: group.soft.progress.get(&member.id).cloned().unwrap_or_default(),
        }
    };
    group.members.iter().map(|(id, member)| (id.clone(), spec(member))).collect()
}

/// Reads an assignor setting from the group's epoch record, as Kafka does.
fn told<'a>(group: &'a StreamsGroup, name: &str) -> Option<&'a str> {
    group.epoch.assignment_configs.iter().find(|(key, _)| &**key == name).map(|(_, value)| &**value)
}

fn work(group: &StreamsGroup, tasks: &BTreeMap<StrBytes, i32>) -> Work {
    let parts = group.topology.iter().flat_map(|topology| &topology.subtopologies);
    let stateful = parts.filter(|part| !part.changelogs.is_empty()).map(|part| part.id.clone());
    let standby_replicas = told(group, STANDBY_REPLICAS).and_then(|replicas| replicas.parse().ok()).unwrap_or(0);
    Work { tasks: tasks.clone(), stateful: stateful.collect(), standby_replicas }
}

fn step(draft: &mut Draft, id: &StrBytes, owned: Option<&TaskSet>, delayed: bool) -> Result<(), Refusal> {
    let Some(member) = draft.group.member(id).cloned() else { return Ok(()) };
    let target_epoch = draft.group.target_epoch.epoch;
    if member.is_reconciled_to(target_epoch) {
        return Ok(());
    }
    let target = if delayed { Rc::default() } else { draft.group.target_of(id) };
    let blocking = draft.group.blocking(&member);
    let situation = Situation { target_epoch, target: &target, owned, blocking: &blocking };
    let next = reconcile(&member.current, &situation)?;
    if next != member.current {
        draft.write(StreamsRecord::Current(id.clone(), Some(next)));
    }
    Ok(())
}

/// Converts the task lists of a request.
pub(crate) fn tasks_from<'a>(
    lists: impl Iterator<Item = &'a thalweg_protocol::messages::streams_group_heartbeat_request::TaskIds>,
) -> Tasks {
    let mut tasks = Tasks::new();
    for list in lists {
        let partitions: BTreeSet<i32> = list.partitions.iter().copied().collect();
        tasks.entry(own(&list.subtopology_id)).or_default().extend(partitions);
    }
    tasks
}
