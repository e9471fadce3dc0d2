//! Fills the state outside the cluster's metadata to its limits: groups, transactions, schemas and a record batch.

use thalweg_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use thalweg_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::streams_group_heartbeat_request::{Subtopology, Topology};
use thalweg_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use thalweg_protocol::messages::{
    AddPartitionsToTxnRequest, ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, DeleteGroupsRequest,
    DescribeGroupsRequest, DescribeTransactionsRequest, EndTxnRequest, FindCoordinatorRequest, GroupId,
    InitProducerIdRequest, JoinGroupRequest, OffsetCommitRequest, OffsetFetchRequest, ShareGroupDescribeRequest,
    ShareGroupHeartbeatRequest, StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest, SyncGroupRequest, TopicName,
    TransactionalId,
};
use thalweg_protocol::{ErrorCode, Request, StrBytes};
use thalweg_testkit::requests::registry::{get, register};
use thalweg_testkit::{Cluster, Options, eventually, operate};

use crate::asker::string;
use crate::records::{batch, fetch, name, produce};
use crate::wire::{CORRELATION, Client, PATIENCE, Reply};

const ID_BYTES: usize = 32_767;
const SHARE_MEMBER_ID_BYTES: usize = 36;
const OFFSET_METADATA_BYTES: usize = 4096;
/// A classic member's subscription and its assignment each have this size. With their group they nearly fill a batch.
const CLASSIC_BYTES: usize = 500_000;
/// The longest names that one batch holds beside the longest ids.
const SUBSCRIBED_TOPICS: usize = 3000;
const TOPOLOGY_TOPICS: usize = 4999;
const SCHEMA_BYTES: usize = 4 << 20;
const SUBJECT_BYTES: usize = 1024;
/// No member and no transaction times out during the test.
const TIMEOUT_MS: i32 = 3_600_000;

const WIDE_TOPIC: &str = "wide";
const LARGE_TOPIC: &str = "large";

/// The amounts in which the short and the long form differ.
#[derive(Clone, Copy)]
pub(super) struct Amounts {
    /// Each has an offset, a share group's state, and a place in the transaction.
    partitions: i32,
    consumers: usize,
    record_bytes: usize,
}

impl Amounts {
    pub(super) const SHORT: Self = Self { partitions: 40, consumers: 20, record_bytes: 5 << 20 };
    /// The record's request stays just below the default of `socket.request.max.bytes`.
    pub(super) const LONG: Self = Self { partitions: 1000, consumers: 10_000, record_bytes: (100 << 20) - 1000 };
}

pub(super) fn with_settings(options: Options) -> Options {
    let mut options = options.with_registry().property("group.initial.rebalance.delay.ms", 0);
    for key in ["group.max.session.timeout.ms", "transaction.max.timeout.ms"] {
        options = options.property(key, TIMEOUT_MS);
    }
    for kind in ["consumer", "share", "streams"] {
        options = options.property(&format!("group.{kind}.max.session.timeout.ms"), TIMEOUT_MS);
        options = options.property(&format!("group.{kind}.session.timeout.ms"), TIMEOUT_MS);
    }
    for topic in ["offsets.topic", "transaction.state.log", "share.coordinator.state.topic"] {
        options = options.property(&format!("{topic}.num.partitions"), 1);
    }
    options
}

pub(super) fn fill(cluster: &Cluster, amounts: Amounts) {
    let bootstrap = cluster.bootstrap();
    operate(&bootstrap, &format!("topic create {WIDE_TOPIC} -p {} -r 1", amounts.partitions));
    operate(&bootstrap, &format!("topic create {LARGE_TOPIC} -p 1 -c max.message.bytes=2147483647 -c retention.ms=-1"));
    for key_type in [0, 1] {
        let find = FindCoordinatorRequest::default().with_key_type(key_type).with_key(string("any"));
        ask(cluster, 3, &find, |found| found.error_code);
    }

    fill_offsets(cluster, amounts);
    fill_classic_group(cluster);
    fill_consumer_groups(cluster, amounts);
    fill_share_and_streams_groups(cluster);
    fill_transaction(cluster, amounts);
    register(cluster.get(1), &subject(), &serde_json::json!({ "schema": schema() }));

    let request = produce(LARGE_TOPIC, batch(&vec![7; amounts.record_bytes])).with_timeout_ms(60_000);
    ask(cluster, 9, &request, |response| response.responses[0].partition_responses[0].error_code);
}

