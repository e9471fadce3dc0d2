//! What a process does as time passes, and what follows for it from what the controller decided.

use std::sync::Arc;
use std::time::Duration;

use thalweg_broker::cluster::members::{Step, next_step};
use thalweg_broker::controller::GROUP;
use thalweg_broker::partition::Moment;
use thalweg_broker::peer::{Life, PeerState};
use thalweg_broker::replicas::{copies, descriptor_of, look_at_followers, tell_groups};
use thalweg_model::metadata::{Change, ClusterImage, Command, Topic, changes};
use thalweg_protocol::{KafkaOffset, NodeId, PartitionIndex};
use thalweg_raft::raft_id;
use thalweg_raft_types::{GroupId, RaftIndex};
use thalweg_storage::log::LogDescriptor;
use thalweg_storage::store::RecoveredGroup;

use super::clock::Reading;
use super::faults::Fault;
use super::network::Said;
use super::process::{Process, SPARE_DIR, SimCore};
use super::run::HOSTS;

/// Ticks between two requests to be registered, and between two notices of where logs begin.
pub(super) const ASK_TICKS: u32 = 4;

impl Process {
    /// The clock ticks. `ended` are connections that ended: by which this process was sent something, and by which it sent.
    pub(super) fn tick(&mut self, clock: Reading, ended: (Vec<NodeId>, Vec<NodeId>)) {
        let core = self.core.clone();
        self.set_clock(clock);
        core.note_ended(ended);
        core.raft.borrow_mut().tick();
        core.look_who_lives();
        core.give_up_offers();
        if core.is_registered() {
            self.follow_image();
        } else if clock.ticks.is_multiple_of(ASK_TICKS) {
            core.register();
        }
        core.led().into_iter().for_each(|group| core.look_at_followers(group));
        core.advance_members();
        core.tick_shards();
        if clock.ticks.is_multiple_of(ASK_TICKS) {
            core.mind_room();
        }
        if clock.ticks.is_multiple_of(ASK_TICKS) {
            core.tell_log_starts();
        }
    }

    /// What `Core::reconcile` does.
    fn follow_image(&mut self) {
        let core = self.core.clone();
        let image = core.controller.image();
        let before = core.image.replace(Arc::clone(&image));
        if before.version == image.version {
            return;
        }
        let me = core.birth.node.0;
        let is_here = |group| core.partition(group).is_some();
        for change in changes(&before, &image, |info| info.replicas.contains(&me), is_here) {
            match change {
                Change::Gone(topic) => topic.partitions.iter().for_each(|info| core.drop_group(info.group)),
                Change::Unlisted(group) => core.drop_group(group),
                Change::Altered(topic) => core.attach(&topic),
                Change::Wanted(topic, index) => self.host(&topic, index),
            }
        }
        if before.version == 0 {
            core.drop_strays(&image);
        }
    }

    fn host(&mut self, topic: &Arc<Topic>, index: PartitionIndex) {
        let core = self.core.clone();
        let Some(info) = topic.partition(index) else { return };
        if core.partition(info.group).is_none() {
            let Some(votes_from) = info.may_open(core.birth.node.0, core.birth.directory) else { return };
            let is_preferred = votes_from == RaftIndex::ZERO && info.replicas.first() == Some(&core.birth.node.0);
            let dir = core.place(info.group, &format!("{}-{index}", topic.name));
            self.create(info.group, descriptor_of(topic, index, info, votes_from, dir, core.clock.get().wall));
            if is_preferred {
                // One that cannot waits for its clock.
                let _ = core.raft.borrow_mut().campaign(info.group);
            }
        }
        core.attach(topic);
        let early = core.early.borrow_mut().take(info.group);
        for message in early {
            let _late = core.raft.borrow_mut().step(info.group, message);
        }
    }
}

impl SimCore {
    fn attach(&self, topic: &Arc<Topic>) {
        for partition in topic.partitions.iter().filter_map(|info| self.partition(info.group)) {
            partition.borrow_mut().attach(topic, &self.config);
        }
    }

    fn drop_group(&self, group: GroupId) {
        if self.close_group(group) {
            self.store.remove(group);
        }
    }

    /// Whether it was there.
    fn close_group(&self, group: GroupId) -> bool {
        self.drop_shards(group);
        self.raft.borrow_mut().close(group);
        self.unpersisted.borrow_mut().retain(|(_, of, _)| *of != group);
        let removed = self.partitions.borrow_mut().remove(&group);
        removed.is_some_and(|partition| {
            partition.borrow_mut().close();
            true
        })
    }

    pub(super) fn may_forget(&self, group: GroupId) -> bool {
        let raft = self.raft.borrow();
        let (Some(status), Some(members)) = (raft.status(group), raft.membership(group)) else { return false };
        self.tails.borrow_mut().may_forget(group, &status, &members, self.clock.get().steady)
    }

