//! A paused coordinator resumes with old state, and with requests in its sockets. Their producers and members have gone
//! on at its successor, so a refusal from that state would end them for no reason.

mod reads;
mod reused_names;
mod share_resets;

use std::time::{Duration, Instant};

use thalweg_protocol::StrBytes;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{
    AddOffsetsToTxnRequest, ApiVersionsRequest, ConsumerGroupHeartbeatRequest, DescribeTransactionsRequest,
    EndTxnRequest, FindCoordinatorRequest, GroupId, InitProducerIdRequest, ProducerId, TopicName, TransactionalId,
};
use thalweg_testkit::{Broker, Cluster, Options, Signal};

use crate::wire::{Client, PATIENCE, Reply};

const KEY: StrBytes = StrBytes::from_static_str("paused");
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

fn start() -> Cluster {
    let options = Options::default()
        .property("offsets.topic.num.partitions", 1)
        .property("transaction.state.log.num.partitions", 1);
    Cluster::start::<3>(options.property("auto.leader.rebalance.enable", false))
}

fn until<T>(mut found: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + 3 * PATIENCE;
    loop {
        if let Some(found) = found() {
            return found;
        }
        assert!(Instant::now() < deadline, "it never came about");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Repeats a request until a coordinator other than `paused` accepts it, and returns that node.
fn at_coordinator(cluster: &Cluster, kind: i8, paused: i32, mut accepts: impl FnMut(&mut Client) -> bool) -> i32 {
    let find = FindCoordinatorRequest::default().with_key_type(kind).with_coordinator_keys(vec![KEY]);
    let mut guide = Client::connect(cluster.get(paused % 3 + 1).bootstrap());
    until(|| {
        let node = Some(guide.ask(4, &find).coordinators[0].node_id.0).filter(|node| *node > 0 && *node != paused)?;
        accepts(&mut Client::connect(cluster.get(node).bootstrap())).then_some(node)
    })
}

/// Resumes `old` while the other nodes are paused, so that it hears little of them before it answers.
fn resume_alone<T>(cluster: &Cluster, old: i32, answer: impl FnOnce() -> T) -> T {
    let others = || (1..=3).filter(|node| *node != old).map(|node| cluster.get(node));
    others().for_each(Broker::pause);
    cluster.get(old).signal(Signal::Continue);
    let answer = answer();
    others().for_each(|node| node.signal(Signal::Continue));
    answer
}

/// Returns the coordinator, and a commit that it refuses because no transaction has begun.
fn init(cluster: &Cluster) -> (i32, EndTxnRequest) {
    let init = InitProducerIdRequest::default()
        .with_transactional_id(Some(TransactionalId(KEY)))
        .with_transaction_timeout_ms(600_000)
        .with_producer_id(ProducerId(-1))
        .with_producer_epoch(-1);
    let mut commit = EndTxnRequest::default().with_transactional_id(TransactionalId(KEY)).with_committed(true);
    at_coordinator(cluster, TRANSACTION, 0, |client| {
        let answer = client.ask(5, &init);
        (commit.producer_id, commit.producer_epoch) = (answer.producer_id, answer.producer_epoch);
        answer.error_code == 0
    });
    let refuses = |client: &mut Client| client.ask(5, &commit).error_code == ErrorCode::InvalidTxnState.code();
    (at_coordinator(cluster, TRANSACTION, 0, refuses), commit)
}

#[test]
fn a_commit_is_not_refused_for_a_transaction_that_began_at_the_successor() {
    let cluster = start();
    let (old, commit) = init(&cluster);
    let mut client = Client::connect(cluster.get(old).bootstrap());
    client.ask(0, &ApiVersionsRequest::default());

    cluster.get(old).pause();
    assert!(client.request(5, &commit));
    let add = AddOffsetsToTxnRequest::default()
        .with_transactional_id(TransactionalId(KEY))
        .with_producer_id(commit.producer_id)
        .with_producer_epoch(commit.producer_epoch)
        .with_group_id(GroupId(KEY));
    at_coordinator(&cluster, GROUP, old, |_| true);
    at_coordinator(&cluster, TRANSACTION, old, |client| client.ask(3, &add).error_code == 0);
    let answer = resume_alone(&cluster, old, || client.response::<EndTxnRequest>(5, PATIENCE).unwrap());
    assert_eq!(answer.error_code, ErrorCode::NotCoordinator.code());
    at_coordinator(&cluster, TRANSACTION, 0, |client| client.ask(5, &commit).error_code == 0);
}

/// With `socket.max.fails=0`, librdkafka repeats a request on the same connection, so both can be delayed.
#[test]
fn a_coordinator_closes_a_connection_from_before_its_election_unless_it_is_of_kafkajs() {
    let cluster = start();
    let (_, commit) = init(&cluster);
    let add = AddOffsetsToTxnRequest::default()
        .with_transactional_id(TransactionalId(KEY))
        .with_producer_id(commit.producer_id)
        .with_producer_epoch(commit.producer_epoch)
        .with_group_id(GroupId(KEY));
    let adds = |client: &mut Client| client.ask(3, &add).error_code == 0;
    at_coordinator(&cluster, GROUP, 0, |_| true);
    let old = at_coordinator(&cluster, TRANSACTION, 0, adds);
    let connect = |node, version| {
        let mut client = Client::connect(cluster.get(node).bootstrap());
        client.ask(version, &ApiVersionsRequest::default());
        client
    };
    let mut earlier = [1, 2, 3].map(|node| (connect(node, 0), connect(node, 2)));

    // A description tells the successor of no connection.
    cluster.get(old).pause();
    let describe = DescribeTransactionsRequest::default().with_transactional_ids(vec![TransactionalId(KEY)]);
    let describes = |client: &mut Client| client.ask(0, &describe).transaction_states[0].error_code == 0;
    let successor = at_coordinator(&cluster, TRANSACTION, old, describes);

    let (delayed, of_kafkajs) = &mut earlier[successor as usize - 1];
    let abort = commit.clone().with_committed(false);
    for _ in 0..2 {
        assert!(!delayed.try_ask(3, &abort).is_ok_and(|answer| answer.error_code == 0));
    }
    assert!(matches!(delayed.reply(PATIENCE), Reply::Closed));
    until(|| (of_kafkajs.ask(1, &commit).error_code == 0).then_some(()));
    cluster.get(old).signal(Signal::Continue);
}

/// The coordinator cannot tell whether it has a successor.
#[test]
fn a_coordinator_without_a_majority_refuses_no_commit() {
    let cluster = start();
    let (node, commit) = init(&cluster);
    let mut client = Client::connect(cluster.get(node).bootstrap());
    let answer = resume_alone(&cluster, node, || client.ask(5, &commit));
    assert_eq!(answer.error_code, ErrorCode::NotCoordinator.code());
}

#[test]
fn a_coordinator_without_a_majority_fences_no_member() {
    let cluster = start();
    let join = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId(KEY))
        .with_member_id(StrBytes::from_static_str("member"))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![TopicName(KEY)]))
        .with_topic_partitions(Some(Vec::new()));
    at_coordinator(&cluster, GROUP, 0, |client| client.ask(1, &join).error_code == 0);
    let later = join.with_member_epoch(7);
    let fences = |client: &mut Client| client.ask(1, &later).error_code == ErrorCode::FencedMemberEpoch.code();
    let node = at_coordinator(&cluster, GROUP, 0, fences);
    let mut client = Client::connect(cluster.get(node).bootstrap());
    let answer = resume_alone(&cluster, node, || client.ask(1, &later));
    assert_eq!(answer.error_code, ErrorCode::NotCoordinator.code());
}
