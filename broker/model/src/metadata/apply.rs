//! Applies the commands of the controller's log to the image.

use std::collections::BTreeMap;
use std::sync::Arc;

use thalweg_messages::admin::NodeState;
use thalweg_protocol::{LeaderEpoch, TimestampMs};
use thalweg_raft_types::{GroupId, Incarnation, RaftIndex, Term};
use uuid::Uuid;

use super::{Broker, ClusterImage, ClusterLevel, Command, Outcome, PartitionInfo, Rejection, Seat, Topic};

/// The directory id of a lost replica.
const LOST: Uuid = Uuid::max();

impl ClusterImage {
    /// Applies one command. The same commands in the same order give the same image on every node.
    pub fn apply(&mut self, command: Command) -> Result<Outcome, Rejection> {
        self.version += 1;
        self.execute(command)
    }

    pub(super) fn execute(&mut self, command: Command) -> Result<Outcome, Rejection> {
        match command {
            Command::RegisterBroker { node_id, endpoints, rack, rpc, directory_id } => {
                self.rehome_unfounded(node_id, directory_id);
                let known = self.brokers.get(&node_id);
                let known = known.map(|known| (known.state, known.is_full, known.is_owed_vote));
                let (state, is_full, is_owed_vote) = known.unwrap_or_default();
                let broker = Broker {
                    node_id,
                    endpoints,
                    rack,
                    rpc,
                    directory_id,
                    state,
                    is_full,
                    is_owed_vote,
                    absent_after: None,
                };
                self.brokers.insert(node_id, Arc::new(broker));
                Ok(Outcome::Done)
            }
            Command::SetNodeState { node_id, state } => self.set_state(node_id, state),
            Command::SetNodeFull { node_id, is_full } => self.change_broker(node_id, |broker| broker.is_full = is_full),
            Command::OweVote { node_id, is_owed } => {
                self.change_broker(node_id, |broker| broker.is_owed_vote = is_owed)
            }
            Command::ChooseVoters { are_chosen } => {
                self.are_voters_chosen = are_chosen;
                Ok(Outcome::Done)
            }
            Command::MarkAbsent { node_id } => {
                let last = GroupId(self.next_group);
                self.change_broker(node_id, |broker| broker.absent_after = broker.absent_after.or(Some(last)))
            }
            Command::LoseCores { node_id, directory_id, cores, lost, migrated } => {
                let migrated: BTreeMap<u64, usize> = migrated.into_iter().collect();
                self.lose_cores(node_id, directory_id, |group| {
                    lost.contains(migrated.get(&group.0).unwrap_or(&((group.0 % cores.max(1) as u64) as usize)))
                })
            }
            Command::UnregisterBroker { node_id } if self.replica_count(node_id) > 0 => {
                Err(Rejection::HasReplicas(node_id))
            }
            Command::UnregisterBroker { node_id } => {
                self.brokers.remove(&node_id);
                Ok(Outcome::Done)
            }
            Command::CreateTopic { name, id, internal, assignments, configs } => {
                if self.topic(&name).is_none() {
                    self.check_partition_budget(&name, assignments.len())?;
                }
                self.create_topic(name, id, internal, assignments, configs)
            }
            Command::DeleteTopic { id } => {
                self.check_no_promotion(id)?;
                self.check_unprotected(self.topic_by_id(id).ok_or(Rejection::UnknownTopic)?)?;
                self.delete_topic(id)
            }
            Command::AddPartitions { id, existing, assignments } => {
                if let Some(topic) = self.topic_by_id(id)
                    && topic.partitions.len() == existing
                {
                    self.check_partition_budget(&topic.name, assignments.len())?;
                }
                self.add_partitions(id, existing, assignments)?;
                self.fork_added_partitions(id, existing)
            }
            Command::ReassignPartition { id, partition, assigned: Some(seen), .. }
                if self.assigned(id, partition).is_some_and(|now| now != seen) =>
            {
                Ok(Outcome::Done)
            }
            Command::ReassignPartition { id, partition, replicas, assigned } => {
                // An operator's target replaces the replicas from before a recovery. An automatic move does not.
                let ends_recovery = self.level < ClusterLevel::INCARNATIONS || assigned.is_none() && replicas.is_some();
                self.reassign(id, partition, replicas, ends_recovery)
            }
            Command::ChooseFactor { id } => self.change_topic(id, |topic| topic.is_factor_chosen = true),
            Command::ReleasePartition { id, partition } => {
                self.change_partition(id, partition, |info| info.is_pinned = false)
            }
            Command::AdmitReplica { id, partition, node_id, directory_id, index } => {
                self.change_seat(id, partition, node_id, |seat| {
                    if seat.home == directory_id && seat.votes_from.is_none() {
                        seat.votes_from = Some(RaftIndex(index));
                    }
                })
            }
            Command::ReseatReplica { id, partition, node_id, directory_id } => {
                self.change_seat(id, partition, node_id, |seat| {
                    if seat.home != directory_id {
                        *seat = Seat::latecomer(directory_id);
                    }
                })
            }
            Command::RecoverPartition { id, partition, node_id, directory_id, assigned, term, from_store } => {
                let version = self.advance_to_incarnation_of(node_id);
                let is_same_directory = self.directory_of(node_id) == directory_id;
                // A mirror gets the same records from its source again.
                let is_mirror = self.topic_by_id(id).is_some_and(|topic| topic.copies_its_source());
                let forks = self.level >= ClusterLevel::SAFEGUARDS && !is_mirror;
                let lost_terms = self.lost_terms();
                self.reduce_partition(id, partition, assigned, |info| {
                    if is_same_directory {
                        let known = lost_terms.skip(Term(term).max(info.known_term()));
                        info.recover(node_id, directory_id, known, version);
                        info.recovery.awaits_store = from_store;
                        info.recovery.awaits_fork = forks;
                    }
                })
            }
            Command::ResumePartition { id, partition, incarnation } => self.change_partition(id, partition, |info| {
                if info.recovery.incarnation.0 == incarnation {
                    info.recovery.awaits_store = false;
                }
            }),
            Command::Fork { step, known_epoch, date_ms } => {
                self.fork(step, LeaderEpoch(known_epoch), TimestampMs(date_ms))
            }
            Command::KeepReplica { id, partition, node_id, assigned } => {
                let version = self.version;
                self.reduce_partition(id, partition, assigned, |info| info.keep_only(node_id, version))
            }
            Command::GoOnAlone { generation, voted, agreed_group } => {
                Ok(self.go_on_alone(generation, &voted, agreed_group))
            }
            Command::FinishReassignment { id, partition, assigned } => {
                self.change_partition(id, partition, |info| info.finish(assigned))
            }
            Command::SetTopicConfigs { id, set, unset } => {
                self.release_topic_settings(id, &unset);
                self.change_topic(id, |topic| {
                    change_configs(&mut topic.configs, set, &unset);
                    unset.iter().for_each(|key| topic.marks.unset(key));
                })
            }
            Command::SetBrokerConfigs { node_id, set, unset } => {
                let mut configs = self.broker_configs.get(&node_id).map(|old| (**old).clone()).unwrap_or_default();
                change_configs(&mut configs, set, &unset);
                self.broker_configs.insert(node_id, Arc::new(configs));
                Ok(Outcome::Done)
            }
            Command::SetFeatures { levels } => {
                self.features.extend(levels);
                Ok(Outcome::Done)
            }
            Command::RaiseLevel { level } => {
                self.raise_level(level);
                Ok(Outcome::Done)
            }
            Command::SetClientMetrics { name, set, unset } => {
                let mut settings =
                    self.client_metrics.get(name.as_str()).map(|old| (**old).clone()).unwrap_or_default();
                change_configs(&mut settings, set, &unset);
                if settings.is_empty() {
                    self.client_metrics.remove(name.as_str());
                } else {
                    self.client_metrics.insert(name.into(), Arc::new(settings));
                }
                Ok(Outcome::Done)
            }
            Command::SetGroupConfigs { group, set, unset } => {
                self.note_group_change(&group, &set, &unset);
                let group: Arc<str> = group.into();
                let mut configs = self.group_configs.get(&group).map(|old| (**old).clone()).unwrap_or_default();
                change_configs(&mut configs, set, &unset);
                if configs.is_empty() {
                    self.group_configs.remove(&group);
                } else {
                    self.group_configs.insert(group, Arc::new(configs));
                }
                Ok(Outcome::Done)
            }
            Command::ChangeSecurity { change } => {
                self.note_security_change(&change);
                self.security.apply(change)
            }
            Command::ChangeLink { change } => self.change_link(change).map(|()| Outcome::Done),
            Command::ChangeRemote { change } => self.change_remote(change).map(|()| Outcome::Done),
            Command::ChangeSpace { change } => self.change_space(change),
            Command::ChangeTable { change } => self.change_table(change),
            Command::SetSecretsKey { id } => {
                self.secrets_key = Some(id);
                Ok(Outcome::Done)
            }
            Command::SetSpared { spare, release } => {
                self.spare(spare);
                self.release(&release);
                Ok(Outcome::Done)
            }
            Command::IfUnchanged { checksum, change } => self.apply_if_unchanged(checksum, *change),
            Command::AllocateProducerIds { count, .. } => {
                let first = self.next_producer_id;
                self.next_producer_id = first.saturating_add(count);
                Ok(Outcome::ProducerIds(first))
            }
        }
    }

