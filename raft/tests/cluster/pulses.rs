//! A failure detector based on pulses between nodes, like the one that the broker runs beside Raft.

use std::collections::BTreeMap;

/// The local ticks without a pulse after which a peer counts as down. Nodes tick at different rates, so live peers are
/// sometimes reported too.
const SILENCE_TICKS_MAX: u64 = 12;

/// One node's view of its peers. A restart resets it.
#[derive(Default)]
pub(crate) struct FailureDetector {
    ticks: u64,
    peers: BTreeMap<u64, PeerState>,
}

struct PeerState {
    incarnation: u64,
    last_pulse: u64,
    up: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum PeerEvent {
    Up,
    Restarted,
}

impl FailureDetector {
    pub(crate) fn record_pulse(&mut self, from: u64, incarnation: u64) -> Option<PeerEvent> {
        let ticks = self.ticks;
        let peer = self.peers.entry(from).or_insert(PeerState { incarnation, last_pulse: ticks, up: false });
        peer.last_pulse = ticks;
        let was_up = std::mem::replace(&mut peer.up, true);
        let restarted = std::mem::replace(&mut peer.incarnation, incarnation) != incarnation;
        if restarted { Some(PeerEvent::Restarted) } else { (!was_up).then_some(PeerEvent::Up) }
    }

    /// Advances time, and returns the peers that have just timed out.
    pub(crate) fn tick(&mut self) -> Vec<u64> {
        self.ticks += 1;
        let ticks = self.ticks;
        let silent = self.peers.iter_mut().filter(|(_, it)| it.up && ticks - it.last_pulse > SILENCE_TICKS_MAX);
        silent
            .map(|(id, it)| {
                it.up = false;
                *id
            })
            .collect()
    }

    pub(crate) fn is_up(&self, id: u64) -> bool {
        self.peers.get(&id).is_some_and(|peer| peer.up)
    }

    pub(crate) fn mark_down(&mut self, id: u64) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.up = false;
        }
    }
}

#[test]
fn failure_return_and_restart_are_each_reported_once() {
    let mut detector = FailureDetector::default();
    assert_eq!((detector.record_pulse(2, 1), detector.record_pulse(2, 1)), (Some(PeerEvent::Up), None));
    let silent: Vec<_> = (0..40).flat_map(|_| detector.tick()).collect();
    assert_eq!(silent, [2]);
    assert_eq!(
        (detector.record_pulse(2, 1), detector.record_pulse(2, 2), detector.record_pulse(2, 2)),
        (Some(PeerEvent::Up), Some(PeerEvent::Restarted), None)
    );
    detector.mark_down(2);
    assert_eq!(detector.record_pulse(2, 2), Some(PeerEvent::Up));
}
