//! A simulated core as the host of the broker's partitions and their replication.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::channel::oneshot;
use thalweg_cluster::controller::recovery::Subject;
use thalweg_cluster::controller::{GROUP, snapshot};
use thalweg_coordinator::transaction::{OpenTransaction, TransactionStatus};
use thalweg_model::config::Config;
use thalweg_model::limits::RAFT_TICK_INTERVAL;
use thalweg_model::metadata::{ClusterImage, Command, Generation};
use thalweg_protocol::records::Marker;
use thalweg_protocol::transaction::EndRequest;
use thalweg_protocol::{KafkaOffset, NodeId, PartitionIndex, TimestampMs};
use thalweg_raft::{GroupSnapshot, Membership, PeerMessage, ProposeError, RoleChange, node_id, raft_id};
use thalweg_raft_types::{EntryKind, GroupId, LogEntry, RaftIndex, Term};
use thalweg_replica::partition::{Host, Proof};
use thalweg_replica::replication::recovery::Holding;
use thalweg_replica::replication::segment_transfers::PieceRequest;
use thalweg_replica::replication::snapshots::Offer;
use thalweg_replica::replication::{Event, ReplicaHost, ReplicaSet, Request, Transfer, Unanswered};
use thalweg_storage::StorageError;
use thalweg_storage::log::{LogDescriptor, PartitionLog, ProducerState};
use thalweg_storage::store::Store;
use uuid::Uuid;

use super::faults::Fault;
use super::joining::JOIN_TIME_MAX;
use super::model::{History, Observation};
use super::network::{Payload, SimRequest, SimResponse};
use super::process::{DATA_DIR, SPARE_DIR, SimCore};
use super::run::FOUNDERS;
use super::seen::Count;

/// After this time a request fails, as it does when its connection breaks.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(1);

impl Host for SimCore {
    fn propose(&self, group: GroupId, batch: Bytes) -> Result<(RaftIndex, Term), ProposeError> {
        self.replicas.raft.borrow_mut().propose(group, batch)
    }

    fn cache(&self, group: GroupId, index: RaftIndex) -> bool {
        self.replicas.raft.borrow_mut().cache(group, index)
    }

    fn prove_leadership(&self, group: GroupId) -> Proof {
        if self.birth.fault == Fault::UnprovenReads { Proof::granted() } else { self.replicas.prove_leadership(group) }
    }

    fn store(&self) -> &Store {
        &self.store
    }

    fn needs_full_replica_to_move(&self, group: GroupId) -> bool {
        self.metadata().needs_full_replica_to_move(group, &|node| self.is_node_up(node))
    }

    fn verifies_transactions(&self) -> bool {
        false
    }

    fn note_produced(&self, _group: GroupId, _bytes: u64, _records: u64) {}

    fn has_room_for_producer(&self) -> bool {
        true
    }
}

impl ReplicaHost for SimCore {
    fn replicas(&self) -> &ReplicaSet {
        &self.replicas
    }

    fn settings(&self) -> Arc<Config> {
        Arc::clone(&self.config)
    }

    fn metadata(&self) -> Arc<ClusterImage> {
        Arc::clone(&self.image.borrow())
    }

    fn directory_id(&self) -> Uuid {
        self.birth.directory
    }

    fn owns(&self, group: GroupId) -> bool {
        // Reconciliation skips the groups of other cores.
        let is_skipped = self.birth.fault == Fault::IgnoredIncarnations && self.is_outlived(group);
        self.owners.borrow().of(group, self.birth.cores) == self.id && !is_skipped
    }

    fn place(&self, topic: &str, partition: PartitionIndex) -> PathBuf {
        let name = format!("{topic}-{partition}");
        let is_spare = self.birth.has_spare && name.bytes().map(u32::from).sum::<u32>().is_multiple_of(2);
        Path::new(if is_spare { SPARE_DIR } else { DATA_DIR }).join(name)
    }

    fn first_members(&self, group: GroupId, descriptor: &LogDescriptor) -> (Membership, RaftIndex) {
        let (members, votes_from) = match group {
            GROUP => (self.first_controllers(), self.generations.votes_from(self.birth.node)),
            _ => (Membership { voters: descriptor.voters.clone(), ..Membership::default() }, descriptor.votes_from),
        };
        let is_forgotten = self.birth.fault == Fault::ForgottenLog;
        (members, if is_forgotten { RaftIndex::ZERO } else { votes_from })
    }

    fn instant(&self) -> Instant {
        self.clock.get().steady
    }

    fn timestamp(&self) -> TimestampMs {
        self.clock.get().wall
    }

    fn unique_id(&self) -> u64 {
        self.next_id()
    }

