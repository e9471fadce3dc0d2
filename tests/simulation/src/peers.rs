//! A process's input: the ticks of its clock, and what its peers send.

use std::sync::Arc;

use thalweg_cluster::controller::{GROUP, recovery, snapshot};
use thalweg_cluster::peer::{Life, PeerState};
use thalweg_model::metadata::{Broker, Command, Generation};
use thalweg_protocol::NodeId;
use thalweg_raft::{PeerMessage, PeerMessageKind, raft_id};
use thalweg_raft_types::GroupId;
use thalweg_replica::replication::notices::LeaderNotice;
use thalweg_replica::replication::recovery::{Holding, durable_holding};
use thalweg_replica::replication::{self, ReplicaHost as _, in_sync, messages, reconcile, repair};

use super::clock::Reading;
use super::faults::Fault;
use super::model::{Observation, Verdict};
use super::network::{Payload, SimRequest, SimResponse};
use super::process::{Process, SimCore};
use super::run::HOSTS;

/// The ticks between two rounds of periodic work.
pub(super) const PERIOD_TICKS: u32 = 4;
/// The ticks after which all leader notices are repeated. The broker repeats those that were not confirmed.
const NOTICE_TICKS: u32 = 12;

impl Process {
    /// `ended` are the connections that ended: inbound ones, and outbound ones.
    pub(super) fn tick(&mut self, clock: Reading, ended: (Vec<NodeId>, Vec<NodeId>)) {
        let node = self.first();
        node.disk.set_clocks(clock.steady, clock.wall);
        node.clock.set(clock);
        let later = node.timers.borrow_mut().split_off(&(clock.ticks + 1, 0));
        node.timers.replace(later).into_values().for_each(|sleeper| _ = sleeper.send(()));
        node.drives.brake.tick();
        self.check_liveness();
        self.publish_image();
        for core in &self.cores {
            core.note_ended(&ended);
            core.replicas.raft.borrow_mut().tick();
            core.store.check_deadlines();
            core.tick_shards();
            if clock.ticks.is_multiple_of(PERIOD_TICKS) {
                core.do_periodic_work();
            }
            if clock.ticks.is_multiple_of(NOTICE_TICKS) {
                core.notices.borrow_mut().extend(core.replicas.groups_where(|partition| partition.group != GROUP));
            }
        }
        if clock.ticks.is_multiple_of(PERIOD_TICKS) {
            self.report_to_controller();
        }
    }

    pub(super) fn receive(&mut self, from: NodeId, generation: Generation, payload: Payload) -> Verdict {
        let node = self.first();
        let generation =
            if node.birth.fault == Fault::IgnoredGenerations { node.generations.own() } else { generation };
        recovery::hear(node, generation);
        match payload {
            _ if !node.lets_pass(payload.subject(), generation) => {}
            Payload::Raft(GROUP, message, _) if message.snapshot.is_some() => {
                node.was_offered_snapshot.set(true);
                snapshot::receive(node, *message);
            }
            Payload::Raft(group, message, history) => {
                if let Some(history) = history {
                    node.observe(Observation::Heard(history, node.generations.own()));
                }
                self.owner(group).receive_message(from, group, *message)?;
            }
            Payload::Pulse(life) => self.hear(from, life),
            Payload::Request(id, request) => self.answer(from, id, request),
            Payload::Response(id, answer) => {
                let asker = self.first().requests.borrow_mut().remove(&id);
                asker.into_iter().for_each(|asker| _ = asker.send(answer.clone()));
            }
            Payload::Notices(notices) => notices.iter().for_each(|notice| self.learn(notice)),
            Payload::Mark(order) => self.owner(order.group).write_marker(from, order),
            Payload::Marked(fate) => self.cores.iter().for_each(|core| core.note_marked(fate)),
        }
        Ok(())
    }

    fn learn(&self, notice: &LeaderNotice) {
        let core = self.owner(notice.group());
        if notice.concerns_replica() && core.birth.fault != Fault::IgnoredIncarnations {
            notice.update_replica(core);
        }
        notice.update_view(&core.metadata());
    }

