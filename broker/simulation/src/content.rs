//! What a replica's log holds in the end.

use thalweg_protocol::ProducerId;
use thalweg_protocol::records::{BatchView, ControlRecord, Marker};
use thalweg_raft_types::{EntryKind, GroupId, RaftIndex};
use thalweg_storage::log::read_entries;

use super::model::{BatchName, name};
use super::process::Process;

/// What a replica has, in order.
pub(super) struct Content {
    /// With the names that their producers gave them, and where they are.
    pub(super) batches: Vec<(BatchName, i64)>,
    pub(super) markers: Vec<(ProducerId, i64, Marker)>,
    /// It began behind what was deleted.
    pub(super) began_late: bool,
}

pub(super) fn content(process: &mut Process, group: GroupId) -> Content {
    let log = process.core.store.log(group).unwrap();
    let (mut next, end) = (log.borrow().first_index(), log.borrow().commit_index().next());
    let began_late = log.borrow().descriptor().start.index > RaftIndex::ZERO;
    let mut found = Content { batches: Vec::new(), markers: Vec::new(), began_late };
    while next < end {
        let entries = process.finish(read_entries(&log, next, end, 1 << 20)).unwrap();
        assert!(!entries.is_empty(), "entry {next} cannot be read");
        next = entries.last().unwrap().index.next();
        for entry in entries.iter().filter(|entry| entry.kind == EntryKind::Batch) {
            let view = BatchView::first(&entry.data).unwrap();
            let (header, offset) = (view.header, view.header.base_offset.0);
            if !header.attributes.is_control() {
                found.batches.push((name(header.producer_id, header.producer_epoch, header.base_sequence), offset));
                continue;
            }
            let record = view.records(1 << 10).unwrap().next().unwrap().unwrap();
            if let ControlRecord::TransactionEnd { marker, .. } = ControlRecord::parse(&record).unwrap() {
                found.markers.push((header.producer_id, offset, marker));
            }
        }
    }
    found
}
