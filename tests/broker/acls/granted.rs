//! What a client may do once a rule says so, with a client library of its own.

use std::time::{Duration, Instant};

use rdkafka::ClientConfig;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::Message as _;
use rdkafka::producer::{FutureProducer, FutureRecord};

use crate::acls::doors::{Doors, LITERAL, PREFIXED};

const PATIENCE: Duration = Duration::from_secs(30);
const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const TRANSACTIONAL_ID: i8 = 5;
const READ: i8 = 3;
const WRITE: i8 = 4;
const CREATE: i8 = 5;

fn stranger(doors: &Doors) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", &doors.stranger).set("topic.metadata.refresh.interval.ms", "200");
    config
}

/// Why a record was not taken, if it was not.
fn produce(doors: &Doors, settings: &[(&str, &str)], topic: &str) -> Option<RDKafkaErrorCode> {
    let mut config = stranger(doors);
    config.set("message.timeout.ms", "10000");
    for (key, value) in settings {
        config.set(*key, *value);
    }
    let producer: FutureProducer = config.create().unwrap();
    let record = FutureRecord::to(topic).key("key").payload("value");
    futures::executor::block_on(producer.send(record, PATIENCE)).err().map(|(error, _)| code(&error))
}

fn code(error: &KafkaError) -> RDKafkaErrorCode {
    error.rdkafka_error_code().unwrap_or_else(|| panic!("{error}"))
}

/// The first record of a topic, or the first error.
fn consume(doors: &Doors, group: &str, topic: &str) -> Result<String, RDKafkaErrorCode> {
    let mut config = stranger(doors);
    config.set("group.id", group).set("auto.offset.reset", "earliest");
    let consumer: BaseConsumer = config.create().unwrap();
    consumer.subscribe(&[topic]).unwrap();
    let deadline = Instant::now() + PATIENCE;
    while Instant::now() < deadline {
        match consumer.poll(Duration::from_millis(100)) {
            Some(Ok(message)) => return Ok(String::from_utf8(message.payload().unwrap().to_vec()).unwrap()),
            Some(Err(error)) => return Err(code(&error)),
            None => {}
        }
    }
    panic!("neither a record nor an error of {topic}");
}

fn create_topic(bootstrap: &str, name: &str) -> Result<(), RDKafkaErrorCode> {
    let admin: AdminClient<DefaultClientContext> =
        ClientConfig::new().set("bootstrap.servers", bootstrap).create().unwrap();
    let topic = NewTopic::new(name, 1, TopicReplication::Fixed(1));
    let created = futures::executor::block_on(admin.create_topics([&topic], &AdminOptions::new())).unwrap();
    created.into_iter().next().unwrap().map(drop).map_err(|(_, code)| code)
}

#[test]
fn rules_open_what_they_say_and_close_it_when_they_go() {
    let doors = Doors::open();
    create_topic(&doors.admin, "orders-1").unwrap();
    let denied = Some(RDKafkaErrorCode::TopicAuthorizationFailed);
    assert_eq!(produce(&doors, &[], "orders-1"), denied);

    doors.allow((TOPIC, "orders-", PREFIXED), WRITE);
    assert_eq!(produce(&doors, &[], "orders-1"), None);
    assert_eq!(produce(&doors, &[("enable.idempotence", "true")], "orders-1"), None, "who may write may do it once");
    assert_eq!(produce(&doors, &[], "others-1"), denied);

    // To read takes a right to the topic and one to the group.
    assert_eq!(consume(&doors, "readers", "orders-1"), Err(RDKafkaErrorCode::GroupAuthorizationFailed));
    doors.allow((GROUP, "readers", LITERAL), READ);
    assert_eq!(consume(&doors, "readers", "orders-1"), Err(RDKafkaErrorCode::TopicAuthorizationFailed));
    doors.allow((TOPIC, "orders-1", LITERAL), READ);
    assert_eq!(consume(&doors, "readers", "orders-1").unwrap(), "value");

    assert_eq!(create_topic(&doors.stranger, "orders-2"), Err(RDKafkaErrorCode::TopicAuthorizationFailed));
    doors.allow((TOPIC, "orders-", PREFIXED), CREATE);
    assert_eq!(create_topic(&doors.stranger, "orders-2"), Ok(()));

    assert_eq!(doors.forbid(), 4);
    assert_eq!(produce(&doors, &[], "orders-1"), denied);
    doors.close();
}

#[test]
fn transactions_take_a_right_to_their_id() {
    let doors = Doors::open();
    create_topic(&doors.admin, "ledger").unwrap();
    doors.allow((TOPIC, "ledger", LITERAL), WRITE);
    let transact = || -> Result<(), KafkaError> {
        use rdkafka::producer::Producer as _;
        let producer: FutureProducer = stranger(&doors).set("transactional.id", "books").create()?;
        producer.init_transactions(PATIENCE)?;
        producer.begin_transaction()?;
        let record = FutureRecord::to("ledger").key("key").payload("value");
        futures::executor::block_on(producer.send(record, PATIENCE)).map_err(|(error, _)| error)?;
        producer.commit_transaction(PATIENCE)
    };
    let refused = code(&transact().unwrap_err());
    assert_eq!(refused, RDKafkaErrorCode::TransactionalIdAuthorizationFailed);
    doors.allow((TRANSACTIONAL_ID, "bo", PREFIXED), WRITE);
    transact().unwrap();
    doors.close();
}
