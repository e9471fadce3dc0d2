//! Single-voter groups, as a single-node cluster runs them.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use bytes::Bytes;
use thalweg_protocol::NodeId;
use thalweg_raft::{
    GroupReady, GroupRestore, Member, MemberChange, Membership, MembershipChange, MultiRaft, ProposeError, RaftConfig,
    RaftError, Role,
};
use thalweg_raft_types::{EntryKind, GroupId, HardState, LogEntry, RaftIndex, Term};

fn new_group() -> GroupRestore {
    GroupRestore { voters: vec![1], first_index: RaftIndex(1), ..GroupRestore::default() }
}

fn leader(group: GroupId) -> MultiRaft {
    let mut raft = MultiRaft::new(RaftConfig::new(NodeId(0), 1));
    raft.open(group, new_group()).unwrap();
    raft.campaign(group).unwrap();
    raft
}

fn drain(raft: &mut MultiRaft) -> Vec<GroupReady> {
    let mut all = Vec::new();
    while raft.has_ready() {
        all.extend(raft.take_ready());
    }
    all
}

#[test]
fn a_batch_is_committed_once_it_is_persisted() {
    let group = GroupId(7);
    let mut raft = leader(group);
    assert_eq!(raft.status(group).unwrap().role, Role::Leader);
    let elected = drain(&mut raft);
    assert_eq!(elected.len(), 1);
    assert!(elected[0].must_persist && elected[0].committed.is_empty());
    assert!(elected[0].role.unwrap().is_leader());
    assert_eq!(elected[0].hard_state.unwrap().term, Term(1));
    assert_eq!(elected[0].entries[0].kind, EntryKind::Noop);

    let batch = Bytes::from(vec![5; 100]);
    assert_eq!(raft.propose(group, batch.clone()).unwrap(), (RaftIndex(2), Term(1)));
    let second = drain(&mut raft);
    assert_eq!(second[0].entries[0].data.as_ptr(), batch.as_ptr(), "the batch is not copied");
    assert!(second[0].committed.is_empty());

    raft.persisted(group, elected[0].number);
    let first = drain(&mut raft);
    assert_eq!(first.iter().map(|ready| ready.committed.len()).sum::<usize>(), 1);
    assert!(first.iter().all(|ready| !ready.must_persist));
    // The broker may call `persisted` for a ready without `must_persist`. That must not complete the write in flight.
    raft.persisted(group, first[0].number);
    assert!(drain(&mut raft).is_empty());

    raft.persisted(group, second[0].number);
    let last = drain(&mut raft);
    assert_eq!(last[0].committed[0].data, batch);
    assert_eq!(raft.status(group).unwrap().applied, RaftIndex(2));
}

#[test]
fn a_restarted_group_appends_after_its_restored_log() {
    let group = GroupId(3);
    let entry = |index, term, data: &'static [u8]| LogEntry {
        index: RaftIndex(index),
        term: Term(term),
        kind: EntryKind::Batch,
        data: Bytes::from_static(data),
    };
    let restore = GroupRestore {
        hard_state: HardState { term: Term(4), vote: 1, commit: RaftIndex(11) },
        first_index: RaftIndex(5),
        previous_term: Term(1),
        terms: vec![(RaftIndex(7), Term(2))],
        entries: vec![entry(11, 3, b"a"), entry(12, 4, b"b")],
        applied: RaftIndex(10),
        ..new_group()
    };
    let mut raft = MultiRaft::new(RaftConfig::new(NodeId(0), 1));
    raft.open(group, restore).unwrap();
    let found = drain(&mut raft);
    assert_eq!(*found[0].committed, [entry(11, 3, b"a")], "the commit hint is enough to resume applying");
    raft.campaign(group).unwrap();
    let elected = drain(&mut raft);
    assert_eq!((elected[0].entries[0].index, elected[0].entries[0].term), (RaftIndex(13), Term(5)));
    raft.persisted(group, elected[0].number);
    let committed: Vec<_> = drain(&mut raft).into_iter().flat_map(|ready| ready.committed).collect();
    assert_eq!(committed.iter().map(|entry| entry.index.0).collect::<Vec<_>>(), [12, 13]);
}

#[test]
fn invalid_restores_and_proposals_are_rejected() {
    let mut raft = MultiRaft::new(RaftConfig::new(NodeId(0), 1));
    let group = GroupId(1);
    assert_eq!(raft.campaign(group), Err(RaftError::UnknownGroup(group)));
    let bad = [
        GroupRestore { voters: vec![], ..new_group() },
        GroupRestore { first_index: RaftIndex(0), ..new_group() },
        GroupRestore { applied: RaftIndex(9), ..new_group() },
        GroupRestore {
            entries: vec![LogEntry { index: RaftIndex(1), term: Term(2), kind: EntryKind::Noop, data: Bytes::new() }],
            ..new_group()
        },
    ];
    for restore in bad {
        assert!(matches!(raft.open(group, restore), Err(RaftError::BadRestore { .. })));
    }
    raft.open(group, new_group()).unwrap();
    assert_eq!(raft.open(group, new_group()), Err(RaftError::AlreadyOpen(group)));
    let refused = raft.propose(group, Bytes::from_static(b"x"));
    assert_eq!(refused, Err(ProposeError::NotLeader { leader: None, term: Term(0) }));
    raft.campaign(group).unwrap();
    assert_eq!(raft.propose(group, Bytes::new()), Err(ProposeError::Empty));
    raft.close(group);
    assert!(drain(&mut raft).is_empty());
}

