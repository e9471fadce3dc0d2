//! Replicas that may lack acknowledged entries: those that replace an earlier replica on their node, and those that
//! lost data.
#![allow(clippy::unwrap_used, reason = "tests")]

use bytes::Bytes;
use thalweg_protocol::NodeId;
use thalweg_raft::{GroupRestore, MultiRaft, PeerMessage, PeerMessageKind, RaftConfig, RaftError, Role};
use thalweg_raft_types::{EntryKind, GroupId, HardState, LogEntry, RaftIndex, Term};

const GROUP: GroupId = GroupId(1);

/// From node 2 to node 1.
fn message(kind: PeerMessageKind, term: u64) -> PeerMessage {
    PeerMessage {
        kind,
        from: 2,
        to: 1,
        term: Term(term),
        log_term: Term::ZERO,
        index: RaftIndex::ZERO,
        commit: RaftIndex::ZERO,
        commit_term: Term::ZERO,
        reject: false,
        reject_hint: RaftIndex::ZERO,
        transfer: false,
        damaged: false,
        wants_receipt: false,
        may_defer: false,
        incarnation: Default::default(),
        entries: Vec::new(),
        snapshot: None,
    }
}

/// Takes and persists all readies, and returns their messages.
fn drain_messages(raft: &mut MultiRaft) -> Vec<PeerMessage> {
    let mut sent = Vec::new();
    while raft.has_ready() {
        for ready in raft.take_ready() {
            sent.extend(ready.messages);
            raft.persisted(GROUP, ready.number);
        }
    }
    sent
}

fn open_replacement(voters: Vec<u64>) -> MultiRaft {
    let mut raft = MultiRaft::new(RaftConfig::new(NodeId(0), 1));
    let restore =
        GroupRestore { votes_from: RaftIndex(2), voters, first_index: RaftIndex(1), ..GroupRestore::default() };
    raft.open(GROUP, restore).unwrap();
    raft
}

#[test]
fn a_replacement_replica_does_not_campaign_in_a_stale_configuration() {
    // Its initial configuration makes it the sole voter, as the earlier replica once was.
    let mut raft = open_replacement(vec![1]);
    assert_eq!(raft.campaign(GROUP), Err(RaftError::CannotVote { group: GROUP }));
    for _ in 0..100 {
        raft.tick();
    }
    assert_eq!(raft.status(GROUP).unwrap().role, Role::Follower);
    assert!(drain_messages(&mut raft).is_empty());
}

#[test]
fn a_replacement_replica_votes_only_after_its_admission_is_committed() {
    let mut raft = open_replacement(vec![1, 2, 3]);
    let vote = |term| PeerMessage {
        index: RaftIndex(9),
        log_term: Term(1),
        transfer: true,
        ..message(PeerMessageKind::Vote, term)
    };
    raft.step(GROUP, vote(2)).unwrap();
    assert!(drain_messages(&mut raft).is_empty());
    let noop = |index| LogEntry { index: RaftIndex(index), term: Term(1), kind: EntryKind::Noop, data: Bytes::new() };
    let first = PeerMessage { entries: vec![noop(1), noop(2)], ..message(PeerMessageKind::Append, 3) };
    let second = PeerMessage { index: RaftIndex(2), log_term: Term(1), ..message(PeerMessageKind::Append, 3) };
    for (append, commit, grants) in [(first, 1, 0), (second, 2, 1)] {
        raft.step(GROUP, PeerMessage { commit: RaftIndex(commit), ..append }).unwrap();
        assert_eq!(
            drain_messages(&mut raft).first().map(|response| response.kind),
            Some(PeerMessageKind::AppendResponse)
        );
        raft.step(GROUP, vote(4 + commit)).unwrap();
        let voted =
            drain_messages(&mut raft).into_iter().filter(|response| response.kind == PeerMessageKind::VoteResponse);
        assert_eq!(voted.filter(|response| !response.reject).count(), grants, "with {commit} committed");
    }
}

#[test]
fn a_replacement_replica_makes_the_leader_reset_its_progress() {
    let mut raft = open_replacement(vec![1, 2, 3]);
    let heartbeat = PeerMessage { commit: RaftIndex(9), ..message(PeerMessageKind::Heartbeat, 3) };
    raft.step(GROUP, heartbeat.clone()).unwrap();
    let reset_request = drain_messages(&mut raft).pop().unwrap();
    assert_eq!(
        (reset_request.kind, reset_request.term, reset_request.reject),
        (PeerMessageKind::AppendResponse, Term(3), true)
    );

    // The request makes the leader reset the follower's matched index.
    let mut leader = MultiRaft::new(RaftConfig::new(NodeId(0), 1));
    let restore = GroupRestore { voters: vec![1, 2, 3], first_index: RaftIndex(1), ..GroupRestore::default() };
    leader.open(GROUP, restore).unwrap();
    leader.campaign(GROUP).unwrap();
    for vote in [PeerMessageKind::PreVoteResponse, PeerMessageKind::VoteResponse] {
        drain_messages(&mut leader);
        leader.step(GROUP, message(vote, 1)).unwrap();
    }
    drain_messages(&mut leader);
    let acknowledged = PeerMessage { index: RaftIndex(1), ..message(PeerMessageKind::AppendResponse, 1) };
    leader.step(GROUP, acknowledged).unwrap();
    assert!(leader.matched(GROUP).contains(&(2, RaftIndex(1))), "{:?}", leader.matched(GROUP));
    leader.step(GROUP, PeerMessage { from: 2, to: 1, term: Term(1), ..reset_request }).unwrap();
    assert!(leader.matched(GROUP).contains(&(2, RaftIndex::ZERO)), "{:?}", leader.matched(GROUP));

    // After its admission is committed, the same heartbeat means that the replica has lost data.
    let mut voter = open_replacement(vec![1, 2, 3]);
    let noop = |index| LogEntry { index: RaftIndex(index), term: Term(1), kind: EntryKind::Noop, data: Bytes::new() };
    let append =
        PeerMessage { entries: vec![noop(1), noop(2)], commit: RaftIndex(2), ..message(PeerMessageKind::Append, 3) };
    voter.step(GROUP, append).unwrap();
    drain_messages(&mut voter);
    assert!(matches!(voter.step(GROUP, heartbeat), Err(RaftError::BadMessage { .. })));
}

