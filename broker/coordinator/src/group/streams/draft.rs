//! A change of a streams group in the making: the group as it will be, and the records that make it so. Whatever goes wrong
//! on the way, the group itself is as it was.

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

    /// Takes a member out. The group's epoch grows, and who comes first after the last one does not wait for a target.
    pub(crate) fn remove_member(&mut self, id: &StrBytes) {
        self.forget_member(id);
        self.bump(self.group.epoch.clone());
        if self.group.is_empty() {
            let target = TargetEpoch { epoch: self.group.epoch.epoch, ..TargetEpoch::default() };
            self.write(StreamsRecord::TargetEpoch(Some(target)));
        }
    }

    /// What there is of a member goes, in Kafka's order.
    pub(crate) fn forget_member(&mut self, id: &StrBytes) {
        self.write(StreamsRecord::Current(id.clone(), None));
        self.write(StreamsRecord::Target(id.clone(), None));
        self.write(StreamsRecord::Member(id.clone(), None));
        self.group.soft.progress.remove(id);
    }

    /// The next epoch of the group, of which the rest is as `like` says.
    pub(crate) fn bump(&mut self, like: GroupEpoch) {
        let epoch = self.group.epoch.epoch.saturating_add(1);
        self.write(StreamsRecord::Epoch(Some(GroupEpoch { epoch, ..like })));
    }

    /// Everything of the group goes, in Kafka's order.
    pub(crate) fn erase(&mut self) {
        let members: Vec<StrBytes> = self.group.members.keys().cloned().collect();
        members.iter().for_each(|id| self.write(StreamsRecord::Current(id.clone(), None)));
        members.iter().for_each(|id| self.write(StreamsRecord::Target(id.clone(), None)));
        self.write(StreamsRecord::TargetEpoch(None));
        members.iter().for_each(|id| self.write(StreamsRecord::Member(id.clone(), None)));
        self.write(StreamsRecord::Epoch(None));
        self.write(StreamsRecord::Topology(None));
    }

    /// Whether the group is gone with these records.
    pub(crate) fn erases(&self) -> bool {
        self.records.iter().any(|record| matches!(record, StreamsRecord::Epoch(None)))
    }
}
