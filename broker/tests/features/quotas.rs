//! Quotas of requests and of partitions, and the checks of their values.

use std::time::{Duration, Instant};

use thalweg_protocol::messages::create_topics_request::CreatableTopic;
use thalweg_protocol::messages::metadata_request::MetadataRequestTopic;
use thalweg_protocol::messages::{CreateTopicsRequest, DescribeClientQuotasRequest, HeartbeatRequest, MetadataRequest};
use thalweg_testkit::requests::quotas::{alter, set, start, throttled};

use crate::asker::topic_name;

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
