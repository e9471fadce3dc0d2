//! A disk on which no replica can be made any more: a small memory file system with a number of files that is used up.

use std::time::{Duration, Instant};

use futures::executor::block_on;
use rdkafka::ClientConfig;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::producer::{BaseRecord, DefaultProducerContext, Producer as _, ThreadedProducer};
use thalweg_testkit::SmallDisk;
use thalweg_testkit::{Broker, Options};

const PATIENCE: Duration = Duration::from_secs(60);
const PARTITIONS: i32 = 100;
/// Enough for the broker's own files and a topic, not for a hundred partitions.
const FILES_FEW: &str = "size=512m,nr_inodes=60";
const FILES_MANY: &str = "remount,size=512m,nr_inodes=4000";

pub(crate) fn run() {
    if !thalweg_testkit::have("no-room", SmallDisk::NEEDS) {
        return;
    }
    let dir = thalweg_testkit::scratch_dir();
    let small = SmallDisk::mount(dir.path(), FILES_FEW);
    let data = dir.path().join("data");
    let mut broker = Broker::start(Options::default().property("log.dirs", data.display()));
    create(&broker, "before", 1);
    write(&broker, "before", 1);
    create(&broker, "many", PARTITIONS);
    assert!(broker.is_running(), "a full disk ends nothing");
    assert!(broker.log().contains("no disk space for this replica"), "{}", broker.log_tail());
    write(&broker, "before", 1);
    assert!(led(&broker, "many") < PARTITIONS as usize, "there was room after all");

    small.remount(FILES_MANY);
    let deadline = Instant::now() + PATIENCE;
    while led(&broker, "many") < PARTITIONS as usize {
        assert!(Instant::now() < deadline, "{} of {PARTITIONS} partitions are led", led(&broker, "many"));
        std::thread::sleep(Duration::from_millis(100));
    }
    write(&broker, "many", PARTITIONS);
    broker.kill9();
    broker.restart();
    write(&broker, "many", PARTITIONS);
    broker.stop();
}

fn config(broker: &Broker) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", broker.bootstrap()).set("message.timeout.ms", "30000");
    config
}

fn create(broker: &Broker, topic: &str, partitions: i32) {
    let admin: AdminClient<DefaultClientContext> = config(broker).create().unwrap();
    let topic = NewTopic::new(topic, partitions, TopicReplication::Fixed(1));
    let created = block_on(admin.create_topics([&topic], &AdminOptions::new().request_timeout(Some(PATIENCE))));
    created.unwrap().into_iter().for_each(|result| drop(result.unwrap()));
}

/// One record to each partition, acknowledged.
fn write(broker: &Broker, topic: &str, partitions: i32) {
    let producer: ThreadedProducer<DefaultProducerContext> = config(broker).create().unwrap();
    for partition in 0..partitions {
        let record = BaseRecord::<(), _>::to(topic).partition(partition).payload("x");
        producer.send(record).map_err(|(error, _)| error).unwrap();
    }
    producer.flush(PATIENCE).unwrap();
    let reader: BaseConsumer = config(broker).create().unwrap();
    for partition in 0..partitions {
        let (_, end) = reader.fetch_watermarks(topic, partition, PATIENCE).unwrap();
        assert!(end > 0, "{topic}-{partition} has no record");
    }
}

fn led(broker: &Broker, topic: &str) -> usize {
    let reader: BaseConsumer = config(broker).create().unwrap();
    let known = reader.fetch_metadata(Some(topic), PATIENCE).unwrap();
    known.topics()[0].partitions().iter().filter(|partition| partition.leader() >= 0).count()
}
