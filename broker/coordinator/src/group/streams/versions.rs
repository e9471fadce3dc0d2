//! The two versions of a streams group: current and durable.

use super::group::{Soft, StreamsGroup};
use super::record::StreamsRecord;

#[derive(Debug, Default)]
pub(crate) struct Versions {
    /// Includes all in-flight writes.
    current: Option<StreamsGroup>,
    /// The state that a restart would load.
    durable: Option<StreamsGroup>,
    /// The number of records in flight.
    in_flight: usize,
}

impl Versions {
    pub(crate) fn current(&self) -> Option<&StreamsGroup> {
        self.current.as_ref()
    }

    pub(crate) fn durable(&self) -> Option<&StreamsGroup> {
        self.durable.as_ref()
    }

    pub(crate) fn soft_mut(&mut self) -> Option<&mut Soft> {
        self.current.as_mut().map(|group| &mut group.soft)
    }

    pub(crate) fn is_none(&self) -> bool {
        self.current.is_none() && self.durable.is_none() && self.in_flight == 0
    }

    pub(crate) fn has_in_flight(&self) -> bool {
        self.in_flight > 0
    }

    /// Replaces the current state and counts `records` more records in flight.
    pub(crate) fn advance(&mut self, group: Option<StreamsGroup>, records: usize) {
        self.current = group;
        self.in_flight += records;
    }

    /// Applies a record that was loaded from the log or has become durable.
    pub(crate) fn replay(&mut self, record: &StreamsRecord) {
        replay(&mut self.durable, record);
    }

    /// Called after the whole log is replayed.
    pub(crate) fn loaded(&mut self) {
        self.current.clone_from(&self.durable);
    }

    /// The counterpart of [`Self::advance`], for each record.
    pub(crate) fn settle(&mut self, record: &StreamsRecord, durable: bool) {
        self.in_flight = self.in_flight.saturating_sub(1);
        if durable {
            self.replay(record);
        }
    }

    /// After a failed write, rebuilds the group from its durable state and the records still in flight.
    pub(crate) fn rebuild<'a>(&mut self, under_way: impl Iterator<Item = &'a StreamsRecord>) {
        let soft = self.current.take().map(|group| group.soft);
        self.current.clone_from(&self.durable);
        under_way.for_each(|record| replay(&mut self.current, record));
        if let (Some(group), Some(soft)) = (&mut self.current, soft) {
            // The topics are checked again, and the endpoints are resent to all members.
            group.soft.endpoint_epoch = soft.endpoint_epoch.wrapping_add(1);
            group.soft.progress = soft.progress.into_iter().filter(|(id, _)| group.members.contains_key(id)).collect();
            group.soft.asked = soft.asked;
            group.soft.shutdown_by = soft.shutdown_by.filter(|_| !group.is_empty());
        }
    }
}

/// Any first record creates the group, because compaction can leave others before the epoch record. The epoch's
/// tombstone deletes the group, and the topology's tombstone follows it.
fn replay(group: &mut Option<StreamsGroup>, record: &StreamsRecord) {
    match record {
        StreamsRecord::Epoch(None) => *group = None,
        StreamsRecord::Member(_, None)
        | StreamsRecord::TargetEpoch(None)
        | StreamsRecord::Target(_, None)
        | StreamsRecord::Current(_, None)
        | StreamsRecord::Topology(None)
            if group.is_none() => {}
        _ => group.get_or_insert_default().replay(record),
    }
}