    fn raise_level(&mut self, level: ClusterLevel) {
        let reaches_safeguards = self.level < ClusterLevel::SAFEGUARDS && level >= ClusterLevel::SAFEGUARDS;
        if reaches_safeguards {
            // The old level derives them from the other metadata.
            self.spared = self.spared();
        }
        self.level = self.level.max(level);
        if reaches_safeguards {
            self.take_all_marks();
        }
    }

    fn change_broker(&mut self, node_id: i32, change: impl FnOnce(&mut Broker)) -> Result<Outcome, Rejection> {
        let broker = self.brokers.get_mut(&node_id).ok_or(Rejection::NotRegistered(node_id))?;
        change(Arc::make_mut(broker));
        Ok(Outcome::Done)
    }

    /// Assigns the surviving replicas to the node's new directory id. The others are marked [`LOST`] and get replaced.
    fn lose_cores(
        &mut self,
        node_id: i32,
        directory_id: Uuid,
        is_lost: impl Fn(GroupId) -> bool,
    ) -> Result<Outcome, Rejection> {
        let broker = self.brokers.get_mut(&node_id).ok_or(Rejection::NotRegistered(node_id))?;
        let before = std::mem::replace(&mut Arc::make_mut(broker).directory_id, directory_id);
        if before == directory_id {
            return Ok(Outcome::Done);
        }
        self.rehome(node_id, |group, seat| {
            seat.is_home(before).then(|| if is_lost(group) { LOST } else { directory_id })
        });
        Ok(Outcome::Done)
    }

