//! What a core *is*: the state that one reactor owns. What it does is in the sibling files.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use thalweg_coordinator::group::GroupShard;
use thalweg_coordinator::share::ShareStateShard;
use thalweg_coordinator::transaction::TransactionShard;
use thalweg_model::CoreId;
use thalweg_model::config::Config;
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::TimestampMs;
use thalweg_protocol::error::ErrorCode;
use thalweg_raft::{MultiRaft, ReadyNumber};
use thalweg_raft_types::{GroupId, GroupMap};
use thalweg_reactor::{Budget, Signal, Task};
use thalweg_storage::store::Store;
use thalweg_storage::types::WalSequence;

use super::Shared;
use super::clock::{SteadyClock, wall_clock};
use super::mesh::Mesh;
use crate::cluster::LeaderNews;
use crate::controller::Controller;
use crate::coordination::producer_ids::IdBlock;
use crate::handlers::fetch::memory::FetchMemory;
use crate::handlers::fetch::read::Watch;
use crate::handlers::fetch::session::FetchSessions;
use crate::handlers::share::session::ShareSessions;
use crate::net::Connections;
use crate::partition::{Partition, PartitionRef};
use crate::peer::Peers;
use crate::replicas::deliveries::Deliveries;
use crate::replicas::members::MemberWork;
use crate::replicas::recovery::HeldAppends;
use crate::replicas::replication::EarlyMessages;
use crate::replicas::shipments::Shipments;
use crate::replicas::without_room::WithoutRoom;
use crate::shards::Coordinators;
use crate::shards::share_partitions::SharePartitions;

/// One reactor's state. Exists on its own core only; other cores reach it with [`Core::on`].
///
/// **Invariant:** no borrow of a cell lives across an `.await`.
pub struct Core {
    pub id: CoreId,
    pub shared: Arc<Shared>,
    pub store: Store,
    pub image: RefCell<Arc<ClusterImage>>,
    /// The settings as of the newest image that was carried out: those of the start, and what was set since.
    pub(crate) live_config: RefCell<Arc<Config>>,
    pub connections: Connections,
    /// Whether there are client quotas.
    pub quotas: crate::quota::Quotas,
    pub fetch_sessions: RefCell<FetchSessions>,
    /// Those of the groups whose partition this core owns.
    pub groups: Coordinators<GroupShard>,
    /// Those of the transactional ids whose partition this core owns.
    pub transactions: Coordinators<TransactionShard>,
    /// Those that keep what share groups have done with the partitions whose names fall to partitions of this core.
    pub share_states: Coordinators<ShareStateShard>,
    /// Share groups' views of the partitions of this core.
    pub shares: SharePartitions,
    /// Share sessions whose members fall to this core.
    pub share_sessions: RefCell<ShareSessions>,
    /// The other nodes.
    pub peers: Peers,
    /// Segments on their way to replicas of other nodes.
    pub(crate) shipments: Shipments,
    /// And to replicas of this core.
    pub(crate) deliveries: Deliveries,
    /// Appends that throttled replicas of this core take later.
    pub(crate) held_appends: HeldAppends,
    /// Messages for groups that this core does not have yet.
    pub(crate) early: RefCell<EarlyMessages>,
    /// What this core has to tell others of the partitions it leads.
    pub(crate) leader_news: LeaderNews,
    /// Groups whose members are on their way to what they should be.
    pub(crate) member_work: MemberWork,
    pub(crate) balancer: crate::cluster::balance::Balancer,
    /// Raised when this core came to lead something, or nodes are to do something else than before.
    pub(crate) relief: Signal,
    /// Raised when a preferred replica may lead again that might not.
    pub(crate) preferred: Signal,
    /// Group 0's state machine; on [`CoreId::FIRST`] only.
    pub controller: Option<Controller>,
    /// Bytes of requests that were read and are not answered yet.
    pub request_memory: Budget,
    /// The same for those that are no larger than what is received before memory is asked for.
    pub small_request_memory: Budget,
    /// What requests hold that wait for something to happen: for records, or for other members of a group.
    pub waiting_memory: Budget,
    /// Of the memory for state, what is counted now and then.
    pub(super) counted: RefCell<super::state::Counted>,
    /// The same for requests of clients that have yet to say by SASL who they are.
    pub strangers_memory: Budget,
    /// One for each TLS handshake that is computed.
    pub(crate) handshakes: Budget,
    /// One for each request that another thread compresses.
    pub(crate) recompressions: Budget,
    /// The same for requests of more than [`thalweg_model::limits::LARGE_FRAME_BYTES`].
    pub large_request_memory: Budget,
    /// What requests of more than [`thalweg_model::limits::READ_BUFFER_BYTES`] are decoded to.
    pub decoded_memory: Budget,
    /// Bytes of answers to fetches that were not taken by their clients yet.
    pub fetch_memory: FetchMemory,
    pub(crate) migrations: crate::replicas::migration::Migrations,
    pub(crate) mesh: Mesh,
    /// What runs for the whole life of this core, and may append to its log.
    pub(crate) background: RefCell<Vec<Task<()>>>,
    /// The write-ahead log's own I/O, which ends after everything else.
    pub(crate) log_io: Cell<Option<Task<()>>>,
    pub(crate) raft: RefCell<MultiRaft>,
    pub(crate) partitions: RefCell<GroupMap<PartitionRef>>,
    /// Raised when a group has something to be taken up by a turn.
    pub(crate) turn: Signal,
    /// Readies whose entries are in the WAL and not yet known to be on the device, in WAL order.
    pub(crate) unpersisted: RefCell<VecDeque<(WalSequence, GroupId, ReadyNumber)>>,
    /// Raised when the WAL has written something.
    pub(crate) room: Signal,
    /// Raised when a group's role or commit index moved.
    pub(crate) progress: Signal,
    /// Raised when a newer image was adopted.
    pub(crate) adopted: Signal,
    /// Replicas that could not be made yet.
    pub(crate) without_room: RefCell<BTreeSet<WithoutRoom>>,
    /// Version of the newest image that this core has carried out, and its signal.
    pub(crate) settled_version: Cell<u64>,
    pub(crate) settled: Signal,
    /// The image as of which all replicas are removed that are to go.
    pub(crate) dropped_version: Cell<u64>,
    pub(crate) dropped: Signal,
    /// A version that all cores had when this one last asked.
    pub(crate) settled_everywhere: Cell<u64>,
    /// Waits of fetches that run elsewhere, so that they can be called off.
    pub(crate) watches: RefCell<HashMap<(CoreId, u64), Rc<Watch>>>,
    pub(crate) next_watch: Cell<u64>,
    pub(crate) clock: Cell<SteadyClock>,
    /// What is left of this core's block of producer ids.
    pub(crate) producer_ids: Cell<IdBlock>,
}

