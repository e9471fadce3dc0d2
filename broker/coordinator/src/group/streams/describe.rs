//! StreamsGroupDescribe: reports a group's durable state.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_model::config::group::streams::STICKY_ASSIGNOR;
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::streams_group_describe_response::{
    Assignment, DescribedGroup, Endpoint, KeyValue, Member as DescribedMember, Subtopology as DescribedPart, TaskIds,
    TaskOffset, TopicInfo, Topology as DescribedTopology,
};
use thalweg_protocol::messages::{GroupId, TopicName};

use super::group::{Soft, StreamsGroup};
use super::member::Member;
use super::open::not_streams;
use super::progress::{Offsets, Progress};
use super::tasks::{TaskSet, Tasks};
use super::topology::configure::Configured;
use super::topology::{InternalTopic, Subtopology, Topology, description};
use crate::group::ErrorCode;
use crate::group::consumer::Refusal;
use crate::group::shard::GroupShard;

impl GroupShard {
    /// Describes one group of a StreamsGroupDescribe request, optionally with its topology description.
    #[must_use]
    pub fn describe_streams(&self, id: &GroupId, with_description: bool) -> DescribedGroup {
        let described = DescribedGroup::default().with_group_id(id.clone());
        if id.is_empty() {
            return described.with_error_code(ErrorCode::InvalidGroupId.code());
        }
        match self.try_describe_streams(id) {
            Ok((group, soft)) => describe_topology(described, group, with_description)
                .with_assignor_name(Some(StrBytes::from_static_str(STICKY_ASSIGNOR)))
                .with_group_state(StrBytes::from_static_str(group.state().name()))
                .with_group_epoch(group.epoch.epoch)
                .with_assignment_epoch(group.target_epoch.epoch)
                .with_topology(group.topology.as_ref().map(|topology| {
                    let configured = soft.configured.as_deref().filter(|configured| configured.is_ready());
                    told_topology(topology, configured)
                }))
                .with_members(
                    group
                        .members
                        .values()
                        .map(|member| {
                            let progress = soft.progress.get(&member.id).cloned().unwrap_or_default();
                            told(member, &group.target_of(&member.id), &progress)
                        })
                        .collect(),
                ),
            Err(refusal) => described.with_error_code(refusal.code.code()).with_error_message(Some(refusal.message())),
        }
    }

    /// The durable group and its current soft state.
    fn try_describe_streams(&self, id: &str) -> Result<(&StreamsGroup, &Soft), Refusal> {
        self.check_serving()?;
        let group = self.group(id).ok_or_else(|| Refusal::not_found(id))?;
        match (group.streams.durable(), group.streams.current()) {
            (Some(durable), current) => Ok((durable, &current.unwrap_or(durable).soft)),
            // A group that is not durable yet is reported as not found.
            (None, Some(_)) => Err(Refusal::not_found(id)),
            (None, None) => Err(not_streams(id)),
        }
    }
}

/// Kafka's `TopologyDescriptionStatus`.
const NOT_STORED: i8 = 1;
const UNREADABLE: i8 = 2;
const AVAILABLE: i8 = 3;

fn describe_topology(described: DescribedGroup, group: &StreamsGroup, asked: bool) -> DescribedGroup {
    let kept = group.topology.as_ref().and_then(|topology| topology.description.clone());
    let (status, told) = match kept {
        _ if !asked => return described,
        None => (NOT_STORED, None),
        Some(kept) => description::told(kept).map_or((UNREADABLE, None), |told| (AVAILABLE, Some(told))),
    };
    described.with_topology_description_status(status).with_topology_description(told)
}

/// Includes the partition counts of internal topics, if known.
fn told_topology(topology: &Topology, configured: Option<&Configured>) -> DescribedTopology {
    let mut parts: Vec<&Subtopology> = topology.subtopologies.iter().collect();
    parts.sort_by(|a, b| a.id.cmp(&b.id));
    let sorted = |names: &[StrBytes]| {
        let mut names: Vec<TopicName> = names.iter().cloned().map(TopicName).collect();
        names.sort();
        names
    };
    let part = |part: &&Subtopology| {
        DescribedPart::default()
            .with_subtopology_id(part.id.clone())
            .with_source_topics(sorted(&part.source_topics))
            .with_repartition_sink_topics(sorted(&part.repartition_sinks))
            .with_repartition_source_topics(told_topics(&part.repartition_sources, configured))
            .with_state_changelog_topics(told_topics(&part.changelogs, configured))
    };
    DescribedTopology::default().with_epoch(topology.epoch).with_subtopologies(Some(parts.iter().map(part).collect()))
}

fn told_topics(topics: &[InternalTopic], configured: Option<&Configured>) -> Vec<TopicInfo> {
    let mut topics: Vec<&InternalTopic> = topics.iter().collect();
    topics.sort_by(|a, b| a.name.cmp(&b.name));
    let told = |topic: &InternalTopic| {
        let decided = configured.and_then(|configured| configured.internal.get(&topic.name)).copied();
        let partitions = decided.filter(|_| topic.partitions == 0).unwrap_or(topic.partitions);
        TopicInfo::default()
            .with_name(TopicName(topic.name.clone()))
            .with_partitions(partitions)
            .with_replication_factor(topic.replication_factor)
            .with_topic_configs(pairs(&topic.configs))
    };
    topics.into_iter().map(told).collect()
}

fn pairs(of: &[(StrBytes, StrBytes)]) -> Vec<KeyValue> {
    of.iter().map(|(key, value)| KeyValue::default().with_key(key.clone()).with_value(value.clone())).collect()
}

fn told(member: &Member, target: &TaskSet, progress: &Progress) -> DescribedMember {
    let metadata = &member.metadata;
    let endpoint = metadata.user_endpoint.clone();
    DescribedMember::default()
        .with_member_id(member.id.clone())
        .with_member_epoch(member.current.epoch)
        .with_instance_id(metadata.instance_id.clone())
        .with_rack_id(metadata.rack_id.clone())
        .with_client_id(metadata.client_id.clone())
        .with_client_host(metadata.client_host.clone())
        .with_topology_epoch(metadata.topology_epoch)
        .with_process_id(metadata.process_id.clone())
        .with_user_endpoint(endpoint.map(|(host, port)| Endpoint::default().with_host(host).with_port(port)))
        .with_client_tags(pairs(&metadata.client_tags))
        .with_task_offsets(offsets(&progress.offsets))
        .with_task_end_offsets(offsets(&progress.end_offsets))
        .with_assignment(assignment(&member.current.assigned.tasks()))
        .with_target_assignment(assignment(target))
}

fn offsets(of: &Offsets) -> Vec<TaskOffset> {
    let told = |(id, offsets): (&StrBytes, &BTreeMap<i32, i64>)| {
        let of_part = TaskOffset::default().with_subtopology_id(id.clone());
        let told =
            offsets.iter().map(|(partition, offset)| of_part.clone().with_partition(*partition).with_offset(*offset));
        told.collect::<Vec<_>>()
    };
    of.iter().flat_map(told).collect()
}

fn assignment(tasks: &TaskSet) -> Assignment {
    Assignment::default()
        .with_active_tasks(task_ids(&tasks.active))
        .with_standby_tasks(task_ids(&tasks.standby))
        .with_warmup_tasks(task_ids(&tasks.warmup))
}

fn task_ids(tasks: &Tasks) -> Vec<TaskIds> {
    let of = |(id, partitions): (&StrBytes, &BTreeSet<i32>)| {
        TaskIds::default().with_subtopology_id(id.clone()).with_partitions(partitions.iter().copied().collect())
    };
    tasks.iter().map(of).collect()
}
