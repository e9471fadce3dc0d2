//! A partition's current and target replicas.

use std::sync::Arc;

use thalweg_raft_types::{GroupId, Incarnation, RaftIndex, Term};
use uuid::Uuid;

use super::forks::{LostHistory, term_after};
use super::{Forks, Leadership};

/// A partition's replicas as assigned by the controller. Its leader changes the Raft membership to match, step by step.
#[derive(Clone, Debug)]
pub struct PartitionInfo {
    pub group: GroupId,
    /// The target replicas, with the preferred leader first, followed by those being removed.
    pub replicas: Vec<i32>,
    /// One per replica, in the order of `replicas`.
    pub seats: Vec<Seat>,
    /// Replicas that the reassignment adds.
    pub adding: Vec<i32>,
    /// Replicas that are removed when the reassignment finishes.
    pub removing: Vec<i32>,
    /// The replicas before the reassignment began, which a cancellation restores. Empty without a reassignment.
    pub settled: Vec<i32>,
    /// The replicas before a recovery discarded all but one. Empty once the partition has as many replicas again.
    pub kept_of: Vec<i32>,
    /// The further nodes that may have a log from before the recovery, until the partition is complete. Empty below
    /// cluster level 7.
    pub displaced: Vec<i32>,
    /// The replicas that the group began with.
    pub founders: Vec<i32>,
    /// The image's version in which the target was set.
    pub assigned: u64,
    /// No move has finished since the last recovery of the metadata, although `assigned` is later. False below cluster
    /// level 7.
    pub is_unconfirmed: bool,
    /// An operator chose the target. The balancer leaves it alone, unless one of its nodes leaves.
    pub is_pinned: bool,
    pub recovery: Recovery,
    /// Empty below cluster level 7.
    pub forks: Forks,
    /// The leader in the current incarnation.
    pub leadership: Arc<Leadership>,
}

/// A partition's latest recovery from a lost majority. The default stands for none.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Recovery {
    /// The image version of the recovery, which no other recovery shares.
    pub incarnation: Incarnation,
    /// The lowest term of the incarnation.
    pub term: Term,
    /// The kept replica stays closed until its node has compared it with the remote store (ADR 0060).
    pub awaits_store: bool,
    /// It then stays closed until its node has recorded the fork (ADR 0077).
    pub awaits_fork: bool,
    /// A later recovery that the metadata has lost, until the partition has forked.
    pub lost: Option<LostHistory>,
}

impl Recovery {
    /// Whether the partition has no leader, because its kept replica must not open yet.
    pub const fn is_closed(&self) -> bool {
        self.awaits_store || self.awaits_fork
    }
}

/// A replica's directory id and the point from which it may vote.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Seat {
    /// The node's directory id at assignment. With a different id, the node has lost the replica's votes and log.
    pub home: Uuid,
    /// The log index that the replica must reach before it votes; `None` until the group admits it.
    pub votes_from: Option<RaftIndex>,
}

impl Seat {
    /// The seat of a founding replica, which votes immediately.
    pub fn founder(home: Uuid) -> Self {
        Self { home, votes_from: Some(RaftIndex::ZERO) }
    }

    /// The seat of a replica that the group has not admitted yet.
    pub fn latecomer(home: Uuid) -> Self {
        Self { home, votes_from: None }
    }

    /// Whether a node with this directory id still has the replica's Raft state. Images that predate multi-node
    /// clusters have a nil id.
    pub fn is_home(&self, directory: Uuid) -> bool {
        self.home == directory || self.home.is_nil()
    }
}

impl PartitionInfo {
    pub fn seat(&self, node: i32) -> Option<&Seat> {
        let at = self.replicas.iter().position(|replica| *replica == node)?;
        self.seats.get(at)
    }

    pub(super) fn seat_mut(&mut self, node: i32) -> Option<&mut Seat> {
        let at = self.replicas.iter().position(|replica| *replica == node)?;
        self.seats.get_mut(at)
    }

