//! Random reassignments, cancellations, replica losses and leader changes.
#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use std::collections::{BTreeMap, BTreeSet};

use thalweg_model::metadata::{ClusterImage, Command};

use super::*;

const NODES: i32 = 5;
const TOPIC: Uuid = Uuid::from_u128(1);

/// A group whose proposals are committed at once, and whose followers have everything as soon as they are made.
struct World {
    image: ClusterImage,
    members: Membership,
    leader: i32,
    /// Directories of the nodes as they are now, and those whose replica has been made there.
    directories: BTreeMap<i32, u128>,
    made: BTreeSet<(i32, u128)>,
    steps: Vec<Step>,
}

impl World {
    fn new(replicas: &[i32]) -> Self {
        let directories: BTreeMap<i32, u128> = (1..=NODES).map(|node| (node, 1000 + node as u128)).collect();
        let mut world = Self {
            image: ClusterImage::default(),
            members: Membership {
                voters: replicas.iter().map(|node| raft_id(NodeId(*node))).collect(),
                ..Membership::default()
            },
            leader: replicas[0],
            made: replicas.iter().map(|node| (*node, directories[node])).collect(),
            directories,
            steps: Vec::new(),
        };
        (1..=NODES).for_each(|node| world.register(node));
        let assignments = vec![replicas.to_vec()];
        let (name, configs) = ("t".to_owned(), BTreeMap::new());
        world.apply(Command::CreateTopic { name, id: TOPIC, internal: false, assignments, configs });
        world
    }

    fn register(&mut self, node_id: i32) {
        let directory_id = Uuid::from_u128(self.directories[&node_id]);
        self.apply(Command::RegisterBroker { node_id, endpoints: Vec::new(), rack: None, rpc: None, directory_id });
    }

    fn apply(&mut self, command: Command) {
        self.image.apply(command).unwrap();
    }

    fn info(&self) -> PartitionInfo {
        self.image.topic("t").unwrap().partitions[0].clone()
    }

    fn wipe(&mut self, node: i32) {
        *self.directories.get_mut(&node).unwrap() += 1000;
        self.register(node);
    }

    fn voters(&self) -> Vec<i32> {
        self.members.voters.iter().map(|id| node_id(*id).unwrap().0).collect()
    }

    /// Whether the node has a replica that the group may count on.
    fn has_replica(&self, node: i32) -> bool {
        self.made.contains(&(node, self.directories[&node]))
    }

    /// One look of the leader, and what follows from it; false when there is nothing to do.
    fn look(&mut self) -> bool {
        let info = self.info();
        for node in &info.replicas {
            // A node makes its replica when it may.
            let directory = self.directories[node];
            if info.may_open(*node, Uuid::from_u128(directory)).is_some() {
                self.made.insert((*node, directory));
            }
        }
        let listed: BTreeSet<i32> = info.replicas.iter().copied().collect();
        self.made.retain(|(node, _)| listed.contains(node));
        let has = |node: &i32| if self.has_replica(*node) { RaftIndex(7) } else { RaftIndex(0) };
        let matched: Vec<_> = (1..=NODES).map(|node| (raft_id(NodeId(node)), has(&node))).collect();
        let situation = Situation {
            me: self.leader,
            info: &info,
            members: &self.members,
            matched: &matched,
            goal: RaftIndex(7),
            is_up: |_| true,
            directory: |node: i32| Some(Uuid::from_u128(self.directories[&node])),
        };
        let step = situation.next();
        self.steps.push(step.clone());
        self.carry_out(step, &info)
    }

