//! Decides which segment transfers a core packs, offers and discards. Sans-IO.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use thalweg_model::limits::{
    SEGMENT_TRANSFER_DECLINED_PAUSE, SEGMENT_TRANSFER_IDLE_TIME_MAX, SEGMENT_TRANSFER_PAUSE_MAX,
    SEGMENT_TRANSFERS_PER_CORE_MAX,
};
use thalweg_protocol::NodeId;
use thalweg_raft_types::{GroupId, Incarnation, Limit};

/// The pause after a transfer could not be packed or read. Raft would otherwise ask again at once.
/// Storage's `INTERRUPTION` of compaction must outlast it.
const FAILURE_PAUSE: Duration = Duration::from_secs(5);

/// The outgoing transfers of one core. `S` holds a transfer's files open.
pub(super) struct Outgoing<S> {
    packing: BTreeSet<GroupId>,
    packed: BTreeMap<u64, Packed<S>>,
    /// Groups that pack nothing until this time.
    paused: BTreeMap<GroupId, Instant>,
}

struct Packed<S> {
    group: GroupId,
    incarnation: Incarnation,
    files: S,
    /// The time at which each node last requested or received a piece.
    readers: BTreeMap<NodeId, Instant>,
    used: Instant,
    progress: Progress,
}

/// The furthest progress of any receiver.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Progress {
    /// No request yet. The receiver may be busy with other transfers.
    Offered,
    /// A receiver read only the table of contents. Its drive may be full.
    Inspected,
    Downloading,
}

/// The reaction to Raft's request for a snapshot.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Next<S> {
    Offer(u64, S),
    /// Pack the segments, and report the result to [`Outgoing::packed`] or [`Outgoing::not_packed`].
    Pack,
    /// Raft repeats its request at the follower's next response.
    Wait,
}

impl<S> Default for Outgoing<S> {
    fn default() -> Self {
        Self { packing: BTreeSet::new(), packed: BTreeMap::new(), paused: BTreeMap::new() }
    }
}

impl<S: Clone> Outgoing<S> {
    pub(super) fn wanted(&mut self, group: GroupId, incarnation: Incarnation, now: Instant) -> Next<S> {
        self.packed.retain(|_, packed| packed.group != group || packed.incarnation == incarnation);
        if let Some((id, packed)) = self.packed.iter().find(|(_, packed)| packed.group == group) {
            return Next::Offer(*id, packed.files.clone());
        }
        let is_full =
            Limit::Shipments.is_reached(self.packed.len() + self.packing.len(), SEGMENT_TRANSFERS_PER_CORE_MAX);
        let is_paused = self.paused.get(&group).is_some_and(|until| now < *until);
        if !is_full && !is_paused && self.packing.insert(group) { Next::Pack } else { Next::Wait }
    }

    pub(super) fn packed(&mut self, group: GroupId, incarnation: Incarnation, id: u64, files: S, now: Instant) {
        self.packing.remove(&group);
        let readers = BTreeMap::new();
        self.packed.insert(id, Packed { group, incarnation, files, readers, used: now, progress: Progress::Offered });
    }

    /// The log cannot be packed at the moment, or has failed.
    pub(super) fn not_packed(&mut self, group: GroupId, has_failed: bool, now: Instant) {
        self.packing.remove(&group);
        if has_failed {
            self.paused.insert(group, now + FAILURE_PAUSE);
        }
    }

    /// Discards a transfer whose files are damaged. The next one is packed from the repaired log.
    pub(super) fn failed(&mut self, id: u64, now: Instant) {
        if let Some(packed) = self.packed.remove(&id) {
            self.paused.insert(packed.group, now + FAILURE_PAUSE);
        }
    }

    /// Discards a transfer that ends before the start of Raft's log.
    pub(super) fn outdated(&mut self, id: u64) {
        self.packed.remove(&id);
    }

    /// Records a node's access, and returns the files. Repeated reads of the table of contents do not keep the transfer
    /// alive.
    pub(super) fn read(&mut self, id: u64, group: GroupId, node: NodeId, is_contents: bool, now: Instant) -> Option<S> {
        let packed = self.packed.get_mut(&id).filter(|packed| packed.group == group)?;
        packed.readers.insert(node, now);
        if !is_contents {
            (packed.used, packed.progress) = (now, Progress::Downloading);
        } else if packed.progress == Progress::Offered {
            (packed.used, packed.progress) = (now, Progress::Inspected);
        }
        Some(packed.files.clone())
    }

