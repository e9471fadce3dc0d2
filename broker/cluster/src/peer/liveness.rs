//! Failure detection from pulses. Sans-IO; owned by the first core, which notifies the others.
//!
//! A node is down after `PEER_SILENCE_MAX` of silence, or at once if its port is closed. A new incarnation in a
//! handshake means that the node restarted and lost its in-memory state.

use std::collections::BTreeMap;
use std::time::Instant;

use thalweg_model::limits::{PEER_PULSE_INTERVAL, PEER_SILENCE_MAX};
use thalweg_protocol::NodeId;
use uuid::Uuid;

/// A process of a node, from its start to its end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Life {
    /// The id of its data directory.
    pub directory: Uuid,
    /// Changes with each start.
    pub incarnation: u64,
    pub cores: usize,
}

/// A change in a peer's liveness.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PeerState {
    /// The node is up for the first time, or again with the same process.
    Up(Life),
    /// The node is up with a new process.
    Restarted(Life),
    Down,
}

/// The liveness state of one node.
struct Known {
    life: Option<Life>,
    heard: Instant,
    /// The state last reported to the cores, if any.
    told_up: Option<bool>,
    /// When it was last found to be down.
    ended: Option<Instant>,
}

impl Known {
    fn new(now: Instant) -> Self {
        Self { life: None, heard: now, told_up: None, ended: None }
    }

    /// Marks the node down. Returns whether its state changed.
    fn end(&mut self, now: Instant) -> bool {
        self.ended = Some(now);
        self.told_up.replace(false) != Some(false)
    }
}

/// The liveness of all known nodes.
#[derive(Default)]
pub struct Liveness {
    nodes: BTreeMap<NodeId, Known>,
    ticked: Option<Instant>,
}

impl Liveness {
    /// Records a completed handshake.
    pub fn met(&mut self, node: NodeId, life: Life, now: Instant) -> Option<PeerState> {
        let known = self.nodes.entry(node).or_insert(Known::new(now));
        let before = known.life.replace(life);
        let was_up = known.told_up.replace(true) == Some(true);
        known.heard = now;
        match before {
            Some(before) if before.incarnation != life.incarnation => Some(PeerState::Restarted(life)),
            _ if was_up => None,
            _ => Some(PeerState::Up(life)),
        }
    }

    /// Records traffic from a process that completed its handshake.
    pub fn heard(&mut self, node: NodeId, incarnation: u64, now: Instant) -> Option<PeerState> {
        let known = self.nodes.get_mut(&node)?;
        // Ignore late traffic from an earlier process.
        let life = known.life.filter(|life| life.incarnation == incarnation)?;
        known.heard = known.heard.max(now);
        if known.ended.is_some_and(|ended| now <= ended) {
            // A dead connection may stay open and keep reporting its last receive time.
            return None;
        }
        (known.told_up.replace(true) != Some(true)).then_some(PeerState::Up(life))
    }

    /// Records that the node's port is closed.
    pub fn gone(&mut self, node: NodeId, now: Instant) -> Option<PeerState> {
        self.nodes.get_mut(&node)?.end(now).then_some(PeerState::Down)
    }

    /// The live process of a node.
    pub fn life(&self, node: NodeId) -> Option<Life> {
        self.nodes.get(&node).filter(|known| known.told_up == Some(true)).and_then(|known| known.life)
    }

    /// The earliest time at which a silent node times out.
    pub fn next_end(&self) -> Option<Instant> {
        let not_down = self.nodes.values().filter(|known| known.told_up != Some(false));
        not_down.map(|known| known.heard + PEER_SILENCE_MAX).min()
    }

    /// Returns the nodes that timed out. Call it once per pulse and at [`next_end`](Self::next_end).
    pub fn tick(&mut self, members: &[NodeId], now: Instant) -> Vec<NodeId> {
        self.forgive(now);
        for node in members {
            self.nodes.entry(*node).or_insert(Known::new(now));
        }
        let mut silent = Vec::new();
        self.nodes.retain(|node, known| {
            let is_silent = now.saturating_duration_since(known.heard) >= PEER_SILENCE_MAX;
            if is_silent && known.told_up != Some(false) && known.end(now) {
                silent.push(*node);
            }
            !is_silent || members.contains(node)
        });
        silent
    }

