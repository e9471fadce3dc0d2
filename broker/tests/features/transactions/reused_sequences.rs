//! The requests of a librdkafka producer that aborts while a request is unacknowledged. It keeps its epoch, and gives that
//! request's sequences to the next transaction.

use thalweg_client::text;
use thalweg_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use thalweg_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use thalweg_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, DescribeTransactionsRequest, FindCoordinatorRequest,
    ProduceRequest, TopicName, TxnOffsetCommitRequest,
};
use thalweg_protocol::{ErrorCode, TimestampMs};
use thalweg_testkit::{Broker, Options, await_output, eventually, operate};

use super::{Transactor, outcome};
use crate::records::NOW;
use crate::wire::{Client, PATIENCE, Reply};

const TOPIC: &str = "orders";
const GROUP: &str = "billing";

// With these versions, a producer keeps its epoch from one transaction to the next.
const PRODUCE: i16 = 10;
const TXN_OFFSET_COMMIT: i16 = 3;
const END_TXN: i16 = 3;

/// A broker with two cores, and a producer whose own connection is the one to its coordinator.
fn start(timestamp_type: &str) -> (Broker, Transactor) {
    let settings = ["transaction.state.log.num.partitions=1", "offsets.topic.num.partitions=1"];
    let broker = Broker::start(Options::default().cores(2).settings(&settings));
    let create = format!("topic create {TOPIC} -p 1 -c retention.ms=-1 -c message.timestamp.type={timestamp_type}");
    operate(broker.bootstrap(), &create);
    let producer = Transactor::init(&broker, "shop");
    (broker, producer)
}

/// Returns once the broker has accepted the connection.
fn connect(broker: &Broker) -> Client {
    let mut client = Client::connect(broker.bootstrap());
    eventually(|| outcome(client.ask(3, &FindCoordinatorRequest::default().with_key(text(GROUP))).error_code));
    client
}

pub(super) fn try_begin(producer: &mut Transactor) -> Result<(), String> {
    let topic = AddPartitionsToTxnTopic::default().with_name(TopicName(text(TOPIC))).with_partitions(vec![0]);
    let request = AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(producer.id.clone())
        .with_v3_and_below_producer_id(producer.producer_id.0.into())
        .with_v3_and_below_producer_epoch(producer.epoch.0)
        .with_v3_and_below_topics(vec![topic]);

    let topics = producer.client.ask(3, &request).results_by_topic_v3_and_below;
    outcome(topics[0].results_by_partition[0].partition_error_code)
}

pub(super) fn begin(producer: &mut Transactor) {
    eventually(|| try_begin(producer));
}

pub(super) fn end(producer: &mut Transactor, commits: bool) {
    let request = producer.end_request(commits);
    eventually(|| outcome(producer.client.ask(END_TXN, &request).error_code));
}

fn abort_and_begin(producer: &mut Transactor) {
    end(producer, false);
    begin(producer);
}

/// `None` if the broker closes the connection.
fn send(producer: &Transactor, connection: &mut Client, sequence: i32, value: &str) -> Option<ErrorCode> {
    send_request(connection, &producer.batch(TOPIC, sequence, NOW, value))
}

fn send_request(connection: &mut Client, request: &ProduceRequest) -> Option<ErrorCode> {
    match connection.try_ask(PRODUCE, request) {
        Ok(response) => ErrorCode::from_code(response.responses[0].partition_responses[0].error_code),
        Err(reply) => {
            assert!(matches!(reply, Reply::Closed));
            None
        }
    }
}

/// An error can leave before the connection closes.
fn assert_closes(connection: &mut Client) {
    assert!(matches!(connection.reply(PATIENCE), Reply::Closed));
}

const STORED: Option<ErrorCode> = Some(ErrorCode::None);
/// librdkafka aborts after this error, and continues with a new epoch.
const MUST_ABORT: Option<ErrorCode> = Some(ErrorCode::UnknownProducerId);
const CLOSED: Option<ErrorCode> = None;