    /// Moves the replicas that an absent node never created to the directory with which it registers.
    fn rehome_unfounded(&mut self, node_id: i32, directory_id: Uuid) {
        if let Some(last) = self.brokers.get(&node_id).and_then(|broker| broker.absent_after) {
            self.rehome(node_id, |group, seat| (group > last && seat.home != directory_id).then_some(directory_id));
        }
    }

    /// Changes the directory of those of a node's seats for which `home` returns one.
    fn rehome(&mut self, node_id: i32, home: impl Fn(GroupId, &Seat) -> Option<Uuid>) {
        let home_of = |info: &PartitionInfo| home(info.group, info.seat(node_id)?);
        let affected = self.topics.values().filter(|topic| topic.partitions.iter().any(|info| home_of(info).is_some()));
        let mut changed: Vec<Topic> = affected.map(|topic| Topic::clone(topic)).collect();
        for info in changed.iter_mut().flat_map(|topic| &mut topic.partitions) {
            if let (Some(home), Some(seat)) = (home_of(info), info.seat_mut(node_id)) {
                seat.home = home;
            }
        }
        self.topics.extend(changed.into_iter().map(|topic| (Arc::clone(&topic.name), Arc::new(topic))));
    }

    fn set_state(&mut self, node_id: i32, state: NodeState) -> Result<Outcome, Rejection> {
        let broker = self.brokers.get(&node_id).ok_or(Rejection::NotRegistered(node_id))?;
        let broker = Arc::new(Broker { state, ..Broker::clone(broker) });
        if state == NodeState::Decommissioning {
            self.check_leaving(node_id)?;
        }
        self.brokers.insert(node_id, broker);
        Ok(Outcome::Done)
    }

    /// Checks that enough nodes remain for every partition with a replica on this or another decommissioning node.
    fn check_leaving(&self, node: i32) -> Result<(), Rejection> {
        let leaves = |broker: &Broker| broker.node_id == node || broker.state == NodeState::Decommissioning;
        let left = self.brokers.values().filter(|broker| !leaves(broker)).count();
        let partitions =
            self.topics.values().flat_map(|topic| topic.partitions.iter().zip(0..).map(move |at| (topic, at)));
        for (topic, (info, index)) in partitions {
            let target = info.target();
            let is_concerned = target.iter().any(|node| self.brokers.get(node).is_some_and(|broker| leaves(broker)));
            if target.len() > left && is_concerned {
                let partition = format!("{}-{index}", topic.name);
                return Err(Rejection::TooFewNodes { node, left, replicas: target.len(), partition });
            }
        }
        Ok(())
    }

