//! The controller's group on a simulated host: its log, joins as in `cluster/join.rs`, and its [`MetadataHost`].

use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use thalweg_cluster::controller::recovery::{self, Generations, Lineage, MetadataHost, Subject};
use thalweg_cluster::controller::snapshot::{self, LoadError, SnapshotHost};
use thalweg_cluster::controller::{Controller, GROUP, LOG_TOPIC};
use thalweg_cluster::requests::metadata::MetadataHere;
use thalweg_model::limits::RAFT_TICK_INTERVAL;
use thalweg_model::metadata::{Command, Generation};
use thalweg_protocol::{KafkaOffset, NodeId};
use thalweg_raft::{Member, MemberChange, MembershipChange, raft_id};
use thalweg_raft_types::{RaftIndex, Term};
use thalweg_replica::replication::ready::propose_members;
use thalweg_replica::replication::{ReplicaHost as _, lifecycle};
use thalweg_storage::StorageError;
use thalweg_storage::io::Disk;
use thalweg_storage::io::sim::polls;
use thalweg_storage::log::LogDescriptor;

use super::faults::Fault;
use super::model::Observation;
use super::network::{SimRequest, SimResponse};
use super::operator::is_founded;
use super::process::{Node, SimCore};
use super::run::{FOUNDERS, Run};
use super::seen::Count;

pub(super) const CONTROLLER_DIR: &str = "/data/controller";

/// Enough for all other hosts to join at once.
pub(super) const JOIN_TIME_MAX: Duration = Duration::from_secs(3);

/// A proposed change that adds a host.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Asked {
    by: NodeId,
    term: Term,
    index: RaftIndex,
}

/// Takes the next step to add `node` as a learner. Returns its lineage once the change is applied.
pub(super) fn take_in(leader: &SimCore, node: NodeId, asked: &mut Option<Asked>) -> Option<Lineage> {
    if !leader.serves(GROUP) || leader.generations.is_outlived() || recovery::is_recovering(leader) {
        return None;
    }
    let mut raft = leader.replicas.raft.borrow_mut();
    let (status, id) = (raft.status(GROUP)?, raft_id(node));
    if let Some(Asked { by, term, index }) = *asked {
        if by == leader.birth.node && term == status.term {
            return (status.applied >= index).then_some(Lineage { joined_at: index.0, ..leader.generations.lineage() });
        }
        // The outcome is unknown, so the host is removed first.
        *asked = None;
    }
    let is_member = raft.membership(GROUP)?.contains(id);
    let to = if is_member { Member::Remove } else { Member::Learner };
    let change = MembershipChange { changes: vec![MemberChange { id, to }] };
    // This fails while another change is pending.
    let index = propose_members(&mut raft, &leader.store, GROUP, &change).ok()?;
    *asked = (!is_member).then_some(Asked { by: leader.birth.node, term: status.term, index });
    None
}

/// Promotes a learner that has caught up, until the group has three voters again.
pub(super) fn restore_voters(leader: &SimCore) {
    let mut raft = leader.replicas.raft.borrow_mut();
    let (Some(status), Some(members)) = (raft.status(GROUP), raft.membership(GROUP)) else { return };
    let keeps_up = |id: &u64| raft.matched(GROUP).iter().any(|(member, index)| member == id && *index >= status.commit);
    let next = members.learners.iter().copied().find(keeps_up).filter(|_| members.voters.len() < FOUNDERS.len());
    if let Some(id) = next {
        let change = MembershipChange { changes: vec![MemberChange { id, to: Member::Voter }] };
        // This fails while another change is pending.
        let _ = propose_members(&mut raft, &leader.store, GROUP, &change);
    }
}

impl SimCore {
    pub(super) async fn create_controller_log(&self) -> Result<(), StorageError> {
        if self.partition(GROUP).is_none() {
            let descriptor = LogDescriptor {
                topic_id: [1; 16],
                topic: LOG_TOPIC.into(),
                dir: PathBuf::from(CONTROLLER_DIR),
                voters: self.first_controllers().voters,
                created: self.timestamp(),
                votes_from: self.generations.admission_of_new_log(self.birth.node),
                ..LogDescriptor::default()
            };
            lifecycle::open(self, lifecycle::create(self, GROUP, descriptor).await?);
        }
        Ok(())
    }

    pub(super) async fn load_controller(&self) {
        let log = self.store.log(GROUP).unwrap();
        match snapshot::load(self).await {
            Ok(()) if log.borrow().log_start_offset() == KafkaOffset::ZERO => {}
            Ok(()) => self.observe(Observation::Counted(Count::SnapshotStarts)),
            Err(LoadError::NoSnapshot { start, .. }) if self.birth.fault == Fault::MissingSnapshots => {
                self.controller.load(&log, start).await.unwrap();
            }
            Err(LoadError::Storage(error)) => self.fail_storage(error),
            Err(_) if log.borrow().descriptor().has_forgotten() => {}
            Err(error) => drop(self.load_error.replace(Some(error.to_string()))),
        }
    }

