//! Memory estimates for consumer and share groups.
//!
//! The current and durable versions of a group have separate tables but share member metadata.

use thalweg_protocol::StrBytes;

use super::draft::Draft;
use super::group::ConsumerGroup;
use super::member::{Member, MemberMetadata, Partitions};
use super::modern::Modern;
use super::record::ConsumerRecord;
use crate::group::weight::{Size, size_of_assigned, size_of_protocols};

/// A member with empty names, in both tables, with its target and its timers.
const MEMBER_BYTES: usize = 2 * (size_of::<Member>() + 256) + size_of::<MemberMetadata>() + 512;

/// An assigned topic and an assigned partition. Each covers the target, the member and the owner table.
const ASSIGNED_TOPIC_BYTES: usize = 512;
const ASSIGNED_PARTITION_BYTES: usize = 512;

/// A topic and a partition in which a share group has state, in both tables.
const KEPT_TOPIC_BYTES: usize = 512;
const KEPT_PARTITION_BYTES: usize = 24;

/// The count of a topic that regular expressions match, in both tables.
const MATCHED_TOPIC_BYTES: usize = 128;

fn size_of_name(name: &StrBytes) -> usize {
    2 * size_of::<StrBytes>() + name.len()
}

fn size_of_metadata(metadata: &MemberMetadata) -> usize {
    let named = [&metadata.client_id, &metadata.client_host, &metadata.regex].into_iter();
    let optional = [&metadata.instance_id, &metadata.rack_id, &metadata.assignor].into_iter().flatten();
    named.chain(optional).map(|name| name.len()).sum::<usize>()
        + metadata.topics.iter().map(size_of_name).sum::<usize>()
        + metadata.classic.as_ref().map_or(0, |classic| size_of_protocols(&classic.protocols))
}

fn size_of_partitions(target: &Partitions) -> Size {
    size_of_assigned(target, ASSIGNED_TOPIC_BYTES, ASSIGNED_PARTITION_BYTES)
}

impl Modern {
    pub(crate) fn size(&self) -> Size {
        self.current().or_else(|| self.durable()).map_or_else(Size::default, ConsumerGroup::size)
    }

    pub(crate) fn assigned_size(&self) -> Size {
        self.current().or_else(|| self.durable()).map_or_else(Size::default, ConsumerGroup::assigned_size)
    }
}

impl Draft {
    /// The part of the assignment's size that the draft may have raised.
    pub(crate) fn new_assigned_size(&self) -> Size {
        let assigns = |record: &ConsumerRecord| {
            matches!(record, ConsumerRecord::Target(_, Some(_)) | ConsumerRecord::Kept(Some(_)))
        };
        if self.records.iter().any(assigns) { self.group.assigned_size() } else { self.group.held_size() }
    }
}

impl ConsumerGroup {
    fn size(&self) -> Size {
        let members = self.members.values().map(|member| Size { bytes: size_of_member(member), parts: 1 });
        let resolved = self.resolved.keys().map(|regex| self.size_of_resolved(regex));
        let matched = Size { bytes: self.matched.len() * MATCHED_TOPIC_BYTES, parts: 0 };
        members.chain(resolved).chain([matched]).sum()
    }

    /// The part that grows with the topics' partitions.
    fn assigned_size(&self) -> Size {
        let targets = self.target.values().map(|target| size_of_partitions(target));
        let kept = self.kept.iter().flat_map(|kept| kept.initializing.values().chain(kept.initialized.values()));
        let kept = kept.map(|topic| Size {
            bytes: KEPT_TOPIC_BYTES + topic.name.len() + KEPT_PARTITION_BYTES * topic.partitions.len(),
            parts: 1,
        });
        let targets: Size = targets.sum();
        Size { bytes: targets.bytes.max(self.held_size().bytes), ..targets } + kept.sum()
    }

    /// Members that do not give their partitions up can hold those of many earlier targets.
    const fn held_size(&self) -> Size {
        Size { bytes: self.held_partitions * ASSIGNED_PARTITION_BYTES, parts: 0 }
    }

    /// The size of a regular expression and its matching topics.
    fn size_of_resolved(&self, regex: &StrBytes) -> Size {
        let topics = self.resolved.get(regex).map(|resolved| &resolved.topics);
        let parts = 1 + topics.map_or(0, std::collections::BTreeSet::len);
        Size { bytes: size_of_name(regex) + topics.into_iter().flatten().map(size_of_name).sum::<usize>(), parts }
    }

    /// The bytes attributable to one member: its metadata and the topics that its regular expression matches.
    pub(crate) fn size_with(&self, member: &str) -> usize {
        let Some(member) = self.member(member) else { return 0 };
        let resolved = member.metadata.regex().map_or(0, |regex| self.size_of_resolved(regex).bytes);
        size_of_member(member) + resolved
    }
}

fn size_of_member(member: &Member) -> usize {
    MEMBER_BYTES + member.id.len() + size_of_metadata(&member.metadata)
}
