//! Quotas on a real broker with two cores. A client over its quota is throttled, and others are unaffected.
//!
//! The lower bounds on times follow from the quota. The upper bounds catch a client that is never resumed.

use std::time::{Duration, Instant};

use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{Offset, TopicPartitionList};
use thalweg_protocol::messages::FetchRequest;
use thalweg_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use thalweg_testkit::Broker;
use thalweg_testkit::requests::quotas::{set, set_for_all, start, throttled};

const PATIENCE: Duration = Duration::from_secs(120);
const RECORD_BYTES: usize = 10_000;

fn client(broker: &Broker, id: &str) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", broker.bootstrap()).set("client.id", id).set("group.id", "none");
    // One batch per request, and not all of them at once: what is sent before the first answer is not held back.
    config.set("batch.size", "50000").set("max.in.flight", "2").set("fetch.message.max.bytes", "100000");
    config
}

/// Produces so many records to one partition; how long it took until all were acknowledged.
fn produce(config: &ClientConfig, topic: &str, partition: i32, records: usize) -> Duration {
    let began = Instant::now();
    let producer: BaseProducer = config.create().unwrap();
    let payload = vec![7u8; RECORD_BYTES];
    for _ in 0..records {
        producer.send(BaseRecord::<(), _>::to(topic).partition(partition).payload(&payload)).unwrap();
    }
    producer.flush(PATIENCE).unwrap();
    began.elapsed()
}

fn consume(config: &ClientConfig, topic: &str, partition: i32, records: usize) -> Duration {
    let consumer: BaseConsumer = config.create().unwrap();
    let mut partitions = TopicPartitionList::new();
    partitions.add_partition_offset(topic, partition, Offset::Beginning).unwrap();
    consumer.assign(&partitions).unwrap();
    let (began, mut read) = (Instant::now(), 0);
    while read < records {
        assert!(began.elapsed() < PATIENCE, "{read} of {records} records read");
        if let Some(message) = consumer.poll(Duration::from_millis(100)) {
            assert_eq!(message.unwrap().payload_len(), RECORD_BYTES);
            read += 1;
        }
    }
    began.elapsed()
}

/// Two partitions next to each other are on two cores: what goes through both counts together.
#[test]
fn clients_are_held_to_their_rates_and_others_are_not() {
    let (broker, mut asker) = start();
    asker.create("bytes", 2, &[]);
    let topic = asker.name("bytes");
    // 4 MB at 500 kB/s, of which 1.5 MB go at once, and what is under way when the first is throttled.
    let rate = Some(500_000.0);
    set(&mut asker, &[("client-id", Some("slow"))], "producer_byte_rate", rate);
    set(&mut asker, &[("client-id", Some("slow"))], "consumer_byte_rate", rate);
    let least = Duration::from_secs(4);
    let (slow, quick) = (client(&broker, "slow"), client(&broker, "quick"));
    for (quota, run) in [("producer_byte_rate", produce as fn(&_, &_, _, _) -> _), ("consumer_byte_rate", consume)] {
        let times = std::thread::scope(|scope| {
            let clients = [(&slow, 0), (&slow, 1), (&quick, 0), (&quick, 1)];
            let running = clients.map(|(config, partition)| {
                let topic = &topic;
                scope.spawn(move || run(config, topic, partition, 200))
            });
            running.map(|client| client.join().unwrap())
        });
        println!("{quota}: {times:?}");
        let (held, free) = (times[0].max(times[1]), times[2].max(times[3]));
        assert!(held > least, "4 MB in {held:?}");
        assert!(free < held, "the client without a quota took {free:?}, the one with {held:?}");
        assert!(throttled(&broker, quota) > 0);
    }
}

#[test]
fn removing_a_quota_frees_who_is_throttled() {
    let (broker, mut asker) = start();
    asker.create("freed", 1, &[]);
    let topic = asker.name("freed");
    let default = [("user", None), ("client-id", None)];
    set(&mut asker, &default, "producer_byte_rate", Some(1000.0));
    // A client of its own quota is none of those that the default is for.
    let own = [("user", Some("ANONYMOUS")), ("client-id", Some("own"))];
    set(&mut asker, &own, "producer_byte_rate", Some(1e9));
    produce(&client(&broker, "own"), &topic, 0, 100);
    assert_eq!(throttled(&broker, "producer_byte_rate"), 0);

    // 1 MB would take a quarter of an hour.
    let config = client(&broker, "other");
    std::thread::scope(|scope| {
        let producing = scope.spawn(|| produce(&config, &topic, 0, 100));
        let deadline = Instant::now() + PATIENCE;
        while throttled(&broker, "producer_byte_rate") == 0 {
            assert!(Instant::now() < deadline, "nobody was throttled");
            std::thread::sleep(Duration::from_millis(10));
        }
        set(&mut asker, &default, "producer_byte_rate", None);
        producing.join().unwrap();
    });
}

#[test]
fn a_fetch_that_can_never_fit_its_quota_is_served_and_then_throttled() {
    for (quota, value) in [("consumer_byte_rate", 100.0), ("request_percentage", 0.00001)] {
        let (broker, mut asker) = start();
        asker.create("large", 1, &[]);
        produce(&client(&broker, "writer"), &asker.name("large"), 0, 1);
        set_for_all(&broker, quota, value);
        let partition = FetchPartition::default().with_partition_max_bytes(1 << 20);
        let topic = FetchTopic::default().with_topic(asker.topic("large")).with_partitions(vec![partition]);
        let request = FetchRequest::default().with_max_bytes(1 << 20).with_topics(vec![topic]);
        let response = asker.quietly(12, &request).unwrap();
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        let bytes: usize = partitions.flat_map(|partition| &partition.records).map(|records| records.len()).sum();
        assert!(bytes > RECORD_BYTES && response.throttle_time_ms > 0, "{quota}: {bytes} bytes");
    }
}