    fn carry_out(&mut self, step: Step, info: &PartitionInfo) -> bool {
        let (id, partition) = (TOPIC, 0);
        match step {
            Step::Agreed => return false,
            Step::Wait => panic!("nothing moves: {:?}", self.steps),
            Step::Propose(change) => change.changes.iter().for_each(|one| self.change(one)),
            Step::Reseat(node_id, directory_id) => {
                self.apply(Command::ReseatReplica { id, partition, node_id, directory_id });
            }
            Step::Admit(node_id, directory_id) => {
                self.apply(Command::AdmitReplica { id, partition, node_id, directory_id, index: 7 });
            }
            Step::Finish => self.apply(Command::FinishReassignment { id, partition, assigned: info.assigned }),
            Step::HandOver(to) => {
                self.leader = node_id(to).unwrap().0;
                assert!(self.voters().contains(&self.leader) && self.has_replica(self.leader));
            }
        }
        true
    }

    fn change(&mut self, one: &MemberChange) {
        let node = node_id(one.id).unwrap().0;
        self.members.voters.retain(|id| *id != one.id);
        self.members.learners.retain(|id| *id != one.id);
        match one.to {
            Member::Voter => {
                assert!(self.has_replica(node), "node {node} votes without a replica: {:?}", self.steps);
                self.members.voters.push(one.id);
            }
            Member::Learner => self.members.learners.push(one.id),
            Member::Remove => assert_ne!(node, self.leader, "the leader removes itself: {:?}", self.steps),
        }
    }

    fn settle(&mut self) {
        self.steps.clear();
        for _ in 0..40 {
            if !self.look() {
                let (mut voters, mut target) = (self.voters(), self.info().target());
                voters.sort_unstable();
                target.sort_unstable();
                assert_eq!((voters, self.info().removing.len()), (target, 0));
                assert!(self.members.learners.is_empty());
                return;
            }
        }
        panic!("it does not end: {:?}", self.steps);
    }
}

fn reassign(world: &mut World, replicas: Option<Vec<i32>>) {
    world.apply(Command::ReassignPartition { id: TOPIC, partition: 0, replicas, assigned: None });
}

#[test]
fn a_replica_moves_in_one_joint_change_once_the_new_one_has_everything() {
    let mut world = World::new(&[1, 2, 3]);
    reassign(&mut world, Some(vec![1, 2, 4]));
    world.settle();
    let home = Uuid::from_u128(1004);
    let expected = [
        propose([(4, Member::Learner)]),
        Step::Admit(4, home),
        propose([(4, Member::Voter), (3, Member::Remove)]),
        Step::Finish,
        Step::Agreed,
    ];
    assert_eq!(world.steps, expected);
}

#[test]
fn a_leader_that_is_to_go_hands_over_first() {
    let mut world = World::new(&[1]);
    reassign(&mut world, Some(vec![2]));
    world.settle();
    let expected = [
        propose([(2, Member::Learner)]),
        Step::Admit(2, Uuid::from_u128(1002)),
        propose([(2, Member::Voter)]),
        Step::HandOver(3),
        propose([(1, Member::Remove)]),
        Step::Finish,
        Step::Agreed,
    ];
    assert_eq!(world.steps, expected);
}

#[test]
fn a_lost_replica_leaves_before_it_comes_back() {
    let mut world = World::new(&[1, 2, 3]);
    world.wipe(3);
    world.settle();
    let home = Uuid::from_u128(2003);
    let expected = [
        propose([(3, Member::Remove)]),
        Step::Reseat(3, home),
        propose([(3, Member::Learner)]),
        Step::Admit(3, home),
        propose([(3, Member::Voter)]),
        Step::Agreed,
    ];
    assert_eq!(world.steps, expected);
}

#[test]
fn nobody_is_removed_before_those_who_stay_have_everything() {
    let info = {
        let mut world = World::new(&[1, 2, 3]);
        reassign(&mut world, Some(vec![1, 2]));
        world.info()
    };
    let members = Membership { voters: vec![2, 3, 4], ..Membership::default() };
    let step = |matched: [u64; 3], up: &[i32]| {
        let matched: Vec<_> = (2..).zip(matched.map(RaftIndex)).collect();
        let is_up = |node: NodeId| up.contains(&node.0);
        let directory = |_| None;
        Situation { me: 1, info: &info, members: &members, matched: &matched, goal: RaftIndex(5), is_up, directory }
            .next()
    };
    // The first of [1, 2] is the leader itself: half of them is not enough.
    assert_eq!(step([9, 4, 9], &[1, 2, 3]), Step::Wait);
    assert_eq!(step([9, 5, 9], &[1, 3]), Step::Wait);
    assert_eq!(step([9, 5, 0], &[1, 2]), propose([(3, Member::Remove)]));
}

