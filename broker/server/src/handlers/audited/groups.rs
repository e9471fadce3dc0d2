//! Events of an administrator's changes to groups.

use std::collections::BTreeMap;

use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::leave_group_request::MemberIdentity;
use thalweg_protocol::messages::{
    AlterShareGroupOffsetsRequest, DeleteGroupsRequest, DeleteShareGroupOffsetsRequest, DeleteShareGroupStateRequest,
    InitializeShareGroupStateRequest, LeaveGroupRequest, OffsetCommitRequest, OffsetDeleteRequest,
    WriteShareGroupStateRequest,
};
use uuid::Uuid;

use super::{Audited, Codes, Entry, PARTITIONS_PER_EVENT_MAX, PartitionCodes, audit_partitions, commits, topic_name};
use crate::request::View;

/// The default reason of Kafka's `Admin.removeMembersFromConsumerGroup`.
const REMOVED_BY_ADMIN: &str = "member was removed by an admin";

impl Audited for DeleteGroupsRequest {
    fn audit(&self, response: &Self::Response, view: &View) {
        for result in &response.results {
            view.audit(Entry::group("group.delete", &result.group_id).code(result.error_code));
        }
    }
}

impl Audited for OffsetCommitRequest {
    fn is_audited(&self) -> bool {
        self.generation_id_or_member_epoch < 0
    }

    fn audit(&self, response: &Self::Response, view: &View) {
        let by_id = view.version >= 10;
        let key = |name, id| if by_id { (None, id) } else { (Some(name), Uuid::nil()) };
        let results = response.topics.iter().map(|topic| {
            (key(&topic.name, topic.topic_id), topic.partitions.iter().map(|it| (it.partition_index, it.error_code)))
        });
        let codes = PartitionCodes::new(0, results);
        let commits = commits::OfClient::new(view.core, view.address, &self.group_id);
        for topic in &self.topics {
            let name = if by_id { topic_name(view, topic.topic_id) } else { topic.name.to_string() };
            let code = codes.of_topic(key(&topic.name, topic.topic_id));
            let offsets = topic.partitions.iter().map(|it| (it.partition_index, it.committed_offset));
            let mut stored = offsets.clone().filter(|(index, _)| code(*index) == ErrorCode::None.code()).peekable();
            if stored.peek().is_some() && commits.note(&name, stored) {
                continue;
            }
            let entry = Entry::group("group.set_offsets", &self.group_id).with("topic", name);
            let offsets = offsets.map(|(index, offset)| (code(index), format!("{index}:{offset}")));
            audit_partitions(view, &entry, "offsets", offsets);
        }
    }
}

/// The events of a reset that fences the group's members.
pub(crate) fn running_reset_entries(group: &str, offsets: &BTreeMap<String, BTreeMap<i32, i64>>) -> Vec<Entry> {
    let mut entries = Vec::new();
    for (topic, partitions) in offsets {
        let offsets: Vec<String> = partitions.iter().map(|(index, offset)| format!("{index}:{offset}")).collect();
        let entry = Entry::group("group.set_offsets", group).with("topic", topic).with("fences_members", true);
        entries
            .extend(offsets.chunks(PARTITIONS_PER_EVENT_MAX).map(|some| entry.clone().with("offsets", some.join(","))));
    }
    entries
}

impl Audited for OffsetDeleteRequest {
    fn audit(&self, response: &Self::Response, view: &View) {
        let results = response
            .topics
            .iter()
            .map(|topic| (&topic.name, topic.partitions.iter().map(|it| (it.partition_index, it.error_code))));
        // An error of the group concerns only the partitions that no earlier piece has answered.
        let codes = PartitionCodes::new(0, results);
        let is_unanswered = |code| response.error_code != 0 && code == ErrorCode::UnknownServerError.code();
        for topic in &self.topics {
            let entry = Entry::group("group.delete_offsets", &self.group_id).with("topic", topic.name.as_str());
            let listed = codes.of_topic(&topic.name);
            let code = |index| if is_unanswered(listed(index)) { response.error_code } else { listed(index) };
            let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
            let partitions = indexes.map(|index| (code(index), index.to_string()));
            audit_partitions(view, &entry, "partitions", partitions);
        }
    }
}

impl Audited for LeaveGroupRequest {
    /// A member that leaves by itself names only itself, by its member id.
    fn is_audited(&self) -> bool {
        let is_removed =
            |member: &MemberIdentity| member.member_id.is_empty() || member.reason.as_deref() == Some(REMOVED_BY_ADMIN);
        self.members.len() > 1 || self.members.iter().any(is_removed)
    }

    fn audit(&self, response: &Self::Response, view: &View) {
        let entry = Entry::group("group.remove_member", &self.group_id);
        // A long request can fail after its first members have left.
        for member in &response.members {
            let name = member.group_instance_id.as_ref().unwrap_or(&member.member_id);
            view.audit(entry.clone().with("member", name.as_str()).code(member.error_code));
        }
        if response.error_code != ErrorCode::None.code() {
            view.audit(entry.code(response.error_code));
        }
    }
}

impl Audited for AlterShareGroupOffsetsRequest {
    fn audit(&self, response: &Self::Response, view: &View) {
        let results = response
            .responses
            .iter()
            .map(|topic| (&topic.topic_name, topic.partitions.iter().map(|it| (it.partition_index, it.error_code))));
        let codes = PartitionCodes::new(response.error_code, results);
        for topic in &self.topics {
            let entry = Entry::group("group.set_offsets", &self.group_id).with("topic", topic.topic_name.as_str());
            let code = codes.of_topic(&topic.topic_name);
            let offsets = topic.partitions.iter();
            let offsets =
                offsets.map(|it| (code(it.partition_index), format!("{}:{}", it.partition_index, it.start_offset)));
            audit_partitions(view, &entry, "offsets", offsets);
        }
    }
}

impl Audited for DeleteShareGroupOffsetsRequest {
    fn audit(&self, response: &Self::Response, view: &View) {
        let codes =
            Codes::new(response.error_code, response.responses.iter().map(|it| (&it.topic_name, it.error_code)));
        for topic in &self.topics {
            let entry = Entry::group("group.delete_offsets", &self.group_id).with("topic", topic.topic_name.as_str());
            view.audit(entry.code(codes.of(&topic.topic_name)));
        }
    }
}

/// Nodes change share state over the peer protocol, so these requests always come from a client.
macro_rules! share_state {
    ($request:ty, $action:literal) => {
        impl Audited for $request {
            fn audit(&self, response: &Self::Response, view: &View) {
                for topic in &response.results {
                    let entry = Entry::group($action, &self.group_id).with("topic", topic_name(view, topic.topic_id));
                    let partitions = topic.partitions.iter().map(|it| (it.error_code, it.partition.to_string()));
                    audit_partitions(view, &entry, "partitions", partitions);
                }
            }
        }
    };
}

share_state!(InitializeShareGroupStateRequest, "group.initialize_state");
share_state!(WriteShareGroupStateRequest, "group.write_state");
share_state!(DeleteShareGroupStateRequest, "group.delete_state");
