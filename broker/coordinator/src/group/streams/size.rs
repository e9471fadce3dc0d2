//! Memory estimates for streams groups. The current and durable versions have separate tables but share member
//! metadata.

use bytes::Bytes;

use super::draft::Draft;
use super::group::StreamsGroup;
use super::member::{Member, MemberMetadata};
use super::progress::Progress;
use super::record::StreamsRecord;
use super::tasks::{TaskSet, Tasks};
use super::topology::{InternalTopic, Subtopology, Topology};
use super::versions::Versions;
use crate::group::weight::{Size, size_of_assigned};

/// A member with empty names, in both tables, with its target and its timers.
const MEMBER_BYTES: usize = 2 * (size_of::<Member>() + 256) + size_of::<MemberMetadata>() + 512;

/// An assigned subtopology and an assigned task. Each covers the target and the member.
const ASSIGNED_PART_BYTES: usize = 512;
const ASSIGNED_TASK_BYTES: usize = 64;

/// A name, held in both the topology and its configured form.
const NAME_BYTES: usize = 256;

impl Versions {
    pub(crate) fn size(&self) -> Size {
        self.current().or_else(|| self.durable()).map_or_else(Size::default, StreamsGroup::size)
    }

    pub(crate) fn assigned_size(&self) -> Size {
        self.current().or_else(|| self.durable()).map_or_else(Size::default, StreamsGroup::assigned_size)
    }
}

impl Draft {
    /// The part of the assignment's size that the draft may have raised.
    pub(crate) fn new_assigned_size(&self) -> Size {
        let assigns = self.records.iter().any(|record| matches!(record, StreamsRecord::Target(_, Some(_))));
        if assigns { self.group.assigned_size() } else { self.group.held_size() }
    }
}

impl StreamsGroup {
    fn size(&self) -> Size {
        let members = self.members.values().map(|member| Size { bytes: size_of_member(member), parts: 1 });
        let progress = self.soft.progress.values().map(|progress| size_of_progress(progress));
        let topology = self.topology.as_ref().map_or_else(Size::default, |topology| size_of_topology(topology));
        members.chain(progress).sum::<Size>() + topology
    }

    fn assigned_size(&self) -> Size {
        let targets: Size = self.target.values().map(|target| size_of_tasks(target)).sum();
        Size { bytes: targets.bytes.max(self.held_size().bytes), ..targets }
    }

    /// Members that do not give their tasks up can hold those of many earlier targets.
    const fn held_size(&self) -> Size {
        Size { bytes: self.held_tasks * ASSIGNED_TASK_BYTES, parts: 0 }
    }

    /// The bytes that one member's requests can add: its metadata, its task offsets and the topology.
    pub(crate) fn size_with(&self, member: &str) -> usize {
        let topology = self.topology.as_ref().map_or(0, |topology| size_of_topology(topology).bytes);
        let progress = self.soft.progress.get(member.as_bytes()).map_or(0, |progress| size_of_progress(progress).bytes);
        topology + progress + self.member(member).map_or(0, |member| size_of_member(member))
    }
}

fn size_of_member(member: &Member) -> usize {
    let metadata = &member.metadata;
    let named = [&member.id, &metadata.client_id, &metadata.client_host, &metadata.process_id].into_iter();
    let optional = [&metadata.instance_id, &metadata.rack_id].into_iter().flatten();
    let endpoint = metadata.user_endpoint.as_ref().map_or(0, |(host, _)| host.len());
    let tags: usize = metadata.client_tags.iter().map(|(key, value)| NAME_BYTES + key.len() + value.len()).sum();
    MEMBER_BYTES + named.chain(optional).map(|name| name.len()).sum::<usize>() + endpoint + tags
}

fn size_of_progress(progress: &Progress) -> Size {
    let (parts, offsets) = (progress.offsets.keys().chain(progress.end_offsets.keys()), progress.count());
    let parts: usize = parts.map(|id| ASSIGNED_PART_BYTES + id.len()).sum();
    Size { bytes: parts + ASSIGNED_TASK_BYTES * offsets, parts: offsets }
}

fn size_of_tasks(tasks: &TaskSet) -> Size {
    let of = |tasks: &Tasks| size_of_assigned(tasks, ASSIGNED_PART_BYTES, ASSIGNED_TASK_BYTES);
    of(&tasks.active) + of(&tasks.standby) + of(&tasks.warmup)
}

fn size_of_topology(topology: &Topology) -> Size {
    let description = topology.description.as_ref().map_or(0, Bytes::len);
    let described = Size { bytes: description, parts: 0 };
    topology.subtopologies.iter().map(size_of_subtopology).sum::<Size>() + described
}

fn size_of_subtopology(of: &Subtopology) -> Size {
    let names =
        std::iter::once(&of.id).chain(&of.source_topics).chain(&of.source_topic_regex).chain(&of.repartition_sinks);
    let names = names.map(|name| Size { bytes: NAME_BYTES + name.len(), parts: 1 });
    let made = of.changelogs.iter().chain(&of.repartition_sources).map(size_of_internal);
    let copartitioned = of.copartition_groups.iter().map(|group| {
        let parts = group.source_topics.len() + group.source_topic_regex.len() + group.repartition_sources.len();
        Size { bytes: NAME_BYTES + 2 * parts, parts: 1 }
    });
    names.chain(made).chain(copartitioned).sum()
}

fn size_of_internal(topic: &InternalTopic) -> Size {
    let configs: usize = topic.configs.iter().map(|(key, value)| NAME_BYTES + key.len() + value.len()).sum();
    Size { bytes: NAME_BYTES + topic.name.len() + configs, parts: 1 + topic.configs.len() }
}
