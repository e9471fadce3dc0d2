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
use crate::peer::ask_question;
use crate::question::{Question, Reply};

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
    /// A node that is down is awaited only shortly after the deletion, until its partitions have other leaders.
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
            let mut nodes: Vec<NodeId> = self.image.borrow().brokers.keys().copied().map(NodeId).collect();
            nodes.retain(|node| is_recent || !host.is_node_down(*node));

            let answers = join_all(nodes.iter().map(|node| has_node_settled(host, *node, deletion.version))).await;
            let lagging = nodes.into_iter().zip(answers).find(|(_, has_settled)| !has_settled);
            match lagging {
                None => self.deletions.spread_version.update(|spread| spread.max(deletion.version)),
                Some((node, _)) if Instant::now() >= deadline => return Err(ControllerError::Lagging(node)),
                Some(_) => sleep(CONTROLLER_SEARCH_INTERVAL).await,
            }
        }
        Ok(())
    }
}

async fn has_node_settled(host: &impl ClusterHost, node: NodeId, version: u64) -> bool {
    if node == host.node().config.node_id {
        return has_settled(host, version).await;
    }
    matches!(ask_question(host, node, Question::Settled(version), 2 * PEER_SILENCE_MAX).await, Ok(Reply::Done))
}

/// Whether all cores of this node have applied this version of the metadata, after a short wait.
pub async fn has_settled(host: &impl ClusterHost, version: u64) -> bool {
    matches!(within(PEER_SILENCE_MAX, host.settle(version)).await, Some(Ok(())))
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
