//! The life of a core's replicas: Raft's input and output, reconciliation, repair, segment transfers and recovery.
//!
//! This module knows no core of the reactor. The broker and the simulation both run it, each as a [`ReplicaHost`].
//! Decisions are sans-IO structs and functions, which take the time as an argument. The async functions beside them
//! carry the decisions out, and reach disks, peers and clocks only through the host.
//!
//! | module | decides | carries out |
//! |---|---|---|
//! | `reconcile` | `plan`: which replicas to create, remove, fence or recover | `reconcile` |
//! | `forgetting` | `runs`: whether a node is older than its peers remember | `start` and `tasks` |
//! | `forks` | `decide`: how a transaction ends that a fork has left open | `forks` |
//! | `screening` | `judge`: which replicas belong to a lost line of the metadata | `screen` |
//! | `members` | `steps`: the next membership change | `members` |
//! | `repair` | `schedule` and `search`: which replica to repair, and which peer to ask | `repair` |
//! | `segment_transfers` | `outgoing`: which segment transfers to pack, offer and discard | `send` and `receive` |
//! | `migration` | `plan` and `migrator`: which replica moves to another core, and in which steps | the host |
//! | `slow_drives` | `gauge`, `watch` and `heir`: which leaderships leave a slow node | `slow_drives` |
//! | `recovery` | `choice` and `restore`: which replica to keep, and where to rebuild the others | `recovery` |
//!
//! A host spawns the `run` tasks of `members`, `repair`, `recovery`, `rewind` and `slow_drives`, and calls [`tick`].
//! `mirror` and `cut` carry out what the crate `thalweg-link` decides, and `pace` makes bulk copies yield to producers.
//! `remote` does the same for `thalweg-remote`.

pub mod cut;
pub mod forgetting;
mod forks;
mod host;
pub mod in_sync;
pub mod lifecycle;
pub mod log_start;
pub mod members;
pub mod messages;
pub mod migration;
pub mod mirror;
pub mod notices;
mod pace;
mod peer_reads;
pub mod ready;
pub mod reconcile;
pub mod recovery;
pub mod remote;
pub mod repair;
pub mod rewind;
pub mod screening;
pub mod segment_transfers;
pub mod served_end;
pub mod slow_drives;
pub mod snapshots;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

use thalweg_protocol::NodeId;
use thalweg_raft::MultiRaft;
use thalweg_raft_types::{GroupId, GroupMap};
use thalweg_reactor::Signal;
use thalweg_storage::Stride;
use thalweg_storage::store::Store;

pub use self::host::{Event, ReplicaHost, Request, Transfer, Unanswered};
use crate::partition::{Partition, PartitionRef, PendingProofs, Proof, Roster, TopicConfigs};

/// The replicas of one core, and their work in flight.
pub struct ReplicaSet {
    pub node: NodeId,
    pub raft: RefCell<MultiRaft>,
    /// The open replicas. A fenced replica has a log in the store, but no partition and no Raft group.
    /// The same holds for a replica that a recovery has kept, while it waits for the remote store (ADR 0060).
    pub partitions: RefCell<GroupMap<PartitionRef>>,
    pub roster: Rc<Roster>,
    topic_configs: RefCell<TopicConfigs>,
    proofs: RefCell<PendingProofs>,
    /// Raised when a Raft group has work for the next turn.
    pub turn: Signal,
    /// Raised when a group's role, commit index or membership changes.
    pub progress: Signal,
    /// Raft messages for groups that this core has not created yet.
    pub early: RefCell<messages::EarlyMessages>,
    pub pace: pace::Pace,
    pub peer_reads: peer_reads::PeerReads,
    pub gate: forgetting::Gate,
    /// This core's copy of the state of the node's drives and its peers'.
    pub drives: RefCell<slow_drives::Outlook>,
    stuck_drives: slow_drives::StuckDrives,
    is_reconciled: Cell<bool>,
    /// Closed replicas that the next reconciliation opens again.
    restarts: RefCell<BTreeSet<GroupId>>,
    reconciler: RefCell<reconcile::Reconciler>,
    member_work: members::MemberWork,
    log_start_pause: log_start::Pause,
    repairs: RefCell<repair::Schedule>,
    segment_transfers: segment_transfers::SegmentTransfers,
    rewinds: rewind::Rewinds,
    screening: screening::Screening,
    unrecorded_forks: recovery::fork::UnrecordedForks,
    fork_checks: forks::ForkChecks,
}

