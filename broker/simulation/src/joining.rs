//! How a host comes into the cluster, or comes back without its data: what `cluster/join.rs` does, step by step.

use thalweg_broker::controller::GROUP;
use thalweg_broker::replication::ready::propose_members;
use thalweg_model::metadata::Command;
use thalweg_protocol::NodeId;
use thalweg_raft::{Member, MemberChange, MembershipChange, raft_id};
use thalweg_raft_types::{RaftIndex, Term};

use super::faults::Fault;
use super::process::SimCore;
use super::run::{FOUNDERS, Run};

/// The change that takes a host in, as it was proposed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Asked {
    by: NodeId,
    term: Term,
    index: RaftIndex,
}

/// On the leader of the controller's group. Gives the index at which the log takes `node` in, once that holds.
pub(super) fn take_in(leader: &SimCore, node: NodeId, asked: &mut Option<Asked>) -> Option<RaftIndex> {
    let mut raft = leader.replicas.raft.borrow_mut();
    let (status, id) = (raft.status(GROUP)?, raft_id(node));
    if let Some(Asked { by, term, index }) = *asked {
        if by == leader.birth.node && term == status.term {
            return (status.applied >= index).then_some(index);
        }
        // Whether it came about is not known: it is removed first, as if it had.
        *asked = None;
    }
    let is_member = raft.membership(GROUP)?.contains(id);
    let to = if is_member { Member::Remove } else { Member::Learner };
    let change = MembershipChange { changes: vec![MemberChange { id, to }] };
    // One that is under way ends first.
    let index = propose_members(&mut raft, &leader.store, GROUP, &change).ok()?;
    *asked = (!is_member).then_some(Asked { by: leader.birth.node, term: status.term, index });
    None
}

/// On the leader of the controller's group. Where a host came back without its data it does not vote: somebody has it do so again.
pub(super) fn restore_voters(leader: &SimCore) {
    let mut raft = leader.replicas.raft.borrow_mut();
    let (Some(status), Some(members)) = (raft.status(GROUP), raft.membership(GROUP)) else { return };
    let keeps_up = |id: &u64| raft.matched(GROUP).iter().any(|(member, index)| member == id && *index >= status.commit);
    let next = members.learners.iter().copied().find(keeps_up).filter(|_| members.voters.len() < FOUNDERS.len());
    if let Some(id) = next {
        let change = MembershipChange { changes: vec![MemberChange { id, to: Member::Voter }] };
        // One that is under way ends first.
        let _ = propose_members(&mut raft, &leader.store, GROUP, &change);
    }
}

/// A broker stopped over this: the entry before the command's was in Raft's log, and not in the partition's.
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
