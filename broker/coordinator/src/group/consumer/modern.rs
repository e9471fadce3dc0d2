//! The two versions of a consumer or share group: current and durable.

use super::group::ConsumerGroup;
use super::record::{ConsumerRecord, Kind};

#[derive(Debug, Default)]
pub(crate) struct Modern {
    /// Includes all in-flight writes.
    current: Option<ConsumerGroup>,
    /// The state that a restart would load.
    durable: Option<ConsumerGroup>,
    /// The number of records in flight.
    in_flight: usize,
}

impl Modern {
    pub(crate) fn current(&self) -> Option<&ConsumerGroup> {
        self.current.as_ref()
    }

    pub(crate) fn durable(&self) -> Option<&ConsumerGroup> {
        self.durable.as_ref()
    }

    pub(crate) fn is_none(&self) -> bool {
        self.current.is_none() && self.durable.is_none() && self.in_flight == 0
    }

    pub(crate) fn has_in_flight(&self) -> bool {
        self.in_flight > 0
    }

    /// Replaces the current state and counts `records` more records in flight.
    pub(crate) fn advance(&mut self, group: Option<ConsumerGroup>, records: usize) {
        self.current = group;
        self.in_flight += records;
    }

    /// Applies a record that was loaded from the log or has become durable.
    pub(crate) fn replay(&mut self, kind: Kind, record: &ConsumerRecord) {
        replay(&mut self.durable, kind, record);
    }

    /// Called after the whole log is replayed.
    pub(crate) fn loaded(&mut self) {
        self.current = self.durable.clone();
    }

    /// The counterpart of [`Self::advance`], for each record.
    pub(crate) fn settle(&mut self, kind: Kind, record: &ConsumerRecord, durable: bool) {
        self.in_flight = self.in_flight.saturating_sub(1);
        if durable {
            self.replay(kind, record);
        }
    }

    /// After a failed write, rebuilds the group from its durable state and the records still in flight.
    pub(crate) fn rebuild<'a>(&mut self, under_way: impl Iterator<Item = (Kind, &'a ConsumerRecord)>) {
        self.current = self.durable.clone();
        under_way.for_each(|(kind, record)| replay(&mut self.current, kind, record));
    }
}

/// Any first record creates the group, because compaction can leave others before the epoch record. The epoch's
/// tombstone is written last and deletes the group.
fn replay(group: &mut Option<ConsumerGroup>, kind: Kind, record: &ConsumerRecord) {
    match record {
        ConsumerRecord::Epoch(None) => *group = None,
        ConsumerRecord::Member(_, None)
        | ConsumerRecord::TargetEpoch(None)
        | ConsumerRecord::Target(_, None)
        | ConsumerRecord::Current(_, None)
        | ConsumerRecord::Regex(_, None)
        | ConsumerRecord::Kept(None)
            if group.is_none() => {}
        _ => group.get_or_insert_with(|| ConsumerGroup::of_kind(kind)).replay(record),
    }
}