    pub(super) fn create_topic(
        &mut self,
        name: String,
        id: Uuid,
        internal: bool,
        assignments: Vec<Vec<i32>>,
        configs: BTreeMap<String, String>,
    ) -> Result<Outcome, Rejection> {
        if let Some(there) = self.topics.get(name.as_str()) {
            // The same id means a retry: the proposer missed the first outcome.
            return if there.id == id { Ok(Outcome::Done) } else { Err(Rejection::TopicExists(name)) };
        }
        self.check_registered(&assignments)?;
        let name: Arc<str> = name.into();
        let partitions = self.place_all(&name, 0, assignments);
        self.spaces.add_partitions(&name, partitions.len());
        self.add_name(id, &name);
        self.note_topic_change(&name);
        self.topics.insert(
            Arc::clone(&name),
            Arc::new(Topic {
                id,
                name,
                internal,
                is_factor_chosen: false,
                partitions,
                configs,
                marks: super::Marks::default(),
                mirror: None,
                fence: None,
                succession: super::Succession::default(),
                origin: None,
                table_hold: None,
            }),
        );
        // Takes the marks out of the settings.
        self.change_topic(id, |_| {})
    }

    /// A node may have been unregistered after the replicas were chosen. Levels below [`ClusterLevel::SNAPSHOTS`] skip
    /// the check, so that their logs replay with the same result.
    fn check_registered(&self, assignments: &[Vec<i32>]) -> Result<(), Rejection> {
        let mut nodes = assignments.iter().flatten().filter(|_| self.level >= ClusterLevel::SNAPSHOTS);
        match nodes.find(|node| !self.brokers.contains_key(*node)) {
            Some(unknown) => Err(Rejection::UnknownBroker(*unknown)),
            None => Ok(()),
        }
    }

    /// Does nothing if the node has no replica of the partition.
    fn change_seat(
        &mut self,
        id: Uuid,
        partition: i32,
        node: i32,
        change: impl FnOnce(&mut Seat),
    ) -> Result<Outcome, Rejection> {
        self.change_partition(id, partition, |info| {
            if let Some(seat) = info.seat_mut(node) {
                change(seat);
            }
        })
    }

    pub(super) fn change_partition(
        &mut self,
        id: Uuid,
        partition: i32,
        change: impl FnOnce(&mut PartitionInfo),
    ) -> Result<Outcome, Rejection> {
        self.change_topic(id, |topic| {
            let at = usize::try_from(partition).ok();
            if let Some(info) = at.and_then(|at| topic.partitions.get_mut(at)) {
                change(info);
            }
        })
    }

    /// Lets a recovery discard replicas, unless they have changed since version `assigned`.
    fn reduce_partition(
        &mut self,
        id: Uuid,
        partition: i32,
        assigned: u64,
        reduce: impl FnOnce(&mut PartitionInfo),
    ) -> Result<Outcome, Rejection> {
        let has_safeguards = self.level >= ClusterLevel::SAFEGUARDS;
        self.change_partition(id, partition, |info| {
            if info.assigned != assigned {
                return;
            }

            let holders = info.holders();
            let target = info.target();
            reduce(info);
            if has_safeguards && info.assigned != assigned {
                // A move that adds replicas has begun with fewer than the partition is meant to have.
                if target.len() > info.kept_of.len() {
                    info.kept_of = target;
                }
                info.note_displaced(holders);
            }
        })
    }

    pub(super) fn delete_topic(&mut self, id: Uuid) -> Result<Outcome, Rejection> {
        let name = self.remove_name(id).ok_or(Rejection::UnknownTopic)?;
        self.release_deleted_topic(&name);
        if let Some(topic) = self.topics.get(&name).cloned() {
            self.note_deleted_topic(&topic);
            self.leave_forks_to_table(&topic);
            self.spaces.remove_partitions(&name, topic.partitions.len());
        }
        for info in self.topics.remove(&name).iter().flat_map(|topic| &topic.partitions) {
            self.groups.remove(&info.group);
            self.forked.remove(&(info.forks.last_number(), info.group));
            if let Some(fork) = info.forks.last() {
                self.deleted_epoch = self.deleted_epoch.max(fork.epoch);
            }
            if info.recovery.incarnation != Incarnation::ZERO && self.level >= ClusterLevel::SAFEGUARDS {
                self.deleted_incarnations.insert(info.group, info.recovery.incarnation);
            }
        }
        self.note_topic_change(&name);
        Ok(Outcome::Done)
    }

