//! Drives [`liveness`](super::liveness) on the first core: sends pulses and publishes changes of peer state.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use thalweg_model::CoreId;
use thalweg_model::limits::PEER_PULSE_INTERVAL;
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::NodeId;

use super::LOGGER;
use super::handshake::Facts;
use super::{Event, PeerState};
use crate::peer::PeerHost;

/// A timer may be early by less than this.
const LOOK_INTERVAL_MIN: Duration = Duration::from_millis(1);

/// Sends pulses to all peers and checks for timeouts, for as long as the core runs.
pub async fn run_pulses(host: impl PeerHost) {
    let mut pulses_at = Instant::now() + PEER_PULSE_INTERVAL;
    loop {
        // Also wake at the exact timeout. Failover waits for it, and all followers should notice at the same
        // moment.
        let end = host.peers().inner.liveness.borrow().next_end();
        let looks_at = end.map_or(pulses_at, |end| end.min(pulses_at));
        thalweg_reactor::sleep(looks_at.saturating_duration_since(Instant::now()).max(LOOK_INTERVAL_MIN)).await;
        let members = host.node().directory.nodes();
        if Instant::now() >= pulses_at {
            pulses_at = Instant::now() + PEER_PULSE_INTERVAL;
            pulse(&host, &members);
        }
        look_who_lives(&host, &members);
    }
}

/// Includes live peers missing from this node's metadata. They would otherwise consider this node down.
fn pulse(host: &impl PeerHost, members: &[NodeId]) {
    let nodes: BTreeSet<NodeId> = members.iter().copied().chain(host.peers().live()).collect();
    for node in nodes.into_iter().filter(|node| *node != host.node().config.node_id) {
        if let Some(lane) = host.peers().lane(node, CoreId::FIRST.0) {
            lane.pulse();
        }
    }
}

fn look_who_lives(host: &impl PeerHost, members: &[NodeId]) {
    let now = Instant::now();
    let me = host.node().config.node_id;
    let others: Vec<NodeId> = members.iter().copied().filter(|node| *node != me).collect();
    let (mut news, silent) = {
        let mut liveness = host.peers().inner.liveness.borrow_mut();
        let signs = host.peers().inner.callers.signs_of_life(now);
        let news = signs.into_iter().filter_map(|(node, life, at)| Some((node, liveness.heard(node, life, at)?)));
        let news: Vec<(NodeId, PeerState)> = news.collect();
        (news, liveness.tick(&others, now))
    };
    news.extend(silent.into_iter().map(|node| (node, PeerState::Down)));
    news.into_iter().for_each(|(node, state)| tell_all(host, node, state));
}

/// Records a completed handshake.
pub(crate) fn met(host: &impl PeerHost, facts: &Facts) {
    if let Some(address) = &facts.address {
        host.node().directory.tell(facts.id(), address);
    }
    host.peers().inner.levels.borrow_mut().insert(facts.id(), (facts.incarnation, facts.levels));
    let state = host.peers().inner.liveness.borrow_mut().met(facts.id(), facts.life(), Instant::now());
    if let Some(state) = state {
        tell_all(host, facts.id(), state);
    }
}

/// Records traffic on a lane.
pub fn heard(host: &impl PeerHost, facts: &Facts) {
    let state = host.peers().inner.liveness.borrow_mut().heard(facts.id(), facts.incarnation, Instant::now());
    if let Some(state) = state {
        tell_all(host, facts.id(), state);
    }
}

fn gone(host: &impl PeerHost, node: NodeId) {
    let state = host.peers().inner.liveness.borrow_mut().gone(node, Instant::now());
    if let Some(state) = state {
        tell_all(host, node, state);
    }
}

fn tell_all(host: &impl PeerHost, node: NodeId, state: PeerState) {
    match state {
        PeerState::Down => tracing::warn!(target: LOGGER, node = node.0, "a node is down"),
        PeerState::Up(_) => tracing::info!(target: LOGGER, node = node.0, "a node is up"),
        PeerState::Restarted(_) => {
            tracing::info!(target: LOGGER, node = node.0, "a node is up after a restart");
            forget_leader(&host.metadata(), node);
        }
    }
    for target in host.cores() {
        host.tell(target, move |host| {
            host.peers().note_state(node, state);
            host.peer_state(node, state);
        });
    }
}

/// Handles the events from this core's connections.
pub async fn run_peer_events(host: impl PeerHost) {
    let mut seen = 0;
    loop {
        seen = host.peers().inner.raised.wait(seen).await;
        let events = std::mem::take(&mut *host.peers().inner.events.borrow_mut());
        for event in events {
            match event {
                Event::Gone(node) => host.tell(CoreId::FIRST, move |host| gone(&host, node)),
                Event::Met(generation) => host.tell(CoreId::FIRST, move |host| host.peer_generation(generation)),
            }
        }
        // The next turn reports dropped messages to their groups.
        host.replicas().turn.raise();
    }
}

/// Forgets a restarted node's leaderships until it reports them again. It may have lost those replicas.
fn forget_leader(image: &ClusterImage, node: NodeId) {
    for info in image.topics.values().flat_map(|topic| &topic.partitions) {
        info.leadership.lose(node);
    }
}
