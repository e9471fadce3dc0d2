//! Clients with quotas, against a real broker with two cores: who is over his quota is held to it, and nobody else notices.
//!
//! Times have a lower bound that follows from the quota, and an upper one that only a broker which forgets somebody reaches.

use std::time::{Duration, Instant};

use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{Offset, TopicPartitionList};
use thalweg_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use thalweg_protocol::messages::create_topics_request::CreatableTopic;
use thalweg_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use thalweg_protocol::messages::metadata_request::MetadataRequestTopic;
use thalweg_protocol::messages::{
    AlterClientQuotasRequest, CreateTopicsRequest, DescribeClientQuotasRequest, FetchRequest, HeartbeatRequest,
    MetadataRequest,
};
use thalweg_testkit::{Broker, Options};

use crate::asker::{Asker, string, topic_name};

const PATIENCE: Duration = Duration::from_secs(120);
const RECORD_BYTES: usize = 10_000;

/// Three samples: a client may have two seconds' worth, and a part of a third, before it is throttled.
fn start() -> (Broker, Asker) {
    let options = Options::default().property("quota.window.num", 3).property("controller.quota.window.num", 1);
    let broker = Broker::start(options);
    let asker = Asker::new(broker.bootstrap(), "quotas-");
    (broker, asker)
}

/// Sets a quota, or removes it; the error's code and message.
fn alter(asker: &mut Asker, entity: &[(&str, Option<&str>)], key: &str, value: Option<f64>) -> (i16, Option<String>) {
    let parts = entity
        .iter()
        .map(|(kind, name)| EntityData::default().with_entity_type(string(kind)).with_entity_name(name.map(string)));
    let change = OpData::default().with_key(string(key)).with_value(value.unwrap_or(0.0)).with_remove(value.is_none());
    let entry = EntryData::default().with_entity(parts.collect()).with_ops(vec![change]);
    let request = AlterClientQuotasRequest::default().with_entries(vec![entry]);
    let answer = asker.quietly(1, &request).unwrap();
    assert_eq!(answer.entries.len(), 1);
    (answer.entries[0].error_code, answer.entries[0].error_message.as_ref().map(ToString::to_string))
}

fn set(asker: &mut Asker, entity: &[(&str, Option<&str>)], key: &str, value: Option<f64>) {
    assert_eq!(alter(asker, entity, key, value), (0, None));
}

pub(crate) fn set_for_all(broker: &Broker, key: &str, value: f64) {
    set(&mut Asker::new(broker.bootstrap(), "quotas-"), &[("user", None)], key, Some(value));
}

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

fn throttled(broker: &Broker, quota: &str) -> u64 {
    broker.metric(&format!("thalweg_throttled_requests_total{{quota=\"{quota}\"}}"))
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

/// Every answer tells the time; then the connection is not read for as long.
#[test]
fn requests_beyond_the_percentage_are_answered_and_the_next_waits() {
    let (broker, mut asker) = start();
    set(&mut asker, &[("user", None)], "request_percentage", Some(0.00001));
    let told = asker.quietly(12, &MetadataRequest::default()).unwrap().throttle_time_ms;
    assert!((1..=1000).contains(&told), "{told} ms, and a window is 1 s");
    let began = Instant::now();
    let again = asker.quietly(4, &HeartbeatRequest::default()).unwrap();
    assert!(began.elapsed() > Duration::from_millis(told as u64 / 2), "{told} ms told, {:?} waited", began.elapsed());
    assert!(again.throttle_time_ms > 0);
    assert!(throttled(&broker, "request_percentage") >= 2);
    set(&mut asker, &[("user", None)], "request_percentage", None);
    assert_eq!(asker.quietly(12, &MetadataRequest::default()).unwrap().throttle_time_ms, 0);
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

#[test]
fn partitions_beyond_the_quota_are_refused() {
    let (_broker, mut asker) = start();
    set(&mut asker, &[("user", Some("ANONYMOUS"))], "controller_mutation_rate", Some(2.0));
    let topics = ["one", "two"].map(|name| {
        CreatableTopic::default().with_name(topic_name(name)).with_num_partitions(8).with_replication_factor(1)
    });
    let request = CreateTopicsRequest::default().with_topics(topics.to_vec()).with_timeout_ms(10_000);
    let answer = asker.quietly(7, &request).unwrap();
    // 2 tokens are enough to begin with 8 partitions; 6 are owed then.
    let codes: Vec<i16> = answer.topics.iter().map(|topic| topic.error_code).collect();
    assert_eq!(codes, [0, 89], "{answer:?}");
    assert!((1..=3000).contains(&answer.throttle_time_ms), "{}", answer.throttle_time_ms);
}

/// Asking for a topic may create it.
#[test]
fn topics_made_in_passing_count_as_others() {
    let (_broker, mut asker) = start();
    set(&mut asker, &[("user", Some("ANONYMOUS"))], "controller_mutation_rate", Some(1.0));
    let topics = ["a", "b", "c"].map(|name| MetadataRequestTopic::default().with_name(Some(topic_name(name))));
    let request = MetadataRequest::default().with_topics(Some(topics.to_vec())).with_allow_auto_topic_creation(true);
    let answer = asker.quietly(12, &request).unwrap();
    // One token is enough for the first, and with none owed the second may be had on credit.
    assert!(answer.throttle_time_ms > 0);
    let answer = asker.quietly(12, &request.with_allow_auto_topic_creation(false)).unwrap();
    let codes: Vec<i16> = answer.topics.iter().map(|topic| topic.error_code).collect();
    assert_eq!(codes, [0, 0, 3], "{answer:?}");
}

#[test]
fn quotas_are_checked_and_described_as_kafka_does() {
    let (_broker, mut asker) = start();
    let (client, ip) = ([("client-id", Some("c"))], [("ip", Some("10.0.0.1"))]);
    let refused = [
        (&[][..], "producer_byte_rate", 1.0, "Invalid empty client quota entity"),
        (&client, "no_such_rate", 1.0, "Invalid configuration key no_such_rate"),
        (&client, "connection_creation_rate", 1.0, "Invalid configuration key connection_creation_rate"),
        (&ip, "producer_byte_rate", 1.0, "Invalid configuration key producer_byte_rate"),
        (&client, "producer_byte_rate", 0.0, "Quota producer_byte_rate must be greater than 0"),
        (&client, "producer_byte_rate", 1.5, "producer_byte_rate cannot be a fractional value."),
        (&[("planet", None)], "producer_byte_rate", 1.0, "Unhandled client quota entity type: planet"),
        (&[("user", Some(""))], "producer_byte_rate", 1.0, "Empty user not supported"),
        (
            &[("ip", Some("no address"))],
            "connection_creation_rate",
            1.0,
            "no address is not a valid IP or resolvable host.",
        ),
    ];
    for (entity, key, value, message) in refused {
        assert_eq!(alter(&mut asker, entity, key, Some(value)), (42, Some(message.to_owned())));
    }
    set(&mut asker, &client, "request_percentage", Some(12.5));
    set(&mut asker, &ip, "connection_creation_rate", Some(7.0));
    let all = asker.quietly(1, &DescribeClientQuotasRequest::default()).unwrap().entries.unwrap();
    let values: Vec<_> =
        all.iter().flat_map(|entry| &entry.values).map(|value| (value.key.as_str(), value.value)).collect();
    assert_eq!(values, [("request_percentage", 12.5), ("connection_creation_rate", 7.0)]);
}
