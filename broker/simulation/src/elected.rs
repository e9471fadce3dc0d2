//! A producer that sends its first batches while their partition changes its leader.

use thalweg_broker::controller::GROUP;
use thalweg_broker::partition::{Partition, Produced, Sent};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::BatchBuilder;
use thalweg_protocol::{ProducerEpoch, ProducerId};
use thalweg_raft::raft_id;

use super::clock::BEGIN;
use super::faults::Fault;
use super::process::SimCore;
use super::run::{FOUNDERS, Run};

/// Were the first one refused until the new leader serves, and the second one taken a moment later, the first could never follow: nobody
/// knows the producer yet, so that any sequence may begin.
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

/// The same while leadership is handed over to somebody who does not take it.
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
    // To itself: that calls it off.
    hand_over(me);
    assert_eq!(produce(&core, &mut partition, 1), Err(ErrorCode::OutOfOrderSequenceNumber));
    for sequence in 0..2 {
        assert_eq!(produce(&core, &mut partition, sequence), Ok(i64::from(sequence)));
    }
}

/// One record of a producer that is new; its offset.
fn produce(core: &SimCore, partition: &mut Partition, sequence: i32) -> Result<i64, ErrorCode> {
    let mut builder = BatchBuilder::new().with_producer(ProducerId(1), ProducerEpoch(0), sequence);
    builder.push(BEGIN, None, Some(b"one"), &[]).unwrap();
    let records = builder.build().unwrap().freeze();
    match partition.produce(core, Sent { records: &records, acks: -1, guard: None, checked: None }, BEGIN) {
        Produced::Pending(appended, _) => Ok(appended.base_offset.0),
        Produced::Rejected(rejection) => Err(rejection.code),
    }
}
