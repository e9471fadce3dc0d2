//! Drives [`liveness`](super::liveness) on the first core: sends pulses and publishes changes of peer state.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::{Duration, Instant};

use thalweg_model::CoreId;
use thalweg_model::limits::PEER_PULSE_INTERVAL;
use thalweg_protocol::NodeId;

use super::handshake::Facts;
use super::{Event, PeerState};
use crate::cores::Core;

/// A timer may be early by less than this.
const LOOK_INTERVAL_MIN: Duration = Duration::from_millis(1);

impl Core {
    /// Sends pulses to all peers and checks for timeouts, for as long as the core runs.
    pub(crate) async fn run_pulses(self: Rc<Self>) {
        let mut pulses_at = Instant::now() + PEER_PULSE_INTERVAL;
        loop {
            // Also wake at the exact timeout. Failover waits for it, and all followers should notice at the same
            // moment.
            let end = self.peers.inner.liveness.borrow().next_end();
            let looks_at = end.map_or(pulses_at, |end| end.min(pulses_at));
            thalweg_reactor::sleep(looks_at.saturating_duration_since(Instant::now()).max(LOOK_INTERVAL_MIN)).await;
            let members = self.shared.directory.nodes();
            if Instant::now() >= pulses_at {
                pulses_at = Instant::now() + PEER_PULSE_INTERVAL;
                self.pulse(&members);
            }
            self.look_who_lives(&members);
        }
    }

    /// Includes live peers missing from this node's metadata. They would otherwise consider this node down.
    fn pulse(&self, members: &[NodeId]) {
        let nodes: BTreeSet<NodeId> = members.iter().copied().chain(self.peers.live()).collect();
        for node in nodes.into_iter().filter(|node| *node != self.shared.config.node_id) {
            if let Some(lane) = self.peers.lane(node, CoreId::FIRST.0) {
                lane.pulse();
            }
        }
    }

    fn look_who_lives(self: &Rc<Self>, members: &[NodeId]) {
        let now = Instant::now();
        let me = self.shared.config.node_id;
        let others: Vec<NodeId> = members.iter().copied().filter(|node| *node != me).collect();
        let (mut news, silent) = {
            let mut liveness = self.peers.inner.liveness.borrow_mut();
            let signs = self.peers.inner.callers.signs_of_life(now);
            let news = signs.into_iter().filter_map(|(node, life, at)| Some((node, liveness.heard(node, life, at)?)));
            let news: Vec<(NodeId, PeerState)> = news.collect();
            (news, liveness.tick(&others, now))
        };
        news.extend(silent.into_iter().map(|node| (node, PeerState::Down)));
        news.into_iter().for_each(|(node, state)| self.tell_all(node, state));
    }

    /// Records a completed handshake.
    pub(super) fn met(self: &Rc<Self>, facts: &Facts) {
        if let Some(address) = &facts.address {
            self.shared.directory.tell(facts.id(), address);
        }
        self.peers.inner.levels.borrow_mut().insert(facts.id(), (facts.incarnation, facts.levels));
        let state = self.peers.inner.liveness.borrow_mut().met(facts.id(), facts.life(), Instant::now());
        if let Some(state) = state {
            self.tell_all(facts.id(), state);
        }
    }

    /// Records traffic on a lane.
    pub(super) fn heard(self: &Rc<Self>, facts: &Facts) {
        let state = self.peers.inner.liveness.borrow_mut().heard(facts.id(), facts.incarnation, Instant::now());
        if let Some(state) = state {
            self.tell_all(facts.id(), state);
        }
    }

    fn gone(self: &Rc<Self>, node: NodeId) {
        let state = self.peers.inner.liveness.borrow_mut().gone(node, Instant::now());
        if let Some(state) = state {
            self.tell_all(node, state);
        }
    }

    fn tell_all(self: &Rc<Self>, node: NodeId, state: PeerState) {
        match state {
            PeerState::Down => tracing::warn!(node = node.0, "a node is down"),
            PeerState::Up(_) => tracing::info!(node = node.0, "a node is up"),
            PeerState::Restarted(_) => {
                tracing::info!(node = node.0, "a node is up after a restart");
                self.forget_leader(node);
            }
        }
        for core in self.cores() {
            self.tell(core, move |core| {
                core.peers.note_state(node, state);
                core.peer_state(node, state);
            });
        }
    }

    /// Handles the events from this core's connections.
    pub(crate) async fn run_peer_events(self: Rc<Self>) {
        let mut seen = 0;
        loop {
            seen = self.peers.inner.raised.wait(seen).await;
            let events = std::mem::take(&mut *self.peers.inner.events.borrow_mut());
            for event in events {
                match event {
                    Event::Gone(node) => self.tell(CoreId::FIRST, move |core| core.gone(node)),
                    Event::Met(generation) => {
                        self.tell(CoreId::FIRST, move |core| crate::controller::recovery::hear(&core, generation))
                    }
                }
            }
            // The next turn reports dropped messages to their groups.
            self.replicas.turn.raise();
        }
    }
}
