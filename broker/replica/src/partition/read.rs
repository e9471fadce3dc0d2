//! Epoch and offset checks for fetches and offset queries.

use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::{KafkaOffset, LeaderEpoch};
use thalweg_storage::io::PlantedBug;

use super::Partition;

/// The client's current leader epoch, to be compared with the replica's (KIP-320).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct EpochCheck(pub LeaderEpoch);

impl Partition {
    /// Checks that this replica serves as leader and that the client's epoch matches.
    pub fn check_leader(&self, believed: EpochCheck) -> Result<(), ErrorCode> {
        if !self.serves() || self.awaits_seed() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let believed = believed.0;
        if believed == LeaderEpoch::NONE || believed == self.leader_epoch() {
            Ok(())
        } else if believed < self.leader_epoch() {
            Err(ErrorCode::FencedLeaderEpoch)
        } else {
            Err(ErrorCode::UnknownLeaderEpoch)
        }
    }

    /// Like [`Self::check_leader`], but also accepts a follower (KIP-392).
    pub fn check_replica(&self, believed: EpochCheck) -> Result<(), ErrorCode> {
        if self.leads() || self.awaits_seed() {
            return self.check_leader(believed);
        }
        let (believed, known) = (believed.0, self.leader().epoch);
        if believed == LeaderEpoch::NONE || believed == known {
            Ok(())
        } else if believed < known {
            Err(ErrorCode::FencedLeaderEpoch)
        } else {
            Err(ErrorCode::UnknownLeaderEpoch)
        }
    }

    /// Checks that an offset is between the log start and the log end. An offset above the high watermark is valid and
    /// returns no records yet, because a consumer may seek to a record that was acknowledged with acks=1.
    #[inline]
    pub fn check_offset(&self, offset: KafkaOffset) -> Result<(), ErrorCode> {
        if offset < self.log_start_offset() || offset > self.log.borrow().next_offset() {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        Ok(())
    }

    /// Whether a consumer that names this epoch knows that another replica leads, and asks that one before it gives up
    /// its position. Otherwise it may take this replica for the leader.
    pub fn is_known_as_follower(&self, believed: EpochCheck) -> bool {
        !self.leads() && self.leader().node.is_some() && believed.0 == self.leader().epoch
    }

    /// The diverging epoch to report to a consumer (KIP-595's fetch field, KIP-320's rule). It is the largest epoch up
    /// to `last_fetched`, with its end offset. The logs diverge if that epoch is smaller than `last_fetched` or ends
    /// before `offset`.
    #[inline]
    pub fn divergence(&self, last_fetched: LeaderEpoch, offset: KafkaOffset) -> Option<(LeaderEpoch, KafkaOffset)> {
        if last_fetched == LeaderEpoch::NONE || PlantedBug::UnnamedForks.is_planted() && !self.forks.all.is_empty() {
            return None;
        }
        let (epoch, end) = self.end_offset_for_epoch(last_fetched);
        (epoch < last_fetched || end < offset).then_some((epoch, end))
    }
}
