//! Keeps a deleted topic's name unused until the nodes have applied the deletion (ADR 0073).
//!
//! Produce and the requests about offsets name their topics. A node that lags would take the name for the deleted
//! topic, return that topic's offsets, and acknowledge records and commits that then vanish with it.

use std::cell::{Cell, RefCell};
use std::hash::{BuildHasher as _, RandomState};
use std::time::Instant;

use thalweg_model::limits::{CONTROLLER_SEARCH_INTERVAL, DELETION_SPREAD_TIME_MAX, PEER_SILENCE_MAX};
use thalweg_model::metadata::{ClusterLevel, Command};
use thalweg_protocol::NodeId;
use thalweg_reactor::{join_all, sleep, within};

use super::{ClusterHost, Controller, ControllerError};
use crate::peer::ask_peer;
use crate::requests::metadata::Settling;
use crate::requests::{PeerRequest, PeerResponse};

/// Names share these slots by their hashes. A shared slot can only make a creation wait needlessly.
const SLOTS: usize = 4096;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
struct Deletion {
    /// The first version of the image without the topic.
    version: u64,
    /// `None` if this node has learned of it from a snapshot.
    applied_at: Option<Instant>,
}

/// The last deletion of each name. Owned by the controller.
pub(super) struct Deletions {
    slots: RefCell<Vec<Deletion>>,
    hasher: RandomState,
    /// No creation waits for the deletions up to this version any more.
    spread_version: Cell<u64>,
}

impl Default for Deletions {
    fn default() -> Self {
        let slots = RefCell::new(vec![Deletion::default(); SLOTS]);
        Self { slots, hasher: RandomState::new(), spread_version: Cell::default() }
    }
}

impl Deletions {
    pub(super) fn note(&self, name: &str, version: u64) {
        if let Some(slot) = self.slots.borrow_mut().get_mut(self.slot_of(name)) {
            *slot = Deletion { version, applied_at: Some(Instant::now()) };
        }
    }

    /// Begins again at an image that has replaced the applied one. Any name may have been deleted up to its version.
    pub(super) fn reset(&self, version: u64) {
        self.slots.borrow_mut().fill(Deletion { version, applied_at: None });
        self.spread_version.set(0);
    }

    /// The last deletion of a name that the commands take, unless it has spread.
    fn awaited_by(&self, commands: &[Command]) -> Option<Deletion> {
        let slots = self.slots.borrow();
        let names = commands.iter().filter_map(Command::created_name);
        let deletions = names.filter_map(|name| slots.get(self.slot_of(name)).copied());
        deletions.max().filter(|deletion| deletion.version > self.spread_version.get())
    }

    fn slot_of(&self, name: &str) -> usize {
        (self.hasher.hash_one(name) % SLOTS as u64) as usize
    }
}

impl Controller {
    /// Waits until no node takes a name that the commands create for a deleted topic.
    ///
    /// A node that is down for all others is awaited only shortly after the deletion, until its partitions have other leaders.
    pub(super) async fn await_deletions(
        &self,
        host: &impl ClusterHost,
        commands: &[Command],
    ) -> Result<(), ControllerError> {
        if self.level() < ClusterLevel::SAFEGUARDS {
            return Ok(());
        }

        let deadline = Instant::now() + DELETION_SPREAD_TIME_MAX;
        while let Some(deletion) = self.deletions.awaited_by(commands) {
            let is_recent = deletion.applied_at.is_some_and(|at| at.elapsed() < DELETION_SPREAD_TIME_MAX);
            let nodes: Vec<NodeId> = self.image.borrow().brokers.keys().copied().map(NodeId).collect();
            let is_awaited = |node: &NodeId| is_recent || !host.is_node_down(*node);
            let (awaited, absent): (Vec<_>, Vec<_>) = nodes.into_iter().partition(is_awaited);

            let settling = Settling { version: deletion.version, absent: absent.iter().map(|node| node.0).collect() };
            let answers = join_all(awaited.into_iter().map(|node| ask_node(host, node, &settling))).await;
            match answers.into_iter().flatten().next() {
                None => self.deletions.spread_version.update(|spread| spread.max(deletion.version)),
                Some(node) if Instant::now() >= deadline => return Err(ControllerError::Lagging(node)),
                Some(_) => sleep(CONTROLLER_SEARCH_INTERVAL).await,
            }
        }
        Ok(())
    }
}

/// The result of [`find_lagging`] on a node. One that does not answer lags itself.
async fn ask_node(host: &impl ClusterHost, node: NodeId, settling: &Settling) -> Option<NodeId> {
    if node == host.node().config.node_id {
        return find_lagging(host, settling).await;
    }
    match ask_peer(host, node, PeerRequest::Settled(settling.clone()), 2 * PEER_SILENCE_MAX).await {
        Ok(PeerResponse::Done) => None,
        Ok(PeerResponse::Lagging(lagging)) => Some(NodeId(lagging)),
        _ => Some(node),
    }
}

/// This node, if a core still lacks the version after a short wait. Or an absent node that this one can reach, and
/// that can therefore still lead partitions.
pub async fn find_lagging(host: &impl ClusterHost, settling: &Settling) -> Option<NodeId> {
    let has_settled = matches!(within(PEER_SILENCE_MAX, host.settle(settling.version)).await, Some(Ok(())));
    if !has_settled {
        return Some(host.node().config.node_id);
    }
    settling.absent.iter().copied().map(NodeId).find(|node| host.is_node_up(*node))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use uuid::Uuid;

    use super::*;

    fn awaited_version(deletions: &Deletions, name: &str) -> Option<u64> {
        let create = Command::CreateTopic {
            name: name.to_owned(),
            id: Uuid::nil(),
            internal: false,
            assignments: Vec::new(),
            configs: BTreeMap::new(),
        };
        deletions.awaited_by(&[Command::nothing(), create]).map(|deletion| deletion.version)
    }

    #[test]
    fn a_creation_awaits_the_last_deletion_of_its_name_until_that_has_spread() {
        let deletions = Deletions::default();
        assert_eq!(awaited_version(&deletions, "orders"), None);

        deletions.note("orders", 5);
        deletions.note("orders", 9);
        deletions.spread_version.set(5);
        assert_eq!(awaited_version(&deletions, "orders"), Some(9));
        assert_eq!(deletions.awaited_by(&[Command::nothing()]), None);

        deletions.spread_version.set(9);
        assert_eq!(awaited_version(&deletions, "orders"), None);
    }

    #[test]
    fn a_snapshot_may_hide_the_deletion_of_any_name() {
        let deletions = Deletions::default();
        deletions.spread_version.set(20);
        deletions.reset(12);
        assert_eq!(awaited_version(&deletions, "orders"), Some(12));
    }
}
