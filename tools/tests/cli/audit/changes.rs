//! The events of each kind of change, and the filters.

use thalweg_client::{Connection, text, topic_name};
use thalweg_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use thalweg_protocol::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};
use thalweg_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use thalweg_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use thalweg_protocol::messages::elect_leaders_request::TopicPartitions;
use thalweg_protocol::messages::metadata_request::MetadataRequestTopic;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use thalweg_protocol::messages::update_features_request::FeatureUpdateKey;
use thalweg_protocol::messages::{
    AlterClientQuotasRequest, AlterConfigsRequest, AlterPartitionReassignmentsRequest, BrokerId, DeleteGroupsRequest,
    DeleteRecordsRequest, ElectLeadersRequest, GroupId, MetadataRequest, OffsetCommitRequest, OffsetDeleteRequest,
    UnregisterBrokerRequest, UpdateFeaturesRequest,
};
use thalweg_testkit::{Broker, Options};

use super::{assert_has, connect, events, run, summaries};

pub(super) fn truncation(topic: &str) -> DeleteRecordsRequest {
    let all = DeleteRecordsPartition::default().with_offset(-1);
    let topic = DeleteRecordsTopic::default().with_name(topic_name(topic)).with_partitions(vec![all]);
    DeleteRecordsRequest::default().with_topics(vec![topic])
}

pub(super) fn replacement(kind: i8, name: &str, settings: &[(&str, &str)]) -> AlterConfigsRequest {
    let config =
        |(key, value): &(&str, &str)| AlterableConfig::default().with_name(text(key)).with_value(Some(text(value)));
    let resource = AlterConfigsResource::default().with_resource_type(kind).with_resource_name(text(name));
    AlterConfigsRequest::default().with_resources(vec![resource.with_configs(settings.iter().map(config).collect())])
}

#[test]
fn changes_are_recorded_and_routine_requests_are_not() {
    let settings = ["node.id=1", "offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0"];
    let broker = Broker::start(Options::default().settings(&settings));
    let (at, mut client) = (broker.bootstrap(), connect(broker.bootstrap(), "test"));
    run(at, "topic create t -p 1 -c retention.ms=9000000").ok();
    run(at, "produce t boat").ok();
    groups(at, &mut client);
    topics(at, &mut client);
    cluster(at, &mut client);
    filters(at);
}

fn groups(at: &str, client: &mut Connection) {
    run(at, "consume t -e --group g").ok();
    for offset in [5, 6, 6, 2, 3] {
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
        let topic = OffsetCommitRequestTopic::default().with_name(topic_name("t")).with_partitions(vec![partition]);
        let commit = OffsetCommitRequest::default().with_group_id(GroupId(text("g"))).with_topics(vec![topic]);
        client.call_in(&commit, 8).unwrap();
    }
    run(at, "group reset-offsets g --topic t --to-earliest --execute").ok();
    let partitions = vec![OffsetDeleteRequestPartition::default()];
    let topic = OffsetDeleteRequestTopic::default().with_name(topic_name("t")).with_partitions(partitions);
    client.call(&OffsetDeleteRequest::default().with_group_id(GroupId(text("g"))).with_topics(vec![topic])).unwrap();
    client.call(&DeleteGroupsRequest::default().with_groups_names(vec![GroupId(text("g"))])).unwrap();
    let expected = [
        "group.set_offsets g OK offsets=0:5 topic=t",
        "group.set_offsets g OK offsets=0:2 topic=t",
        "group.set_offsets g OK offsets=0:0 topic=t",
        "group.delete_offsets g OK partitions=0 topic=t",
        "group.delete g OK",
    ];
    assert_eq!(summaries(&events(at, "--group g")), expected);
}

fn topics(at: &str, client: &mut Connection) {
    run(at, "topic add-partitions t 1").ok();
    run(at, "config unset topic t retention.ms").ok();
    client.call(&truncation("t")).unwrap();
    client.call(&replacement(2, "dry", &[]).with_validate_only(true)).unwrap();
    let auto = MetadataRequestTopic::default().with_name(Some(topic_name("auto")));
    client.call(&MetadataRequest::default().with_topics(Some(vec![auto]))).unwrap();
    let expected = [
        "topic.create t OK partitions=1 replication_factor=1 set:retention.ms=9000000",
        "topic.add_partitions t OK partitions=2",
        "config.alter t OK delete:retention.ms=",
        "topic.delete_records t OK start_offsets=0:1",
        "topic.create auto OK cause=auto partitions=1",
    ];
    assert_has(&events(at, ""), &expected);
    assert_eq!(events(at, "--topic dry"), []);
}

fn cluster(at: &str, client: &mut Connection) {
    let target = |index, node| {
        ReassignablePartition::default().with_partition_index(index).with_replicas(Some(vec![BrokerId(node)]))
    };
    let topic =
        ReassignableTopic::default().with_name(topic_name("t")).with_partitions(vec![target(0, 1), target(1, 9)]);
    client.call(&AlterPartitionReassignmentsRequest::default().with_topics(vec![topic])).unwrap();
    let topic = TopicPartitions::default().with_topic(topic_name("t")).with_partitions(vec![0]);
    client.call(&ElectLeadersRequest::default().with_topic_partitions(Some(vec![topic]))).unwrap();
    let feature = FeatureUpdateKey::default().with_feature(text("group.version")).with_max_version_level(1);
    client.call(&UpdateFeaturesRequest::default().with_feature_updates(vec![feature])).unwrap();
    client.call(&UnregisterBrokerRequest::default().with_broker_id(BrokerId(9))).unwrap();
    client.call_admin(&thalweg_messages::admin::AdminRequest::Rebalance).unwrap();
    // The first of two entries is applied, although the response has only an error.
    let quota = EntryData::default()
        .with_entity(vec![EntityData::default().with_entity_type(text("user")).with_entity_name(Some(text("bob")))])
        .with_ops(vec![OpData::default().with_key(text("producer_byte_rate")).with_value(1024.0)]);
    client.call(&AlterClientQuotasRequest::default().with_entries(vec![quota.clone(), quota])).unwrap();
    let expected = [
        "partition.reassign t OK replicas=0:1",
        "partition.reassign t INVALID_REPLICA_ASSIGNMENT replicas=1:9",
        "partition.elect t ELECTION_NOT_NEEDED partitions=0 type=preferred",
        "cluster.set_feature group.version OK level=1",
        "node.unregister 9 BROKER_ID_NOT_REGISTERED",
        "cluster.rebalance kafka-cluster OK",
        "quota.alter user=bob OK set:producer_byte_rate=1024",
    ];
    assert_has(&events(at, ""), &expected);
}

fn filters(at: &str) {
    run(at, "config set broker 1 thalweg.audit.categories=topic thalweg.audit.exclude.topics=tmp-*").ok();
    for line in ["topic create tmp-1", "topic create kept", "config set topic kept retention.ms=1"] {
        run(at, line).ok();
    }
    run(at, "config set broker 1 thalweg.audit.exclude.principals=User:ANONYMOUS").ok();
    run(at, "topic create unseen").ok();
    let expected = [
        "config.alter 1 OK set:thalweg.audit.categories=topic set:thalweg.audit.exclude.topics=tmp-*",
        "topic.create kept OK partitions=1 replication_factor=1",
        "config.alter 1 OK set:thalweg.audit.exclude.principals=User:ANONYMOUS",
    ];
    assert_eq!(summaries(&events(at, "--limit 3")), expected);
    run(at, "config set broker 1 thalweg.audit.categories=topics").failed();
    run(at, "config set broker 1 thalweg.audit.file.enable=false").failed();
}
