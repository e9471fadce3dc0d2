//! Requests for records, groups and transactions whose lists take several steps, or exceed a limit.

use std::collections::BTreeSet;
use std::ops::Range;

use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::describe_producers_request::TopicRequest;
use thalweg_protocol::messages::leave_group_request::MemberIdentity;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use thalweg_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use thalweg_protocol::messages::{
    ConsumerGroupHeartbeatRequest, DescribeProducersRequest, GroupId, LeaveGroupRequest, ListGroupsRequest,
    OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest, OffsetFetchResponse,
};
use thalweg_protocol::records::BatchBuilder;
use thalweg_protocol::{StrBytes, TimestampMs};
use thalweg_testkit::{Broker, Options};

use crate::asker::{Asker, string};
use crate::records::{batch, create, fetch, name, produce};
use crate::wire::{Client, PATIENCE, Reply};

/// More than a page of offsets, and than two pieces of a request.
const PARTITIONS: i32 = 2100;

fn start() -> (Broker, Client) {
    let broker = Broker::start(Options::default().cores(2).property("offsets.topic.num.partitions", 1));
    let mut client = Client::connect(broker.bootstrap());
    assert_eq!(create(&mut client, "t"), 0);
    crate::fields::find_coordinator(&mut client);
    (broker, client)
}

fn group() -> GroupId {
    GroupId(string("g"))
}

fn commit_request(topic: &str, partitions: Range<i32>, metadata: &str) -> OffsetCommitRequest {
    let partition = |index| {
        OffsetCommitRequestPartition::default()
            .with_partition_index(index)
            .with_committed_offset(i64::from(index) + 7)
            .with_committed_metadata(Some(string(metadata)))
    };
    let topic = OffsetCommitRequestTopic::default().with_name(name(topic));
    let topics = vec![topic.with_partitions(partitions.map(partition).collect())];
    OffsetCommitRequest::default().with_group_id(group()).with_topics(topics)
}

/// The distinct codes of the partitions.
fn commit(client: &mut Client, request: &OffsetCommitRequest) -> Vec<i16> {
    let partitions = client.ask(8, request).topics.into_iter().flat_map(|topic| topic.partitions);
    let codes: Vec<i16> = partitions.map(|partition| partition.error_code).collect();
    assert_eq!(codes.len(), request.topics[0].partitions.len());
    Vec::from_iter(BTreeSet::from_iter(codes))
}

fn fetch_offsets(client: &mut Client, topic: &str, partitions: Option<Vec<i32>>) -> OffsetFetchResponse {
    let topic = OffsetFetchRequestTopic::default().with_name(name(topic));
    let topics = partitions.map(|partitions| vec![topic.with_partition_indexes(partitions)]);
    client.ask(7, &OffsetFetchRequest::default().with_group_id(group()).with_topics(topics))
}

#[test]
fn many_offsets_are_committed_fetched_and_deleted() {
    let (broker, mut client) = start();
    Asker::new(broker.bootstrap(), "").create("wide", PARTITIONS, &[]);
    assert_eq!(commit(&mut client, &commit_request("wide", 0..PARTITIONS, "")), [0]);

    for partitions in [None, Some((0..PARTITIONS).collect())] {
        let fetched = fetch_offsets(&mut client, "wide", partitions);
        assert_eq!((fetched.error_code, fetched.topics.len()), (0, 1));
        let offsets = fetched.topics[0].partitions.iter().map(|partition| partition.committed_offset);
        assert!(offsets.eq(7..i64::from(PARTITIONS) + 7));
    }

    let partitions = (1..PARTITIONS).map(|index| OffsetDeleteRequestPartition::default().with_partition_index(index));
    let topic = OffsetDeleteRequestTopic::default().with_name(name("wide")).with_partitions(partitions.collect());
    let deleted = client.ask(0, &OffsetDeleteRequest::default().with_group_id(group()).with_topics(vec![topic]));
    assert_eq!(deleted.topics[0].partitions.len(), PARTITIONS as usize - 1);
    assert_eq!(fetch_offsets(&mut client, "wide", None).topics[0].partitions.len(), 1);
}

#[test]
fn a_commit_that_its_group_refuses_halfway_fails_for_every_partition() {
    let (broker, mut client) = start();
    let mut request = commit_request("t", 0..1, "");
    request.topics[0].partitions = vec![request.topics[0].partitions[0].clone(); 50_000];
    let join = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(group())
        .with_member_id(string("m"))
        .with_rebalance_timeout_ms(10_000)
        .with_topic_partitions(Some(Vec::new()))
        .with_subscribed_topic_names(Some(vec![name("t")]));

    let codes = std::thread::scope(|scope| {
        let committing = scope.spawn(|| commit(&mut Client::connect(broker.bootstrap()), &request));
        while !committing.is_finished() && fetch_offsets(&mut client, "t", None).topics.is_empty() {}
        assert_eq!(client.ask(1, &join).error_code, 0);
        committing.join().unwrap()
    });
    // The commit can also end before the member joins.
    assert!(codes == [ErrorCode::UnknownMemberId.code()] || codes == [0], "{codes:?}");
}

