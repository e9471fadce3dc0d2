//! A leader's proof that it has no successor.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use bytes::BytesMut;
use thalweg_protocol::NodeId;
use thalweg_raft::{
    GroupRestore, Member, MemberChange, MembershipChange, MessageLimits, MultiRaft, PeerMessage, PeerMessageKind,
    ProofOutcome, ProofTicket, RaftConfig, Role, decode_message, encode_message,
};
use thalweg_raft_types::{GroupId, RaftIndex};

const GROUP: GroupId = GroupId(1);
const LIMITS: MessageLimits =
    MessageLimits { entries_max: 100, entry_size_max_bytes: 1000, snapshot_size_max_bytes: 1000 };
const LEADER: u64 = 1;
const ALL: [u64; 3] = [1, 2, 3];
/// Two election timeouts.
const TIMEOUT_TICKS: usize = 20;

/// Three voters, whose writes are durable at once.
struct Three {
    nodes: Vec<MultiRaft>,
    network: Vec<PeerMessage>,
    outcomes: Vec<ProofOutcome>,
}

fn open(id: u64, votes_from: RaftIndex) -> MultiRaft {
    let mut raft = MultiRaft::new(RaftConfig::new(NodeId(id as i32 - 1), 1));
    let empty = GroupRestore { voters: ALL.to_vec(), first_index: RaftIndex(1), votes_from, ..GroupRestore::default() };
    raft.open(GROUP, empty).unwrap();
    ALL.into_iter().for_each(|node| raft.node_up(node));
    raft
}

fn over_the_wire(message: &PeerMessage) -> PeerMessage {
    let mut bytes = BytesMut::new();
    encode_message(GROUP, message, &mut bytes);
    decode_message(bytes.freeze(), &LIMITS).unwrap().1
}

impl Three {
    fn new() -> Self {
        let nodes = ALL.into_iter().map(|id| open(id, RaftIndex::ZERO)).collect();
        let mut three = Self { nodes, network: Vec::new(), outcomes: Vec::new() };
        three.node(LEADER).campaign(GROUP).unwrap();
        three.settle(&ALL);
        three
    }

    fn quiescent() -> Self {
        let mut three = Self::new();
        three.run(&ALL, 30);
        assert!(three.is_quiescent());
        three
    }

    fn node(&mut self, id: u64) -> &mut MultiRaft {
        &mut self.nodes[id as usize - 1]
    }

    fn is_quiescent(&self) -> bool {
        self.nodes.iter().all(|node| node.is_quiescent(GROUP) && node.ticking_count() == 0)
    }

    fn read(&mut self) -> ProofTicket {
        self.node(LEADER).prove_leadership(GROUP).unwrap()
    }

    fn turn(&mut self, id: u64) {
        while let Some(ready) = self.node(id).next_ready() {
            self.node(id).persisted(GROUP, ready.number);
            self.network.extend(ready.messages.iter().map(over_the_wire));
            self.outcomes.extend(ready.proof);
        }
    }

    fn step(&mut self, message: PeerMessage) {
        let to = message.to;
        self.node(to).step(GROUP, message).unwrap();
        self.turn(to);
    }

    /// Delivers the messages in flight, but not those that they cause.
    fn deliver(&mut self) {
        std::mem::take(&mut self.network).into_iter().for_each(|message| self.step(message));
    }

    /// Lets these nodes talk until they are done. Messages for the others are lost.
    fn settle(&mut self, nodes: &[u64]) {
        nodes.iter().for_each(|id| self.turn(*id));
        while !self.network.is_empty() {
            self.network.retain(|message| nodes.contains(&message.to));
            self.deliver();
        }
    }

    fn run(&mut self, nodes: &[u64], ticks: usize) {
        for _ in 0..ticks {
            nodes.iter().for_each(|id| _ = self.node(*id).tick());
            self.settle(nodes);
        }
    }
}

#[test]
fn reads_share_a_round_that_began_after_them() {
    let mut three = Three::new();
    let log = three.node(LEADER).status(GROUP);
    let first = [three.read(), three.read()];
    three.turn(LEADER);
    let second = [three.read(), three.read()];
    three.turn(LEADER);
    assert_eq!(three.network.len(), 2, "one request for each follower");

    three.deliver();
    three.deliver();
    assert_eq!(three.outcomes, [ProofOutcome::Proven { up_to: first[1] }]);
    three.settle(&ALL);
    assert_eq!(three.outcomes[1..], [ProofOutcome::Proven { up_to: second[1] }]);
    assert_eq!(three.node(LEADER).status(GROUP), log, "nothing was written");
}

