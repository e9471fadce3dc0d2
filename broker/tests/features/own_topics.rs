//! No ordinary request deletes, trims or loosens the cluster's own topics.

use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use thalweg_protocol::messages::{
    DeleteRecordsRequest, DeleteTopicsRequest, FindCoordinatorRequest, MetadataRequest, TopicName,
};
use thalweg_testkit::requests::registry::{get, options, record, register};
use thalweg_testkit::{Broker, Cluster, eventually, operate, soon, try_operate};

use crate::asker::string;
use crate::wire::Client;

const OWN_TOPICS: [&str; 4] = ["__consumer_offsets", "__transaction_state", "__share_group_state", "_schemas"];

#[track_caller]
fn assert_refused(bootstrap: &str, line: &str, reason: &str) {
    let refusal = try_operate(bootstrap, line).unwrap_err();
    assert!(refusal.contains(reason), "{refusal}");
}

/// Returns the error code.
fn trim(client: &mut Client, topic: &str) -> i16 {
    let all = DeleteRecordsPartition::default().with_offset(-1);
    let topic = DeleteRecordsTopic::default().with_name(TopicName(string(topic))).with_partitions(vec![all]);
    client.ask(2, &DeleteRecordsRequest::default().with_topics(vec![topic])).topics[0].partitions[0].error_code
}

#[test]
fn requests_that_would_lose_the_clusters_state_are_refused() {
    let few = ["offsets.topic", "transaction.state.log", "share.coordinator.state.topic"];
    let broker = Broker::start(options().settings(&few.map(|topic| format!("{topic}.num.partitions=1"))));
    let bootstrap = broker.bootstrap();
    let mut client = Client::connect(bootstrap);
    for (kind, key) in [(0, "group"), (1, "transaction"), (2, "group:AAAAAAAAAAAAAAAAAAAAAQ:0")] {
        let find = FindCoordinatorRequest::default().with_key_type(kind).with_coordinator_keys(vec![string(key)]);
        soon(|| (client.ask(6, &find).coordinators[0].error_code == 0).then_some(()));
    }
    assert_refused(bootstrap, "topic create _schemas -p 3", "must have one partition");
    assert_refused(bootstrap, "topic create _schemas -p 1 -c cleanup.policy=delete", "cannot be loosened");
    register(&broker, "s", &record("R", ""));

    for topic in OWN_TOPICS {
        let delete = DeleteTopicsRequest::default().with_topic_names(vec![TopicName(string(topic))]);
        assert_eq!(client.ask(5, &delete).responses[0].error_code, ErrorCode::PolicyViolation.code(), "{topic}");
        assert_eq!(trim(&mut client, topic), ErrorCode::InvalidTopicException.code(), "{topic}");
        assert_refused(bootstrap, &format!("topic add-partitions {topic} 1"), "is fixed");
        for setting in ["cleanup.policy=compact,delete", "retention.ms=1", "retention.bytes=1"] {
            assert_refused(bootstrap, &format!("config set topic {topic} {setting}"), "cannot be loosened");
        }
        assert_refused(bootstrap, &format!("config set topic {topic} max.message.bytes=10"), "cannot be below");
        operate(bootstrap, &format!("config set topic {topic} segment.ms=60000"));
    }
    assert_refused(bootstrap, "produce _schemas text", "only a registry");

    assert_eq!(client.ask(9, &MetadataRequest::default().with_topics(None)).topics.len(), OWN_TOPICS.len());
    assert_eq!(get(&broker, "/subjects"), serde_json::json!(["s"]));
}

#[test]
fn no_default_of_the_brokers_keeps_the_clusters_state_from_being_written() {
    let defaults = [
        "message.max.bytes=100",
        "log.message.timestamp.before.max.ms=0",
        "offsets.topic.num.partitions=1",
        "group.initial.rebalance.delay.ms=0",
    ];
    let broker = Broker::start(options().settings(&defaults));
    let bootstrap = broker.bootstrap();
    operate(bootstrap, "topic create t -p 1 -c message.timestamp.before.max.ms=3600000");
    operate(bootstrap, "produce t text");

    operate(bootstrap, "consume t -g hydrologists -n 1");
    register(&broker, "s", &record("R", ""));
}

#[test]
fn the_forecast_of_a_default_names_no_own_topic() {
    let broker = Broker::start(options());
    let bootstrap = broker.bootstrap();
    register(&broker, "s", &record("R", ""));
    operate(bootstrap, "topic create table -c cleanup.policy=compact");
    operate(bootstrap, "produce table --key k text");

    let forecast = operate(bootstrap, "config set broker default log.cleaner.delete.retention.ms=1");
    assert!(forecast.contains("topic table") && !forecast.contains("_schemas"), "{forecast}");
}

#[test]
fn replicas_are_given_up_only_with_nodes() {
    let cluster = Cluster::start::<3>(options().cores(1));
    let bootstrap = cluster.bootstrap();
    eventually(|| try_operate(&bootstrap, "topic create _schemas -p 1 -r 3"));
    let lower = "reassign start --topic _schemas:0 --replicas 1,2";
    assert_refused(&bootstrap, lower, "keeps 3 replicas");

    operate(&bootstrap, "node maintenance 3 on");
    eventually(|| try_operate(&bootstrap, lower));
}
