//! A core's replicas and their work in flight.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};

use thalweg_raft::{MultiRaft, ReadyNumber};
use thalweg_raft_types::{GroupId, GroupMap};
use thalweg_reactor::Signal;
use thalweg_storage::store::Store;
use thalweg_storage::types::WalSequence;

use super::deliveries::Deliveries;
use super::members::MemberWork;
use super::migration::Migrations;
use super::recovery::HeldAppends;
use super::replication::EarlyMessages;
use super::shipments::Shipments;
use super::without_room::WithoutRoom;
use crate::partition::{PartitionRef, Stamp};

/// Owned by one core.
pub(crate) struct Replicas {
    pub(crate) raft: RefCell<MultiRaft>,
    pub(crate) partitions: RefCell<GroupMap<PartitionRef>>,
    /// Raised when a Raft group has work for the next turn.
    pub(crate) turn: Signal,
    /// Readies whose entries are in the WAL but not durable yet, in WAL order.
    pub(crate) unpersisted: RefCell<VecDeque<(WalSequence, GroupId, ReadyNumber)>>,
    /// The writes of Produce requests that are not durable yet, in WAL order.
    pub(crate) timed_writes: RefCell<VecDeque<(WalSequence, Stamp)>>,
    /// Raised after a write of the WAL.
    pub(crate) written: Signal,
    /// Raised when a group's role or commit index changes.
    pub(crate) progress: Signal,
    /// Raft messages for groups that this core has not created yet.
    pub(crate) early: RefCell<EarlyMessages>,
    /// Groups whose members differ from the image.
    pub(crate) member_work: MemberWork,
    /// Replicas whose creation waits for disk space.
    pub(crate) without_room: RefCell<BTreeSet<WithoutRoom>>,
    /// Segments on their way to other nodes.
    pub(crate) shipments: Shipments,
    /// Segments on their way to this core.
    pub(crate) deliveries: Deliveries,
    /// Appends that throttled followers have deferred.
    pub(crate) held_appends: HeldAppends,
    pub(crate) migrations: Migrations,
}

impl Replicas {
    pub(crate) fn new(raft: MultiRaft, store: &Store) -> Self {
        Self {
            raft: RefCell::new(raft),
            partitions: RefCell::default(),
            turn: Signal::default(),
            unpersisted: RefCell::default(),
            timed_writes: RefCell::default(),
            written: Signal::default(),
            progress: Signal::default(),
            early: RefCell::default(),
            member_work: MemberWork::default(),
            without_room: RefCell::default(),
            shipments: Shipments::default(),
            deliveries: Deliveries::default(),
            held_appends: HeldAppends::default(),
            migrations: Migrations::new(store.owners_at_start().clone()),
        }
    }
}
