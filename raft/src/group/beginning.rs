//! A replica that takes the place of an earlier one on its node. A leader may have heard from that one until the end, and then believes that
//! the new one has what it acknowledged: it would never send that again.
//!
//! Only who has not read its own admission says that it begins (see [`Group::is_mute`]). All others have kept what they acknowledged, or have
//! lost data, which nobody may pass over.

use thalweg_raft_types::RaftIndex;

use super::Group;
use crate::message::{PeerMessage, PeerMessageKind};

/// What precedes the first entry is never refused, but by who says this.
pub(crate) fn is_of_beginner(message: &PeerMessage) -> bool {
    message.kind == PeerMessageKind::AppendResponse && message.reject && message.index == RaftIndex::ZERO
}

impl Group {
    /// Tells the leader who sent this that its follower begins. In the leader's term, since this promises nothing.
    pub(crate) fn say_it_begins(&mut self, heard: &PeerMessage) {
        let said = self.said(PeerMessageKind::AppendResponse, heard.from);
        self.released.push(PeerMessage { reject: true, term: heard.term, commit: RaftIndex::ZERO, ..said });
    }

    /// Forgets how far a follower's log went.
    pub(crate) fn begin_with(&mut self, follower: u64) {
        if let Some(progress) = self.node.raft.mut_prs().get_mut(follower) {
            progress.snapshot_failure();
            progress.matched = 0;
            progress.become_probe();
        }
    }
}
