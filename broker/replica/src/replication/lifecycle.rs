//! Creates, opens and closes single replicas.

use std::collections::BTreeMap;
use std::rc::Rc;

use thalweg_model::metadata::ClusterImage;
use thalweg_raft::{GroupRestore, Membership, MessageError, ProofOutcome};
use thalweg_raft_types::{GroupId, HardState, Incarnation, RaftIndex, Term};
use thalweg_storage::StorageError;
use thalweg_storage::Stride;
use thalweg_storage::log::{LogDescriptor, LogRef, PartitionLog};

use super::{Event, ReplicaHost, members};
use crate::errors::fatal;
use crate::partition::Partition;
use crate::settings;

/// Creates an empty log, which is not open yet.
///
/// # Errors
/// When the drive is full. Other errors end the process.
pub async fn create(
    host: &impl ReplicaHost,
    group: GroupId,
    descriptor: LogDescriptor,
) -> Result<LogRef, StorageError> {
    let created = host.store().create(group, descriptor, settings::log_config_unattached(&host.settings())).await;
    created.inspect_err(|error| {
        if !error.is_disk_full() {
            host.fail_storage(error.clone());
        }
    })
}

/// Starts Raft for a log whose entries and hard state are durable. A sole voter campaigns at once. A log that must be
/// rewound opens after that, and a [foreign](super::screening) one stays closed.
pub fn open(host: &impl ReplicaHost, log: LogRef) {
    let (group, descriptor) = (log.borrow().group(), Rc::clone(log.borrow().descriptor()));
    // The controller's group opens without taking part, because a recovery of the metadata starts from Raft's state.
    if descriptor.has_forgotten() && group != GroupId::CONTROLLER {
        return;
    }
    if host.replicas().screening.foreign(group).is_some() {
        return;
    }
    if log.borrow().must_rewind() {
        return host.replicas().rewinds.add(group, false);
    }
    let name = || format!("{}-{}", descriptor.topic, descriptor.partition);
    let (first, votes_from) = host.first_members(group, &descriptor);
    let votes_from = if group == GroupId::CONTROLLER { votes_from.max(descriptor.votes_from) } else { votes_from };
    let restore = restore_of(&log.borrow(), log.borrow().hard_state(), first, votes_from)
        .unwrap_or_else(|error| fatal(&format!("invalid membership of {}: {error}", name())));

    let replicas = host.replicas();
    let defaults = replicas.topic_configs.borrow_mut().resolve(&host.settings(), &BTreeMap::new());
    let partition = Partition::open(replicas.node, log, defaults, Rc::clone(&replicas.roster));
    partition.borrow_mut().activate();
    if let Err(error) = replicas.raft.borrow_mut().open(group, restore) {
        fatal(&format!("the Raft group of {} cannot start: {error}", name()));
    }
    if let Some(members) = replicas.raft.borrow().membership(group) {
        partition.borrow_mut().set_members(&members);
    }
    // The controller's followers act on commits, and so do followers that serve the consumers of their racks.
    let has_waiting_followers = group == GroupId::CONTROLLER || host.settings().replica_selector_is_rack_aware;
    replicas.raft.borrow_mut().delay_commit_notices(group, !has_waiting_followers);
    replicas.partitions.borrow_mut().insert(group, partition);
    if is_sole_voter(host, group) {
        campaign(host, group);
    }
    replicas.turn.raise();
}

/// Applies the topic's settings and replicas to an open replica. One whose recovery is not finished closes.
pub fn configure(host: &impl ReplicaHost, image: &ClusterImage, group: GroupId) {
    let Some((name, index)) = image.groups.get(&group) else { return };
    let Some(topic) = image.topic(name) else { return };
    // A replica of an earlier incarnation must not write to the current one's view of its leader.
    let current = topic.partition(*index).map(|info| info.recovery).unwrap_or_default();
    fence(host, group, current.incarnation);
    if current.is_closed() && host.replicas().get(group).is_some() {
        close(host, group);
    }
    if let Some(info) = topic.partition(*index) {
        super::recovery::fork::note(host, info);
    }

    let settings = host.settings();
    let resolved = host.replicas().topic_configs.borrow_mut().resolve(&settings, &topic.configs);
    let attach = |partition: &mut Partition| {
        // A leader without an image has announced only itself.
        let announced = partition.leads().then(|| partition.in_sync());
        partition.attach(topic, resolved);
        announced.is_some_and(|announced| announced != partition.in_sync())
    };
    let Some(is_notice_outdated) = host.replicas().with(group, attach) else { return };

    super::ready::evict_if_throttled(host, group);
    members::note_unless_agreed(host, image, group);
    super::forks::note(host, group);
    host.notify(group, Event::Configured);
    if is_notice_outdated {
        host.notify(group, Event::NoticeChanged);
    }
}