#[test]
fn a_long_text_is_not_repeated_for_each_partition() {
    let (_broker, mut client) = start();
    let long = "!".repeat(30_000);

    let topic = TopicRequest::default().with_name(name(&long)).with_partition_indexes((0..20_000).collect());
    assert!(client.request(0, &DescribeProducersRequest::default().with_topics(vec![topic])));
    let Reply::Answer(response) = client.reply_of_any_size(PATIENCE) else { panic!("no response") };
    assert!(response.len() < 1 << 20, "{}", response.len());

    let request = commit_request("t", 0..1000, "").with_group_id(GroupId(string(&long)));
    assert_eq!(commit(&mut client, &request), [ErrorCode::InvalidCommitOffsetSize.code()]);

    assert_eq!(client.ask(11, &fetch(&long)).error_code, ErrorCode::InvalidTopicException.code());

    assert_eq!(commit(&mut client, &commit_request("t", 0..1, &"m".repeat(4000))), [0]);
    assert_eq!(fetch_offsets(&mut client, "t", Some(vec![0; 100])).topics[0].partitions.len(), 100);
    let repeated = fetch_offsets(&mut client, "t", Some(vec![0; 80_000]));
    assert_eq!(repeated.error_code, ErrorCode::PolicyViolation.code());
}

#[test]
fn a_members_long_lists_are_served_or_refused() {
    let (_broker, mut client) = start();

    let members = (0..2500).map(|number: u32| MemberIdentity::default().with_member_id(string(&number.to_string())));
    let request = LeaveGroupRequest::default().with_group_id(group()).with_members(members.collect());
    let left = client.ask(5, &request).members;
    assert!(left.iter().map(|member| &member.member_id).eq(request.members.iter().map(|member| &member.member_id)));

    let join = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(group())
        .with_member_id(string("m"))
        .with_rebalance_timeout_ms(10_000)
        .with_topic_partitions(Some(Vec::new()));
    for names in [10_001, 100_001] {
        let too_many = join.clone().with_subscribed_topic_names(Some(vec![name("t"); names]));
        assert_eq!(client.ask(1, &too_many).error_code, ErrorCode::InvalidRequest.code());
    }
    let invalid = join.clone().with_subscribed_topic_regex(Some(string("(")));
    assert_eq!(client.ask(1, &invalid).error_code, ErrorCode::InvalidRegularExpression.code());
    let joined = client.ask(1, &join.with_subscribed_topic_regex(Some(string("t.*"))));
    assert_eq!(joined.assignment.unwrap().topic_partitions.len(), 1);

    let filtered = ListGroupsRequest::default().with_states_filter(vec![StrBytes::default(); 2000]);
    assert_eq!(client.ask(5, &filtered).error_code, ErrorCode::InvalidRequest.code());
}

#[test]
fn many_batches_keep_their_order_and_a_long_fetch_finds_them() {
    let (_broker, mut client) = start();

    let mut request = produce("t", batch(b"value"));
    let partitions = &mut request.topic_data[0].partition_data;
    *partitions = vec![partitions[0].clone(); 700];
    let produced = client.ask(9, &request);
    assert!(produced.responses[0].partition_responses.iter().map(|result| result.base_offset).eq(0..700));

    let mut request = fetch("t").with_session_epoch(0);
    let partitions = &mut request.topics[0].partitions;
    *partitions = (0..12_000).rev().map(|index| partitions[0].clone().with_partition(index)).collect();
    let fetched = client.ask(12, &request).responses.remove(0).partitions;
    assert_eq!(fetched.len(), 12_000);
    let found: Vec<_> = fetched.iter().filter(|partition| partition.error_code == 0).collect();
    assert_eq!((found.len(), found[0].high_watermark), (1, 700));
    assert!(!found[0].records.as_ref().unwrap().is_empty());
}

#[test]
fn the_errors_of_records_are_limited_across_a_request() {
    let (broker, mut client) = start();
    Asker::new(broker.bootstrap(), "").create("keyed", 1, &[("cleanup.policy", "compact")]);

    let mut keyless = BatchBuilder::new();
    for _ in 0..600 {
        keyless.push(TimestampMs(1), None, None, &[]).unwrap();
    }
    let mut request = produce("keyed", keyless.build().unwrap().to_vec());
    let partitions = &mut request.topic_data[0].partition_data;
    *partitions = vec![partitions[0].clone(); 4];

    let results = client.ask(9, &request).responses.remove(0).partition_responses;
    assert_eq!(Vec::from_iter(results.iter().map(|result| result.record_errors.len())), [600, 400, 1, 1]);
}