#[test]
fn a_batch_with_the_sequences_of_an_aborted_one_is_not_acknowledged() {
    let (broker, mut producer) = start("CreateTime");
    let mut connection = connect(&broker);
    begin(&mut producer);
    assert_eq!(send(&producer, &mut connection, 0, "aborted"), STORED);
    assert_eq!(send(&producer, &mut connection, 0, "aborted"), STORED, "a retry");

    abort_and_begin(&mut producer);
    assert_eq!(send(&producer, &mut connection, 0, "next"), MUST_ABORT);
    assert_eq!(send(&producer, &mut connection, 5, "gap"), Some(ErrorCode::OutOfOrderSequenceNumber));
    assert_eq!(operate(broker.bootstrap(), &format!("consume {TOPIC} -e --uncommitted")), "aborted\n");
}

#[test]
fn a_delayed_decision_does_not_end_the_next_transaction() {
    for commits in [false, true] {
        let (broker, mut producer) = start("CreateTime");
        begin(&mut producer);
        let mut old = std::mem::replace(&mut producer.client, connect(&broker));
        end(&mut producer, commits);

        let mut connection = connect(&broker);
        begin(&mut producer);
        assert_eq!(send(&producer, &mut connection, 0, "next"), STORED);
        assert!(!old.try_ask(END_TXN, &producer.end_request(commits)).is_ok_and(|response| response.error_code == 0));
        assert_closes(&mut old);
        end(&mut producer, !commits);
    }
}

#[test]
fn a_delayed_addition_does_not_join_the_next_transaction() {
    let (broker, mut producer) = start("CreateTime");
    begin(&mut producer);
    let mut old = std::mem::replace(&mut producer.client, connect(&broker));
    abort_and_begin(&mut producer);

    let request = AddOffsetsToTxnRequest::default()
        .with_transactional_id(producer.id.clone())
        .with_producer_id(producer.producer_id.0.into())
        .with_producer_epoch(producer.epoch.0)
        .with_group_id(text(GROUP).into());
    assert!(!old.try_ask(3, &request).is_ok_and(|response| response.error_code == 0));
    assert_closes(&mut old);
}

fn topics_in_transaction(producer: &mut Transactor) -> usize {
    let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![producer.id.clone()]);
    producer.client.ask(0, &request).transaction_states[0].topics.len()
}

/// A long list takes many steps of the coordinator, so the producer's newer connection can come between them.
#[test]
fn a_request_changes_nothing_once_its_connection_has_a_successor() {
    let (broker, mut producer) = start("CreateTime");
    operate(broker.bootstrap(), "topic create late -p 1");
    // The first AddOffsetsToTxn is slow, because it creates a topic.
    add_group(&mut producer);
    let mut old = std::mem::replace(&mut producer.client, connect(&broker));

    let first = AddPartitionsToTxnTopic::default().with_name(TopicName(text(TOPIC))).with_partitions(vec![0; 90_000]);
    let last = AddPartitionsToTxnTopic::default().with_name(TopicName(text("late"))).with_partitions(vec![0]);
    let request = AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(producer.id.clone())
        .with_v3_and_below_producer_id(producer.producer_id.0.into())
        .with_v3_and_below_producer_epoch(producer.epoch.0)
        .with_v3_and_below_topics(vec![first, last]);
    assert!(old.request(3, &request));
    let began = std::time::Instant::now();
    while topics_in_transaction(&mut producer) < 2 {
        assert!(began.elapsed() < PATIENCE, "the first step has not run");
    }

    begin(&mut producer);
    let topics = topics_in_transaction(&mut producer);
    assert!(!matches!(old.reply_of_any_size(PATIENCE), Reply::Silence));
    assert_eq!(topics_in_transaction(&mut producer), topics);
}

