//! A pending change to a streams group: the resulting group and the records that produce it. An error discards the
//! draft and leaves the group unchanged.

use thalweg_protocol::StrBytes;

use super::group::StreamsGroup;
use super::record::{GroupEpoch, StreamsRecord, TargetEpoch};

#[derive(Debug)]
pub(crate) struct Draft {
    pub(crate) group: StreamsGroup,
    pub(crate) records: Vec<StreamsRecord>,
}

impl Draft {
    pub(crate) fn new(group: &StreamsGroup) -> Self {
        Self { group: group.clone(), records: Vec::new() }
    }

    pub(crate) fn write(&mut self, record: StreamsRecord) {
        self.group.replay(&record);
        self.records.push(record);
    }

    /// Removes a member and bumps the group epoch. The first member to join an emptied group skips the assignment
    /// interval.
    pub(crate) fn remove_member(&mut self, id: &StrBytes) {
        self.forget_member(id);
        self.bump(self.group.epoch.clone());
        if self.group.is_empty() {
            let target = TargetEpoch { epoch: self.group.epoch.epoch, ..TargetEpoch::default() };
            self.write(StreamsRecord::TargetEpoch(Some(target)));
        }
    }

    /// Writes a member's tombstones, in Kafka's order.
    pub(crate) fn forget_member(&mut self, id: &StrBytes) {
        self.write(StreamsRecord::Current(id.clone(), None));
        self.write(StreamsRecord::Target(id.clone(), None));
        self.write(StreamsRecord::Member(id.clone(), None));
        self.group.soft.progress.remove(id);
    }

    /// Bumps the group epoch. The record's other fields come from `like`.
    pub(crate) fn bump(&mut self, like: GroupEpoch) {
        let epoch = self.group.epoch.epoch.saturating_add(1);
        self.write(StreamsRecord::Epoch(Some(GroupEpoch { epoch, ..like })));
    }

    /// Writes tombstones for the whole group, in Kafka's order.
    pub(crate) fn erase(&mut self) {
        let members: Vec<StrBytes> = self.group.members.keys().cloned().collect();
        members.iter().for_each(|id| self.write(StreamsRecord::Current(id.clone(), None)));
        members.iter().for_each(|id| self.write(StreamsRecord::Target(id.clone(), None)));
        self.write(StreamsRecord::TargetEpoch(None));
        members.iter().for_each(|id| self.write(StreamsRecord::Member(id.clone(), None)));
        self.write(StreamsRecord::Epoch(None));
        self.write(StreamsRecord::Topology(None));
    }

    /// Whether the draft deletes the group.
    pub(crate) fn erases(&self) -> bool {
        self.records.iter().any(|record| matches!(record, StreamsRecord::Epoch(None)))
    }
}
