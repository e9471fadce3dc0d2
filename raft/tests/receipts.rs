//! Receipts for write caching, and the messages that a lone batch costs.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use bytes::Bytes;
use thalweg_protocol::NodeId;
use thalweg_raft::{
    GroupReady, GroupRestore, Member, MemberChange, MembershipChange, MultiRaft, PeerMessageKind, RaftConfig,
};
use thalweg_raft_types::{GroupId, RaftIndex};

const GROUP: GroupId = GroupId(1);

/// Three voters, of which the first leads. A node writes at once, unless its ready allows it to defer.
struct Three {
    nodes: Vec<MultiRaft>,
    unwritten: [Vec<GroupReady>; 3],
    drives: [GroupRestore; 3],
    /// The node whose drive finishes no write.
    stalled: Option<usize>,
    cut_off: Option<u64>,
    received: RaftIndex,
    sent: Vec<PeerMessageKind>,
}

fn open(at: usize, drive: &GroupRestore) -> MultiRaft {
    let mut raft = MultiRaft::new(RaftConfig::new(NodeId(at as i32), 1));
    raft.open(GROUP, drive.clone()).unwrap();
    raft.delay_commit_notices(GROUP, true);
    raft
}

impl Three {
    fn new() -> Self {
        let empty = GroupRestore { voters: vec![1, 2, 3], first_index: RaftIndex(1), ..GroupRestore::default() };
        let mut three = Self {
            nodes: (0..3).map(|at| open(at, &empty)).collect(),
            unwritten: Default::default(),
            drives: std::array::from_fn(|_| empty.clone()),
            stalled: None,
            cut_off: None,
            received: RaftIndex::ZERO,
            sent: Vec::new(),
        };
        three.nodes[0].campaign(GROUP).unwrap();
        three.settle();
        three.sent.clear();
        three
    }

    fn settle(&mut self) {
        while let Some(at) = self.nodes.iter().position(MultiRaft::has_ready) {
            self.turn(at);
        }
    }

    fn turn(&mut self, at: usize) {
        for ready in self.nodes[at].take_ready() {
            self.received = ready.received.unwrap_or(self.received);
            if ready.must_persist {
                self.unwritten[at].push(ready.clone());
            }
            if !ready.may_defer {
                self.write(at);
            }
            for message in ready.messages.into_iter().filter(|message| Some(message.to) != self.cut_off) {
                self.sent.push(message.kind);
                self.nodes[message.to as usize - 1].step(GROUP, message).unwrap();
            }
        }
    }

    fn write(&mut self, at: usize) {
        if self.stalled == Some(at) {
            return;
        }
        for ready in self.unwritten[at].drain(..) {
            let drive = &mut self.drives[at];
            for entry in ready.entries {
                drive.entries.truncate(entry.index.0 as usize - 1);
                drive.entries.push(entry);
            }
            if !ready.commit_only {
                drive.hard_state = ready.hard_state.unwrap_or(drive.hard_state);
            }
            self.nodes[at].persisted(GROUP, ready.number);
        }
    }

    fn crash(&mut self, at: usize) {
        self.unwritten[at].clear();
        self.nodes[at] = open(at, &self.drives[at]);
    }

    fn propose_removal(&mut self) {
        let change = MembershipChange { changes: vec![MemberChange { id: 3, to: Member::Remove }] };
        self.nodes[0].propose_membership(GROUP, &change).unwrap();
    }

    /// Lets only these nodes work, one after the other.
    fn turns(&mut self, nodes: &[usize]) {
        for &at in nodes {
            while self.nodes[at].has_ready() {
                self.turn(at);
            }
        }
    }