    pub(super) fn add_partitions(
        &mut self,
        id: Uuid,
        existing: usize,
        assignments: Vec<Vec<i32>>,
    ) -> Result<Outcome, Rejection> {
        let topic = self.topic_by_id(id).ok_or(Rejection::UnknownTopic)?;
        let (name, count) = (Arc::clone(&topic.name), topic.partitions.len());
        if count != existing {
            return Err(Rejection::PartitionsChanged(count));
        }
        self.check_registered(&assignments)?;
        let added = self.place_all(&name, existing, assignments);
        self.spaces.add_partitions(&name, added.len());
        self.note_topic_change(&name);
        self.change_topic(id, |topic| topic.partitions.extend(added))
    }

    /// Copies the topic only if another image shares it, so a run of changes to its partitions copies it once.
    pub(super) fn change_topic(&mut self, id: Uuid, change: impl FnOnce(&mut Topic)) -> Result<Outcome, Rejection> {
        let name = self.names.get(&id).ok_or(Rejection::UnknownTopic)?;
        let topic = Arc::make_mut(self.topics.get_mut(name).ok_or(Rejection::UnknownTopic)?);
        change(topic);
        topic.take_marks(self.level);
        Ok(Outcome::Done)
    }
}

pub(super) fn change_configs(configs: &mut BTreeMap<String, String>, set: BTreeMap<String, String>, unset: &[String]) {
    configs.extend(set);
    for key in unset {
        configs.remove(key);
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use thalweg_protocol::{NodeId, PartitionIndex};

    use super::*;
    use crate::CoreId;

    fn image(nodes: i32, level: ClusterLevel) -> ClusterImage {
        let mut image = ClusterImage { level, ..ClusterImage::default() };
        (0..nodes).for_each(|node_id| register(&mut image, node_id, Uuid::from_u128(1)));
        image
    }

    fn register(image: &mut ClusterImage, node_id: i32, directory_id: Uuid) {
        let endpoints = Vec::new();
        image.apply(Command::RegisterBroker { node_id, endpoints, rack: None, rpc: None, directory_id }).unwrap();
    }

    fn create(image: &mut ClusterImage, assignments: Vec<Vec<i32>>) -> Result<Outcome, Rejection> {
        let (name, id) = ("t".to_owned(), Uuid::from_u128(1));
        image.apply(Command::CreateTopic { name, id, internal: false, assignments, configs: BTreeMap::new() })
    }

    fn decommission(image: &mut ClusterImage, node_id: i32) -> Result<Outcome, Rejection> {
        image.apply(Command::SetNodeState { node_id, state: NodeState::Decommissioning })
    }

    #[test]
    fn logs_of_before_give_partitions_the_groups_that_they_had() {
        let groups = |level| {
            let mut image = image(3, level);
            create(&mut image, vec![vec![2], vec![0], vec![1], vec![0]]).unwrap();
            image.topic("t").unwrap().partitions.iter().map(|info| info.group.0).collect::<Vec<_>>()
        };
        assert_eq!(groups(ClusterLevel::FIRST), [1, 2, 3, 4], "their directories carry these numbers");
        assert_eq!(groups(ClusterLevel::SNAPSHOTS), [4, 1, 3, 2]);
    }

    #[test]
    fn replicas_of_lost_cores_come_back_as_latecomers() {
        let [nowhere, old, new] = [0, 1, 2].map(Uuid::from_u128);
        // Old releases registered their brokers, and seated their replicas, without a directory.
        for (seated, registered) in [(old, old), (nowhere, old), (nowhere, nowhere)] {
            let mut image = image(3, ClusterLevel(4));
            register(&mut image, 0, seated);
            create(&mut image, vec![vec![0, 1, 2]; 4]).unwrap();
            register(&mut image, 0, registered);
            let lose = Command::LoseCores {
                node_id: 0,
                directory_id: new,
                cores: 2,
                lost: vec![1],
                migrated: vec![(1, 0), (2, 1)],
            };
            image.apply(lose.clone()).unwrap();
            // Whoever does not hear that it was heard says it again.
            image.apply(lose).unwrap();
            for partition in 0..4 {
                let id = Uuid::from_u128(1);
                let info = |image: &ClusterImage| {
                    image.topic("t").unwrap().partition(PartitionIndex(partition)).unwrap().clone()
                };
                let before = info(&image);
                let is_lost = [2, 3].contains(&before.group.0);
                assert_eq!(image.is_lost(&before, NodeId(0)), is_lost, "{before:?}");
                assert!(!image.is_lost(&before, NodeId(1)), "{before:?}");
                if !is_lost {
                    assert_eq!(before.may_open(0, new), Some(RaftIndex::ZERO), "{before:?}");
                    continue;
                }
                assert_eq!(before.may_open(0, new), None, "{before:?}");
                // What the leader tells, once the group did without it, and again when it was taken in.
                image.apply(Command::ReseatReplica { id, partition, node_id: 0, directory_id: new }).unwrap();
                assert_eq!(info(&image).may_open(0, new), None, "it would vote without what it had promised");
                image.apply(Command::AdmitReplica { id, partition, node_id: 0, directory_id: new, index: 9 }).unwrap();
                assert_eq!(info(&image).may_open(0, new), Some(RaftIndex(9)));
            }
        }
    }

    #[test]
    fn a_node_that_was_down_at_the_creation_founds_the_partition_from_any_directory() {
        let (mut image, wiped) = (image(3, ClusterLevel::INCARNATIONS), Uuid::from_u128(2));
        image.apply(Command::MarkAbsent { node_id: 1 }).unwrap();
        create(&mut image, vec![vec![0, 1, 2]]).unwrap();
        image.apply(Command::MarkAbsent { node_id: 1 }).unwrap();
        image.apply(Command::MarkAbsent { node_id: 2 }).unwrap();
        assert_eq!([0, 1, 2].map(|node| image.was_absent_for(NodeId(node), GroupId(1))), [false, true, false]);
        register(&mut image, 1, wiped);
        register(&mut image, 2, wiped);
        let info = image.partition_of_group(GroupId(1)).unwrap();
        assert_eq!(info.may_open(1, wiped), Some(RaftIndex::ZERO));
        assert_eq!(info.may_open(2, wiped), None, "its earlier directory may have voted");
        assert!(!image.was_absent_for(NodeId(1), GroupId(1)));
    }

    #[test]
    fn replicas_are_not_given_to_nodes_that_are_gone() {
        let mut image = image(3, ClusterLevel::SNAPSHOTS);
        image.apply(Command::UnregisterBroker { node_id: 2 }).unwrap();
        assert_eq!(create(&mut image, vec![vec![0, 1], vec![1, 2]]), Err(Rejection::UnknownBroker(2)));
        create(&mut image, vec![vec![0, 1]]).unwrap();
        let more = Command::AddPartitions { id: Uuid::from_u128(1), existing: 1, assignments: vec![vec![2]] };
        assert_eq!(image.apply(more), Err(Rejection::UnknownBroker(2)));
    }

    #[test]
    fn two_nodes_do_not_both_leave_where_there_is_room_for_one() {
        let mut image = image(4, ClusterLevel::SNAPSHOTS);
        create(&mut image, vec![vec![0, 1, 2]]).unwrap();
        decommission(&mut image, 2).unwrap();
        // It has no replica, but the one that leaves needs it.
        assert!(matches!(decommission(&mut image, 3), Err(Rejection::TooFewNodes { left: 2, replicas: 3, .. })));
        image.apply(Command::SetNodeState { node_id: 2, state: NodeState::Active }).unwrap();
        decommission(&mut image, 3).unwrap();
    }

    /// How many partitions each core of node 0 leads, of a topic whose leaders go round.
    fn led_by_core(nodes: i32, cores: usize) -> Vec<usize> {
        let mut image = image(nodes, ClusterLevel::SNAPSHOTS);
        let partitions = nodes * i32::try_from(cores).unwrap() * 2;
        create(&mut image, (0..partitions).map(|index| vec![index % nodes, (index + 1) % nodes]).collect()).unwrap();
        let mut led = vec![0; cores];
        for (info, index) in image.topic("t").unwrap().partitions.iter().zip(0..) {
            assert_eq!(info.replicas.first(), Some(&(index % nodes)), "partitions keep their places");
            if info.replicas.first() == Some(&0) {
                led[CoreId::of(info.group, cores).0] += 1;
            }
        }
        led
    }

    #[test]
    fn every_core_leads_as_many_partitions_as_the_others() {
        for (nodes, cores) in [(1, 1), (1, 8), (3, 2), (4, 4), (4, 8), (12, 6)] {
            assert_eq!(led_by_core(nodes, cores), vec![2; cores], "{nodes} nodes with {cores} cores");
        }
    }
}
