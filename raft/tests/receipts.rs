//! Receipts for write caching, and the messages that a lone batch costs.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use bytes::Bytes;
use thalweg_protocol::NodeId;
use thalweg_raft::{GroupRestore, MultiRaft, PeerMessageKind, RaftConfig, ReadyNumber};
use thalweg_raft_types::{GroupId, RaftIndex};

const GROUP: GroupId = GroupId(1);

/// Three voters, of which the first leads. A node writes at once, unless its ready allows it to defer.
struct Three {
    nodes: Vec<MultiRaft>,
    deferred: [Option<ReadyNumber>; 3],
    cut_off: Option<u64>,
    received: RaftIndex,
    sent: Vec<PeerMessageKind>,
}

impl Three {
    fn new() -> Self {
        let open = |node| {
            let mut raft = MultiRaft::new(RaftConfig::new(NodeId(node), 1));
            raft.open(
                GROUP,
                GroupRestore { voters: vec![1, 2, 3], first_index: RaftIndex(1), ..GroupRestore::default() },
            )
            .unwrap();
            raft.delay_commit_notices(GROUP, true);
            raft
        };
        let nodes = (0..3).map(open).collect();
        let mut three = Self { nodes, deferred: [None; 3], cut_off: None, received: RaftIndex::ZERO, sent: Vec::new() };
        three.nodes[0].campaign(GROUP).unwrap();
        three.settle();
        three.sent.clear();
        three
    }

    fn settle(&mut self) {
        while let Some(at) = self.nodes.iter().position(MultiRaft::has_ready) {
            for ready in self.nodes[at].take_ready() {
                self.received = ready.received.unwrap_or(self.received);
                self.deferred[at] = Some(ready.number).filter(|_| ready.must_persist).or(self.deferred[at]);
                if !ready.may_defer {
                    self.write(at);
                }
                for message in ready.messages.into_iter().filter(|message| Some(message.to) != self.cut_off) {
                    self.sent.push(message.kind);
                    self.nodes[message.to as usize - 1].step(GROUP, message).unwrap();
                }
            }
        }
    }

    fn write(&mut self, at: usize) {
        self.deferred[at].take().into_iter().for_each(|number| self.nodes[at].persisted(GROUP, number));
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
