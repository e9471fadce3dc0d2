//! Builds the StreamsGroupHeartbeat response.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_protocol::messages::streams_group_heartbeat_response::{
    Endpoint, EndpointToPartitions, Status as ToldStatus, StreamsGroupHeartbeatResponse, TaskIds, TopicPartition,
};
use thalweg_protocol::messages::{StreamsGroupHeartbeatRequest, TopicName};
use thalweg_protocol::{Quoted, StrBytes};

use super::advance::Told;
use super::config::Terms;
use super::group::StreamsGroup;
use super::member::{EPOCH_JOIN, Member};
use super::tasks::{TaskSet, Tasks};
use super::topology::configure::{Status, StatusCode};
use crate::group::consumer::Cluster;
use crate::group::effect::StreamsBeat;

/// The request to respond to.
pub(crate) struct Heard<'a> {
    pub(crate) request: &'a StreamsGroupHeartbeatRequest,
    pub(crate) version: i16,
    /// The owned tasks, if the request reports them.
    pub(crate) owned: Option<&'a TaskSet>,
}

/// The first version with topology descriptions and the status for missing client tags.
const VERSION_OF_TAGS: i16 = 1;

/// The response includes the tasks if they changed, the member is joining, or it reports different tasks. The last case
/// covers a lost response. Kafka does not resend them, which leaves them idle until the next rebalance.
///
/// Endpoint information goes to members whose copy is out of date.
pub(crate) fn heartbeat(
    group: &mut StreamsGroup,
    &Heard { request, version, owned }: &Heard<'_>,
    (before, after): (&Member, &Member),
    told: Told,
    terms: &Terms,
) -> StreamsBeat {
    let mut response = StreamsGroupHeartbeatResponse::default()
        .with_member_id(after.id.clone())
        .with_member_epoch(after.current.epoch)
        .with_heartbeat_interval_ms(terms.config.heartbeat_interval_ms)
        .with_task_offset_interval_ms(terms.config.task_offset_interval_ms)
        .with_acceptable_recovery_lag(terms.config.acceptable_recovery_lag);
    let tasks = after.current.assigned.tasks();
    let changed = request.member_epoch == EPOCH_JOIN || before.current.assigned != after.current.assigned;
    if changed || owned.is_some_and(|owned| *owned != tasks) {
        response = response
            .with_active_tasks(Some(task_ids(&tasks.active)))
            .with_standby_tasks(Some(task_ids(&tasks.standby)))
            .with_warmup_tasks(Some(task_ids(&tasks.warmup)));
    }
    let moved = before.current.assigned != after.current.assigned && after.metadata.user_endpoint.is_some();
    if moved || before.metadata.user_endpoint != after.metadata.user_endpoint {
        group.soft.endpoint_epoch = group.soft.endpoint_epoch.wrapping_add(1);
    }
    if group.soft.endpoint_epoch != request.endpoint_information_epoch {
        response = response.with_partitions_by_user_endpoint(Some(endpoints(group, &terms.cluster)));
    }
    let mut statuses = told.statuses;
    statuses.extend(told.configured.problem.clone());
    statuses.extend(group.soft.shutdown_by.as_ref().map(|member| {
        Status::new(
            StatusCode::ShutdownApplication,
            format!(
                "Streams group member {member} encountered a fatal error and requested a shutdown for the entire \
                 application.",
                member = Quoted(member.as_str())
            ),
        )
    }));
    if version >= VERSION_OF_TAGS {
        statuses.extend(missing_tags(after, terms));
        let is_stale = statuses.iter().any(|status| status.code == StatusCode::StaleTopology);
        response.topology_description_required = !is_stale && group.ask_for_description(terms.now.monotonic);
    }
    let response = response
        .with_endpoint_information_epoch(group.soft.endpoint_epoch)
        .with_status(Some(statuses.into_iter().map(told_status).collect()));
    StreamsBeat { response, missing: told.configured.missing.clone() }
}

/// Reports missing client tags, without which the member's rack is unknown.
fn missing_tags(member: &Member, terms: &Terms) -> Option<Status> {
    let has = |tag: &&String| member.metadata.client_tags.iter().any(|(key, _)| **key == ***tag);
    let missing: Vec<&str> = terms.config.rack_tags.iter().filter(|tag| !has(tag)).map(String::as_str).collect();
    let detail = format!(
        "Missing required client tags for rack-aware standby assignment: [{}]. Configure them via 'client.tag.<tagKey>' in \
         your Streams config.",
        missing.join(", ")
    );
    (!missing.is_empty()).then(|| Status::new(StatusCode::MissingClientTags, detail))
}

fn told_status(status: Status) -> ToldStatus {
    ToldStatus::default().with_status_code(status.code as i8).with_status_detail(StrBytes::from_string(status.detail))
}

fn task_ids(tasks: &Tasks) -> Vec<TaskIds> {
    let of = |(id, partitions): (&StrBytes, &BTreeSet<i32>)| {
        TaskIds::default().with_subtopology_id(id.clone()).with_partitions(partitions.iter().copied().collect())
    };
    tasks.iter().map(of).collect()
}

/// The partitions that each endpoint serves for interactive queries.
fn endpoints(group: &StreamsGroup, cluster: &Cluster) -> Vec<EndpointToPartitions> {
    let of = |member: &Member| {
        let (host, port) = member.metadata.user_endpoint.clone()?;
        let tasks = member.current.assigned.tasks();
        let told = EndpointToPartitions::default()
            .with_user_endpoint(Endpoint::default().with_host(host).with_port(port))
            .with_active_partitions(partitions(&tasks.active, group, cluster))
            .with_standby_partitions(partitions(&tasks.standby, group, cluster));
        Some(told)
    };
    group.members.values().filter_map(|member| of(member)).collect()
}

/// Task `n` reads partition `n` of each source topic of its subtopology, if that partition exists.
fn partitions(tasks: &Tasks, group: &StreamsGroup, cluster: &Cluster) -> Vec<TopicPartition> {
    let parts = group.topology.iter().flat_map(|topology| &topology.subtopologies);
    let parts: BTreeMap<&StrBytes, _> = parts.map(|part| (&part.id, part)).collect();
    let mut told = Vec::new();
    for (id, indexes) in tasks {
        let names: BTreeSet<&StrBytes> = parts.get(id).into_iter().flat_map(|part| part.sources()).collect();
        for name in names {
            let count = cluster.topic(name).map_or(0, |topic| topic.partitions.len());
            let exists = |index: &i32| usize::try_from(*index).is_ok_and(|index| index < count);
            told.push(
                TopicPartition::default()
                    .with_topic(TopicName(name.clone()))
                    .with_partitions(indexes.iter().copied().filter(exists).collect()),
            );
        }
    }
    told
}
