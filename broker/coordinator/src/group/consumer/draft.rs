//! A pending change to a consumer group: the resulting group and the records that produce it. An error discards the
//! draft and leaves the group unchanged.

use std::rc::Rc;

use thalweg_protocol::StrBytes;

use super::group::ConsumerGroup;
use super::member::{CurrentAssignment, Member, MemberMetadata};
use super::record::{ConsumerRecord, GroupEpoch};

#[derive(Debug)]
pub(crate) struct Draft {
    pub(crate) group: ConsumerGroup,
    pub(crate) records: Vec<ConsumerRecord>,
}

impl Draft {
    pub(crate) fn new(group: &ConsumerGroup) -> Self {
        Self { group: group.clone(), records: Vec::new() }
    }

    pub(crate) fn write(&mut self, record: ConsumerRecord) {
        self.group.replay(&record);
        self.records.push(record);
    }

    pub(crate) fn write_metadata(&mut self, id: &StrBytes, metadata: Rc<MemberMetadata>) {
        self.write(ConsumerRecord::Member(id.clone(), Some(metadata)));
    }

    pub(crate) fn write_current(&mut self, id: &StrBytes, current: CurrentAssignment) {
        self.write(ConsumerRecord::Current(id.clone(), Some(current)));
    }

    /// Writes a member's tombstones, in Kafka's order.
    pub(crate) fn remove_member(&mut self, id: &StrBytes) {
        let regex = self.group.member(id).and_then(|member| member.metadata.regex().cloned());
        self.write(ConsumerRecord::Current(id.clone(), None));
        self.write(ConsumerRecord::Target(id.clone(), None));
        self.write(ConsumerRecord::Member(id.clone(), None));
        if let Some(regex) = regex {
            self.drop_unused(regex);
        }
    }

    /// Drops a regular expression that no member uses.
    pub(crate) fn drop_unused(&mut self, regex: StrBytes) {
        if !self.group.regexes.contains_key(&regex) && self.group.resolved.contains_key(&regex) {
            self.write(ConsumerRecord::Regex(regex, None));
        }
    }

    /// Gives the place of a static member to the same instance under another id.
    pub(crate) fn replace_member(&mut self, old: &Member, new_id: &StrBytes) {
        let target = self.group.target_of(&old.id);
        // `remove_member` would drop the regular expression, which stays in use.
        self.write(ConsumerRecord::Current(old.id.clone(), None));
        self.write(ConsumerRecord::Target(old.id.clone(), None));
        self.write(ConsumerRecord::Member(old.id.clone(), None));
        self.write_metadata(new_id, Rc::clone(&old.metadata));
        self.write(ConsumerRecord::Target(new_id.clone(), Some(target)));
        let current = CurrentAssignment { epoch: 0, previous_epoch: 0, ..old.current.clone() };
        self.write_current(new_id, current);
    }

    /// Bumps the group epoch. As in Kafka, a group is at epoch 1 before its first record.
    pub(crate) fn bump(&mut self, metadata_hash: i64) {
        // A failed write may have reverted an epoch that already has a target.
        let epoch = self.group.epoch.epoch.max(self.group.target_epoch.epoch).max(1).saturating_add(1);
        self.write(ConsumerRecord::Epoch(Some(GroupEpoch { epoch, metadata_hash })));
    }

    /// Writes tombstones for the whole group, in Kafka's order.
    pub(crate) fn erase(&mut self) {
        let members: Vec<StrBytes> = self.group.members.keys().cloned().collect();
        let regexes: Vec<StrBytes> = self.group.resolved.keys().cloned().collect();
        members.iter().for_each(|id| self.write(ConsumerRecord::Current(id.clone(), None)));
        members.iter().for_each(|id| self.write(ConsumerRecord::Target(id.clone(), None)));
        self.write(ConsumerRecord::TargetEpoch(None));
        members.iter().for_each(|id| self.write(ConsumerRecord::Member(id.clone(), None)));
        regexes.into_iter().for_each(|regex| self.write(ConsumerRecord::Regex(regex, None)));
        if self.group.kept.is_some() {
            self.write(ConsumerRecord::Kept(None));
        }
        self.write(ConsumerRecord::Epoch(None));
    }
}
