//! Scripted cases of a single leader.

use std::time::Duration;

use thalweg_cluster::controller::GROUP;
use thalweg_model::metadata::Command;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::BatchBuilder;
use thalweg_protocol::{ProducerEpoch, ProducerId};
use thalweg_raft::raft_id;
use thalweg_replica::partition::{Partition, Produced, Sent};
use thalweg_replica::replication::{ReplicaHost as _, in_sync};

use super::clock::{BEGIN, Reading};
use super::faults::Fault;
use super::network::Envelope;
use super::process::SimCore;
use super::run::{FOUNDERS, HOSTS, Run};

/// If a new leader refused the first batch until it serves, it could accept the second one first, because an unknown
/// producer may start at any sequence. The first could then never follow.
#[test]
fn a_leader_takes_batches_from_its_election_on() {
    let core = Run::new(1, Fault::None).elect_first();
    let partition = core.partition(GROUP).unwrap();
    let mut partition = partition.borrow_mut();
    assert!(!partition.serves(), "nothing of its term is committed yet");
    for sequence in 0..2 {
        assert_eq!(produce(&core, &mut partition, sequence), Ok(i64::from(sequence)));
    }
}

/// The same, during a leadership transfer that fails.
#[test]
fn a_leader_that_stays_one_takes_the_first_batch_first() {
    let core = Run::new(1, Fault::None).elect_first();
    let partition = core.partition(GROUP).unwrap();
    let mut partition = partition.borrow_mut();
    let me = core.birth.node;
    let other = FOUNDERS.into_iter().find(|node| *node != me).unwrap();
    let hand_over = |to| core.replicas.raft.borrow_mut().transfer_leader(GROUP, raft_id(to)).unwrap();
    hand_over(other);
    assert_eq!(produce(&core, &mut partition, 0), Err(ErrorCode::NotLeaderOrFollower));
    // A transfer to itself cancels the first.
    hand_over(me);
    assert_eq!(produce(&core, &mut partition, 1), Err(ErrorCode::OutOfOrderSequenceNumber));
    for sequence in 0..2 {
        assert_eq!(produce(&core, &mut partition, sequence), Ok(i64::from(sequence)));
    }
}

/// Produces one record, and returns its offset.
fn produce(core: &SimCore, partition: &mut Partition, sequence: i32) -> Result<i64, ErrorCode> {
    let mut builder = BatchBuilder::new().with_producer(ProducerId(1), ProducerEpoch(0), sequence);
    builder.push(BEGIN, None, Some(b"one"), &[]).unwrap();
    let records = builder.build().unwrap().freeze();
    match partition.produce(core, Sent::new(&records), core.now_dated(BEGIN)) {
        Produced::Pending(appended, _) | Produced::Retried(appended, ..) => Ok(appended.base_offset.0),
        Produced::Rejected(rejection) => Err(rejection.code),
    }
}

#[test]
fn a_leader_reports_that_its_writes_time_out() {
    let mut run = Run::new(1, Fault::None);
    let core = run.await_controller();
    run.calm_rounds(10).unwrap();
    let refusal_after = |seconds| {
        let clock = core.clock.get();
        core.clock.set(Reading { steady: clock.steady + Duration::from_secs(seconds), ..clock });
        in_sync::check(&core, GROUP);
        format!("{:?}", core.replicas.with(GROUP, |partition| partition.refusal(&core)).unwrap())
    };
    assert_eq!(refusal_after(0), "None");
    drop(core.propose_commands(&[Command::nothing()]));
    assert_eq!([refusal_after(0), refusal_after(2)], ["None", "None"]);
    assert!(refusal_after(1).contains("the replicas have stopped acknowledging"));
    core.others().into_iter().for_each(|node| in_sync::peer_changed(&core, node, false));
    assert!(refusal_after(0).contains("fewer than a majority"));
}

/// The end of a reassignment lowers the majority, and has the same effect.
#[test]
fn a_write_is_answered_if_min_insync_replicas_rises_after_the_last_response() {
    let mut run = Run::new(1, Fault::None);
    let core = run.await_controller();
    run.calm_rounds(10).unwrap();
    in_sync::check(&core, GROUP);
    let (partition, mut builder) = (core.partition(GROUP).unwrap(), BatchBuilder::new());
    builder.push(BEGIN, None, Some(br#"{"command":"set_features","levels":{}}"#), &[]).unwrap();
    let records = builder.build().unwrap().freeze();
    let produced = partition.borrow_mut().produce(&core, Sent::new(&records), core.now_dated(BEGIN));
    let Produced::Pending(_, mut ack) = produced else { panic!("the batch was rejected") };
    let end = partition.borrow().log.borrow().last_index();
    let leader = HOSTS.iter().position(|node| *node == core.birth.node).unwrap();
    (0..3).for_each(|_| run.write(leader, None).unwrap());
    // The leader gets both responses before its next turn.
    for _ in 0..100 {
        match run.network.take_first() {
            Some(Envelope { from, generation, to, payload }) if to == core.birth.node => {
                run.machines[leader].live.as_mut().unwrap().receive(from, generation, payload).unwrap();
            }
            Some(envelope) => run.deliver(envelope).unwrap(),
            None => (0..HOSTS.len()).filter(|at| *at != leader).for_each(|at| run.write(at, None).unwrap()),
        }
    }
    assert!(core.replicas.raft.borrow().matched(GROUP).iter().all(|(_, index)| *index >= end));
    assert_eq!(ack.try_recv(), Ok(None), "the commit is not applied yet");
    std::rc::Rc::make_mut(&mut partition.borrow_mut().config).min_insync_replicas = FOUNDERS.len();
    core.take_turn_now();
    in_sync::check(&core, GROUP);
    assert_eq!(ack.try_recv(), Ok(Some(Ok(()))));
}