    async fn sleep(&self, time: Duration) {
        let ticks = u32::try_from(time.as_millis().div_ceil(RAFT_TICK_INTERVAL.as_millis())).unwrap();
        if ticks > 0 {
            let (sender, woken) = oneshot::channel();
            self.timers.borrow_mut().insert((self.clock.get().ticks + ticks, self.next_id()), sender);
            woken.await.unwrap();
        }
    }

    fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.spawn_task(task);
    }

    fn is_stopping(&self) -> bool {
        self.has_failed()
    }

    fn take_turn_now(&self) {
        self.process_readies();
    }

    fn is_node_up(&self, node: NodeId) -> bool {
        node == self.birth.node || self.liveness.borrow().life(node).is_some()
    }

    fn is_node_down(&self, node: NodeId) -> bool {
        !self.is_node_up(node)
    }

    fn send(&self, group: GroupId, mut message: PeerMessage) {
        if self.birth.fault == Fault::SnapshotsWithoutProducers
            && let Some(snapshot) = &mut message.snapshot
            && let Some(Offer::Empty { next_offset, .. }) = Offer::decode(snapshot.data.clone())
        {
            snapshot.data = Offer::Empty { next_offset, producers: ProducerState::default() }.encode();
        }
        if let Some(to) = node_id(message.to) {
            let history = if group == GROUP { None } else { self.history(group) };
            self.say(to, Payload::Raft(group, Box::new(message), history));
        }
    }

    async fn request(&self, node: NodeId, request: Request) -> Result<Bytes, Unanswered> {
        match self.ask_peer(node, SimRequest::Replica(request)).await {
            Some(SimResponse::Bytes(answer)) => answer.map_err(Unanswered::Refused),
            _ => Err(Unanswered::Failed("no response".to_owned())),
        }
    }

    async fn ask_holding(&self, node: NodeId, group: GroupId) -> Holding {
        match self.ask_peer(node, SimRequest::Holding(group)).await {
            Some(SimResponse::Holding(holding)) => holding,
            _ => Holding::Unknown,
        }
    }

    async fn ask_transactions(
        &self,
        node: NodeId,
        group: GroupId,
        open: Vec<OpenTransaction>,
    ) -> Option<Vec<Option<TransactionStatus>>> {
        match self.ask_peer(node, SimRequest::Transactions(group, open)).await? {
            SimResponse::Transactions(statuses) => statuses,
            _ => None,
        }
    }

    async fn write_own_marker(&self, group: GroupId, end: EndRequest, marker: Marker) -> bool {
        self.end_transaction(group, end, marker).await == Some(Ok(()))
    }

    async fn submit(&self, commands: Vec<Command>) -> Result<(), String> {
        if !self.generations.may_send(Subject::Partitions) {
            return Err("not screened".to_owned());
        }
        let leader = self.controller_leader.get().ok_or("no controller")?;
        let Some(SimResponse::Applied(version)) = self.ask_peer(leader, SimRequest::Commands(commands)).await else {
            return Err("no response".to_owned());
        };
        let settled = async {
            while self.settled.borrow().version < version {
                self.sleep(RAFT_TICK_INTERVAL).await;
            }
        };
        self.within(ANSWER_TIME_MAX, settled).await.ok_or_else(|| "not applied here".to_owned())
    }

    async fn throttle(&self, _: Transfer, _: GroupId, _: usize) {}

    fn fail_storage(&self, error: StorageError) {
        self.survive::<()>(Err(error));
    }

    async fn probe_drive(&self, dir: PathBuf) {
        if self.birth.has_spare && self.disk.faults().dead.is_some_and(|dead| dir.starts_with(dead)) {
            self.survive(self.disk.disk().read_dir(&dir).await.map_err(StorageError::io("list", &dir)));
        }
    }

    fn offer_controller_snapshot(&self, follower: u64) {
        snapshot::offer(self, follower);
    }

    fn read_controller_snapshot(&self, piece: &PieceRequest) -> Result<Bytes, String> {
        snapshot::read_piece(self, piece)
    }

    fn install_controller_snapshot(&self, installed: &GroupSnapshot) -> KafkaOffset {
        self.observe(Observation::Counted(Count::SnapshotTransfers));
        snapshot::adopt(self, installed)
    }

    fn note_screened(&self, generation: Generation) {
        // That bug falsifies the image's generation.
        let generation = if self.birth.fault == Fault::TrustedSeats { self.generations.own() } else { generation };
        if self.generations.note_screened(generation, self.birth.cores) {
            self.must_reconnect.set(true);
        }
    }

    fn notify(&self, group: GroupId, event: Event<'_>) {
        match event {
            Event::RoleChanged(role) => self.follow_role(group, role),
            Event::Applied { committed, .. } => self.note_applied(group, committed),
            Event::CommittedEarly => self.note_committed_early(group),
            Event::NoticeChanged => drop(self.notices.borrow_mut().insert(group)),
            Event::Configured => {}
            Event::Closed => self.note_closed(group),
        }
    }
}