    /// The replicas after the current reassignment, if any, finishes.
    pub fn target(&self) -> Vec<i32> {
        self.replicas.iter().filter(|node| !self.removing.contains(node)).copied().collect()
    }

    /// The target replica count, including replicas that a recovery discarded and that will be rebuilt.
    pub fn replication_factor(&self) -> usize {
        self.target().len().max(self.kept_of.len())
    }

    /// The most replicas that `min.insync.replicas` can ask for (Kafka's `Partition.effectiveMinIsr`).
    ///
    /// Replicas that the cluster is adding by itself do not count yet. Writes would otherwise stop until they catch up.
    /// Those of a pinned partition count, as in Kafka, because an operator may have asked for them.
    pub fn min_in_sync_max(&self) -> usize {
        let is_growing = !self.is_pinned && self.kept_of.is_empty() && self.removing.is_empty();
        if is_growing { self.replicas.len() - self.adding.len() } else { self.replication_factor() }
    }

    pub fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// The index from which a newly created replica on this node and directory may vote; `None` if the node must not
    /// create one.
    pub fn may_open(&self, node: i32, directory: Uuid) -> Option<RaftIndex> {
        self.seat(node).filter(|seat| seat.home == directory)?.votes_from
    }

    /// Whether a recovery left fewer complete replicas than the partition had.
    pub fn lacks_replicas(&self) -> bool {
        self.replicas.len() - self.adding.len() < self.kept_of.len()
    }

    /// The nodes that may hold a replica. After a recovery, those of the earlier incarnation keep theirs until they are
    /// assigned again, in case the kept replica fails too.
    pub fn holders(&self) -> Vec<i32> {
        let former = self.kept_of.iter().chain(&self.displaced).filter(|node| !self.replicas.contains(node));
        self.replicas.iter().chain(former).copied().collect()
    }

    /// Whether the current incarnation starts from the replica on this node and directory.
    pub fn is_recovered_from(&self, node: i32, directory: Uuid) -> bool {
        self.recovery.incarnation > Incarnation::ZERO && self.may_open(node, directory) == Some(RaftIndex::ZERO)
    }

    /// The highest term that the metadata itself knows.
    pub(super) fn known_term(&self) -> Term {
        let forked = self.forks.last().map_or(Term::ZERO, |fork| Term::from(fork.epoch));
        forked.max(self.recovery.term)
    }

    /// Starts an incarnation whose only replica is on `node`.
    pub(super) fn recover(&mut self, node: i32, home: Uuid, known_term: Term, version: u64) {
        let term = term_after(known_term.max(self.known_term()));
        self.recovery =
            Recovery { incarnation: Incarnation(version), term, lost: self.recovery.lost, ..Recovery::default() };
        self.leadership = Arc::default();
        let unrestored = std::mem::take(&mut self.kept_of);
        self.reduce_to(node, Seat::founder(home), version);
        if !unrestored.is_empty() {
            self.kept_of = unrestored;
        }
    }

    /// Discards all replicas but one, without starting an incarnation.
    pub(super) fn keep_only(&mut self, node: i32, version: u64) {
        if let Some(seat) = self.seat(node).copied() {
            self.reduce_to(node, seat, version);
        }
    }

    fn reduce_to(&mut self, node: i32, seat: Seat, version: u64) {
        self.kept_of = if self.is_reassigning() { self.settled.clone() } else { self.replicas.clone() };
        (self.replicas, self.seats, self.assigned) = (vec![node], vec![seat], version);
        (self.adding, self.removing, self.settled) = (Vec::new(), Vec::new(), Vec::new());
    }

    /// Keeps all of the `earlier` holders among those after a recovery.
    pub(super) fn note_displaced(&mut self, mut earlier: Vec<i32>) {
        earlier.retain(|node| !self.kept_of.contains(node));
        self.displaced = earlier;
    }

    /// Ends a recovery once all replicas are rebuilt.
    fn end_recovery_if_restored(&mut self) {
        if !self.is_reassigning() && !self.lacks_replicas() {
            self.kept_of.clear();
            self.displaced.clear();
        }
    }

