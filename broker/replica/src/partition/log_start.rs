//! The log start of a partition, which its leader moves with a Raft entry.

use thalweg_protocol::KafkaOffset;
use thalweg_raft_types::RaftIndex;

use super::Partition;

impl Partition {
    /// The log start that this leader has yet to propose for its own retention, or to trim the list of remote segments.
    ///
    /// While a cut has paused deletions, that is only the present start. The cut's uploads wait for its commit.
    pub(crate) fn log_start_to_propose(&self, is_paused: bool) -> Option<KafkaOffset> {
        let log = self.log.borrow();
        if !self.serves() || self.awaits_seed() || log.is_rewinding() {
            return None;
        }

        let wanted = if is_paused { log.pending_log_start() } else { log.unreplicated_log_start() };
        if let Some(wanted) = wanted
            && wanted > self.replication.proposed_start
        {
            return Some(wanted);
        }

        let is_trim_proposed = self.replication.proposed_start_index > log.commit_index();
        (log.lists_deleted_records() && !is_trim_proposed).then(|| log.log_start_offset())
    }

    pub(crate) fn note_proposed_log_start(&mut self, offset: KafkaOffset, index: RaftIndex) {
        self.replication.proposed_start_index = index;
        self.replication.proposed_start = self.replication.proposed_start.max(offset);
    }
}
