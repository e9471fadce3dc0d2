//! Shows the model what write caching exposes, and what a crash drops.

use thalweg_protocol::records::BatchHeader;
use thalweg_raft::node_id;
use thalweg_raft_types::{EntryKind, GroupId, LogEntry};

use crate::model::{History, Observation};
use crate::process::SimCore;

impl SimCore {
    pub(super) fn observe_exposed(&self, group: GroupId) {
        let Some(log) = self.store.log(group) else { return };
        let log = log.borrow();
        if log.high_watermark() == log.committed_offset() {
            return;
        }
        let is_exposed = |entry: &&LogEntry| {
            entry.kind == EntryKind::Batch
                && BatchHeader::parse(&entry.data).unwrap().base_offset < log.high_watermark()
        };
        let uncommitted = log.entries_in_memory().filter(|entry| entry.index > log.last_committed());
        let entries = uncommitted.filter(is_exposed).cloned().collect();
        let voters = self.replicas.raft.borrow().membership(group).unwrap().voters;
        self.observe(Observation::Exposed(
            History::of(&log),
            entries,
            voters.into_iter().filter_map(node_id).collect(),
        ));
    }

    /// Called when the process ends.
    pub(super) fn observe_dropped(&self) {
        for log in self.store.logs().iter().map(|log| log.borrow()).filter(|log| log.group() != GroupId::CONTROLLER) {
            let status = self.replicas.raft.borrow().status(log.group());
            let persisted = status.map_or(log.commit_index(), |status| status.persisted);
            let dropped = log.entries_in_memory().filter(|entry| entry.index > persisted);
            let positions: Vec<_> = dropped.map(|entry| (entry.index, entry.term)).collect();
            if !positions.is_empty() {
                self.observe(Observation::Dropped(History::of(&log), positions));
            }
        }
    }
}
