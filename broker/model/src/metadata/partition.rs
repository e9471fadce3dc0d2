//! A partition's current and target replicas.

use std::sync::Arc;

use thalweg_raft_types::{GroupId, RaftIndex};
use uuid::Uuid;

use super::Leadership;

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
    /// The replicas before a recovery discarded all but one, which are to be rebuilt. Empty otherwise.
    pub kept_of: Vec<i32>,
    /// The replicas that the group began with.
    pub founders: Vec<i32>,
    /// The image's version in which the target was set.
    pub assigned: u64,
    pub leadership: Arc<Leadership>,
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

    pub fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// The index from which a newly created replica on this node and directory may vote; `None` if the node must not
    /// create one.
    pub fn may_open(&self, node: i32, directory: Uuid) -> Option<RaftIndex> {
        self.seat(node).filter(|seat| seat.home == directory)?.votes_from
    }

    /// Discards all replicas but one.
    pub(super) fn keep_only(&mut self, node: i32, version: u64) {
        let Some(seat) = self.seat(node).copied() else { return };
        self.kept_of = if self.is_reassigning() { self.settled.clone() } else { self.replicas.clone() };
        (self.replicas, self.seats, self.assigned) = (vec![node], vec![seat], version);
        (self.adding, self.removing, self.settled) = (Vec::new(), Vec::new(), Vec::new());
    }

    /// Sets the target. All other replicas, complete or not, are removed when it is reached (KIP-455).
    pub(super) fn reassign(&mut self, target: Vec<i32>, version: u64, home: impl Fn(i32) -> Uuid) {
        self.kept_of.clear();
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
        }
    }
}

impl PartialEq for PartitionInfo {
    /// Ignores leadership, which the controller does not decide.
    fn eq(&self, other: &Self) -> bool {
        let Self { group, replicas, seats, adding, removing, settled, kept_of, founders, assigned, leadership: _ } =
            self;
        *group == other.group
            && *replicas == other.replicas
            && *seats == other.seats
            && *adding == other.adding
            && *removing == other.removing
            && *settled == other.settled
            && *kept_of == other.kept_of
            && *founders == other.founders
            && *assigned == other.assigned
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
            founders: replicas.to_vec(),
            assigned: 1,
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
        assert_eq!(info.replication_factor(), 2);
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