    /// The files of a replica were found damaged.
    pub(super) fn begin_anew(&self, group: GroupId) {
        self.close_group(group);
        // On the other drive, where its own is dead.
        let old = self.store.log(group).map(|log| log.borrow().descriptor().dir.clone()).unwrap_or_default();
        let is_lost = !self.birth.has_spare && old.starts_with(SPARE_DIR);
        let name = old.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        let log = self.store.begin_anew(group, is_lost.then(|| self.place(group, &name)));
        let (descriptor, hard_state) = (log.borrow().descriptor().as_ref().clone(), log.borrow().hard_state());
        let LogDescriptor { votes_from, remembers, .. } = descriptor;
        tracing::info!(node = %self.birth.node, %group, %votes_from, %remembers, "rebuilding a damaged replica");
        self.open(RecoveredGroup { group, descriptor, hard_state, log });
        let image = Arc::clone(&self.image.borrow());
        if let Some(topic) = image.groups.get(&group).and_then(|(topic, _)| image.topic(topic)) {
            self.attach(topic);
        }
    }

    /// Replicas that went while this node was down.
    fn drop_strays(&self, image: &ClusterImage) {
        let here: Vec<GroupId> = self.partitions.borrow().keys().copied().collect();
        let is_listed = |group: GroupId| {
            image.partition_of_group(group).is_some_and(|info| info.replicas.contains(&self.birth.node.0))
        };
        here.into_iter().filter(|group| *group != GROUP && !is_listed(*group)).for_each(|group| self.drop_group(group));
    }

    fn note_ended(&self, (missed, unreachable): (Vec<NodeId>, Vec<NodeId>)) {
        let mut raft = self.raft.borrow_mut();
        missed.into_iter().for_each(|node| raft.missed(raft_id(node)));
        let groups: Vec<GroupId> = raft.groups().collect();
        for node in unreachable {
            groups.iter().for_each(|group| raft.unreachable(*group, raft_id(node)));
        }
    }

    fn others(&self) -> Vec<NodeId> {
        HOSTS.into_iter().filter(|node| *node != self.birth.node).collect()
    }

    fn look_who_lives(&self) {
        let others = self.others();
        others.iter().for_each(|node| self.say(*node, Said::Pulse(self.life())));
        let silent = self.liveness.borrow_mut().tick(&others, self.clock.get().steady);
        silent.into_iter().for_each(|node| tell_groups(&mut self.raft.borrow_mut(), node, PeerState::Down));
    }

    pub(super) fn hear(&self, from: NodeId, life: Life) {
        let (mut liveness, now) = (self.liveness.borrow_mut(), self.clock.get().steady);
        let state = match liveness.life(from) {
            Some(known) if known == life => liveness.heard(from, life.incarnation, now),
            _ => liveness.met(from, life, now),
        };
        if let Some(state) = state {
            tell_groups(&mut self.raft.borrow_mut(), from, state);
        }
    }

    fn is_up(&self, node: NodeId) -> bool {
        node == self.birth.node || self.liveness.borrow().life(node).is_some()
    }

    /// Raft sends nothing else to whom a snapshot was offered until it hears what became of it.
    fn give_up_offers(&self) {
        let now = self.clock.get().ticks;
        let over = self.offers.borrow_mut().extract_if(.., |(until, ..)| *until < now).collect::<Vec<_>>();
        over.into_iter().for_each(|(_, group, to)| self.raft.borrow_mut().snapshot_sent(group, to, false));
    }

    /// What `Core::run_room` and `Core::run_relief` do.
    fn mind_room(&self) {
        let (me, is_full, image) = (self.birth.node, self.store.is_disk_full(), self.image.borrow().clone());
        if image.brokers.get(&me.0).is_some_and(|broker| broker.is_full != is_full) {
            self.tell_controller(vec![Command::SetNodeFull { node_id: me.0, is_full }]);
        }
        if !image.may_lead(me) && self.birth.fault != Fault::KeptLeaders {
            self.led_for_now().into_iter().for_each(|(group, _)| self.give_away(group));
        }
    }

    /// What this node leads and others could, and who that is.
    pub(super) fn led_for_now(&self) -> Vec<(GroupId, u64)> {
        let groups: Vec<GroupId> = self.partitions.borrow().keys().copied().collect();
        let led = groups.into_iter().filter(|group| self.serves(*group));
        led.filter_map(|group| Some((group, self.heir(group)?))).collect()
    }

    fn heir(&self, group: GroupId) -> Option<u64> {
        let (raft, image) = (self.raft.borrow(), self.image.borrow());
        let (voters, committed) = (raft.membership(group)?.voters, raft.status(group)?.commit);
        let may_take_over = |id: u64| {
            let node = thalweg_raft::node_id(id).filter(|node| *node != self.birth.node);
            voters.contains(&id) && node.is_some_and(|node| self.is_up(node) && image.may_lead(node))
        };
        let mut matched = raft.matched(group).into_iter();
        matched.find(|(id, index)| *index >= committed && may_take_over(*id)).map(|(id, _)| id)
    }

