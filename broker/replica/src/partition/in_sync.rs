//! A leader's knowledge of its replicas: which are in sync, and whether writes can complete.

use std::sync::Arc;
use std::time::{Duration, Instant};

use thalweg_model::metadata::PartitionInfo;
use thalweg_protocol::{KafkaOffset, NodeId};
use thalweg_raft::{Membership, PeerMessage, raft_id};
use thalweg_raft_types::RaftIndex;

use super::catch_up::IngestCredit;
use super::followers::{Followers, held_by};
use super::{Moment, Partition};

/// After this long without progress, waiting writes make the partition unhealthy.
const STALL_TIME_MAX: Duration = Duration::from_secs(3);

/// Reset at each election.
#[derive(Default)]
pub(super) struct Replication {
    followers: Followers,
    pub(super) ingest: IngestCredit,
    /// The number of replicas that are expected to store the next write.
    pub(super) available: usize,
    /// The last entry that `min.insync.replicas` replicas hold.
    pub(super) replicated: RaftIndex,
    /// The log start that this leader proposed last.
    pub(super) proposed_start: KafkaOffset,
    /// The entry of that proposal.
    pub(super) proposed_start_index: RaftIndex,
    lacks_majority: bool,
    /// The progress of the writes that waited at the last check, and the first check with that progress.
    waiting: Option<((RaftIndex, RaftIndex), Instant)>,
    is_stalled: bool,
}

impl Replication {
    /// The state before the first check, in which every replica is awaited.
    pub(super) fn of(replicas: usize) -> Self {
        Self { available: replicas, ..Self::default() }
    }

    /// The reason why accepted writes time out, if they do.
    pub(super) fn timeout_reason(&self) -> Option<&'static str> {
        match (self.lacks_majority, self.is_stalled) {
            (true, _) => Some("writes time out: fewer than a majority of the voters are in sync"),
            (false, true) => Some("writes time out: the replicas have stopped acknowledging them"),
            (false, false) => None,
        }
    }
}

impl Partition {
    /// The in-sync replicas at the leader's last check.
    pub fn in_sync(&self) -> Vec<i32> {
        self.leadership.in_sync(&self.replicas)
    }

    /// Shares the image's view. A replica can be elected before it has an image, whose view is then a former leader's.
    pub(super) fn adopt_leadership(&mut self, info: &PartitionInfo) {
        let own = std::mem::replace(&mut self.leadership, Arc::clone(&info.leadership));
        if !self.leads() || Arc::ptr_eq(&own, &self.leadership) {
            return;
        }

        self.leadership.learn(self.leader);
        if self.leadership.leader() == self.leader {
            self.leadership.set_in_sync(&own.in_sync(&info.replicas));
        }
    }

    /// Recomputes the in-sync replicas from the voters' match indexes. Returns true if they changed.
    pub(crate) fn check_followers(
        &mut self,
        members: &Membership,
        matched: &[(u64, RaftIndex)],
        moment: &Moment<impl Fn(NodeId) -> bool>,
    ) -> bool {
        self.activate();
        let (before, end) = (self.in_sync(), self.log.borrow().last_index());
        let standing = self.replication.followers.check(self.node, matched, end, moment);
        self.leadership.set_in_sync(&standing.in_sync);
        let is_available = |voter: &&u64| standing.available.iter().any(|node| raft_id(NodeId(*node)) == **voter);
        let lacks_majority = |voters: &[u64]| voters.iter().filter(is_available).count() * 2 <= voters.len();
        self.replication.lacks_majority =
            [&members.voters, &members.voters_outgoing].iter().any(|set| !set.is_empty() && lacks_majority(set));
        self.replication.available = standing.available.len();
        // A reassignment or a setting can raise the demand above the majority after the followers' last responses.
        self.note_matched(matched);
        self.check_progress(moment.now);
        before != self.in_sync()
    }

    /// Whether this is the only replica, and the last check knew that.
    pub fn is_alone(&self) -> bool {
        self.replicas.len() == 1 && self.replication.available == 1 && !self.replication.lacks_majority
    }

    /// Whether no write waits, and no follower's standing can change without an event.
    pub(super) fn is_replication_at_rest(&self) -> bool {
        let waits = self.has_uncommitted() || !self.acks.is_empty() || self.replication.waiting.is_some();
        !waits && (self.is_alone() || self.replication.followers.are_at_rest(self.log.borrow().last_index()))
    }

    /// Detects writes that have stopped completing.
    pub(crate) fn check_progress(&mut self, now: Instant) {
        let progress = (self.log.borrow().commit_index(), self.replication.replicated);
        // Without uncommitted entries, only `min.insync.replicas` can hold writes up.
        let waits = self.has_uncommitted() || !self.acks.is_empty();
        let replication = &mut self.replication;
        let unchanged = replication.waiting.filter(|(before, _)| *before == progress);
        replication.waiting = waits.then(|| unchanged.unwrap_or((progress, now)));
        replication.is_stalled =
            replication.waiting.is_some_and(|(_, since)| now.saturating_duration_since(since) >= STALL_TIME_MAX);
    }

    /// Records a follower's response. Returns whether the in-sync replicas must be checked.
    pub(crate) fn note_response(&mut self, response: &PeerMessage) -> bool {
        self.term() == Some(response.term) && self.replication.followers.note_response(response)
    }

    /// Requires a node that went down or restarted to show its log again.
    pub(crate) fn forget_follower(&mut self, node: NodeId) {
        self.replication.followers.forget_node(node);
    }

    /// Whether this leader and its in-sync followers have applied the entry at `index`.
    pub(crate) fn is_applied_by_in_sync_replicas(&self, index: RaftIndex) -> bool {
        self.log.borrow().commit_index() >= index && self.replication.followers.have_committed(index)
    }

    /// Whether the in-sync replicas suffice for acks=all.
    pub(crate) fn has_enough_in_sync(&self) -> bool {
        self.in_sync().len() >= self.majority.max(self.config.min_insync_replicas)
    }

    /// Whether a majority is not enough for acks=all.
    pub fn asks_for_more_than_majority(&self) -> bool {
        self.config.min_insync_replicas > self.majority
    }

    /// Records the members' match indexes, which count only if [`Self::asks_for_more_than_majority`].
    pub fn note_matched(&mut self, matched: &[(u64, RaftIndex)]) {
        if self.asks_for_more_than_majority() {
            let held = held_by(self.config.min_insync_replicas, matched);
            self.replication.replicated = self.replication.replicated.max(held);
        }
        self.answer_acks();
    }

    /// Whether fewer replicas are in sync than assigned. Replicas that are being added do not count, as in Kafka,
    /// unless they replace those that a recovery discarded.
    pub fn is_under_replicated(&self) -> bool {
        self.replicas_expected > 1
            && thalweg_messages::admin::is_under_replicated(self.in_sync().len(), self.replicas_expected)
    }
}
