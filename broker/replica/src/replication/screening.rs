//! Screening: finds and closes the replicas of a lost line of the metadata (ADR 0033).
//!
//! Two lines can give one group id to different partitions, and each can start incarnations that the other lacks. A
//! node therefore exchanges nothing about partitions until all its cores have screened their logs with an image of its
//! generation. Screening destroys nothing and stores nothing, so each start repeats it.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use thalweg_model::metadata::{ClusterImage, Generation};
use thalweg_protocol::NodeId;
use thalweg_raft::raft_id;
use thalweg_raft_types::GroupId;
use thalweg_storage::log::LogDescriptor;

use super::messages::EarlyMessages;
use super::{ReplicaHost, lifecycle};

/// The way in which a log contradicts recovered metadata.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Foreign {
    /// Its group id stands for another partition, or for none.
    Partition,
    /// Only a lost line recovered its partition. An operator may still keep this log.
    Incarnation,
}

/// Compares a log with an image. An outdated image is enough, because it accepts all numbers that it has not reached.
pub(super) fn judge(image: &ClusterImage, group: GroupId, log: &LogDescriptor) -> Option<Foreign> {
    if image.generation.is_first() || group == GroupId::CONTROLLER || group > image.last_group() {
        return None;
    }

    let topic = image.topic_by_id(uuid::Uuid::from_bytes(log.topic_id));
    let info = topic.and_then(|topic| topic.partition(log.partition));
    let Some(info) = info.filter(|info| info.group == group) else { return Some(Foreign::Partition) };

    // Both lines may have added this partition to its topic, on different nodes.
    let founders = info.founders.iter().map(|node| raft_id(NodeId(*node)));
    if !founders.eq(log.voters.iter().copied()) {
        return Some(Foreign::Partition);
    }

    let is_unknown = log.incarnation > info.recovery.incarnation && image.may_be_lost_incarnation(log.incarnation);
    is_unknown.then_some(Foreign::Incarnation)
}

/// A core's logs that are closed because of their history.
#[derive(Default)]
pub(super) struct Screening {
    generation: Cell<Generation>,
    /// These logs must not open.
    foreign: RefCell<BTreeMap<GroupId, Foreign>>,
    /// These open again if a recovery of the metadata loses the reason for their closing.
    fenced: RefCell<BTreeSet<GroupId>>,
}

impl Screening {
    pub(super) fn foreign(&self, group: GroupId) -> Option<Foreign> {
        self.foreign.borrow().get(&group).copied()
    }

    pub(super) fn note_fenced(&self, group: GroupId) {
        self.fenced.borrow_mut().insert(group);
    }

    pub(super) fn is_fenced(&self, group: GroupId) -> bool {
        self.fenced.borrow().contains(&group)
    }

    /// Forgets a log that is gone, or that belongs to the image's incarnation now.
    pub(super) fn release(&self, group: GroupId) {
        self.foreign.borrow_mut().remove(&group);
        self.fenced.borrow_mut().remove(&group);
    }
}

/// Closes this core's foreign replicas, once for each generation. Reconciliation decides what becomes of their logs.
pub fn screen(host: &impl ReplicaHost, image: &ClusterImage) {
    let replicas = host.replicas();
    let screening = &replicas.screening;
    if image.generation <= screening.generation.get() {
        return;
    }

    let mut foreign = BTreeMap::new();
    for log in host.store().logs() {
        let log = log.borrow();
        let reason = judge(image, log.group(), log.descriptor());
        foreign.extend(reason.map(|reason| (log.group(), reason)));

        // A later recovery of the partition may have passed the lost incarnation.
        let is_lost = reason.is_none() && image.is_lost_incarnation(log.descriptor().incarnation);
        if is_lost || reason == Some(Foreign::Incarnation) {
            super::recovery::fork::note_lost(host, image, &log);
        }
    }

    for (group, reason) in &foreign {
        tracing::warn!(%group, unknown = ?reason, "the recovered metadata lacks the history of this replica, which stops");
        lifecycle::close(host, *group);
        screening.note_fenced(*group);
    }
    screening.foreign.replace(foreign);
    screening.generation.set(image.generation);

    // An earlier incarnation may stem from a lost line too.
    for group in replicas.groups_where(|_| true) {
        if let Some(info) = image.partition_of_group(group) {
            lifecycle::fence(host, group, info.recovery.incarnation);
        }
    }

    // No message of the lost line may outlast the screening: neither a waiting one, nor a closed replica's last one.
    replicas.early.replace(EarlyMessages::default());
    host.take_turn_now();
    host.note_screened(image.generation);
}

impl super::ReplicaSet {
    /// The closed logs of other incarnations, which are kept in case the current replicas fail.
    pub fn fenced_count(&self) -> usize {
        self.screening.fenced.borrow().len()
    }
}