    /// Answers a host that missed a recovery of the metadata.
    pub(super) async fn admit(&self, node: NodeId, generation: Generation) -> Option<Lineage> {
        let admitted = async {
            let mut asked = None;
            while self.serves(GROUP) && self.generations.own() >= generation {
                if let Some(lineage) = take_in(self, node, &mut asked) {
                    return Some(lineage);
                }
                self.sleep(RAFT_TICK_INTERVAL).await;
            }
            None
        };
        self.within(JOIN_TIME_MAX, admitted).await?
    }
}

impl Node {
    /// Whether this host sends or accepts a message of this generation.
    pub(super) fn lets_pass(&self, subject: Subject, generation: Generation) -> bool {
        match (self.birth.fault, subject) {
            (Fault::MixedGenerations, Subject::Partitions) => true,
            (Fault::UnscreenedReplicas, Subject::Partitions) => generation == self.generations.own(),
            _ => self.generations.accepts(subject, generation),
        }
    }
}

impl SnapshotHost for SimCore {
    fn snapshot_disk(&self) -> Rc<dyn Disk> {
        self.disk.disk()
    }

    async fn compute<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        // Leaves time for other events.
        polls(self.next_id() % 8).await;
        work()
    }
}

impl MetadataHost for SimCore {
    fn generations(&self) -> &Generations {
        &self.generations
    }

    fn metadata_controller(&self) -> Option<&Controller> {
        Some(&self.controller)
    }

    fn live_peers(&self) -> Vec<NodeId> {
        self.others().into_iter().filter(|node| self.is_node_up(*node)).collect()
    }

    async fn store_lineage(&self, lineage: Lineage) {
        if !self.has_failed() {
            self.stored_lineage.set(lineage);
        }
        // Leaves time for a crash.
        self.sleep(RAFT_TICK_INTERVAL).await;
    }

    fn announce_generation(&self) {
        self.must_reconnect.set(true);
    }

    async fn reopen_controller(&self) {
        match self.create_controller_log().await {
            Ok(()) => self.load_controller().await,
            Err(error) => _ = self.failure.borrow_mut().get_or_insert(error),
        }
    }

    async fn propose_here(&self, command: Command) -> Result<(), String> {
        self.propose_commands(&[command]).await.map(drop).ok_or_else(|| "not applied".to_owned())
    }

    async fn ask_metadata(&self, node: NodeId) -> Option<MetadataHere> {
        if let SimResponse::Metadata(there) = self.ask_peer(node, SimRequest::Metadata).await? {
            Some(there)
        } else {
            None
        }
    }

    async fn ask_promise(&self, node: NodeId, generation: Generation) -> Result<(), String> {
        match self.ask_peer(node, SimRequest::Promise(generation)).await {
            Some(SimResponse::Promise(promised)) => promised,
            _ => Ok(()),
        }
    }

    async fn ask_to_join(&self, generation: Generation) -> Option<Lineage> {
        for node in self.live_peers() {
            if let Some(SimResponse::Joined(Some(lineage))) = self.ask_peer(node, SimRequest::Join(generation)).await {
                return Some(lineage);
            }
        }
        None
    }
}

/// Raft returns a membership change later than a command that is proposed after it. The log needs them in order.
#[test]
fn a_command_may_come_right_behind_a_change_of_members() {
    let mut run = Run::new(1, Fault::None);
    let leader = run.await_controller();
    assert_eq!(take_in(&leader, NodeId(9), &mut None), None);
    let version = leader.controller.image().version;
    drop(leader.propose_commands(&[Command::UnregisterBroker { node_id: 9 }]));
    run.calm_rounds(20).unwrap();
    assert!(leader.controller.image().version > version);
}

/// The other nodes discard their metadata once they hear of the generation, so a crash must not shorten the kept log.
#[test]
fn a_recovery_begins_only_from_a_durable_log() {
    let mut run = Run::new(1, Fault::None);
    run.await_controller();
    run.until("the cluster is not founded", |run| {
        if is_founded(&run.model.image()) { Ok(true) } else { run.operate().map(|()| false) }
    })
    .unwrap();
    for at in 1..run.machines.len() {
        run.machines[at].is_away = true;
        run.end_process(at, false).unwrap();
    }
    run.calm_rounds(100).unwrap();

    let process = run.machines[0].live.as_mut().unwrap();
    let kept = process.first().clone();
    let hard_state = kept.store.log(GROUP).unwrap().borrow().hard_state();
    let unwritten = kept.store.persist_hard_state(GROUP, hard_state);

    let host = kept.clone();
    kept.spawn(async move { drop(recovery::keep_here(&host).await) });
    process.go_on(None);

    assert!(!kept.stored_lineage.get().generation.is_first());
    assert!(kept.store.wal().durable() >= unwritten);
}