    fn answer(&self, asker: NodeId, id: u64, request: SimRequest) {
        let core = match &request {
            SimRequest::Replica(request) => self.owner(request.group()),
            SimRequest::Holding(group) | SimRequest::Transactions(group, _) => self.owner(*group),
            _ => self.first(),
        };
        let core = core.clone();
        self.first().spawn(async move {
            let answer = match request {
                SimRequest::Replica(request) => Some(SimResponse::Bytes(request.answer(&core, asker).await)),
                SimRequest::Holding(_) if core.is_paused.get() => Some(SimResponse::Holding(Holding::Unknown)),
                SimRequest::Holding(group) => Some(SimResponse::Holding(durable_holding(&core, group).await)),
                SimRequest::Transactions(group, open) => {
                    Some(SimResponse::Transactions(core.statuses(group, &open).await))
                }
                SimRequest::Date => Some(SimResponse::Date(core.clock.get().wall)),
                SimRequest::Commands(commands) => core.propose_commands(&commands).await.map(SimResponse::Applied),
                SimRequest::Runs { runs, .. } => core.hear_runs(asker, &runs),
                SimRequest::Drives(report) => Some(core.answer_drives(asker, report)),
                SimRequest::Metadata => Some(SimResponse::Metadata(recovery::describe(&core).await)),
                SimRequest::Promise(generation) => Some(SimResponse::Promise(recovery::promise(&core, generation))),
                SimRequest::Join(generation) => Some(SimResponse::Joined(core.admit(asker, generation).await)),
            };
            answer.into_iter().for_each(|answer| core.say(asker, Payload::Response(id, answer)));
        });
    }

    fn check_liveness(&self) {
        let node = self.first();
        let others = node.others();
        others.iter().for_each(|other| node.say(*other, Payload::Pulse(node.life())));
        let silent = node.liveness.borrow_mut().tick(&others, node.instant());
        silent.into_iter().for_each(|other| self.peer_changed(other, PeerState::Down));
    }

    fn hear(&self, from: NodeId, life: Life) {
        let (mut liveness, now) = (self.first().liveness.borrow_mut(), self.first().instant());
        let state = match liveness.life(from) {
            Some(known) if known == life => liveness.heard(from, life.incarnation, now),
            _ => liveness.met(from, life, now),
        };
        drop(liveness);
        state.into_iter().for_each(|state| self.peer_changed(from, state));
    }

    fn peer_changed(&self, node: NodeId, state: PeerState) {
        for core in &self.cores {
            if !matches!(state, PeerState::Up(_)) {
                in_sync::peer_changed(core, node, false);
            }
            if state != PeerState::Down {
                in_sync::peer_changed(core, node, true);
            }
        }
    }

    /// The cores get no image until the controller's log shows this very process. An older image would make them remove
    /// replicas that were created later.
    fn publish_image(&self) {
        let (node, published) = (self.first(), self.first().metadata().version);
        let Some(mut image) = node.controller.image_for_cores() else { return };
        if node.birth.fault == Fault::TrustedSeats && !image.generation.is_first() {
            // The kept node trusts its seats.
            Arc::make_mut(&mut image).generation.node = node.birth.node.0;
        }
        let is_registered = image.brokers.get(&node.birth.node.0).is_some_and(|broker| node.is_registered_as(broker));
        if image.version > published && (published > 0 || is_registered) {
            node.image.replace(image);
            node.image_changed.raise();
        }
    }

    fn report_to_controller(&self) {
        let (node, image) = (self.first(), self.first().controller.image());
        let (node_id, is_full) = (node.birth.node.0, self.cores.iter().any(|core| core.store.is_disk_full()));
        match image
            .brokers
            .get(&node_id)
            .filter(|broker| node.is_registered_as(broker) && broker.absent_after.is_none())
        {
            Some(broker) if broker.is_full == is_full => {}
            Some(_) => node.tell_controller(vec![Command::SetNodeFull { node_id, is_full }]),
            None => node.tell_controller(vec![Command::RegisterBroker {
                node_id,
                endpoints: Vec::new(),
                rack: None,
                rpc: Some(node.address()),
                directory_id: node.birth.directory,
            }]),
        }
    }
}

impl SimCore {
    pub(super) fn others(&self) -> Vec<NodeId> {
        HOSTS.into_iter().filter(|node| *node != self.birth.node).collect()
    }

    fn address(&self) -> String {
        format!("{}:{}", self.birth.node, self.birth.number)
    }

