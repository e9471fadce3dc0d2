//! The streams group that an id may stand for, twice: as its last request left it, and as far as it is durable.

use super::group::{Soft, StreamsGroup};
use super::record::StreamsRecord;

#[derive(Debug, Default)]
pub(crate) struct Versions {
    /// With every write under way.
    current: Option<StreamsGroup>,
    /// Without: what a restart would find.
    durable: Option<StreamsGroup>,
    /// Records under way.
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

    /// `records` of them are now to be written.
    pub(crate) fn advance(&mut self, group: Option<StreamsGroup>, records: usize) {
        self.current = group;
        self.in_flight += records;
    }

    /// A record was read from the log, or is durable now.
    pub(crate) fn replay(&mut self, record: &StreamsRecord) {
        replay(&mut self.durable, record);
    }

    /// The log was read to its end.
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

    /// A write failed: the group is what is durable, and what is still under way.
    pub(crate) fn rebuild<'a>(&mut self, under_way: impl Iterator<Item = &'a StreamsRecord>) {
        let soft = self.current.take().map(|group| group.soft);
        self.current.clone_from(&self.durable);
        under_way.for_each(|record| replay(&mut self.current, record));
        if let (Some(group), Some(soft)) = (&mut self.current, soft) {
            // The topics are looked at again, and members learn of endpoints anew.
            group.soft.endpoint_epoch = soft.endpoint_epoch.wrapping_add(1);
            group.soft.progress = soft.progress.into_iter().filter(|(id, _)| group.members.contains_key(id)).collect();
            group.soft.asked = soft.asked;
            group.soft.shutdown_by = soft.shutdown_by.filter(|_| !group.is_empty());
        }
    }
}

/// The first record of a group makes it, and the tombstone of its epoch ends it; that of its topology comes after. In a
/// compacted log other records may stand before the epoch's.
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