impl Core {
    /// The time, read at the edge and passed inward. It never jumps: timeouts are counted by it.
    pub fn now(&self) -> TimestampMs {
        let mut clock = self.clock.get();
        let now = clock.read(wall_clock(), Instant::now());
        self.clock.set(clock);
        now
    }

    /// What the host's clock says, for what is held against the timestamps of records.
    pub fn wall_clock(&self) -> TimestampMs {
        TimestampMs(i64::try_from(wall_clock().as_millis()).unwrap_or(i64::MAX))
    }

    pub fn cores(&self) -> impl Iterator<Item = CoreId> + use<> {
        (0..self.shared.cores).map(CoreId)
    }

    pub fn owner(&self, group: GroupId) -> CoreId {
        CoreId(self.migrations.owners.borrow().of(group, self.shared.cores))
    }

    /// The settings that hold now.
    pub fn config(&self) -> Arc<Config> {
        Arc::clone(&self.live_config.borrow())
    }

    /// The newest image of the cluster that this core knows.
    pub fn image(&self) -> Arc<ClusterImage> {
        Arc::clone(&self.image.borrow())
    }

    pub fn partition(&self, group: GroupId) -> Option<PartitionRef> {
        self.partitions.borrow().get(&group).cloned()
    }

    /// A partition that a client asks for.
    ///
    /// # Errors
    /// Where it is not here: its topic was deleted, or another node or core has it.
    pub fn partition_here(&self, group: GroupId) -> Result<PartitionRef, ErrorCode> {
        self.partition(group).ok_or_else(|| self.why_missing(group))
    }

    /// Why a partition is not here.
    pub fn why_missing(&self, group: GroupId) -> ErrorCode {
        match self.image.borrow().partition_of_group(group) {
            Some(_) => ErrorCode::NotLeaderOrFollower,
            None => ErrorCode::UnknownTopicOrPartition,
        }
    }

    /// Runs `act` on a partition of this core, if it is here.
    pub fn with_partition<R>(&self, group: GroupId, act: impl FnOnce(&mut Partition) -> R) -> Option<R> {
        let partition = self.partition(group)?;
        let result = act(&mut partition.borrow_mut());
        Some(result)
    }

    /// A name for a wait on another core, unique on this one.
    pub fn next_watch(&self) -> (CoreId, u64) {
        let id = self.next_watch.get();
        self.next_watch.set(id + 1);
        (self.id, id)
    }
}