    pub(super) fn give_away(&self, group: GroupId) {
        if let Some(heir) = self.heir(group) {
            // Refused where it does not lead any more.
            let _ = self.raft.borrow_mut().transfer_leader(group, heir);
        }
    }

    /// Groups of partitions that this node leads.
    pub(super) fn led(&self) -> Vec<GroupId> {
        let partitions = self.partitions.borrow();
        let led = partitions.iter().filter(|(group, partition)| **group != GROUP && partition.borrow().leads());
        led.map(|(group, _)| *group).collect()
    }

    pub(super) fn look_at_followers(&self, group: GroupId) {
        let Some(partition) = self.partition(group).filter(|partition| partition.borrow().leads()) else { return };
        let (now, lag_max) = (self.clock.get().steady, Duration::from_secs(30));
        let moment = Moment { now, lag_max, is_up: |node| self.is_up(node) };
        look_at_followers(&mut partition.borrow_mut(), &self.raft.borrow(), &self.image.borrow(), moment);
    }

    /// Where acks=all asks for more replicas than Raft does, how many have what.
    pub(super) fn count_copies(&self, group: GroupId) {
        let Some(partition) = self.partition(group) else { return };
        let mut partition = partition.borrow_mut();
        if partition.leads() && partition.asks_for_more_than_majority() {
            partition.note_matched(&copies(&self.raft.borrow(), group));
        }
    }

    fn advance_members(&self) {
        let (image, mut commands) = (Arc::clone(&self.image.borrow()), Vec::new());
        for group in self.led() {
            let Some(partition) = self.partition(group) else { continue };
            let goal = self.goals.borrow().get(&group).copied().unwrap_or(RaftIndex(u64::MAX));
            let is_up = |node| self.is_up(node);
            let step = next_step(&partition.borrow(), &self.raft.borrow(), &image, self.birth.node.0, goal, is_up);
            let committed = self.raft.borrow().status(group).map(|status| status.commit).unwrap_or_default();
            match step {
                None | Some(Step::Agreed) => drop(self.goals.borrow_mut().remove(&group)),
                Some(step) => {
                    self.goals.borrow_mut().insert(group, committed);
                    commands.extend(step.carry_out(&mut self.raft.borrow_mut(), &self.store, &image, group));
                }
            }
        }
        if !commands.is_empty() {
            self.tell_controller(commands);
        }
    }

    /// Whether the controller's log was read up to where it says that this very process is up. An older image would have it
    /// remove what is newer.
    pub(super) fn is_registered(&self) -> bool {
        let image = self.controller.image();
        let known = image.brokers.get(&self.birth.node.0);
        known.is_some_and(|broker| broker.rpc == Some(self.address()) && broker.directory_id == self.birth.directory)
    }

    fn address(&self) -> String {
        format!("{}:{}", self.birth.node, self.birth.incarnation)
    }

    fn register(&self) {
        self.tell_controller(vec![Command::RegisterBroker {
            node_id: self.birth.node.0,
            endpoints: Vec::new(),
            rack: None,
            rpc: Some(self.address()),
            directory_id: self.birth.directory,
        }]);
    }

    /// Whether it is heard shows in the image.
    pub(super) fn tell_controller(&self, commands: Vec<Command>) {
        let leader = self.partition(GROUP).and_then(|partition| partition.borrow().leader().node);
        match leader {
            Some(node) if node == self.birth.node => self.propose_commands(&commands),
            Some(node) => self.say(node, Said::Commands(commands)),
            None => {}
        }
    }

    pub(super) fn propose_commands(&self, commands: &[Command]) {
        let Some(partition) = self.partition(GROUP) else { return };
        for command in commands {
            let _outcome = self.controller.propose(self, &mut partition.borrow_mut(), command, self.clock.get().wall);
        }
    }

    fn tell_log_starts(&self) {
        let start = |group: GroupId| Some((group, self.partition(group)?.borrow().log_start_offset()));
        let starts: Vec<_> =
            self.led().into_iter().filter_map(start).filter(|(_, it)| *it > KafkaOffset::ZERO).collect();
        if !starts.is_empty() {
            self.others().into_iter().for_each(|node| self.say(node, Said::LogStarts(starts.clone())));
        }
    }

    pub(super) fn follow_log_start(&self, group: GroupId, log_start: KafkaOffset) {
        if let Some(partition) = self.partition(group) {
            partition.borrow_mut().want_log_start(log_start);
            self.advance_log_start(group);
        }
    }

    pub(super) fn advance_log_start(&self, group: GroupId) {
        let Some(partition) = self.partition(group) else { return };
        let follows = partition.borrow().log_start_to_follow();
        if let Some(log_start) = follows {
            self.store.persist_log_start(group, log_start).unwrap();
        }
    }
}
