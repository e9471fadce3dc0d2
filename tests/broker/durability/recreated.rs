//! A topic that is deleted and made again at once: its partition has the same directory, and another core.

use std::time::Duration;

use futures::executor::block_on;
use rdkafka::ClientConfig;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use rdkafka::message::Message as _;
use rdkafka::producer::{BaseRecord, DefaultProducerContext, Producer as _, ThreadedProducer};
use rdkafka::{Offset, TopicPartitionList};
use thalweg_testkit::{Broker, Options};

const PATIENCE: Duration = Duration::from_secs(60);
const TOPIC: &str = "again";
const ROUNDS: usize = 6;
/// A core's write-ahead log is filled several times over: what is kept is in the directory.
const RECORDS: usize = 300;
const RECORD_BYTES: usize = 50_000;

pub(crate) fn run(options: Options) {
    let mut broker = Broker::start(options);
    for round in 0..ROUNDS {
        if round > 0 {
            delete(&broker);
        }
        create(&broker);
        write(&broker, round);
        assert_eq!(read(&broker), vec![round; RECORDS], "round {round}");
        if round % 2 == 1 {
            // The second time, whatever the first start tidied up is missing, if it was not its to tidy up.
            for kill in 1..=2 {
                broker.kill9();
                broker.restart();
                assert_eq!(read(&broker), vec![round; RECORDS], "round {round}, after kill {kill}");
                std::thread::sleep(Duration::from_secs(1));
            }
        }
    }
    broker.stop();
}

/// What a group committed is not there for the next topic of that name, though nobody asked for the group since the broker started.
pub(crate) fn inherits_no_offsets(options: Options) {
    let mut broker = Broker::start(options);
    create(&broker);
    let mut places = TopicPartitionList::new();
    places.add_partition_offset(TOPIC, 0, Offset::Offset(7)).unwrap();
    reader(&broker).commit(&places, CommitMode::Sync).unwrap();
    for (remakes, expected) in [(false, Offset::Offset(7)), (true, Offset::Invalid)] {
        broker.kill9();
        broker.restart();
        if remakes {
            delete(&broker);
            create(&broker);
        }
        let committed = reader(&broker).committed_offsets(places.clone(), PATIENCE).unwrap();
        assert_eq!(committed.find_partition(TOPIC, 0).unwrap().offset(), expected);
    }
    broker.stop();
}

fn create(broker: &Broker) {
    let topic = NewTopic::new(TOPIC, 1, TopicReplication::Fixed(1)).set("segment.bytes", "1048576");
    let made = block_on(admin(broker).create_topics([&topic], &patient())).unwrap();
    assert!(made.iter().all(Result::is_ok), "{made:?}");
}

fn delete(broker: &Broker) {
    let deleted = block_on(admin(broker).delete_topics(&[TOPIC], &patient())).unwrap();
    assert!(deleted.iter().all(Result::is_ok), "{deleted:?}");
}

fn reader(broker: &Broker) -> BaseConsumer {
    config(broker).set("group.id", "reader").create().unwrap()
}

fn config(broker: &Broker) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", broker.bootstrap()).set("message.timeout.ms", "30000");
    config
}

fn admin(broker: &Broker) -> AdminClient<DefaultClientContext> {
    config(broker).create().unwrap()
}

fn patient() -> AdminOptions {
    AdminOptions::new().request_timeout(Some(PATIENCE))
}

fn write(broker: &Broker, round: usize) {
    let producer: ThreadedProducer<DefaultProducerContext> =
        config(broker).set("batch.size", "100000").create().unwrap();
    let value = format!("{round}:{}", "x".repeat(RECORD_BYTES));
    for _ in 0..RECORDS {
        let record = BaseRecord::<(), _>::to(TOPIC).partition(0).payload(&value);
        producer.send(record).map_err(|(error, _)| error).unwrap();
    }
    producer.flush(PATIENCE).unwrap();
}

/// The round of every record that there is.
fn read(broker: &Broker) -> Vec<usize> {
    let consumer = reader(broker);
    let (start, end) = consumer.fetch_watermarks(TOPIC, 0, PATIENCE).unwrap();
    let mut places = TopicPartitionList::new();
    places.add_partition_offset(TOPIC, 0, Offset::Beginning).unwrap();
    consumer.assign(&places).unwrap();
    let mut rounds = Vec::new();
    while rounds.len() < usize::try_from(end - start).unwrap() {
        let message =
            consumer.poll(PATIENCE).unwrap_or_else(|| panic!("{} of {end} came\n{}", rounds.len(), broker.log_tail()));
        let message = message.unwrap();
        let text = std::str::from_utf8(message.payload().unwrap()).unwrap();
        rounds.push(text.split(':').next().unwrap().parse().unwrap());
    }
    rounds
}