#[test]
fn a_delayed_batch_that_arrives_first_fails_the_next_transaction() {
    for timestamp_type in ["CreateTime", "LogAppendTime"] {
        let (broker, mut producer) = start(timestamp_type);
        let [mut old, mut new] = [connect(&broker), connect(&broker)];
        begin(&mut producer);
        abort_and_begin(&mut producer);

        assert_eq!(send(&producer, &mut old, 0, "late"), STORED, "it could be the next transaction's");
        assert_eq!(send(&producer, &mut new, 0, "late"), STORED, "a retry");
        assert_eq!(send(&producer, &mut new, 0, "next"), MUST_ABORT);
    }
}

#[test]
fn the_first_abort_of_a_later_epoch_is_noticed() {
    let (broker, mut earlier) = start("CreateTime");
    let [mut old, mut new] = [connect(&broker), connect(&broker)];
    begin(&mut earlier);
    assert_eq!(send(&earlier, &mut old, 0, "earlier"), STORED);
    end(&mut earlier, true);

    let mut producer = Transactor::init(&broker, "shop");
    begin(&mut producer);
    abort_and_begin(&mut producer);
    assert_eq!(send(&producer, &mut new, 0, "next"), STORED);
    assert_eq!(send(&producer, &mut old, 1, "late"), CLOSED);
}

#[test]
fn a_restarted_leader_tells_a_retry_from_other_records() {
    let (mut broker, mut producer) = start("CreateTime");
    begin(&mut producer);
    abort_and_begin(&mut producer);
    assert_eq!(send(&producer, &mut connect(&broker), 0, "late"), STORED);

    broker.stop();
    broker.restart();
    let mut connection = connect(&broker);
    eventually(|| outcome(send(&producer, &mut connection, 0, "late").unwrap().code()));
    assert_eq!(send(&producer, &mut connection, 0, "next"), MUST_ABORT);
}

#[test]
fn a_retry_may_be_recompressed_and_have_another_timestamp_until_an_abort() {
    let (broker, mut producer) = start("CreateTime");
    let mut connection = connect(&broker);
    let later = TimestampMs(NOW.0 + 1);
    begin(&mut producer);
    assert_eq!(send(&producer, &mut connection, 0, "first"), STORED);
    assert_eq!(send_request(&mut connection, &producer.batch(TOPIC, 0, later, "first")), STORED);

    abort_and_begin(&mut producer);
    assert_eq!(send(&producer, &mut connection, 1, "second"), STORED);
    operate(broker.bootstrap(), &format!("config set topic {TOPIC} compression.type=gzip"));
    assert_eq!(send(&producer, &mut connection, 1, "second"), STORED);
    assert_eq!(send_request(&mut connection, &producer.batch(TOPIC, 1, later, "second")), MUST_ABORT);
}

#[test]
fn a_delayed_batch_that_arrives_second_closes_its_connection() {
    let (broker, mut producer) = start("CreateTime");
    let [mut oldest, mut older, mut old, mut new] = [(); 4].map(|()| connect(&broker));
    begin(&mut producer);
    abort_and_begin(&mut producer);

    assert_eq!(send(&producer, &mut new, 0, "next"), STORED);
    assert_eq!(send(&producer, &mut old, 1, "late"), CLOSED);
    end(&mut producer, true);

    begin(&mut producer);
    assert_eq!(send(&producer, &mut older, 1, "later"), CLOSED);
    assert_eq!(send(&producer, &mut oldest, 0, "latest"), CLOSED);
    assert_eq!(send(&producer, &mut new, 1, "last"), STORED);
    end(&mut producer, true);
    await_output(broker.bootstrap(), &format!("consume {TOPIC} -e"), "next\nlast\n");
}

#[test]
fn a_normal_abort_and_a_pool_of_newer_connections_close_nothing() {
    let (broker, mut producer) = start("CreateTime");
    let mut connection = connect(&broker);
    begin(&mut producer);
    assert_eq!(send(&producer, &mut connection, 0, "aborted"), STORED);
    abort_and_begin(&mut producer);
    assert_eq!(send(&producer, &mut connection, 1, "a"), STORED);

    let mut pool = [connect(&broker), connect(&broker)];
    for (sequence, value) in (2..).zip(["b", "c", "d", "e"]) {
        assert_eq!(send(&producer, &mut pool[sequence as usize % 2], sequence, value), STORED);
    }
    end(&mut producer, true);
    await_output(broker.bootstrap(), &format!("consume {TOPIC} -e"), "a\nb\nc\nd\ne\n");
}