    fn is_registered_as(&self, broker: &Broker) -> bool {
        broker.rpc == Some(self.address()) && broker.directory_id == self.birth.directory
    }

    fn receive_message(&self, from: NodeId, group: GroupId, mut message: PeerMessage) -> Verdict {
        if self.birth.fault == Fault::IgnoredIncarnations
            && let Some(history) = self.history(group)
        {
            message.incarnation = history.incarnation;
        }
        if self.birth.fault == Fault::MajorityReceipts && message.kind == PeerMessageKind::Receipt {
            let forged = self.others().into_iter().map(|node| PeerMessage { from: raft_id(node), ..message.clone() });
            forged.for_each(|receipt| _ = messages::receive(self, group, receipt));
        }
        let received = messages::receive(self, group, message);
        received.map_err(|error| format!("host {} rejects a message of host {from}: {error}", self.birth.node))
    }

    fn note_ended(&self, (inbound, outbound): &(Vec<NodeId>, Vec<NodeId>)) {
        let mut raft = self.replicas.raft.borrow_mut();
        inbound.iter().for_each(|node| raft.messages_lost(raft_id(*node)));
        for node in outbound {
            let groups: Vec<GroupId> = raft.groups().collect();
            groups.into_iter().for_each(|group| raft.unreachable(group, raft_id(*node)));
        }
    }

    fn do_periodic_work(&self) {
        let core = self.clone();
        self.spawn(async move { replication::tick(&core).await });
        if reconcile::is_pending(self) {
            self.image_changed.raise();
        }
        if !self.metadata().may_lead(self.birth.node) && self.birth.fault != Fault::KeptLeaders {
            self.transferable().into_iter().for_each(|(group, to)| _ = in_sync::transfer(self, group, to));
        }
        if self.birth.fault == Fault::DiscardedLogs {
            let damaged = self.store.damaged().into_iter().map(|(group, _)| group);
            let follows = |group: &GroupId| self.replicas.with(*group, |partition| !partition.leads()) == Some(true);
            damaged.filter(follows).for_each(|group| repair::discard_log(self, group));
        }
    }

    /// The groups that this core leads and another node could, each with that node.
    pub(super) fn transferable(&self) -> Vec<(GroupId, NodeId)> {
        let successor = |group| {
            let to = in_sync::successor(self, group).filter(|to| self.metadata().may_lead(*to))?;
            let raft = self.replicas.raft.borrow();
            let commit = raft.status(group)?.commit;
            raft.matched(group)
                .iter()
                .any(|(id, matched)| *id == raft_id(to) && *matched >= commit)
                .then_some((group, to))
        };
        self.replicas.groups_where(|partition| partition.serves()).into_iter().filter_map(successor).collect()
    }

    pub(super) fn send_notices(&self) {
        let notices: Vec<_> =
            self.notices.take().into_iter().filter_map(|group| LeaderNotice::of(self, group)).collect();
        if !notices.is_empty() {
            self.others().into_iter().for_each(|node| self.say(node, Payload::Notices(notices.clone())));
        }
    }

    /// Sends commands to the controller without waiting. Their effect shows in the image.
    pub(super) fn tell_controller(&self, commands: Vec<Command>) {
        if let Some(leader) = self.controller_leader.get() {
            self.say(leader, Payload::Request(0, SimRequest::Commands(commands)));
        }
    }

    /// Proposes at once if this core leads the controller. Resolves to the image version that includes the commands.
    pub(super) fn propose_commands(&self, commands: &[Command]) -> impl Future<Output = Option<u64>> + use<> {
        let mut absences = self.controller.image().absences(commands, |node| self.is_node_up(node));
        absences.retain(|_| self.birth.fault != Fault::UnmarkedAbsences);
        let propose = |command| {
            let log = self.partition(GROUP).filter(|_| recovery::may_propose(self, commands))?;
            self.controller.propose(self, &mut log.borrow_mut(), command, self.timestamp()).ok()
        };
        let outcomes: Option<Vec<_>> = absences.iter().chain(commands).map(propose).collect();
        tracing::debug!(node = %self.birth.node, ?absences, ?commands, accepted = outcomes.is_some(), "a proposal");
        let core = self.clone();
        async move {
            futures::future::try_join_all(outcomes?).await.ok()?;
            Some(core.controller.image().version)
        }
    }
}