impl ReplicaSet {
    pub fn new(node: NodeId, raft: MultiRaft, store: &Store) -> Self {
        Self {
            node,
            raft: RefCell::new(raft),
            partitions: RefCell::default(),
            roster: Rc::default(),
            topic_configs: RefCell::default(),
            proofs: RefCell::default(),
            turn: Signal::default(),
            progress: Signal::default(),
            early: RefCell::default(),
            pace: pace::Pace::default(),
            peer_reads: peer_reads::PeerReads::new(store.limits().unflushed_bytes),
            gate: forgetting::Gate::default(),
            drives: RefCell::default(),
            stuck_drives: slow_drives::StuckDrives::default(),
            is_reconciled: Cell::default(),
            restarts: RefCell::default(),
            reconciler: RefCell::default(),
            member_work: members::MemberWork::default(),
            log_start_pause: log_start::Pause::default(),
            repairs: RefCell::default(),
            segment_transfers: segment_transfers::SegmentTransfers::default(),
            rewinds: rewind::Rewinds::default(),
            screening: screening::Screening::default(),
            unrecorded_forks: recovery::fork::UnrecordedForks::default(),
            fork_checks: forks::ForkChecks::default(),
        }
    }

    #[inline]
    pub fn get(&self, group: GroupId) -> Option<PartitionRef> {
        self.partitions.borrow().get(&group).cloned()
    }

    /// Runs `act` on an open replica.
    pub fn with<R>(&self, group: GroupId, act: impl FnOnce(&mut Partition) -> R) -> Option<R> {
        let partition = self.get(group)?;
        let result = act(&mut partition.borrow_mut());
        Some(result)
    }

    /// The groups whose open replicas satisfy `is_wanted`, in order.
    pub fn groups_where(&self, is_wanted: impl Fn(&Partition) -> bool) -> Vec<GroupId> {
        let partitions = self.partitions.borrow();
        let wanted = partitions.iter().filter(|(_, partition)| is_wanted(&partition.borrow()));
        let mut groups: Vec<GroupId> = wanted.map(|(group, _)| *group).collect();
        groups.sort_unstable();
        groups
    }

    /// The open groups, in order. Unlike [`Self::groups_where`], it touches no partition.
    pub fn groups(&self) -> Vec<GroupId> {
        let mut groups: Vec<GroupId> = self.partitions.borrow().keys().copied().collect();
        groups.sort_unstable();
        groups
    }

    #[inline]
    pub fn leads(&self, group: GroupId) -> bool {
        self.with(group, |partition| partition.leads()) == Some(true)
    }

    #[inline]
    pub fn serves(&self, group: GroupId) -> bool {
        self.with(group, |partition| partition.serves()) == Some(true)
    }

    /// Begins the proof that this replica serves, and has no successor. A sole voter needs no round.
    ///
    /// Every read that must be current needs this proof, because a paused or isolated leader still believes that it
    /// leads.
    pub fn prove_leadership(&self, group: GroupId) -> Proof {
        if !self.serves(group) {
            return Proof::refused();
        }
        let mut raft = self.raft.borrow_mut();
        if raft.is_sole_voter(group) {
            return Proof::granted();
        }

        let Some(ticket) = raft.prove_leadership(group) else { return Proof::refused() };
        self.turn.raise();
        self.proofs.borrow_mut().add(group, ticket)
    }

    /// Whether this core has seen the cluster's metadata. Until then its replicas have default settings.
    #[inline]
    pub fn is_reconciled(&self) -> bool {
        self.is_reconciled.get()
    }
}

/// Calls `visit` for each group, and lets other tasks run in between. A group may close meanwhile.
pub async fn walk(groups: Vec<GroupId>, visit: &mut dyn FnMut(GroupId)) {
    let mut stride = Stride::default();
    for group in groups {
        stride.advance().await;
        visit(group);
    }
}

/// Activates the partitions whose logs have changed without an entry.
pub fn note_tidied(host: &impl ReplicaHost) {
    for group in host.store().take_tidied() {
        host.replicas().with(group, Partition::activate);
    }
}

/// The periodic work. The host calls this about twice per second.
pub async fn tick(host: &impl ReplicaHost) {
    note_tidied(host);
    walk(host.replicas().roster.active(), &mut |group| {
        // That group has no in-sync replicas, and each node cuts its log at its own snapshot.
        if group != GroupId::CONTROLLER {
            in_sync::review(host, group);
            log_start::replicate_retention(host, group);
        }
        if host.replicas().with(group, Partition::end_visit) == Some(true) && group != GroupId::CONTROLLER {
            host.replicas().raft.borrow_mut().rest(group);
        }
    })
    .await;
    walk(host.replicas().roster.with_newcomers(), &mut |group| {
        host.replicas().with(group, Partition::review_newcomers);
    })
    .await;

    segment_transfers::drop_unneeded(host);
}
