//! An idle partition costs its session nothing, and the session still hears of each of its changes.

use std::time::Duration;

use rdkafka::producer::{FutureProducer, Producer as _};
use thalweg_protocol::messages::create_acls_request::AclCreation;
use thalweg_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use thalweg_protocol::messages::fetch_request::ForgottenTopic;
use thalweg_protocol::messages::{CreateAclsRequest, DeleteRecordsRequest, DeleteTopicsRequest};
use thalweg_testkit::{Broker, Cluster, Options};

use crate::asker::{string, topic_name};
use crate::cluster::client;
use crate::consumer::{Consumer, FOR_EVER_MS, write};
use crate::share_member::create_topic;
use crate::wire::{Client, PATIENCE, Reply};

const TOPIC: &str = "topic";
const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const TOPIC_AUTHORIZATION_FAILED: i16 = 29;

fn start(options: Options, partitions: i32) -> (Broker, Client, Consumer) {
    let broker = Broker::start(options);
    create_topic(broker.bootstrap(), TOPIC, partitions);
    let (writer, consumer) =
        (Client::connect(broker.bootstrap()), Consumer::new(broker.bootstrap(), TOPIC, partitions));
    (broker, writer, consumer.idle())
}

fn is_waiting(consumer: &mut Consumer) -> bool {
    matches!(consumer.client.reply(Duration::from_millis(200)), Reply::Silence)
}

#[test]
fn a_response_has_the_partitions_that_changed_on_any_core() {
    let (_broker, mut writer, mut consumer) = start(Options::default().cores(3), 6);
    for partition in (0..6).cycle().take(60) {
        write(&mut writer, TOPIC, partition, 10);
        assert!(consumer.fetch(0).into_keys().eq([partition]), "an acknowledged record is there at once");
        consumer.send(FOR_EVER_MS);
        write(&mut writer, TOPIC, 5 - partition, 10);
        assert!(consumer.receive().into_keys().eq([5 - partition]));
    }
    let forgotten = ForgottenTopic::default().with_topic(topic_name(TOPIC)).with_partitions(vec![1]);
    consumer.fetch(0);
    consumer.request.forgotten_topics_data = vec![forgotten];
    consumer.send(FOR_EVER_MS);
    write(&mut writer, TOPIC, 1, 10);
    assert!(is_waiting(&mut consumer));
    write(&mut writer, TOPIC, 5, 10);
    assert!(consumer.receive().into_keys().eq([5]));
}

#[test]
fn the_minimum_size_adds_up_over_cores() {
    let (_broker, mut writer, mut consumer) = start(Options::default(), 4);
    consumer.request.min_bytes = 4000;
    consumer.send(FOR_EVER_MS);
    (0..3).for_each(|partition| write(&mut writer, TOPIC, partition, 1000));
    assert!(is_waiting(&mut consumer));
    write(&mut writer, TOPIC, 0, 1000);
    consumer.receive();
    assert!(consumer.positions.values().eq(&[2, 1, 1, 0]));
}

#[test]
fn a_record_costs_the_same_in_a_large_session() {
    let (broker, mut writer, large) = start(Options::default().cores(1), 1000);
    let [of_one, of_many] = [Consumer::new(broker.bootstrap(), TOPIC, 1).idle(), large].map(|consumer| {
        let mut consumer = consumer.idle();
        let before = crate::placement::cpu_time(&broker);
        for _ in 0..500 {
            consumer.send(FOR_EVER_MS);
            write(&mut writer, TOPIC, 0, 10);
            assert_eq!(consumer.receive().len(), 1);
        }
        crate::placement::cpu_time(&broker) - before
    });
    assert!(of_many <= 2 * of_one, "{of_many:?} against {of_one:?}");
}

#[test]
fn an_idle_session_hears_of_the_log_start_a_deletion_and_a_denial() {
    let options = Options::default()
        .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .property("allow.everyone.if.no.acl.found", true);
    let (broker, mut admin, mut consumer) = start(options, 2);
    write(&mut admin, TOPIC, 1, 10);
    consumer.read_up_to(&[0, 1]);
    let partition = DeleteRecordsPartition::default().with_partition_index(1).with_offset(1);
    let topic = DeleteRecordsTopic::default().with_name(topic_name(TOPIC)).with_partitions(vec![partition]);
    admin.ask(2, &DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000));
    assert_eq!(consumer.fetch(0)[&1].log_start_offset, 1);

    consumer.send(FOR_EVER_MS);
    admin.ask(5, &DeleteTopicsRequest::default().with_topic_names(vec![topic_name(TOPIC)]).with_timeout_ms(30_000));
    assert!(consumer.receive().values().any(|data| data.error_code != 0));
    assert_eq!(consumer.fetch(FOR_EVER_MS)[&0].error_code, UNKNOWN_TOPIC_OR_PARTITION);
    create_topic(broker.bootstrap(), TOPIC, 2);
    (0..2).for_each(|partition| write(&mut admin, TOPIC, partition, 10));
    consumer.read_up_to(&[1, 1]);

    let mut consumer = consumer.idle();
    let for_another = AclCreation::default()
        .with_resource_type(2)
        .with_resource_name(string(TOPIC))
        .with_resource_pattern_type(3)
        .with_principal(string("User:another"))
        .with_host(string("*"))
        .with_operation(3)
        .with_permission_type(3);
    assert_eq!(admin.ask(3, &CreateAclsRequest::default().with_creations(vec![for_another])).results[0].error_code, 0);
    assert_eq!(consumer.fetch(FOR_EVER_MS)[&0].error_code, TOPIC_AUTHORIZATION_FAILED);
}