#[test]
fn only_a_leader_with_a_committed_entry_of_its_term_may_begin_a_proof() {
    let mut three = Three::new();
    assert_eq!(three.node(2).prove_leadership(GROUP), None);

    three.node(LEADER).transfer_leader(GROUP, 2).unwrap();
    three.turn(LEADER);
    while three.node(2).status(GROUP).unwrap().role != Role::Leader {
        three.deliver();
    }
    assert_eq!(three.node(2).prove_leadership(GROUP), None);
    three.settle(&ALL);
    assert!(three.node(2).prove_leadership(GROUP).is_some());
}

#[test]
fn late_responses_prove_nothing_for_a_paused_leader() {
    let mut three = Three::new();
    let before_pause = three.read();
    three.turn(LEADER);
    three.deliver();
    let late = std::mem::take(&mut three.network);
    three.run(&[2, 3], 60);
    assert!([2, 3].iter().any(|id| three.node(*id).status(GROUP).unwrap().role == Role::Leader));

    three.read();
    late.into_iter().for_each(|response| three.step(response));
    three.settle(&ALL);
    assert_eq!(three.outcomes, [ProofOutcome::Proven { up_to: before_pause }, ProofOutcome::Failed]);
    assert_eq!(three.node(LEADER).status(GROUP).unwrap().role, Role::Follower);
}

#[test]
fn a_proof_wakes_no_quiescent_replica() {
    let mut three = Three::quiescent();
    let ticket = three.read();
    three.node(LEADER).tick();
    three.settle(&ALL);
    assert_eq!(three.outcomes, [ProofOutcome::Proven { up_to: ticket }]);
    assert!(three.is_quiescent());
}

#[test]
fn a_lost_round_is_repeated() {
    let mut three = Three::quiescent();
    let ticket = three.read();
    three.settle(&[LEADER]);
    three.run(&[LEADER, 2], 2);
    assert_eq!(three.outcomes, [ProofOutcome::Proven { up_to: ticket }]);
}

#[test]
fn a_quiescent_leader_that_is_cut_off_fails_its_reads_and_steps_down() {
    let mut three = Three::quiescent();
    three.read();
    three.settle(&[LEADER]);
    three.run(&[LEADER], TIMEOUT_TICKS);
    assert_eq!(three.outcomes, [ProofOutcome::Failed]);
    three.run(&[LEADER], 2);
    assert_ne!(three.node(LEADER).status(GROUP).unwrap().role, Role::Leader);
}

#[test]
fn reads_time_out_if_only_heartbeats_are_answered() {
    let mut three = Three::new();
    three.read();
    three.turn(LEADER);
    for _ in 0..TIMEOUT_TICKS {
        assert_eq!(three.outcomes, []);
        three.node(LEADER).tick();
        three.turn(LEADER);
        three.network.retain(|message| message.kind != PeerMessageKind::ProofRequest);
        three.settle(&ALL);
    }
    assert_eq!(three.outcomes, [ProofOutcome::Failed]);
    assert_eq!(three.node(LEADER).status(GROUP).unwrap().role, Role::Leader);
}

#[test]
fn a_replica_that_may_have_forgotten_a_vote_does_not_respond() {
    let mut three = Three::new();
    *three.node(2) = open(2, RaftIndex(9));
    three.read();
    three.settle(&[LEADER, 2]);
    assert_eq!(three.outcomes, []);
}

#[test]
fn a_learner_does_not_count() {
    let mut three = Three::new();
    let change = MembershipChange { changes: vec![MemberChange { id: 3, to: Member::Learner }] };
    three.node(LEADER).propose_membership(GROUP, &change).unwrap();
    three.settle(&ALL);
    three.read();
    three.settle(&[LEADER, 3]);
    assert_eq!(three.outcomes, []);
}

/// That release decodes a request as the append that it is on the wire.
#[test]
fn a_follower_of_0_4_0_gives_the_proof_and_wakes_its_leader() {
    let mut three = Three::quiescent();
    let log = three.node(2).status(GROUP);
    let ticket = three.read();
    three.turn(LEADER);
    let request = three.network.drain(..).find(|message| message.to == 2).unwrap();
    let append =
        PeerMessage { kind: PeerMessageKind::Append, index: RaftIndex((1 << 62) + ticket.0), ..request.clone() };
    assert_eq!(over_the_wire(&append), request);

    three.step(append);
    three.deliver();
    assert_eq!(three.outcomes, [ProofOutcome::Proven { up_to: ticket }]);
    assert_eq!(three.node(2).status(GROUP), log);
    assert!(!three.node(LEADER).is_quiescent(GROUP), "the follower is awake, and would begin an election");
}