/// Reads everything back. The nodes must all be up.
pub(super) fn check(cluster: &Cluster, amounts: Amounts) {
    let request = OffsetFetchRequest::default().with_group_id(group('o')).with_topics(None);
    let offsets = ask(cluster, 7, &request, |response| response.error_code).topics.remove(0).partitions;
    assert_eq!(offsets.len(), amounts.partitions as usize);
    assert!(offsets.iter().all(|offset| offset.metadata == Some(offset_metadata())));

    check_groups(cluster, amounts);

    let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![transactional_id()]);
    let described = ask(cluster, 0, &request, |response| response.transaction_states[0].error_code);
    assert_eq!(described.transaction_states[0].topics[0].partitions.len(), amounts.partitions as usize);

    for node in &cluster.nodes {
        let path = format!("/subjects/{}/versions/1", subject());
        eventually(|| if get(node, &path)["schema"] == schema() { Ok(()) } else { Err("no such schema".to_owned()) });
    }

    let mut fetched = ask(cluster, 11, &fetch(LARGE_TOPIC), |response| response.responses[0].partitions[0].error_code);
    let records = fetched.responses[0].partitions[0].records.take().unwrap();
    assert!(records.len() > amounts.record_bytes, "{} bytes", records.len());
}

/// Ends the transaction, and deletes the offsets, whose tombstones exceed one batch.
pub(super) fn remove(cluster: &Cluster) {
    let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![transactional_id()]);
    let open =
        ask(cluster, 0, &request, |response| response.transaction_states[0].error_code).transaction_states.remove(0);
    let end = EndTxnRequest::default()
        .with_transactional_id(transactional_id())
        .with_producer_id(open.producer_id)
        .with_producer_epoch(open.producer_epoch)
        .with_committed(true);
    ask(cluster, 3, &end, |response| response.error_code);

    let delete = DeleteGroupsRequest::default().with_groups_names(vec![group('o')]);
    ask(cluster, 2, &delete, |response| response.results[0].error_code);
}

/// Asks each node in turn, until one responds without an error. A final error fails the test.
fn ask<R: Request>(cluster: &Cluster, version: i16, request: &R, code: impl Fn(&R::Response) -> i16) -> R::Response {
    eventually(|| {
        let mut errors = Vec::new();
        for node in &cluster.nodes {
            let mut client = Client::connect(node.bootstrap());
            assert!(client.request(version, request));
            let Reply::Answer(answer) = client.reply_of_any_size(PATIENCE) else {
                panic!("no answer to API {}", R::KEY)
            };
            let response = thalweg_client::frame::decode::<R>(answer, version, CORRELATION).unwrap();
            match ErrorCode::from_code(code(&response)).unwrap() {
                ErrorCode::None => return Ok(response),
                error if error.is_retriable() => errors.push(error),
                error => panic!("{}: {error}", std::any::type_name::<R>()),
            }
        }
        Err(format!("{}: {errors:?}", std::any::type_name::<R>()))
    })
}

fn longest_id(letter: char) -> StrBytes {
    string(&letter.to_string().repeat(ID_BYTES))
}

fn group(letter: char) -> GroupId {
    GroupId(longest_id(letter))
}

fn crowded_group() -> GroupId {
    GroupId(string("crowded"))
}

fn transactional_id() -> TransactionalId {
    TransactionalId(longest_id('t'))
}

fn offset_metadata() -> StrBytes {
    string(&"m".repeat(OFFSET_METADATA_BYTES))
}

fn topic_names(count: usize, length: usize) -> Vec<TopicName> {
    (0..count).map(|number| name(&format!("{number:0length$}"))).collect()
}

fn subject() -> String {
    "s".repeat(SUBJECT_BYTES)
}

