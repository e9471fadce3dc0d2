//! The requests of a librdkafka producer that aborts after it has lost a batch's acknowledgement.

use thalweg_client::text;
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use thalweg_protocol::messages::{AddPartitionsToTxnRequest, TopicName};
use thalweg_testkit::{Broker, Options, eventually, operate};

use super::{Transactor, outcome};

const TOPIC: &str = "orders";

// With these versions, a producer keeps its epoch from one transaction to the next.
const PRODUCE: i16 = 10;
const END_TXN: i16 = 3;

fn begin(producer: &mut Transactor) {
    let topic = AddPartitionsToTxnTopic::default().with_name(TopicName(text(TOPIC))).with_partitions(vec![0]);
    let request = AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(producer.id.clone())
        .with_v3_and_below_producer_id(producer.producer_id.0.into())
        .with_v3_and_below_producer_epoch(producer.epoch.0)
        .with_v3_and_below_topics(vec![topic]);

    eventually(|| {
        let topics = producer.client.ask(3, &request).results_by_topic_v3_and_below;
        outcome(topics[0].results_by_partition[0].partition_error_code)
    });
}

fn send_first_batch(producer: &mut Transactor, value: &str) -> ErrorCode {
    let request = producer.first_batch(TOPIC, value);
    let response = producer.client.ask(PRODUCE, &request);
    ErrorCode::from_code(response.responses[0].partition_responses[0].error_code).unwrap()
}

#[test]
fn a_batch_with_the_sequences_of_an_aborted_one_is_not_acknowledged() {
    let broker = Broker::start(Options::default().property("transaction.state.log.num.partitions", 1));
    operate(broker.bootstrap(), &format!("topic create {TOPIC} -p 1"));
    let mut producer = Transactor::init(&broker, "shop");

    begin(&mut producer);
    assert_eq!(send_first_batch(&mut producer, "aborted"), ErrorCode::None);
    assert_eq!(send_first_batch(&mut producer, "aborted"), ErrorCode::None, "a retry");
    let abort = producer.end_request(false);
    eventually(|| outcome(producer.client.ask(END_TXN, &abort).error_code));

    begin(&mut producer);
    assert_eq!(send_first_batch(&mut producer, "next"), ErrorCode::OutOfOrderSequenceNumber);
    assert_eq!(operate(broker.bootstrap(), &format!("consume {TOPIC} -e --uncommitted")), "aborted\n");
}