#[test]
fn a_read_committed_session_wakes_at_the_marker() {
    let (broker, _, mut consumer) = start(Options::default(), 2);
    consumer.request.isolation_level = 1;
    let producer: FutureProducer = client::config(broker.bootstrap()).set("transactional.id", "id").create().unwrap();
    producer.init_transactions(PATIENCE).unwrap();
    producer.begin_transaction().unwrap();
    client::send(&producer, TOPIC, 1, "aborted");
    let open = &consumer.fetch(0)[&1];
    assert_eq!((open.high_watermark, open.last_stable_offset, consumer.positions[&1]), (1, 0, 0));
    consumer.send(FOR_EVER_MS);
    assert!(is_waiting(&mut consumer));
    producer.abort_transaction(PATIENCE).unwrap();
    let ended = &consumer.receive()[&1];
    assert_eq!((ended.last_stable_offset, ended.aborted_transactions.as_ref().map(Vec::len)), (2, Some(1)));
}

#[test]
fn records_that_a_quota_withheld_come_without_another_change() {
    let (broker, mut writer, mut consumer) = start(Options::default().property("quota.window.num", 2), 2);
    thalweg_testkit::requests::quotas::set_for_all(&broker, "consumer_byte_rate", 20_000.0);
    for end in 1.. {
        write(&mut writer, TOPIC, 0, 15_000);
        if consumer.fetch(FOR_EVER_MS).is_empty() {
            return consumer.read_up_to(&[end, 0]);
        }
        assert!(end < 100, "no response was withheld");
    }
}

#[test]
fn a_session_outlives_a_request_whose_client_left() {
    let (broker, mut writer, mut consumer) = start(Options::default().cores(1), 2);
    consumer.request.min_bytes = 1 << 20;
    consumer.send(FOR_EVER_MS);
    write(&mut writer, TOPIC, 1, 10);
    assert!(is_waiting(&mut consumer));
    consumer.client = Client::connect(broker.bootstrap());
    broker.await_metric("thalweg_memory_used_bytes{core=\"0\",budget=\"waiting\"}", 0);
    (consumer.request.min_bytes, consumer.request.session_epoch) = (1, consumer.request.session_epoch + 1);
    assert!(consumer.fetch(FOR_EVER_MS).into_keys().eq([1]) && consumer.positions[&1] == 1);
}

#[test]
fn a_consumer_continues_after_its_connection_has_moved() {
    let (broker, _, mut consumer) = start(Options::default(), 2);
    // Writes to one partition move the connection to that partition's core.
    for (partition, ends) in [(0, [70, 0]), (1, [70, 70])] {
        (0..70).for_each(|_| write(&mut consumer.client, TOPIC, partition, 10));
        consumer.read_up_to(&ends);
    }
    assert!(broker.metric("thalweg_connections_moved_total") > 0);
}

#[test]
fn sessions_at_followers_hear_of_records_through_a_change_of_leader() {
    let mut cluster = Cluster::start::<3>(Options::default().cores(1));
    let bootstrap = cluster.bootstrap();
    client::create_topic(&bootstrap, TOPIC, 1, 3);
    let (leader, producer) = (client::leader(&bootstrap, TOPIC, 0, -1), client::producer(&bootstrap));
    let followers = (1..=3).filter(|node| *node != leader);
    let mut consumers: Vec<_> =
        followers.map(|node| Consumer::new(cluster.get(node).bootstrap(), TOPIC, 1).idle()).collect();
    client::send(&producer, TOPIC, 0, "before");
    consumers.iter_mut().for_each(|consumer| consumer.read_up_to(&[1]));
    cluster.node(leader).kill9();
    client::send(&producer, TOPIC, 0, "after");
    consumers.iter_mut().for_each(|consumer| consumer.read_up_to(&[2]));
}