    /// Sets the target. All other replicas, complete or not, are removed when it is reached (KIP-455).
    pub(super) fn reassign(&mut self, target: Vec<i32>, version: u64, home: impl Fn(i32) -> Uuid) {
        if !self.is_reassigning() {
            self.settled.clone_from(&self.replicas);
        }
        let seat = |node: i32| self.seat(node).copied().unwrap_or_else(|| Seat::latecomer(home(node)));
        let removing: Vec<i32> = self.replicas.iter().filter(|node| !target.contains(node)).copied().collect();
        let is_new = |node: &&i32| !self.replicas.contains(node) || self.adding.contains(node);
        let adding = target.iter().filter(is_new).copied().collect();
        let replicas = [target, removing.clone()].concat();
        self.seats = replicas.iter().map(|node| seat(*node)).collect();
        (self.replicas, self.adding, self.removing, self.assigned) = (replicas, adding, removing, version);
        if !self.is_reassigning() {
            self.settled.clear();
        }
        self.end_recovery_if_restored();
    }

    /// Cancels the reassignment by making the original replicas the target.
    pub(super) fn call_off(&mut self, version: u64) {
        let former = self.replicas.iter().filter(|node| self.settled.contains(node)).copied().collect();
        self.reassign(former, version, |_| Uuid::nil());
    }

    /// Completes the reassignment, unless the target changed after version `assigned`.
    pub(super) fn finish(&mut self, assigned: u64) {
        if self.assigned == assigned {
            let target = self.target();
            self.seats = target.iter().filter_map(|node| self.seat(*node).copied()).collect();
            (self.replicas, self.adding, self.removing, self.settled) = (target, Vec::new(), Vec::new(), Vec::new());
            self.is_unconfirmed = false;
            self.end_recovery_if_restored();
        }
    }
}