#[test]
fn a_replica_that_lost_its_log_votes_only_for_a_log_at_least_as_up_to_date() {
    let vote = |term, last: (u64, u64)| PeerMessage {
        log_term: Term(last.0),
        index: RaftIndex(last.1),
        transfer: true,
        ..message(PeerMessageKind::Vote, term)
    };
    let mut raft = MultiRaft::new(RaftConfig::new(NodeId(0), 1));
    let restore = GroupRestore {
        votes_from: RaftIndex(9),
        lost_log_term: Term(2),
        voters: vec![1, 2, 3],
        first_index: RaftIndex(1),
        ..GroupRestore::default()
    };
    raft.open(GROUP, restore).unwrap();
    assert_eq!(raft.campaign(GROUP), Err(RaftError::CannotVote { group: GROUP }));
    for (term, last, is_granted) in [(4, (2, 8), false), (5, (1, 20), false), (6, (2, 9), true), (7, (3, 4), true)] {
        raft.step(GROUP, vote(term, last)).unwrap();
        let granted = drain_messages(&mut raft).iter().any(|it| it.kind == PeerMessageKind::VoteResponse && !it.reject);
        assert_eq!(granted, is_granted, "a candidate whose log ends with {last:?}");
    }
}

/// The other voter's log may be shorter, and then only this replica can be elected.
#[test]
fn a_replica_that_regained_its_lost_log_campaigns_before_it_is_committed() {
    for (last, may_campaign) in [(3, false), (4, true)] {
        let entry =
            |index| LogEntry { index: RaftIndex(index), term: Term(2), kind: EntryKind::Noop, data: Bytes::new() };
        let mut raft = MultiRaft::new(RaftConfig::new(NodeId(0), 1));
        let restore = GroupRestore {
            hard_state: HardState { term: Term(3), vote: 0, commit: RaftIndex(2) },
            votes_from: RaftIndex(4),
            lost_log_term: Term(2),
            voters: vec![1, 2],
            first_index: RaftIndex(1),
            entries: (1..=last).map(entry).collect(),
            ..GroupRestore::default()
        };
        raft.open(GROUP, restore).unwrap();
        for _ in 0..20 {
            raft.tick();
        }
        let campaigns = drain_messages(&mut raft).iter().any(|message| message.kind == PeerMessageKind::PreVote);
        assert_eq!(campaigns, may_campaign, "its log ends at {last}");
    }
}

#[test]
fn an_unreadable_entry_prevents_a_campaign_unless_committed_or_on_a_sole_voter() {
    for (commit, voters, may_campaign) in [(2, vec![1, 2, 3], false), (3, vec![1, 2, 3], true), (2, vec![1], true)] {
        let entry =
            |index| LogEntry { index: RaftIndex(index), term: Term(2), kind: EntryKind::Noop, data: Bytes::new() };
        let mut raft = MultiRaft::new(RaftConfig::new(NodeId(0), 1));
        let restore = GroupRestore {
            hard_state: HardState { term: Term(2), vote: 0, commit: RaftIndex(commit) },
            unreadable: Some((RaftIndex(3), Term(2))),
            voters,
            first_index: RaftIndex(1),
            entries: (1..=4).map(entry).collect(),
            ..GroupRestore::default()
        };
        raft.open(GROUP, restore).unwrap();
        assert_eq!(raft.campaign(GROUP).is_ok(), may_campaign, "committed up to {commit}");
    }
}

/// Other voters end a silent leader's lease by campaigning, which this replica cannot do.
#[test]
fn a_replica_that_lost_its_log_grants_pre_votes_once_the_lease_expires() {
    let mut raft = MultiRaft::new(RaftConfig::new(NodeId(0), 1));
    let restore = GroupRestore {
        votes_from: RaftIndex(9),
        lost_log_term: Term(2),
        voters: vec![1, 2],
        first_index: RaftIndex(1),
        ..GroupRestore::default()
    };
    raft.open(GROUP, restore).unwrap();
    raft.step(GROUP, message(PeerMessageKind::Heartbeat, 2)).unwrap();
    let pre_vote = PeerMessage { log_term: Term(2), index: RaftIndex(9), ..message(PeerMessageKind::PreVote, 3) };
    for silent_ticks in 1..60 {
        raft.tick();
        raft.step(GROUP, pre_vote.clone()).unwrap();
        let granted =
            drain_messages(&mut raft).iter().any(|it| it.kind == PeerMessageKind::PreVoteResponse && !it.reject);
        assert_eq!(granted, silent_ticks >= 10, "after {silent_ticks} ticks");
    }
}
