//! Raises the cluster level to the highest that all nodes support, and detects incompatible nodes.
//!
//! Each node sends its supported levels in the handshake. Once all members have reported, the controller raises the
//! level with a command. A node that is down delays this, because it may return with its old release.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use thalweg_model::metadata::{ClusterLevel, Command, KnownLevels, features};
use thalweg_protocol::NodeId;
use thalweg_protocol::lean::LeanCollect as _;
use thalweg_raft::node_id;

use crate::controller::{GROUP, propose};
use crate::{ClusterHost, LocalNode};

/// How often the controller's leader checks whether it can raise the level.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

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

impl LocalNode {
    /// The cluster level in this node's metadata.
    pub fn level(&self) -> ClusterLevel {
        ClusterLevel(self.cluster_level.load(Ordering::Relaxed))
    }

    pub(crate) fn note_level(&self, level: ClusterLevel) {
        if self.cluster_level.swap(level.0, Ordering::Relaxed) != level.0 {
            tracing::info!("the cluster is at level {level}");
        }
    }
}

/// Runs on the first core until the cluster reaches the highest level that this node supports.
pub async fn run_levels(host: impl ClusterHost) {
    while host.metadata().level < host.node().known_levels.newest {
        if let Some(level) = level_to_raise(&host)
            && let Err(error) = propose::propose_commands(&host, commands_to_raise(&host, level)).await
        {
            tracing::debug!(%error, "the cluster's level was not raised");
        }
        thalweg_reactor::sleep(LOOK_INTERVAL).await;
    }
}

fn commands_to_raise(host: &impl ClusterHost, level: ClusterLevel) -> Vec<Command> {
    let mut commands = vec![Command::RaiseLevel { level }];
    // In an existing cluster, only operators raise feature levels.
    if host.metadata().level == ClusterLevel::FIRST {
        commands.push(Command::SetFeatures { levels: features::of_new_cluster() });
    }
    commands
}

/// On the controller's leader: the highest level that all nodes support, if it exceeds the current one.
fn level_to_raise(host: &impl ClusterHost) -> Option<ClusterLevel> {
    host.replicas().with(GROUP, |partition| partition.serves()).filter(|serves| *serves)?;
    let image = host.metadata_controller()?.image();
    let members = host.replicas().raft.borrow().membership(GROUP)?;
    let in_group = [members.voters, members.voters_outgoing, members.learners, members.learners_next].concat();
    let nodes: BTreeSet<i32> =
        in_group.into_iter().filter_map(node_id).map(|node| node.0).chain(image.brokers.keys().copied()).lean_collect();
    let me = host.node().config.node_id;
    let known = nodes
        .into_iter()
        .map(NodeId)
        .map(|node| if node == me { Some(host.node().known_levels) } else { host.peers().known_levels(node) });
    let known: Vec<KnownLevels> = known.collect::<Option<_>>()?;
    let level = known.iter().map(|known| known.newest).min()?;
    (level > image.level && known.iter().all(|known| known.contains(level))).then_some(level)
}