/// A node that died for good still belongs to partitions whose other replicas move: they do not wait for it.
#[test]
fn a_dead_replica_that_stays_keeps_nobody_from_moving() {
    let step = |leader: i32, voters: &[i32], target: &[i32], up: &[i32]| {
        let mut world = World::new(&[1, 2, 3]);
        reassign(&mut world, Some(target.to_vec()));
        world.apply(Command::AdmitReplica {
            id: TOPIC,
            partition: 0,
            node_id: 4,
            directory_id: Uuid::from_u128(1004),
            index: 1,
        });
        let learners = target.iter().filter(|node| !voters.contains(node));
        let members = Membership {
            voters: voters.iter().map(|node| raft_id(NodeId(*node))).collect(),
            learners: learners.map(|node| raft_id(NodeId(*node))).collect(),
            ..Membership::default()
        };
        let matched: Vec<_> = up.iter().map(|node| (raft_id(NodeId(*node)), RaftIndex(9))).collect();
        let (info, is_up) = (world.info(), |node: NodeId| up.contains(&node.0));
        let (members, directory) = (&members, |_| None);
        Situation { me: leader, info: &info, members, matched: &matched, goal: RaftIndex(5), is_up, directory }.next()
    };
    // 3 is dead: 4 takes the place of 1, and then that of 3.
    assert_eq!(step(2, &[1, 2, 3], &[4, 2, 3], &[1, 2, 4]), propose([(4, Member::Voter), (1, Member::Remove)]));
    assert_eq!(step(2, &[1, 2, 3], &[1, 2, 4], &[1, 2, 4]), propose([(4, Member::Voter), (3, Member::Remove)]));
    assert_eq!(step(2, &[1, 2, 3], &[4, 2, 3], &[1, 2]), Step::Wait, "the one that comes is missing");
    assert_eq!(step(1, &[1, 2, 3, 4], &[3, 4, 2], &[1, 2, 4]), Step::HandOver(raft_id(NodeId(4))));
}

#[test]
fn whatever_happens_on_the_way_the_last_word_is_reached() {
    let mut state = 0x9e37_79b9_7f4a_7c15_u64;
    let mut random = move |below: u64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % below
    };
    for _ in 0..2_000 {
        let mut nodes: Vec<i32> = (1..=NODES).collect();
        let mut pick = |random: &mut dyn FnMut(u64) -> u64, count: u64| -> Vec<i32> {
            (0..nodes.len()).for_each(|at| nodes.swap(at, random(NODES as u64) as usize));
            nodes[..count as usize].to_vec()
        };
        let count = 1 + random(3);
        let mut world = World::new(&pick(&mut random, count));
        for _ in 0..random(8) {
            for _ in 0..random(5) {
                world.look();
            }
            match random(4) {
                0 if world.info().is_reassigning() => reassign(&mut world, None),
                0 | 1 => {
                    let count = 1 + random(3);
                    let target = pick(&mut random, count);
                    reassign(&mut world, Some(target));
                }
                // Not the leader's: its group would have lost what it had, or elected another.
                2 => {
                    let node = 1 + random(NODES as u64) as i32;
                    let enough = world.voters().iter().filter(|voter| world.has_replica(**voter)).count() > 2;
                    if node != world.leader && enough {
                        world.wipe(node);
                    }
                }
                _ => {
                    let able: Vec<i32> = world.voters().into_iter().filter(|node| world.has_replica(*node)).collect();
                    world.leader = able[random(able.len() as u64) as usize];
                }
            }
        }
        world.settle();
    }
}
