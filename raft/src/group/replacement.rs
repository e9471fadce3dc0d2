//! A replica that takes the place of an earlier one on its node. A leader may have heard from that one until the end, and then believes that
//! the new one has what it acknowledged: it would never send that again.
//!
//! Only who has not read its own admission says that it begins (see [`Group::may_lack_entries`]). All others have kept what they acknowledged, or have
//! lost data, which nobody may pass over.

use thalweg_raft_types::RaftIndex;

use super::Group;
use crate::message::{PeerMessage, PeerMessageKind};

/// What precedes the first entry is never refused, but by who says this.
pub(crate) fn is_progress_reset_request(message: &PeerMessage) -> bool {
    message.kind == PeerMessageKind::AppendResponse && message.reject && message.index == RaftIndex::ZERO
}

impl Group {
    /// Tells the leader who sent this that its follower begins. In the leader's term, since this promises nothing.
    pub(crate) fn request_progress_reset(&mut self, heartbeat: &PeerMessage) {
        let response = self.new_message(PeerMessageKind::AppendResponse, heartbeat.from);
        self.released.push(PeerMessage { reject: true, term: heartbeat.term, commit: RaftIndex::ZERO, ..response });
    }

    /// Forgets how far a follower's log went.
    pub(crate) fn reset_progress(&mut self, follower: u64) {
        if let Some(progress) = self.node.raft.mut_prs().get_mut(follower) {
            progress.snapshot_failure();
            progress.matched = 0;
            progress.become_probe();
        }
    }
}