fn add_group(producer: &mut Transactor) {
    let request = AddOffsetsToTxnRequest::default()
        .with_transactional_id(producer.id.clone())
        .with_producer_id(producer.producer_id.0.into())
        .with_producer_epoch(producer.epoch.0)
        .with_group_id(text(GROUP).into());
    eventually(|| outcome(producer.client.ask(3, &request).error_code));
}

/// Returns whether the offset is stored in the transaction.
fn commit_offset(producer: &Transactor, connection: &mut Client, offset: i64) -> bool {
    commit_offset_with(TXN_OFFSET_COMMIT, producer, connection, offset)
}

fn commit_offset_with(version: i16, producer: &Transactor, connection: &mut Client, offset: i64) -> bool {
    let partition = TxnOffsetCommitRequestPartition::default().with_committed_offset(offset);
    let topic =
        TxnOffsetCommitRequestTopic::default().with_name(TopicName(text(TOPIC))).with_partitions(vec![partition]);
    let request = TxnOffsetCommitRequest::default()
        .with_transactional_id(producer.id.clone())
        .with_group_id(text(GROUP).into())
        .with_producer_id(producer.producer_id.0.into())
        .with_producer_epoch(producer.epoch.0)
        .with_topics(vec![topic]);
    let response = connection.try_ask(version, &request);
    response.is_ok_and(|response| response.topics[0].partitions[0].error_code == 0)
}

#[test]
fn a_delayed_offset_does_not_replace_that_of_the_next_transaction() {
    let (broker, mut producer) = start("CreateTime");
    let [mut old, mut new] = [connect(&broker), connect(&broker)];
    add_group(&mut producer);
    end(&mut producer, false);
    add_group(&mut producer);

    assert!(commit_offset(&producer, &mut new, 10));
    assert!(!commit_offset(&producer, &mut old, 99));
    assert!(old.try_ask(3, &FindCoordinatorRequest::default()).is_err(), "the connection is closed");
    assert!(commit_offset(&producer, &mut new, 11));
}

#[test]
fn a_delayed_offset_of_a_committed_transaction_does_not_replace_that_of_the_next() {
    let (broker, mut producer) = start("CreateTime");
    let mut old = connect(&broker);
    // The second round's connection is from after the first commit.
    for offset in [10, 20] {
        add_group(&mut producer);
        assert!(commit_offset(&producer, &mut old, offset));
        end(&mut producer, true);
        add_group(&mut producer);

        let mut new = connect(&broker);
        assert!(commit_offset(&producer, &mut new, offset + 1));
        assert!(!commit_offset(&producer, &mut old, offset));
        assert_closes(&mut old);
        old = new;
    }
}

#[test]
fn a_delayed_offset_does_not_replace_a_later_one_of_its_transaction() {
    for version in [TXN_OFFSET_COMMIT, 5] {
        let (broker, mut producer) = start("CreateTime");
        let [mut old, mut new] = [connect(&broker), connect(&broker)];
        add_group(&mut producer);
        assert!(commit_offset_with(version, &producer, &mut new, 20));
        assert!(!commit_offset_with(version, &producer, &mut old, 10));
        assert_closes(&mut old);
    }
}

#[test]
fn a_commit_closes_no_connection_for_records() {
    let (broker, mut producer) = start("CreateTime");
    let [mut old, mut new] = [connect(&broker), connect(&broker)];
    begin(&mut producer);
    assert_eq!(send(&producer, &mut old, 0, "first"), STORED);
    end(&mut producer, true);

    begin(&mut producer);
    assert_eq!(send(&producer, &mut new, 1, "second"), STORED);
    assert_eq!(send(&producer, &mut old, 2, "third"), STORED);
}
