//! The part of a transfer to lagging replicas that only matches the partition's ingest. Sans-IO.
//!
//! A follower in sync would get those bytes anyway. If they counted against the recovery rate, a follower of a busier
//! partition would never catch up.

use std::time::{Duration, Instant};

use super::Partition;

/// Transfers that pause for this long have ended, and their credit expires.
const PAUSE_MAX: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct IngestCredit {
    appended_bytes: u64,
    /// The value of `appended_bytes` at the last transfer.
    credited_bytes: u64,
    credit_bytes: u64,
    transferred_at: Option<Instant>,
}

impl IngestCredit {
    pub(super) const fn note_appended(&mut self, bytes: u64) {
        self.appended_bytes = self.appended_bytes.saturating_add(bytes);
    }

    /// Returns the bytes that the credit does not cover. Each of the `lagging` replicas needs the ingest.
    fn spend(&mut self, bytes: u64, lagging: u64, now: Instant) -> u64 {
        let earned_bytes = (self.appended_bytes - self.credited_bytes).saturating_mul(lagging);
        self.credited_bytes = self.appended_bytes;
        let goes_on = self.transferred_at.replace(now).is_some_and(|at| now < at + PAUSE_MAX);
        self.credit_bytes = if goes_on { self.credit_bytes.saturating_add(earned_bytes) } else { 0 };

        let covered_bytes = self.credit_bytes.min(bytes);
        self.credit_bytes -= covered_bytes;
        bytes - covered_bytes
    }
}

impl Partition {
    /// The part of a transfer to a lagging replica that counts against the recovery rate.
    pub fn beyond_ingest(&mut self, bytes: usize, now: Instant) -> usize {
        let lagging = self.replicas.len().saturating_sub(self.in_sync().len());
        self.replication.ingest.spend(bytes as u64, lagging as u64, now) as usize
    }

    /// A counter that grows by the bytes which this replica appends as a leader.
    pub(crate) const fn ingest_bytes(&self) -> u64 {
        self.replication.ingest.appended_bytes
    }

    /// Counts bytes that the leader has appended while this replica downloads a shipment.
    pub(crate) const fn note_leaders_ingest(&mut self, bytes: u64) {
        self.replication.ingest.note_appended(bytes);
    }

    /// The part of a transfer to this replica that counts against the recovery rate.
    pub fn beyond_leaders_ingest(&mut self, bytes: usize, now: Instant) -> usize {
        self.replication.ingest.spend(bytes as u64, 1, now) as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_that_arrive_during_a_transfer_are_free_for_each_lagging_replica() {
        let mut credit = IngestCredit::default();
        let start = Instant::now();
        for now in [start, start + PAUSE_MAX] {
            credit.note_appended(1 << 30);
            assert_eq!(credit.spend(100, 2, now), 100, "a backlog is no credit");

            credit.note_appended(120);
            assert_eq!([(); 4].map(|()| credit.spend(100, 2, now)), [0, 0, 60, 100]);
        }
    }
}