fn schema() -> String {
    let with_doc = |doc: &str| format!(r#"{{"type":"record","name":"R","doc":"{doc}","fields":[]}}"#);
    with_doc(&"d".repeat(SCHEMA_BYTES - with_doc("").len()))
}

fn fill_offsets(cluster: &Cluster, amounts: Amounts) {
    let offset = |index| {
        OffsetCommitRequestPartition::default()
            .with_partition_index(index)
            .with_committed_metadata(Some(offset_metadata()))
    };
    let offsets: Vec<_> = (0..amounts.partitions).map(offset).collect();

    // Each record repeats the group's id.
    for some in offsets.chunks(1_000_000 / (ID_BYTES + OFFSET_METADATA_BYTES)) {
        let topic = OffsetCommitRequestTopic::default().with_name(name(WIDE_TOPIC)).with_partitions(some.to_vec());
        let commit = OffsetCommitRequest::default()
            .with_group_id(group('o'))
            .with_generation_id_or_member_epoch(-1)
            .with_topics(vec![topic]);
        ask(cluster, 8, &commit, |response| response.topics[0].partitions[0].error_code);
    }
}

fn fill_classic_group(cluster: &Cluster) {
    let instance = Some(string(&"i".repeat(249)));
    let protocol =
        JoinGroupRequestProtocol::default().with_name(string("p")).with_metadata(vec![1; CLASSIC_BYTES].into());
    let join = JoinGroupRequest::default()
        .with_group_id(group('c'))
        .with_group_instance_id(instance.clone())
        .with_session_timeout_ms(TIMEOUT_MS)
        .with_rebalance_timeout_ms(TIMEOUT_MS)
        .with_protocol_type(string("connect"))
        .with_protocols(vec![protocol]);
    let joined = ask(cluster, 7, &join, |response| response.error_code);

    let assignment = SyncGroupRequestAssignment::default()
        .with_member_id(joined.member_id.clone())
        .with_assignment(vec![2; CLASSIC_BYTES].into());
    let sync = SyncGroupRequest::default()
        .with_group_id(group('c'))
        .with_group_instance_id(instance)
        .with_member_id(joined.member_id)
        .with_generation_id(joined.generation_id)
        .with_assignments(vec![assignment]);
    ask(cluster, 4, &sync, |response| response.error_code);
}

fn fill_consumer_groups(cluster: &Cluster, amounts: Amounts) {
    let join = |group: GroupId, member: StrBytes, topics: Vec<TopicName>| {
        let request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(group)
            .with_member_id(member)
            .with_rebalance_timeout_ms(TIMEOUT_MS)
            .with_subscribed_topic_names(Some(topics))
            .with_topic_partitions(Some(Vec::new()));
        ask(cluster, 1, &request, |response| response.error_code);
    };

    join(group('n'), longest_id('m'), topic_names(SUBSCRIBED_TOPICS, 249));
    for number in 0..amounts.consumers {
        join(crowded_group(), string(&number.to_string()), vec![name(WIDE_TOPIC)]);
    }
}

fn fill_share_and_streams_groups(cluster: &Cluster) {
    let mut topics = topic_names(SUBSCRIBED_TOPICS - 1, 249);
    topics.push(name(WIDE_TOPIC));
    let share = ShareGroupHeartbeatRequest::default()
        .with_group_id(group('q'))
        .with_member_id(string(&"m".repeat(SHARE_MEMBER_ID_BYTES)))
        .with_subscribed_topic_names(Some(topics));
    ask(cluster, 1, &share, |response| response.error_code);

    let part =
        Subtopology::default().with_subtopology_id(string("0")).with_source_topics(topic_names(TOPOLOGY_TOPICS, 150));
    let streams = StreamsGroupHeartbeatRequest::default()
        .with_group_id(group('s'))
        .with_member_id(longest_id('m'))
        .with_process_id(Some(string("p")))
        .with_rebalance_timeout_ms(TIMEOUT_MS)
        .with_topology(Some(Topology::default().with_subtopologies(vec![part])))
        .with_active_tasks(Some(Vec::new()))
        .with_standby_tasks(Some(Vec::new()))
        .with_warmup_tasks(Some(Vec::new()));
    ask(cluster, 0, &streams, |response| response.error_code);
}

fn fill_transaction(cluster: &Cluster, amounts: Amounts) {
    let init = InitProducerIdRequest::default()
        .with_transactional_id(Some(transactional_id()))
        .with_transaction_timeout_ms(TIMEOUT_MS);
    let producer = ask(cluster, 4, &init, |response| response.error_code);

    let partitions = (0..amounts.partitions).collect();
    let add = AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(transactional_id())
        .with_v3_and_below_producer_id(producer.producer_id)
        .with_v3_and_below_producer_epoch(producer.producer_epoch)
        .with_v3_and_below_topics(vec![
            AddPartitionsToTxnTopic::default().with_name(name(WIDE_TOPIC)).with_partitions(partitions),
        ]);
    ask(cluster, 3, &add, |response| {
        response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
    });
}

fn check_groups(cluster: &Cluster, amounts: Amounts) {
    let request = DescribeGroupsRequest::default().with_groups(vec![group('c')]);
    let classic = ask(cluster, 5, &request, |response| response.groups[0].error_code);
    let member = &classic.groups[0].members[0];
    assert!(
        member.member_metadata == vec![1_u8; CLASSIC_BYTES] && member.member_assignment == vec![2_u8; CLASSIC_BYTES]
    );

    let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![group('n'), crowded_group()]);
    let consumers = ask(cluster, 1, &request, |response| response.groups[0].error_code);
    assert_eq!(consumers.groups[0].members[0].subscribed_topic_names.len(), SUBSCRIBED_TOPICS);
    assert_eq!(consumers.groups[1].members.len(), amounts.consumers);

    let request = ShareGroupDescribeRequest::default().with_group_ids(vec![group('q')]);
    let share = ask(cluster, 1, &request, |response| response.groups[0].error_code);
    assert_eq!(share.groups[0].members[0].subscribed_topic_names.len(), SUBSCRIBED_TOPICS);

    let request = StreamsGroupDescribeRequest::default().with_group_ids(vec![group('s')]);
    let streams = ask(cluster, 0, &request, |response| response.groups[0].error_code);
    assert!(streams.groups[0].topology.is_some() && streams.groups[0].members.len() == 1);
}
