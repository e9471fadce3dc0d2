//! Raises the cluster level, and waits for it at a node's start. The module `gate` decides.
//!
//! Each node sends its supported levels in the handshake, and the controller's leader raises the level with a command.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use thalweg_model::limits::CONTROLLER_SEARCH_INTERVAL;
use thalweg_model::metadata::{ClusterLevel, KnownLevels};
use thalweg_protocol::NodeId;
use thalweg_raft::node_id;
use thalweg_reactor::{sleep, within};

use crate::controller::{ClusterHost, Controller, GROUP, propose};
use crate::gate;
use crate::host::Stopping;

/// How often the controller's leader checks whether it can raise the level, once the cluster serves.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

/// How often a node at the gate repeats what it waits for.
const ADVICE_INTERVAL: Duration = Duration::from_secs(30);

/// The levels that this process supports.
#[cfg(not(debug_assertions))]
pub const fn known_levels() -> KnownLevels {
    KnownLevels::OURS
}

/// The levels that this process supports. Tests override them (`oldest-newest`) to imitate another release.
#[cfg(debug_assertions)]
pub fn known_levels() -> KnownLevels {
    const OTHER_LEVELS: &str = "THALWEG_TEST_LEVELS";

    let other = std::env::var(OTHER_LEVELS).ok().and_then(|text| KnownLevels::parse(&text));
    other.map_or(KnownLevels::OURS, |other| {
        tracing::warn!("{OTHER_LEVELS} is set (for tests only): this node advertises cluster levels {other}");
        other
    })
}

/// On the first core: waits until this node's metadata has a level at which it serves.
pub async fn await_gate(host: &impl ClusterHost) -> Result<(), Stopping> {
    let controller = host.metadata_controller().expect("the first core has the controller");
    let advice = gate::upgrade_advice(host.node().level());
    let mut advice_due = Instant::now();
    let mut blocker_due = Instant::now();

    while !host.is_stopping() {
        if advice.is_some()
            && Instant::now() >= blocker_due
            && let Some(peer) = host.node().old_peer.running(Instant::now())
        {
            tracing::warn!(
                "node {peer} holds back the cluster's level, because its peer port answers with an older release or \
                 fails the handshake: stop or upgrade it, or stop the proxy that holds that port"
            );
            blocker_due = Instant::now() + ADVICE_INTERVAL;
        }

        if let Some(advice) = &advice
            && Instant::now() >= advice_due
        {
            tracing::warn!("{advice}");
            host.note_waiting(advice);
            advice_due = Instant::now() + ADVICE_INTERVAL;
        }

        if let Some(level) = within(CONTROLLER_SEARCH_INTERVAL, controller.await_level(gate::is_open)).await {
            host.node().note_level(level);
            return Ok(());
        }
    }
    Err(Stopping)
}

/// Runs on the first core. It never ends, because a recovery of the metadata may lose a raise.
pub async fn run_levels(host: impl ClusterHost) {
    let Some(controller) = host.metadata_controller() else { return };
    let newest = host.node().known_levels.newest;
    let began = Instant::now();

    loop {
        let current = controller.await_level(|level| level < newest).await;
        let old_peer = host.node().old_peer.running(Instant::now());
        if let Some(reports) = reports_at_leader(&host, controller)
            && let Some(level) = gate::next_level(current, &reports, began.elapsed(), old_peer)
        {
            raise(&host, current, level).await;
        }
        sleep(if gate::is_open(current) { LOOK_INTERVAL } else { CONTROLLER_SEARCH_INTERVAL }).await;
    }
}

async fn raise(host: &impl ClusterHost, current: ClusterLevel, level: ClusterLevel) {
    match propose::propose_commands(host, gate::commands_to_raise(current, level)).await {
        Ok(_) => host.node().note_level(level),
        Err(error) => tracing::debug!(%error, "the cluster's level was not raised"),
    }
}

/// The levels of each registered node and each member of the controller's group, if this node leads that group.
fn reports_at_leader(host: &impl ClusterHost, controller: &Controller) -> Option<Vec<Option<KnownLevels>>> {
    if !host.replicas().serves(GROUP) {
        return None;
    }

    let members = host.replicas().raft.borrow().membership(GROUP)?;
    let members = [members.voters, members.voters_outgoing, members.learners, members.learners_next].concat();
    let image = controller.image();
    let registered = image.brokers.keys().copied().map(NodeId);
    let nodes: BTreeSet<NodeId> = members.into_iter().filter_map(node_id).chain(registered).collect();

    let me = host.node().config.node_id;
    let report = |node| if node == me { Some(host.node().known_levels) } else { host.peers().known_levels(node) };
    Some(nodes.into_iter().map(report).collect())
}
