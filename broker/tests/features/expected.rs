//! What other people's clients and their test suites take for granted, as Apache Kafka does it.

use std::thread;
use std::time::{Duration, Instant};

use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use thalweg_protocol::messages::create_topics_request::CreatableTopic;
use thalweg_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use thalweg_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use thalweg_protocol::messages::metadata_request::MetadataRequestTopic;
use thalweg_protocol::messages::{
    AlterShareGroupOffsetsRequest, ApiVersionsRequest, BrokerId, ConsumerGroupHeartbeatRequest, CreateTopicsRequest,
    DeleteTopicsRequest, DescribeGroupsRequest, FetchRequest, FindCoordinatorRequest, GroupId,
    IncrementalAlterConfigsRequest, JoinGroupRequest, MetadataRequest, TopicName,
};
use thalweg_testkit::{Broker, Options};
use uuid::Uuid;

use crate::wire::Client;

const NONE: i16 = 0;
const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const UNKNOWN_TOPIC_ID: i16 = 100;
/// For what the broker does a moment later.
const PATIENCE: Duration = Duration::from_secs(20);

fn string(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn topic_name(text: &str) -> TopicName {
    TopicName(string(text))
}

/// Asks again until the answer is `wanted`.
fn until<T: std::fmt::Debug>(mut ask: impl FnMut() -> T, wanted: impl Fn(&T) -> bool) -> T {
    let begun = Instant::now();
    loop {
        let answer = ask();
        if wanted(&answer) {
            return answer;
        }
        assert!(begun.elapsed() < PATIENCE, "still {answer:?}");
        thread::sleep(Duration::from_millis(10));
    }
}

fn create(client: &mut Client, topic: &str) -> Uuid {
    let wanted =
        CreatableTopic::default().with_name(topic_name(topic)).with_num_partitions(1).with_replication_factor(1);
    let created = client.ask(7, &CreateTopicsRequest::default().with_topics(vec![wanted]).with_timeout_ms(10_000));
    assert_eq!(created.topics[0].error_code, NONE);
    created.topics[0].topic_id
}

fn find_coordinator(client: &mut Client, group: &str) {
    let request = FindCoordinatorRequest::default().with_coordinator_keys(vec![string(group)]);
    until(|| client.ask(4, &request).coordinators[0].error_code, |code| *code == NONE);
}

#[test]
fn a_topic_that_is_asked_for_is_unknown_first_and_there_a_moment_later() {
    let broker = Broker::start(Options::default().property("auto.create.topics.enable", true));
    let mut client = Client::connect(broker.bootstrap());
    let topic = MetadataRequestTopic::default().with_name(Some(topic_name("made")));
    let request = MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(true);
    let first = client.ask(12, &request);
    assert_eq!((first.topics[0].error_code, first.topics[0].partitions.len()), (UNKNOWN_TOPIC_OR_PARTITION, 0));
    until(|| client.ask(12, &request).topics[0].error_code, |code| *code == NONE);
}

#[test]
fn a_fetch_that_waits_hears_that_its_topic_was_deleted() {
    let broker = Broker::start(Options::default());
    let mut client = Client::connect(broker.bootstrap());
    // By name, and by id.
    for version in [12, 13] {
        until(
            || fetch_while_deleted(&mut client, broker.bootstrap(), version),
            |code| {
                // It came too late to wait.
                *code != UNKNOWN_TOPIC_ID && {
                    assert_eq!(*code, UNKNOWN_TOPIC_OR_PARTITION, "version {version}");
                    true
                }
            },
        );
    }
}

/// The error that a fetch ends with whose topic is deleted in the meantime.
fn fetch_while_deleted(client: &mut Client, bootstrap: &str, version: i16) -> i16 {
    let name = topic_name("short-lived");
    let id = create(client, &name.0);
    let partition = FetchPartition::default().with_partition_max_bytes(1 << 20).with_current_leader_epoch(-1);
    let topic = FetchTopic::default().with_partitions(vec![partition]);
    let topic = if version >= 13 { topic.with_topic_id(id) } else { topic.with_topic(name.clone()) };
    let request = FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_min_bytes(1)
        .with_max_bytes(1 << 20)
        .with_max_wait_ms(15_000)
        .with_session_epoch(-1)
        .with_topics(vec![topic]);
    let mut consumer = Client::connect(bootstrap);
    let waiting = thread::spawn(move || consumer.ask(version, &request));
    thread::sleep(Duration::from_millis(100));
    let deleted = client.ask(5, &DeleteTopicsRequest::default().with_topic_names(vec![name]).with_timeout_ms(10_000));
    assert_eq!(deleted.responses[0].error_code, NONE);
    waiting.join().unwrap().responses[0].partitions[0].error_code
}

#[test]
fn telemetry_is_offered_while_somebody_wants_it() {
    const GET_TELEMETRY_SUBSCRIPTIONS: i16 = 71;
    const PUSH_TELEMETRY: i16 = 72;
    const CLIENT_METRICS: i8 = 16;
    let broker = Broker::start(Options::default());
    let mut client = Client::connect(broker.bootstrap());
    let request = ApiVersionsRequest::default()
        .with_client_software_name(string("test"))
        .with_client_software_version(string("1"));
    let offered = |client: &mut Client| {
        let keys = client.ask(3, &request).api_keys;
        [GET_TELEMETRY_SUBSCRIPTIONS, PUSH_TELEMETRY].map(|key| keys.iter().any(|known| known.api_key == key))
    };
    assert_eq!(offered(&mut client), [false, false]);
    let set = |value: Option<&str>| {
        let config = AlterableConfig::default()
            .with_name(string("metrics"))
            .with_config_operation(i8::from(value.is_none()))
            .with_value(value.map(string));
        let resource = AlterConfigsResource::default()
            .with_resource_type(CLIENT_METRICS)
            .with_resource_name(string("all"))
            .with_configs(vec![config]);
        IncrementalAlterConfigsRequest::default().with_resources(vec![resource])
    };
    assert_eq!(client.ask(1, &set(Some("*"))).responses[0].error_code, NONE);
    until(|| offered(&mut client), |offered| *offered == [true, true]);
    assert_eq!(client.ask(1, &set(None)).responses[0].error_code, NONE);
    until(|| offered(&mut client), |offered| *offered == [false, false]);
}

#[test]
fn offsets_are_set_for_a_share_group_before_it_has_members() {
    const GROUP_ID_NOT_FOUND: i16 = 69;
    let broker = Broker::start(Options::default().property("group.min.session.timeout.ms", 1));
    let mut client = Client::connect(broker.bootstrap());
    create(&mut client, "t");
    ["new", "classic"].iter().for_each(|group| find_coordinator(&mut client, group));
    let alter = |group: &str| {
        let partition = AlterShareGroupOffsetsRequestPartition::default().with_start_offset(0);
        let topic = AlterShareGroupOffsetsRequestTopic::default()
            .with_topic_name(topic_name("t"))
            .with_partitions(vec![partition]);
        AlterShareGroupOffsetsRequest::default().with_group_id(GroupId(string(group))).with_topics(vec![topic])
    };
    let answer = client.ask(0, &alter("new"));
    assert_eq!((answer.error_code, answer.responses[0].partitions[0].error_code), (NONE, NONE), "{answer:?}");
    let again = client.ask(0, &alter("new"));
    assert_eq!((again.error_code, again.responses[0].partitions[0].error_code), (NONE, NONE), "{again:?}");
    join(&mut client, "classic", 10_000);
    assert_eq!(client.ask(0, &alter("classic")).error_code, GROUP_ID_NOT_FOUND);
}

/// Joins as a static member, and waits for the first generation.
fn join(client: &mut Client, group: &str, session_timeout_ms: i32) {
    let protocol = JoinGroupRequestProtocol::default().with_name(string("range"));
    let request = JoinGroupRequest::default()
        .with_group_id(GroupId(string(group)))
        .with_group_instance_id(Some(string("instance")))
        .with_session_timeout_ms(session_timeout_ms)
        .with_rebalance_timeout_ms(60_000)
        .with_protocol_type(string("consumer"))
        .with_protocols(vec![protocol]);
    let joined = client.ask(9, &request);
    assert_eq!(joined.error_code, NONE);
}

/// Programs look a moment after the timeout whether a member is gone.
#[test]
fn a_session_ends_when_its_time_is_over() {
    const SESSION_MS: i32 = 150;
    const ROUNDS: usize = 21;
    let options =
        Options::default().property("group.min.session.timeout.ms", 1).property("group.initial.rebalance.delay.ms", 0);
    let broker = Broker::start(options);
    let mut client = Client::connect(broker.bootstrap());
    let mut late: Vec<Duration> = (0..ROUNDS)
        .map(|round| {
            let group = format!("group-{round}");
            find_coordinator(&mut client, &group);
            join(&mut client, &group, SESSION_MS);
            let joined = Instant::now();
            let request = DescribeGroupsRequest::default().with_groups(vec![GroupId(string(&group))]);
            until(|| client.ask(5, &request).groups[0].group_state.to_string(), |state| state == "Empty");
            joined.elapsed().saturating_sub(Duration::from_millis(SESSION_MS.unsigned_abs().into()))
        })
        .collect();
    late.sort_unstable();
    // The host may be busy in some of them.
    assert!(late[ROUNDS / 2] < Duration::from_millis(100), "{late:?}");
}

#[test]
fn settings_of_a_group_obey_limits_that_were_narrowed_later() {
    const GROUP: i8 = 32;
    let mut broker = Broker::start(Options::default().property("offsets.topic.num.partitions", 1));
    let config = AlterableConfig::default()
        .with_name(string("consumer.heartbeat.interval.ms"))
        .with_value(Some(string("15000")));
    let resource = AlterConfigsResource::default()
        .with_resource_type(GROUP)
        .with_resource_name(string("slow"))
        .with_configs(vec![config]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    assert_eq!(Client::connect(broker.bootstrap()).ask(1, &request).responses[0].error_code, NONE);
    let interval_ms = |broker: &Broker| {
        let mut client = Client::connect(broker.bootstrap());
        find_coordinator(&mut client, "slow");
        let join = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId(string("slow")))
            .with_rebalance_timeout_ms(60_000)
            .with_subscribed_topic_names(Some(vec![topic_name("t")]))
            .with_topic_partitions(Some(Vec::new()));
        until(|| client.ask(0, &join), |answer| answer.error_code == NONE).heartbeat_interval_ms
    };
    assert_eq!(interval_ms(&broker), 15_000);
    broker.options_mut().properties.push(("group.consumer.max.heartbeat.interval.ms".to_owned(), "8000".to_owned()));
    broker.restart();
    assert_eq!(interval_ms(&broker), 8_000);
}