impl SimCore {
    /// The members that the controller's group began with, as this node was told.
    pub(super) fn first_controllers(&self) -> Membership {
        let (me, joined) = (raft_id(self.birth.node), self.generations.joined_at() > 0);
        let voters = FOUNDERS.iter().map(|node| raft_id(*node)).filter(|id| !joined || *id != me).collect();
        Membership { voters, learners: if joined { vec![me] } else { Vec::new() }, ..Membership::default() }
    }

    /// Whether the partition was recovered without this core's replica.
    fn is_outlived(&self, group: GroupId) -> bool {
        let image = self.metadata();
        image.partition_of_group(group).zip(self.history(group)).is_some_and(|(info, own)| {
            own.incarnation < info.recovery.incarnation
                && !info.is_recovered_from(self.birth.node.0, self.birth.directory)
        })
    }

    pub(super) async fn ask_peer(&self, node: NodeId, request: SimRequest) -> Option<SimResponse> {
        let (id, (sender, answer)) = (self.next_id(), oneshot::channel());
        self.requests.borrow_mut().insert(id, sender);
        let time_max =
            ANSWER_TIME_MAX + if matches!(request, SimRequest::Join(_)) { JOIN_TIME_MAX } else { Duration::ZERO };
        self.say(node, Payload::Request(id, request));
        let answer = self.within(time_max, answer).await;
        self.requests.borrow_mut().remove(&id);
        answer?.ok()
    }

    fn follow_role(&self, group: GroupId, role: &RoleChange) {
        if group == GROUP {
            self.controller_leader.set(role.leader.and_then(node_id));
        }
        if !role.is_leader() {
            self.drop_shards(group);
            if group == GROUP {
                self.controller.leadership_lost();
            }
        } else if self.birth.fault == Fault::TrustedFollowers
            && let Some(info) = self.metadata().partition_of_group(group)
        {
            info.leadership.set_in_sync(&info.replicas);
        }
    }

    pub(super) fn note_closed(&self, group: GroupId) {
        if group == GROUP {
            return self.controller_leader.set(None);
        }
        self.drop_shards(group);
        let Some(log) = self.store.log(group) else { return };
        let log = log.borrow();
        let uncommitted = log
            .entries_in_memory()
            .filter(|entry| entry.index > log.last_committed() && entry.kind == EntryKind::Batch);
        let batches = uncommitted.map(|entry| entry.data.clone()).collect();
        self.observe(Observation::Closed(History::of(&log), log.committed_offset().0, batches));
    }

    fn history_of(&self, log: &PartitionLog) -> History {
        if log.group() == GROUP { History::of_metadata(self.generations.own()) } else { History::of(log) }
    }

    /// Called when the process ends. A replica applies only its durable entries, so its commit index can be ahead.
    pub(super) fn observe_unapplied(&self) {
        for log in self.store.logs() {
            let log = log.borrow();
            let unapplied = log.commit_index().next()..=log.hard_state().commit;
            let entries = log.entries_in_memory().filter(|entry| unapplied.contains(&entry.index));
            let entries: Vec<_> = entries.filter_map(|entry| log.sendable(entry)).collect();

            if !entries.is_empty() && !log.descriptor().has_forgotten() {
                self.observe(Observation::Unapplied(self.history_of(&log), entries));
            }
        }
    }

    fn note_committed_early(&self, group: GroupId) {
        let log = self.store.log(group).unwrap();
        let early = log.borrow().commit_index().next()..=log.borrow().last_committed();
        let entries: Vec<_> =
            log.borrow().entries_in_memory().filter(|it| early.contains(&it.index)).cloned().collect();
        if !entries.is_empty() {
            self.observe(Observation::CommittedEarly);
            self.note_applied(group, &entries);
        }
    }

    fn note_applied(&self, group: GroupId, committed: &[LogEntry]) {
        let log = self.store.log(group).unwrap();
        let history = self.history_of(&log.borrow());
        let high_watermark = log.borrow().committed_offset().0;
        // Raft's copy of a batch that was unreadable at the start holds zeros.
        let entries = committed.iter().filter_map(|entry| log.borrow().sendable(entry)).collect();
        // A log that has forgotten numbers the batches of its segments anew, and no other replica sees it.
        if !log.borrow().descriptor().has_forgotten() {
            self.observe(Observation::Committed(history, entries, high_watermark));
        }
        if group == GROUP {
            self.controller.apply(committed);
        }
    }
}