    /// Extends the deadlines after a local stall, because the peers' pulses are still unread.
    fn forgive(&mut self, now: Instant) {
        let slept =
            self.ticked.replace(now).map_or(PEER_PULSE_INTERVAL, |ticked| now.saturating_duration_since(ticked));
        if slept > PEER_PULSE_INTERVAL * 2 {
            self.nodes.values_mut().for_each(|known| known.heard = (known.heard + slept).min(now));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const NODE: NodeId = NodeId(2);

    fn life(incarnation: u64) -> Life {
        Life { directory: Uuid::from_u128(2), incarnation, cores: 2 }
    }

    /// Ticks every pulse up to so many milliseconds from the start; who fell silent, and when.
    fn run(liveness: &mut Liveness, began: Instant, from: u64, to: u64) -> Vec<(u64, NodeId)> {
        let ticks = (from..=to).step_by(100);
        ticks.flat_map(|ms| at(liveness, began, ms).into_iter().map(move |node| (ms, node))).collect()
    }

    fn at(liveness: &mut Liveness, began: Instant, ms: u64) -> Vec<NodeId> {
        liveness.tick(&[NODE], began + Duration::from_millis(ms))
    }

    #[test]
    fn silence_is_told_once_and_so_is_the_return() {
        let (mut liveness, began) = (Liveness::default(), Instant::now());
        assert_eq!(liveness.met(NODE, life(7), began), Some(PeerState::Up(life(7))));
        assert_eq!(liveness.met(NODE, life(7), began), None, "another connection of it");
        assert_eq!(liveness.next_end(), Some(began + PEER_SILENCE_MAX));
        let silent = run(&mut liveness, began, 0, 2000);
        assert_eq!(silent, [(PEER_SILENCE_MAX.as_millis() as u64, NODE)]);
        assert_eq!((liveness.life(NODE), liveness.next_end()), (None, None));
        let now = began + Duration::from_secs(2);
        assert_eq!(liveness.heard(NODE, 7, now), Some(PeerState::Up(life(7))));
        assert_eq!(liveness.heard(NODE, 7, now), None);
        assert_eq!(liveness.life(NODE), Some(life(7)));
    }

    #[test]
    fn what_was_heard_before_the_end_is_no_sign_of_life_behind_it() {
        let (mut liveness, began) = (Liveness::default(), Instant::now());
        liveness.met(NODE, life(7), began);
        let mut told = Vec::new();
        for ms in (0..=3000).step_by(100) {
            // Its connection is open, and says when something came last.
            told.extend(liveness.heard(NODE, 7, began));
            told.extend(at(&mut liveness, began, ms).iter().map(|_| PeerState::Down));
        }
        assert_eq!(told, [PeerState::Down]);
        assert_eq!(liveness.heard(NODE, 7, began + Duration::from_millis(3001)), Some(PeerState::Up(life(7))));
    }

    #[test]
    fn a_member_that_never_comes_is_down_and_a_stranger_is_forgotten() {
        let (mut liveness, began) = (Liveness::default(), Instant::now());
        assert_eq!(run(&mut liveness, began, 0, 2000).len(), 1);
        liveness.met(NodeId(9), life(1), began + Duration::from_secs(2));
        assert_eq!(run(&mut liveness, began, 2000, 4000).len(), 1, "it is told of, as it was up");
        assert!(!liveness.nodes.contains_key(&NodeId(9)));
    }

    #[test]
    fn another_process_is_a_restart_and_the_last_words_of_the_first_count_for_nothing() {
        let (mut liveness, began) = (Liveness::default(), Instant::now());
        liveness.met(NODE, life(7), began);
        assert_eq!(liveness.met(NODE, life(8), began), Some(PeerState::Restarted(life(8))));
        assert_eq!(liveness.gone(NODE, began), Some(PeerState::Down));
        assert_eq!(liveness.gone(NODE, began), None);
        assert_eq!(liveness.heard(NODE, 7, began), None);
        assert_eq!(liveness.met(NODE, life(9), began), Some(PeerState::Restarted(life(9))));
        assert_eq!(liveness.heard(NODE, 9, began), None);
        assert_eq!(liveness.gone(NodeId(3), began), None);
    }

    #[test]
    fn a_node_that_slept_itself_does_not_take_the_others_for_dead() {
        let (mut liveness, began) = (Liveness::default(), Instant::now());
        liveness.met(NODE, life(7), began);
        assert!(run(&mut liveness, began, 0, 200).is_empty());
        // Stopped for a minute, and then the first thing that runs is this.
        assert!(run(&mut liveness, began, 60_000, 60_200).is_empty());
        assert_eq!(run(&mut liveness, began, 60_300, 61_500).len(), 1, "silent since");
    }
}
