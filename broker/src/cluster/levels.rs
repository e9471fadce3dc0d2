//! Bringing the cluster to the newest level that all of its nodes know, and saying why a node cannot be in it.
//!
//! Each node says at every connection which levels it knows. When all that belong to the cluster were heard, the controller raises
//! the level by a command of its log. A node that is down is waited for: it may come back as what it was.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use thalweg_model::metadata::{ClusterLevel, Command, KnownLevels, features};
use thalweg_protocol::NodeId;
use thalweg_raft::node_id;

use crate::controller::GROUP;
use crate::cores::{Core, Shared};

/// How often the controller's leader looks whether the level can be raised.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

/// Makes a process one of another release for its tests: `oldest-newest`.
const OTHER_LEVELS: &str = "THALWEG_TEST_LEVELS";

/// What this process knows.
pub(crate) fn known_levels() -> KnownLevels {
    let other = std::env::var(OTHER_LEVELS).ok().and_then(|text| KnownLevels::parse(&text));
    other.map_or(KnownLevels::OURS, |other| {
        tracing::warn!("{OTHER_LEVELS} is set: this node says that it knows levels {other} of clusters, as in tests");
        other
    })
}

/// Why a node that knows these levels cannot be in a cluster of this one.
pub(crate) fn misfit(node: i32, known: KnownLevels, level: ClusterLevel) -> Option<String> {
    let older = known.newest < level;
    (!known.contains(level)).then(|| {
        let remedy = if older {
            format!("install a newer release on node {node}")
        } else {
            format!("upgrade all other nodes to a release in between before node {node}")
        };
        format!("the cluster is at level {level}, and the release of node {node} knows levels {known}: {remedy}")
    })
}

impl Shared {
    /// The cluster's level, as far as this node has read.
    pub(crate) fn level(&self) -> ClusterLevel {
        ClusterLevel(self.cluster_level.load(Ordering::Relaxed))
    }

    pub(crate) fn note_level(&self, level: ClusterLevel) {
        if self.cluster_level.swap(level.0, Ordering::Relaxed) != level.0 {
            tracing::info!("the cluster is at level {level}");
        }
    }
}

impl Core {
    /// On the first core, until the cluster is at the newest level that this node knows.
    pub(crate) async fn run_levels(self: Rc<Self>) {
        while self.image().level < self.shared.known_levels.newest {
            if let Some(level) = self.level_to_raise()
                && let Err(error) = Rc::clone(&self).propose_commands(self.commands_to_raise(level)).await
            {
                tracing::debug!(%error, "the cluster's level was not raised");
            }
            thalweg_reactor::sleep(LOOK_INTERVAL).await;
        }
    }

    fn commands_to_raise(&self, level: ClusterLevel) -> Vec<Command> {
        let mut commands = vec![Command::RaiseLevel { level }];
        // Features of clusters that exist are for their operators to raise.
        if self.image().level == ClusterLevel::FIRST {
            commands.push(Command::SetFeatures { levels: features::of_new_cluster() });
        }
        commands
    }

    /// If this node leads the controller's group: the newest level that everybody knows, where the cluster is not there yet.
    fn level_to_raise(&self) -> Option<ClusterLevel> {
        self.with_partition(GROUP, |partition| partition.serves()).filter(|serves| *serves)?;
        let image = self.controller.as_ref()?.image();
        let members = self.replicas.raft.borrow().membership(GROUP)?;
        let in_group = [members.voters, members.voters_outgoing, members.learners, members.learners_next].concat();
        let nodes: BTreeSet<i32> =
            in_group.into_iter().filter_map(node_id).map(|node| node.0).chain(image.brokers.keys().copied()).collect();
        let me = self.shared.config.node_id;
        let known = nodes
            .into_iter()
            .map(NodeId)
            .map(|node| if node == me { Some(self.shared.known_levels) } else { self.peers.known_levels(node) });
        let known: Vec<KnownLevels> = known.collect::<Option<_>>()?;
        let level = known.iter().map(|known| known.newest).min()?;
        (level > image.level && known.iter().all(|known| known.contains(level))).then_some(level)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_that_is_too_old_or_too_new_is_told_what_to_do() {
        let known = KnownLevels { oldest: ClusterLevel(2), newest: ClusterLevel(3) };
        assert_eq!(misfit(4, known, ClusterLevel(2)), None);
        assert_eq!(misfit(4, known, ClusterLevel(3)), None);
        assert!(misfit(4, known, ClusterLevel(4)).is_some_and(|why| why.contains("install a newer release on node 4")));
        assert!(misfit(4, known, ClusterLevel(1)).is_some_and(|why| why.contains("upgrade all other nodes")));
    }
}