#[test]
fn proposals_stop_at_the_uncommitted_limit_and_resume_after_commit() {
    let group = GroupId(1);
    let mut config = RaftConfig::new(NodeId(0), 1);
    config.message_size_max_bytes = 1000;
    config.uncommitted_size_max_bytes = 1000;
    let mut raft = MultiRaft::new(config);
    raft.open(group, new_group()).unwrap();
    raft.campaign(group).unwrap();
    let batch = Bytes::from(vec![0; 400]);
    raft.propose(group, batch.clone()).unwrap();
    raft.propose(group, batch.clone()).unwrap();
    assert_eq!(raft.propose(group, batch.clone()), Err(ProposeError::TooMuchUncommitted));
    let number = drain(&mut raft)[0].number;
    raft.persisted(group, number);
    drain(&mut raft);
    raft.propose(group, batch).unwrap();
}

#[test]
fn applied_membership_changes_are_restored_and_reported() {
    let group = GroupId(1);
    let change = |index, changes: &[(u64, Member)]| LogEntry {
        index: RaftIndex(index),
        term: Term(1),
        kind: EntryKind::Membership,
        data: MembershipChange { changes: changes.iter().map(|(id, to)| MemberChange { id: *id, to: *to }).collect() }
            .encode(),
    };
    let applied = |changes: Vec<LogEntry>| GroupRestore {
        hard_state: HardState { term: Term(1), vote: 1, commit: RaftIndex(9) },
        previous_term: Term(1),
        first_index: RaftIndex(10),
        applied: RaftIndex(9),
        changes,
        ..new_group()
    };
    let learner = change(3, &[(2, Member::Learner)]);
    let mut raft = MultiRaft::new(RaftConfig::new(NodeId(0), 1));
    // The last two changes enter and leave a joint configuration.
    let joint = change(5, &[(2, Member::Voter), (1, Member::Remove)]);
    raft.open(group, applied(vec![learner.clone(), joint.clone(), change(6, &[])])).unwrap();
    let one = Membership { voters: vec![1], learners: vec![2], ..Membership::default() };
    let both = Membership { voters: vec![2], voters_outgoing: vec![1], auto_leave: true, ..Membership::default() };
    let other = Membership { voters: vec![2], ..Membership::default() };
    assert_eq!(raft.membership(group), Some(other.clone()));
    let reported: Vec<_> = drain(&mut raft).into_iter().flat_map(|ready| ready.membership).collect();
    assert_eq!(reported, [(RaftIndex(3), one), (RaftIndex(5), both), (RaftIndex(6), other)]);
    assert!(
        raft.campaign(group).is_ok() && !raft.status(group).unwrap().role.eq(&Role::Leader),
        "it is no longer a voter"
    );
    let not_applied = change(10, &[(2, Member::Learner)]);
    let batch = LogEntry { kind: EntryKind::Batch, ..learner.clone() };
    for bad in [vec![not_applied], vec![batch], vec![joint, learner]] {
        let opened = raft.open(GroupId(2), applied(bad));
        assert!(matches!(opened, Err(RaftError::BadRestore { .. })), "{opened:?}");
    }
}

/// Persists every ready at once.
fn settle(raft: &mut MultiRaft) -> Vec<GroupReady> {
    let mut all = Vec::new();
    while raft.has_ready() {
        let readies = raft.take_ready();
        readies.iter().for_each(|ready| raft.persisted(ready.group, ready.number));
        all.extend(readies);
    }
    all
}

#[test]
fn a_group_that_rests_at_every_step_acts_like_one_that_never_does() {
    let group = GroupId(7);
    let learner = |to| MembershipChange { changes: vec![MemberChange { id: 2, to }] };
    let propose = |raft: &mut MultiRaft| _ = raft.propose(group, Bytes::from_static(b"batch")).unwrap();
    let steps: [&dyn Fn(&mut MultiRaft); 9] = [
        &propose,
        &propose,
        &|raft| raft.campaign_above(group, Term(5)),
        &|raft| raft.compact(group, RaftIndex(2)),
        &|raft| assert!(raft.set_snapshot(group, RaftIndex(1), Bytes::new()).is_err()),
        &|raft| raft.set_snapshot(group, RaftIndex(3), Bytes::new()).unwrap(),
        &|raft| _ = raft.propose_membership(group, &learner(Member::Learner)).unwrap(),
        &|raft| _ = raft.propose_membership(group, &learner(Member::Remove)).unwrap(),
        &propose,
    ];

    let [awake, resting] = [GroupId(0), group].map(|rested| {
        let mut raft = leader(group);
        steps.map(|step| {
            step(&mut raft);
            raft.rest(rested);
            let readies = settle(&mut raft);
            raft.rest(rested);

            let committed: Vec<_> = readies.iter().flat_map(|ready| ready.committed.clone()).collect();
            let states: Vec<_> = readies.iter().filter_map(|ready| ready.hard_state).collect();
            let roles = readies.iter().filter(|ready| ready.role.is_some()).count();
            let open = raft.groups().count();
            (committed, states, roles, open, raft.status(group), raft.membership(group), raft.matched(group))
        })
    });
    assert_eq!(resting, awake);
}
