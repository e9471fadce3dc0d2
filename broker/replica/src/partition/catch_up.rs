//! The part of a transfer to lagging replicas that only matches the partition's ingest. Sans-IO.
//!
//! A follower in sync would get those bytes anyway. If they counted against the recovery rate, a follower of a busier
//! partition would never catch up.

use thalweg_protocol::NodeId;

use super::Partition;

/// It has no expiry: among thousands of lagging partitions, each waits minutes for its turn.
#[derive(Default)]
pub(super) struct IngestCredit {
    appended_bytes: u64,
    /// The replicas that are catching up. Each of them needs the ingest.
    lagging: u64,
    credit_bytes: u64,
}

impl IngestCredit {
    pub(super) const fn note_appended(&mut self, bytes: u64) {
        self.appended_bytes = self.appended_bytes.saturating_add(bytes);
        self.earn(bytes * self.lagging);
    }

    const fn earn(&mut self, bytes: u64) {
        self.credit_bytes = self.credit_bytes.saturating_add(bytes);
    }

    const fn set_lagging(&mut self, lagging: usize) {
        self.lagging = lagging as u64;
        if lagging == 0 {
            self.credit_bytes = 0;
        }
    }

    /// Returns the bytes that the credit does not cover.
    fn spend(&mut self, bytes: u64) -> u64 {
        let covered_bytes = self.credit_bytes.min(bytes);
        self.credit_bytes -= covered_bytes;
        bytes - covered_bytes
    }
}

impl Partition {
    /// Call it after a check of the in-sync replicas.
    pub(crate) fn count_lagging(&mut self, takes_batches: impl Fn(NodeId) -> bool) {
        let in_sync = self.in_sync();
        let lagging = self.replicas.iter().filter(|node| !in_sync.contains(node) && takes_batches(NodeId(**node)));
        self.replication.ingest.set_lagging(lagging.count());
    }

    /// The part of a transfer from or to this replica that counts against the recovery rate.
    pub fn beyond_ingest(&mut self, bytes: usize) -> usize {
        self.replication.ingest.spend(bytes as u64) as usize
    }

    /// Whether no part of such a transfer would count.
    pub(crate) const fn is_within_ingest(&self, bytes: usize) -> bool {
        self.replication.ingest.credit_bytes >= bytes as u64
    }

    /// A counter that grows by the bytes which this replica appends as a leader.
    pub(crate) const fn ingest_bytes(&self) -> u64 {
        self.replication.ingest.appended_bytes
    }

    /// Counts bytes that the leader has appended while this replica downloads a segment transfer.
    pub(crate) const fn note_leaders_ingest(&mut self, bytes: u64) {
        self.replication.ingest.earn(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_that_arrive_while_live_replicas_lag_are_free_for_each_of_them() {
        let mut credit = IngestCredit::default();
        credit.note_appended(1 << 30);
        credit.set_lagging(2);
        assert_eq!(credit.spend(100), 100, "a backlog is no credit");

        credit.note_appended(120);
        assert_eq!([(); 4].map(|()| credit.spend(100)), [0, 0, 60, 100]);

        credit.note_appended(120);
        credit.set_lagging(0);
        assert_eq!(credit.spend(100), 100, "the next backlog gets no leftovers");
    }
}