/// Stops a replica, but keeps its log.
pub fn close(host: &impl ReplicaHost, group: GroupId) {
    let replicas = host.replicas();
    host.notify(group, Event::Closed);
    replicas.raft.borrow_mut().close(group);
    replicas.proofs.borrow_mut().resolve(group, ProofOutcome::Failed);
    // Ready numbers restart if the group is reopened.
    host.store().forget_waiters(group);
    replicas.restarts.borrow_mut().remove(&group);
    // The next turn sends the replica's final messages.
    replicas.turn.raise();
    let partition = replicas.partitions.borrow_mut().remove(&group);
    if let Some(partition) = partition {
        partition.borrow_mut().close();
    }
    replicas.progress.raise();
}

/// Closes a replica if `known` is a later incarnation of its partition. The replica then neither votes, leads nor
/// serves, and the image decides what becomes of its log.
pub fn fence(host: &impl ReplicaHost, group: GroupId, known: Incarnation) {
    let own = host.replicas().with(group, |partition| partition.incarnation());
    if let Some(own) = own.filter(|own| *own < known) {
        tracing::warn!(%group, %own, %known, "the partition was recovered without this replica, which stops");
        close(host, group);
        host.replicas().screening.note_fenced(group);
    }
}

pub fn is_sole_voter(host: &impl ReplicaHost, group: GroupId) -> bool {
    host.replicas().raft.borrow().is_sole_voter(group)
}

/// Starts an election. A replica that cannot campaign now waits for its election timeout.
pub fn campaign(host: &impl ReplicaHost, group: GroupId) {
    if let Err(error) = host.replicas().raft.borrow_mut().campaign(group) {
        tracing::debug!(%group, %error, "cannot start an election");
    }
    host.replicas().turn.raise();
}

/// Waits until each of these replicas is closed, or leads and has applied an entry of its own term.
pub async fn await_serving(host: &impl ReplicaHost, groups: Vec<GroupId>) {
    let replicas = host.replicas();
    let mut stride = Stride::default();
    for group in groups {
        stride.advance().await;
        while replicas.with(group, |partition| partition.serves()) == Some(false) {
            replicas.progress.wait(replicas.progress.count()).await;
        }
    }
}

/// Builds Raft's initial state from a log. The tail is passed in memory, and the rest is read on demand. `first` is the
/// group's initial membership.
pub fn restore_of(
    log: &PartitionLog,
    hard_state: HardState,
    first: Membership,
    votes_from: RaftIndex,
) -> Result<GroupRestore, MessageError> {
    let first_index = log.first_index();
    // A log that is reopened may still cache entries whose segments retention has deleted.
    let entries: Vec<_> = log.entries_in_memory().filter(|entry| entry.index >= first_index).cloned().collect();
    let on_disk = entries.first().map_or(log.last_index(), |entry| entry.index.previous());
    let starts = log.term_starts().iter().filter(|start| start.index >= first_index && start.index <= on_disk);
    let (noted, members) = match log.members_at(on_disk) {
        Some((noted, members)) => (noted, Membership::decode(&members)?),
        None => (RaftIndex::ZERO, first),
    };
    Ok(GroupRestore {
        incarnation: log.descriptor().incarnation,
        hard_state,
        votes_from,
        lost_log_term: log.descriptor().lost_log_term,
        unreadable: log.last_unread(),
        torn_up_to: log.last_torn(),
        voters: members.voters,
        learners: members.learners,
        voters_outgoing: members.voters_outgoing,
        learners_next: members.learners_next,
        auto_leave: members.auto_leave,
        first_index,
        previous_term: log.term_at(first_index.previous()).unwrap_or(Term::ZERO),
        terms: starts.map(|start| (start.index, start.term)).collect(),
        last_index: log.last_index(),
        entries,
        // The rest is applied when it is known to be committed.
        applied: on_disk,
        changes: log.membership_changes(noted, on_disk).cloned().collect(),
    })
}