impl PartialEq for PartitionInfo {
    /// Ignores leadership, which the controller does not decide.
    fn eq(&self, other: &Self) -> bool {
        let Self {
            group,
            replicas,
            seats,
            adding,
            removing,
            settled,
            kept_of,
            displaced,
            founders,
            assigned,
            is_unconfirmed,
            is_pinned,
            recovery,
            forks,
            leadership: _,
        } = self;
        *group == other.group
            && *replicas == other.replicas
            && *seats == other.seats
            && *adding == other.adding
            && *removing == other.removing
            && *settled == other.settled
            && *kept_of == other.kept_of
            && *displaced == other.displaced
            && *founders == other.founders
            && *assigned == other.assigned
            && *is_unconfirmed == other.is_unconfirmed
            && *is_pinned == other.is_pinned
            && *recovery == other.recovery
            && *forks == other.forks
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn home(node: i32) -> Uuid {
        Uuid::from_u128(0x100 + u128::from(node.unsigned_abs()))
    }

    fn partition(replicas: &[i32]) -> PartitionInfo {
        PartitionInfo {
            group: GroupId(1),
            replicas: replicas.to_vec(),
            seats: replicas.iter().map(|node| Seat::founder(home(*node))).collect(),
            adding: Vec::new(),
            removing: Vec::new(),
            settled: Vec::new(),
            kept_of: Vec::new(),
            displaced: Vec::new(),
            is_unconfirmed: false,
            founders: replicas.to_vec(),
            assigned: 1,
            is_pinned: false,
            recovery: Recovery::default(),
            forks: Forks::default(),
            leadership: Arc::default(),
        }
    }

    fn lists(info: &PartitionInfo) -> [Vec<i32>; 3] {
        assert_eq!(info.seats.len(), info.replicas.len());
        [info.replicas.clone(), info.adding.clone(), info.removing.clone()]
    }

    #[test]
    fn a_reassignment_keeps_what_was_there_until_it_is_finished() {
        let mut info = partition(&[1, 2, 3]);
        info.reassign(vec![2, 4, 3], 9, home);
        assert_eq!(lists(&info), [vec![2, 4, 3, 1], vec![4], vec![1]]);
        assert_eq!(info.target(), [2, 4, 3]);
        assert_eq!(info.seat(4), Some(&Seat::latecomer(home(4))));
        assert_eq!((info.may_open(4, home(4)), info.may_open(1, home(1))), (None, Some(RaftIndex::ZERO)));
        info.finish(8);
        assert!(info.is_reassigning(), "what was seen of an older target changes nothing");
        info.finish(9);
        assert_eq!(lists(&info), [vec![2, 4, 3], vec![], vec![]]);
        assert_eq!((info.seat(1), &*info.founders), (None, &[1, 2, 3][..]));
    }

    #[test]
    fn the_replication_factor_stays_through_moves_and_recoveries() {
        let mut info = partition(&[1, 2, 3]);
        info.reassign(vec![2, 4, 3], 9, home);
        assert_eq!(info.replication_factor(), 3);
        info.keep_only(2, 10);
        assert_eq!(info.replication_factor(), 3);
        info.reassign(vec![2, 5], 11, home);
        info.finish(11);
        assert_eq!((info.replication_factor(), info.lacks_replicas()), (3, true));
        info.reassign(vec![2, 5, 1], 12, home);
        assert!(info.lacks_replicas(), "the third is incomplete");
        info.finish(12);
        assert!(info.kept_of.is_empty());
    }

    #[test]
    fn a_second_recovery_keeps_the_replicas_to_restore_and_skips_more_terms() {
        let mut info = partition(&[1, 2, 3]);
        info.recover(2, home(2), Term(7), 10);
        assert_eq!(info.recovery, Recovery { incarnation: Incarnation(10), term: Term(10_007), ..Recovery::default() });
        assert_eq!(info.holders(), [2, 1, 3]);
        info.recover(3, home(3), Term(7), 11);
        assert_eq!(info.recovery, Recovery { incarnation: Incarnation(11), term: Term(20_007), ..Recovery::default() });
        assert_eq!(info.holders(), [3, 1, 2]);
        assert!(info.is_recovered_from(3, home(3)) && !info.is_recovered_from(2, home(2)));
    }

    #[test]
    fn one_that_is_called_off_goes_back_to_what_was_there() {
        let mut info = partition(&[1, 2, 3]);
        info.reassign(vec![4, 2, 3], 9, home);
        info.call_off(10);
        assert_eq!(lists(&info), [vec![2, 3, 1, 4], vec![], vec![4]]);
        info.finish(9);
        assert!(info.is_reassigning());
        info.finish(10);
        assert_eq!(lists(&info), [vec![2, 3, 1], vec![], vec![]]);
    }

    #[test]
    fn what_is_called_off_twice_keeps_nobody_who_was_to_come() {
        let mut info = partition(&[1, 2, 3]);
        info.reassign(vec![4, 2, 3], 9, home);
        info.call_off(10);
        info.call_off(11);
        assert_eq!(lists(&info), [vec![2, 3, 1, 4], vec![], vec![4]]);
        info.reassign(vec![5, 2, 3], 12, home);
        info.call_off(13);
        assert_eq!(info.target(), [2, 3, 1]);
        info.finish(13);
        assert_eq!(lists(&info), [vec![2, 3, 1], vec![], vec![]]);
    }

    #[test]
    fn another_target_takes_the_place_of_the_first_and_a_mere_order_is_there_at_once() {
        let mut info = partition(&[1, 2]);
        info.reassign(vec![3], 9, home);
        info.reassign(vec![3, 1, 4], 10, home);
        assert_eq!(lists(&info), [vec![3, 1, 4, 2], vec![3, 4], vec![2]]);
        assert_eq!(info.seat(1), Some(&Seat::founder(home(1))));
        let mut info = partition(&[1, 2]);
        info.reassign(vec![2, 1], 9, home);
        assert_eq!(lists(&info), [vec![2, 1], vec![], vec![]]);
        assert_eq!(info.seat(2), Some(&Seat::founder(home(2))));
    }
}
