//! A core as the host of its partitions and of their replication.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use thalweg_cluster::controller::recovery::Subject;
use thalweg_cluster::controller::{GROUP, propose, snapshot};
use thalweg_cluster::leadership::{last_resort, leaders};
use thalweg_cluster::peer::pending::ask_owner;
use thalweg_cluster::peer::{RequestEnvelope, ResponseEnvelope, ask_peer};
use thalweg_cluster::requests::transactions::TxnMarker;
use thalweg_cluster::requests::{PeerRequest, PeerResponse};
use thalweg_coordinator::transaction::{OpenTransaction, TransactionStatus};
use thalweg_model::config::Config;
use thalweg_model::limits::{PEER_ANSWER_TIME_MAX, PIECE_ANSWER_TIME_MAX};
use thalweg_model::metadata::{ClusterImage, Command, Generation};
use thalweg_model::state_memory::Kind;
use thalweg_protocol::records::Marker;
use thalweg_protocol::transaction::EndRequest;
use thalweg_protocol::{KafkaOffset, NodeId, PartitionIndex, TimestampMs};
use thalweg_raft::{GroupSnapshot, Membership, PeerMessage, ProposeError, RoleChange};
use thalweg_raft_types::{GroupId, RaftIndex, Term};
use thalweg_replica::partition::{Host, Proof};
use thalweg_replica::replication::recovery::Holding;
use thalweg_replica::replication::segment_transfers::PieceRequest;
use thalweg_replica::replication::{Event, ReplicaHost, ReplicaSet, Request, Transfer, Unanswered};
use thalweg_storage::StorageError;
use thalweg_storage::log::LogDescriptor;
use thalweg_storage::store::Store;
use uuid::Uuid;

use crate::cores::{Core, PRODUCER_BYTES};
use crate::drives;

impl Host for Core {
    fn propose(&self, group: GroupId, batch: Bytes) -> Result<(RaftIndex, Term), ProposeError> {
        self.propose(group, batch)
    }

    fn cache(&self, group: GroupId, index: RaftIndex) -> bool {
        self.replicas.raft.borrow_mut().cache(group, index)
    }

    fn prove_leadership(&self, group: GroupId) -> Proof {
        self.replicas.prove_leadership(group)
    }

    fn store(&self) -> &Store {
        &self.store
    }

    fn needs_full_replica_to_move(&self, group: GroupId) -> bool {
        self.metadata().needs_full_replica_to_move(group, &|node| self.is_node_up(node))
    }

    fn verifies_transactions(&self) -> bool {
        self.view.config.borrow().transaction_partition_verification_enable
    }

    fn note_produced(&self, group: GroupId, bytes: u64, records: u64) {
        self.recorder.note_produced(group, bytes, records);
        self.replicas.pace.note_appended(bytes);
    }

    fn has_room_for_producer(&self) -> bool {
        self.shared.state_memory.check(Kind::Producers, PRODUCER_BYTES).is_ok()
    }
}

impl ReplicaHost for Core {
    fn replicas(&self) -> &ReplicaSet {
        &self.replicas
    }

    fn settings(&self) -> Arc<Config> {
        self.config()
    }

    fn metadata(&self) -> Arc<ClusterImage> {
        self.image()
    }

    fn directory_id(&self) -> Uuid {
        self.shared.directory_id
    }

    fn owns(&self, group: GroupId) -> bool {
        self.owner(group) == self.id
    }

    fn place(&self, topic: &str, partition: PartitionIndex) -> PathBuf {
        crate::replicas::placement::place(self, topic, partition)
    }

    fn first_members(&self, group: GroupId, descriptor: &LogDescriptor) -> (Membership, RaftIndex) {
        let me = self.shared.config.node_id;
        // A node that joined may have held an earlier replica of the controller's log, like a replica added to a
        // partition.
        let ((voters, learners), votes_from) = match (group == GROUP).then(|| self.shared.identity()).flatten() {
            Some(cluster) => (cluster.first_members(me), self.shared.generations.votes_from(me)),
            None => ((descriptor.voters.clone(), Vec::new()), descriptor.votes_from),
        };
        (Membership { voters, learners, ..Membership::default() }, votes_from)
    }

    fn instant(&self) -> Instant {
        Instant::now()
    }

    fn timestamp(&self) -> TimestampMs {
        self.wall_clock()
    }

    fn unique_id(&self) -> u64 {
        Uuid::new_v4().as_u64_pair().1
    }

    async fn sleep(&self, time: Duration) {
        thalweg_reactor::sleep(time).await;
    }

    fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        thalweg_reactor::spawn(task).detach();
    }

    fn is_stopping(&self) -> bool {
        self.shared.is_stopping()
    }

    fn take_turn_now(&self) {
        self.take_turn();
    }

    fn is_node_up(&self, node: NodeId) -> bool {
        self.peers.is_up(node)
    }

    fn is_node_down(&self, node: NodeId) -> bool {
        self.peers.is_down(node)
    }

    fn send(&self, group: GroupId, message: PeerMessage) {
        if self.shared.generations.may_send(Subject::of(group)) {
            self.peers.send(group, message);
        }
    }

    async fn request(&self, node: NodeId, request: Request) -> Result<Bytes, Unanswered> {
        match ask_owner(self, node, request.group(), RequestEnvelope::Replica(request), PIECE_ANSWER_TIME_MAX).await {
            Ok(ResponseEnvelope::Answer(bytes)) => Ok(bytes),
            Ok(ResponseEnvelope::Refused(why)) => Err(Unanswered::Refused(why)),
            Ok(ResponseEnvelope::Busy) => Err(Unanswered::Busy),
            Err(error) => Err(Unanswered::Failed(error.to_string())),
        }
    }

    async fn ask_holding(&self, node: NodeId, group: GroupId) -> Holding {
        let reply = if node == self.shared.config.node_id {
            Ok(last_resort::log_ends(self, vec![group.0]).await)
        } else {
            ask_peer(self, node, PeerRequest::Ends(vec![group.0]), PEER_ANSWER_TIME_MAX).await
        };
        match reply {
            Ok(PeerResponse::Ends(ends)) => {
                ends.first().map_or(Holding::Unknown, |end| end.map_or(Holding::Nothing, Holding::Log))
            }
            _ => Holding::Unknown,
        }
    }

    async fn ask_transactions(
        &self,
        node: NodeId,
        group: GroupId,
        open: Vec<OpenTransaction>,
    ) -> Option<Vec<Option<TransactionStatus>>> {
        if node == self.shared.config.node_id {
            return self.transaction_statuses(group, open).await.ok();
        }
        match ask_peer(self, node, PeerRequest::Transactions { group: group.0, open }, PEER_ANSWER_TIME_MAX).await {
            Ok(PeerResponse::Transactions(statuses)) => Some(statuses),
            _ => None,
        }
    }

    async fn write_own_marker(&self, group: GroupId, end: EndRequest, marker: Marker) -> bool {
        let marker = TxnMarker {
            producer_id: end.producer.0,
            producer_epoch: end.epoch.0,
            coordinator_epoch: end.coordinator_epoch,
            commit: marker == Marker::Commit,
        };
        self.end_transaction(group, marker, end.transaction_version).await.is_ok()
    }

    async fn submit(&self, commands: Vec<Command>) -> Result<(), String> {
        if !self.shared.is_past_gate() {
            return Err("this node waits for the cluster's level to rise: its log gives the steps".to_owned());
        }
        if !self.shared.generations.may_send(Subject::Partitions) {
            return Err("this node is adopting recovered metadata: try again".to_owned());
        }
        let outcomes = propose::change_all(self, commands).await.map_err(|error| error.to_string())?;
        outcomes.into_iter().try_for_each(|outcome| outcome.map(drop).map_err(|rejection| rejection.to_string()))
    }

    async fn throttle(&self, transfer: Transfer, group: GroupId, bytes: usize) {
        match transfer {
            Transfer::Sending => self.pace_giving(group, bytes).await,
            Transfer::Receiving => self.pace_taking(group, bytes).await,
        }
    }

    fn fail_storage(&self, error: StorageError) {
        // A stopping core closes its WAL while tasks still wait for it.
        if !self.shared.is_stopping() {
            self.storage_failed(&error);
        }
    }

    async fn probe_drive(&self, dir: PathBuf) {
        let shared = Arc::clone(&self.shared);
        thalweg_reactor::unblock(move || drives::restart_without(&shared.config, &dir)).await;
    }

    fn offer_controller_snapshot(&self, follower: u64) {
        snapshot::offer(self, follower);
    }

    fn read_controller_snapshot(&self, piece: &PieceRequest) -> Result<Bytes, String> {
        snapshot::read_piece(self, piece)
    }

    fn install_controller_snapshot(&self, installed: &GroupSnapshot) -> KafkaOffset {
        snapshot::adopt(self, installed)
    }

    fn note_screened(&self, generation: Generation) {
        if self.shared.generations.note_screened(generation, self.shared.cores) {
            self.cores().for_each(|target| self.tell(target, |core| resume_partitions(&core)));
        }
    }

    fn notify(&self, group: GroupId, event: Event<'_>) {
        let has_racks = || self.with_partition(group, |it| it.leads() && !it.config.leader_racks.is_empty());
        if matches!(event, Event::NoticeChanged | Event::Configured | Event::Applied { began_to_serve: true, .. })
            && has_racks() == Some(true)
        {
            self.leadership.preferred.raise();
        }
        match event {
            Event::RoleChanged(role) => follow_role(self, group, role),
            Event::Applied { committed, began_to_serve } => {
                if began_to_serve {
                    self.host_transactions_of(group);
                }
                if let Some(controller) = self.controller.as_ref().filter(|_| group == GROUP) {
                    controller.apply(committed);
                }
            }
            Event::CommittedEarly => {}
            Event::NoticeChanged => leaders::leader_changed(self, group),
            Event::Configured => self.reconfigure_shards(group),
            Event::Closed => {
                self.drop_shards(group);
                self.peers.forget_group(group);
            }
        }
    }
}

/// Makes up for the messages and notices that were dropped until this node had opened and screened its replicas.
pub(crate) fn resume_partitions(core: &Core) {
    // The end of a connection wakes the peer's quiescent groups.
    core.peers.introduce_anew();
    for node in core.peers.live() {
        core.peer_missed(node);
        leaders::tell_all_leaders(core, node);
    }
}

fn follow_role(core: &Core, group: GroupId, role: &RoleChange) {
    core.recorder.note_role(role);
    if role.is_leader() {
        core.leadership.relief.raise();
    }
    if group == GROUP {
        core.balancer.wake.raise();
    }
    match core.controller.as_ref().filter(|_| group == GROUP) {
        _ if role.is_leader() => {}
        Some(controller) => controller.leadership_lost(),
        None => core.drop_shards(group),
    }
}