    /// The leader keeps its batches, so only one of its two voters loses any.
    fn assert_no_loss_if_elected(&mut self, candidate: usize) {
        (self.cut_off, self.stalled) = (Some(1), None);
        self.crash(1);
        self.crash(2);
        self.settle();
        // A node that knows of its removal refuses.
        let _ = self.nodes[candidate].campaign(GROUP);
        self.settle();

        let first_of_successor = self.drives[candidate].entries.iter().find(|entry| entry.term.0 > 1);
        let replaced = first_of_successor.filter(|entry| entry.index <= self.received);
        assert_eq!(replaced, None, "all had received the log up to {}", self.received);
    }

    fn propose(&mut self, is_cached: bool) -> RaftIndex {
        let (index, _) = self.nodes[0].propose(GROUP, Bytes::from_static(b"batch")).unwrap();
        if is_cached {
            self.nodes[0].cache(GROUP, index);
        }
        self.settle();
        index
    }

    fn commits(&self) -> [u64; 3] {
        [0, 1, 2].map(|at| self.nodes[at].status(GROUP).unwrap().commit.0)
    }
}

#[test]
fn a_lone_batch_takes_four_messages_and_a_heartbeat_carries_its_commit() {
    let mut three = Three::new();
    assert_eq!(three.commits(), [1, 1, 1], "the commit of a term's first entry is sent at once");
    three.propose(false);
    assert_eq!((three.sent.len(), three.commits()), (4, [2, 1, 1]));
    (0..2).for_each(|_| _ = three.nodes[0].tick());
    three.settle();
    assert_eq!(three.commits(), [2, 2, 2]);
}

#[test]
fn receipts_commit_nothing_and_keep_the_window_open() {
    let mut three = Three::new();
    let last = (0..200).map(|_| three.propose(true)).last().unwrap();
    assert_eq!((three.received, three.commits()), (last, [1, 1, 1]));
    three.sent.clear();
    (0..3).for_each(|at| three.write(at));
    three.settle();
    assert_eq!((three.commits()[0], three.sent), (last.0, vec![PeerMessageKind::AppendResponse; 2]));
}

#[test]
fn without_one_voter_nothing_is_received_and_writes_stop_waiting() {
    let mut three = Three::new();
    three.cut_off = Some(3);
    three.propose(true);
    assert_eq!((three.received, three.commits()[0]), (RaftIndex::ZERO, 1));
    (0..2).for_each(|at| three.write(at));
    three.settle();
    let index = three.propose(true);
    assert_eq!((three.received, three.commits()[0]), (RaftIndex::ZERO, index.0));
}

#[test]
fn a_durable_batch_or_a_transfer_ends_the_deferral() {
    let mut three = Three::new();
    three.propose(true);
    let index = three.propose(false);
    assert_eq!(three.commits()[0], index.0);
    three.propose(true);
    three.nodes[0].transfer_leader(GROUP, 2).unwrap();
    three.settle();
    assert_eq!(three.nodes[1].status(GROUP).unwrap().leader, Some(2));
}

#[test]
fn a_voter_that_missed_the_commit_of_its_removal_replaces_no_received_batch() {
    let mut three = Three::new();
    three.propose_removal();
    three.turns(&[0, 1, 2]);
    three.cut_off = Some(3);
    three.settle();

    three.propose(true);
    let index = three.propose(true);
    assert!(three.received == index && three.commits()[0] < index.0, "caching goes on");
    three.assert_no_loss_if_elected(2);
}

#[test]
fn a_follower_that_would_restart_with_the_earlier_voters_replaces_no_received_batch() {
    for has_restarted in [false, true] {
        // The other two commit the change.
        let mut three = Three::new();
        three.stalled = Some(1);
        three.propose_removal();
        three.turns(&[0, 2]);
        three.cut_off = Some(3);
        three.settle();
        let durable = three.propose(false);

        // The follower writes both entries, but not their commit.
        three.stalled = None;
        three.write(1);
        three.stalled = Some(1);
        three.settle();
        assert_eq!(three.commits()[0], durable.0);
        if has_restarted {
            three.crash(1);
        }

        three.propose(true);
        three.assert_no_loss_if_elected(1);
    }
}
