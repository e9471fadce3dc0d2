//! Progress reset for a replica that replaces an earlier one on the same node. The leader may still hold the earlier
//! replica's matched index, and would never resend the entries up to it.
//!
//! A replica requests a reset only until it has caught up with its admission (see [`Group::may_lack_entries`]), or
//! for entries that its recovery dropped as torn. Any other replica that lacks acknowledged entries has lost data,
//! which must not go unreported.

use thalweg_raft_types::RaftIndex;

use super::Group;
use crate::message::{PeerMessage, PeerMessageKind};

/// A reset request is a rejection at index 0. Raft never sends one, because every log matches at index 0.
pub(crate) fn is_progress_reset_request(message: &PeerMessage) -> bool {
    message.kind == PeerMessageKind::AppendResponse && message.reject && message.index == RaftIndex::ZERO
}

impl Group {
    /// Asks the heartbeat's sender to reset this follower's progress. The request carries the leader's term without
    /// persisting it, which is safe because it acknowledges nothing.
    pub(crate) fn request_progress_reset(&mut self, heartbeat: &PeerMessage) {
        let response = self.new_message(PeerMessageKind::AppendResponse, heartbeat.from);
        self.released.push(PeerMessage { reject: true, term: heartbeat.term, commit: RaftIndex::ZERO, ..response });
    }

    /// Clears the follower's matched index and probes its log again.
    pub(crate) fn reset_progress(&mut self, follower: u64) {
        self.forget_receipt(follower);
        if let Some(progress) = self.node.raft.mut_prs().get_mut(follower) {
            progress.snapshot_failure();
            progress.matched = 0;
            progress.become_probe();
        }
    }
}
