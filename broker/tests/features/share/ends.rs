//! How a member's session ends, and what becomes of the records that it had.

use std::time::Duration;

use thalweg_client::{text, topic_name};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::read_share_group_state_request::{PartitionData, ReadStateData};
use thalweg_protocol::messages::{DeleteTopicsRequest, ReadShareGroupStateRequest};
use thalweg_testkit::{Broker, Options, operate};
use uuid::Uuid;

use crate::share_member::{Ack, Delivered, Member, create_group, create_topic, produce};
use crate::wire::Client;

const TOPIC: &str = "ended";
const GROUP: &str = "ends";
/// Longer than these tests take: what comes again does not come because its lock ran out.
const LOCK_MS: i32 = 600_000;
const WAIT_MS: i32 = 15_000;

/// A broker with ten records, and the topic's id.
fn start() -> (Broker, Uuid) {
    start_with(Options::default())
}

fn start_with(options: Options) -> (Broker, Uuid) {
    let options = options
        .property("share.coordinator.state.topic.num.partitions", 3)
        .property("offsets.topic.num.partitions", 1)
        .property("group.share.max.record.lock.duration.ms", LOCK_MS)
        .property("group.share.record.lock.duration.ms", LOCK_MS);
    let broker = Broker::start(options);
    let topic = create_topic(broker.bootstrap(), TOPIC, 1);
    create_group(broker.bootstrap(), GROUP, TOPIC);
    assert_eq!(produce(&mut Client::connect(broker.bootstrap()), TOPIC, 0, 10), Some(0));
    (broker, topic)
}

fn member(broker: &Broker, id: u128, topic: Uuid) -> Member {
    Member::connect(broker.bootstrap(), GROUP, id, (topic, 1)).unwrap()
}

fn all(count: i16) -> Vec<Delivered> {
    (0..10).map(|offset| Delivered { partition: 0, offset, count }).collect()
}

/// A member that goes without a word has its records no longer; one that had begun again on another connection still has them.
#[test]
fn a_session_ends_with_its_connection() {
    let (mut broker, topic) = start();
    let mut first = member(&broker, 2, topic);
    assert_eq!(first.fetch(10, 10_000, &[]).unwrap().delivered, all(1));
    let mut second = member(&broker, 3, topic);
    assert_eq!(second.fetch(10, 100, &[]).unwrap().delivered, [], "somebody has them");
    drop(first);
    // The delivery counts: it may have been what ended the member.
    assert_eq!(second.fetch(10, 10_000, &[]).unwrap().delivered, all(2));
    let mut again = member(&broker, 3, topic);
    assert_eq!(again.fetch(10, 100, &[]).unwrap().delivered, [], "the member still has them");
    drop(second);
    let mut third = member(&broker, 4, topic);
    assert_eq!(third.fetch(10, 500, &[]).unwrap().delivered, [], "its session is another one now");
    third.close().unwrap();
    let accept = Ack { partition: 0, first: 0, last: 9, types: vec![Ack::ACCEPT] };
    assert_eq!(again.acknowledge(&[accept]).unwrap()[&0], 0);
    broker.stop();
}

/// Who waits for records is given those of a member that goes.
#[test]
fn a_session_that_ends_ends_the_wait_of_another_member() {
    let (mut broker, topic) = start();
    let mut first = member(&broker, 2, topic);
    assert_eq!(first.fetch(10, 10_000, &[]).unwrap().delivered, all(1));
    let mut second = member(&broker, 3, topic);
    let waits = std::thread::spawn(move || second.fetch(10, WAIT_MS, &[]).map(|fetched| fetched.delivered));
    std::thread::sleep(Duration::from_millis(300));
    drop(first);
    assert_eq!(waits.join().unwrap().unwrap(), all(2));
    broker.stop();
}

#[test]
fn a_member_that_waits_gets_no_record_after_a_denial() {
    for resource in [format!("--topic {TOPIC}"), format!("--group {GROUP}")] {
        let options = Options::default()
            .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
            .property("allow.everyone.if.no.acl.found", true);
        let (mut broker, topic) = start_with(options);
        operate(broker.bootstrap(), &format!("acl grant ANONYMOUS {resource} --operation all"));
        let mut member = member(&broker, 2, topic);
        assert_eq!(member.fetch(10, 10_000, &[]).unwrap().delivered, all(1));

        let waits = std::thread::spawn(move || member.fetch(10, WAIT_MS, &[]).map(|fetched| fetched.delivered));
        // A fetch that began after the denial would be refused in any case.
        std::thread::sleep(Duration::from_millis(300));
        operate(broker.bootstrap(), &format!("acl deny ANONYMOUS {resource} --operation read"));
        assert_eq!(produce(&mut Client::connect(broker.bootstrap()), TOPIC, 0, 1), Some(10));
        assert_eq!(waits.join().unwrap().unwrap_or_default(), [], "{resource}");
        broker.stop();
    }
}

/// After a restart no shard of the share coordinator is loaded yet.
#[test]
fn state_ends_with_its_topic_after_a_restart() {
    let (mut broker, topic) = start();
    assert_eq!(member(&broker, 2, topic).fetch(10, 10_000, &[]).unwrap().delivered, all(1));
    broker.stop();
    broker.restart();
    let mut client = Client::connect(broker.bootstrap());
    let delete = DeleteTopicsRequest::default().with_topic_names(vec![topic_name(TOPIC)]).with_timeout_ms(30_000);
    assert_eq!(client.ask(5, &delete).responses[0].error_code, 0);
    let of_topic = ReadStateData::default().with_topic_id(topic).with_partitions(vec![PartitionData::default()]);
    let read = ReadShareGroupStateRequest::default().with_group_id(text(GROUP)).with_topics(vec![of_topic]);
    // State that outlives its topic gives UNKNOWN_TOPIC_OR_PARTITION.
    let is_gone = (0..200).any(|_| {
        std::thread::sleep(Duration::from_millis(50));
        client.ask(0, &read).results[0].partitions[0].error_code == ErrorCode::InvalidRequest.code()
    });
    assert!(is_gone, "the state of the deleted topic is kept");
}