    pub(super) fn is_downloading(&self, group: GroupId, node: NodeId, now: Instant) -> bool {
        let of_group = self.packed.values().filter(|packed| packed.group == group);
        let mut reads = of_group.filter_map(|packed| packed.readers.get(&node));
        reads.any(|at| now.saturating_duration_since(*at) < SEGMENT_TRANSFER_PAUSE_MAX)
    }

    /// Forgets the downloads of a peer that went down or restarted. Its next process gets an offer without delay.
    pub(super) fn forget_node(&mut self, node: NodeId) {
        for packed in self.packed.values_mut() {
            if packed.readers.remove(&node).is_some() && packed.progress == Progress::Inspected {
                packed.progress = Progress::Offered;
            }
        }
    }

    /// Discards the transfers that no member needs, and returns their groups. Other groups may be waiting for a place.
    pub(super) fn drop_finished(&mut self, have_all_caught_up: impl Fn(GroupId) -> bool) -> Vec<GroupId> {
        let groups = self.packed.values().map(|packed| packed.group);
        let finished: Vec<GroupId> = groups.filter(|group| have_all_caught_up(*group)).collect();
        self.packed.retain(|_, packed| !finished.contains(&packed.group));
        finished
    }

    /// Discards idle transfers and returns their groups. That closes their files, and lets compaction resume.
    pub(super) fn drop_idle(&mut self, now: Instant) -> Vec<GroupId> {
        self.paused.retain(|_, until| now < *until);
        let mut dropped = Vec::new();
        self.packed.retain(|_, packed| {
            let stays = now.saturating_duration_since(packed.used) < SEGMENT_TRANSFER_IDLE_TIME_MAX;
            if !stays {
                dropped.push(packed.group);
                if packed.progress == Progress::Inspected {
                    self.paused.insert(packed.group, now + SEGMENT_TRANSFER_DECLINED_PAUSE);
                }
            }
            stays
        });
        dropped
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId(1);
    const FIRST: Incarnation = Incarnation::ZERO;

    fn with_one_packed(now: Instant) -> Outgoing<&'static str> {
        let mut outgoing = Outgoing::default();
        assert_eq!(outgoing.wanted(GROUP, FIRST, now), Next::Pack);
        assert_eq!(outgoing.wanted(GROUP, FIRST, now), Next::Wait);
        outgoing.packed(GROUP, FIRST, 7, "files", now);
        assert_eq!(outgoing.wanted(GROUP, FIRST, now), Next::Offer(7, "files"));
        outgoing
    }

    #[test]
    fn a_transfer_of_an_earlier_incarnation_is_not_offered() {
        let now = Instant::now();
        assert_eq!(with_one_packed(now).wanted(GROUP, Incarnation(9), now), Next::Pack);
    }

    #[test]
    fn a_finished_transfer_gives_its_place_to_another_group_at_once() {
        let now = Instant::now();
        let mut outgoing = Outgoing::default();
        for id in 1..=SEGMENT_TRANSFERS_PER_CORE_MAX as u64 {
            outgoing.packed(GroupId(id), FIRST, id, "files", now);
        }
        assert_eq!(outgoing.wanted(GroupId(1000), FIRST, now), Next::Wait);

        assert_eq!(outgoing.drop_finished(|group| group == GROUP), [GROUP]);
        assert_eq!(outgoing.wanted(GroupId(1000), FIRST, now), Next::Pack);
    }

    #[test]
    fn a_damaged_transfer_is_packed_again_after_a_pause() {
        let now = Instant::now();
        let mut outgoing = with_one_packed(now);
        outgoing.failed(7, now);
        assert_eq!(outgoing.read(7, GROUP, NodeId(2), false, now), None);
        assert_eq!(outgoing.wanted(GROUP, FIRST, now), Next::Wait);
        assert_eq!(outgoing.wanted(GROUP, FIRST, now + FAILURE_PAUSE), Next::Pack);
    }

    #[test]
    fn only_a_declined_transfer_delays_the_next_one() {
        let now = Instant::now();
        let later = now + SEGMENT_TRANSFER_IDLE_TIME_MAX;
        for (is_contents, restarts, next) in
            [(false, false, Next::Pack), (true, false, Next::Wait), (true, true, Next::Pack)]
        {
            let mut outgoing = with_one_packed(now);
            outgoing.read(7, GROUP, NodeId(2), is_contents, now);
            assert!(outgoing.is_downloading(GROUP, NodeId(2), now));
            if restarts {
                outgoing.forget_node(NodeId(2));
            }
            assert_eq!(outgoing.drop_idle(later), [GROUP]);
            assert_eq!(outgoing.wanted(GROUP, FIRST, later), next);
        }
    }
}
