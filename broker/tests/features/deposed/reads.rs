//! Answers that are promised to be current come only from a leader that has proven itself.

use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::create_topics_request::CreatableTopic;
use thalweg_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use thalweg_protocol::messages::describe_producers_request::TopicRequest;
use thalweg_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use thalweg_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use thalweg_protocol::messages::read_share_group_state_summary_request::{PartitionData, ReadStateSummaryData};
use thalweg_protocol::messages::{
    AddOffsetsToTxnRequest, ApiVersionsRequest, ConsumerGroupDescribeRequest, CreateTopicsRequest, DeleteGroupsRequest,
    DeleteRecordsRequest, DescribeGroupsRequest, DescribeProducersRequest, DescribeTransactionsRequest, GroupId,
    ListGroupsRequest, ListOffsetsRequest, ListTransactionsRequest, OffsetCommitRequest, OffsetFetchRequest,
    OffsetForLeaderEpochRequest, ReadShareGroupStateSummaryRequest, TopicName, TransactionalId,
};
use thalweg_testkit::Cluster;
use uuid::Uuid;

use super::{GROUP, KEY, at_coordinator, init, resume_alone, start, until};
use crate::consumer::fetch_request;
use crate::share_member::{Member, create_group, produce};
use crate::wire::{Client, PATIENCE};

pub(super) const TOPIC: TopicName = TopicName(KEY);
const LATEST: i64 = -1;

/// The errors after which a client looks for the leader again.
const REFUSALS: [ErrorCode; 3] =
    [ErrorCode::NotCoordinator, ErrorCode::CoordinatorLoadInProgress, ErrorCode::NotLeaderOrFollower];

/// A request that writes nothing.
struct Read {
    name: &'static str,
    /// The error code from a leader with a majority.
    answer: ErrorCode,
    ask: Box<dyn Fn(&mut Client) -> i16 + Sync>,
}

impl Read {
    fn new(name: &'static str, answer: ErrorCode, ask: impl Fn(&mut Client) -> i16 + Sync + 'static) -> Self {
        Self { name, answer, ask: Box::new(ask) }
    }
}

/// A node that has stepped down lists nothing, which is no stale answer.
fn code_of_list<T>(code: i16, list: &[T]) -> i16 {
    if code == 0 && list.is_empty() { ErrorCode::NotCoordinator.code() } else { code }
}

/// The node that answers all reads.
fn leader_for(cluster: &Cluster, reads: &[Read]) -> i32 {
    let answers_all = |node: &i32| {
        let mut client = Client::connect(cluster.get(*node).bootstrap());
        reads.iter().all(|read| (read.ask)(&mut client) == read.answer.code())
    };
    until(|| (1..=3).find(answers_all))
}

/// A leader whose peers are paused cannot tell whether it has a successor.
fn assert_refused_without_majority(cluster: &Cluster, reads: &[Read]) {
    let node = leader_for(cluster, reads);
    let bootstrap = cluster.get(node).bootstrap();
    let codes: Vec<i16> = resume_alone(cluster, node, || {
        std::thread::scope(|scope| {
            let asking: Vec<_> =
                reads.iter().map(|read| scope.spawn(move || (read.ask)(&mut Client::connect(bootstrap)))).collect();
            asking.into_iter().map(|thread| thread.join().unwrap()).collect()
        })
    });

    let is_refusal = |code: i16| REFUSALS.iter().any(|refusal| refusal.code() == code);
    let answered = reads.iter().zip(codes).filter(|(_, code)| !is_refusal(*code));
    let answered: Vec<String> = answered.map(|(read, code)| format!("{}: {code}", read.name)).collect();
    assert!(answered.is_empty(), "{answered:?}");
}

fn create_topic(cluster: &Cluster) -> Uuid {
    let topic = CreatableTopic::default().with_name(TOPIC).with_num_partitions(1).with_replication_factor(3);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    cluster.get(1).await_brokers(3);
    let created = Client::connect(cluster.get(1).bootstrap()).ask(7, &request).topics.remove(0);
    assert_eq!(created.error_code, 0, "{created:?}");
    created.topic_id
}

/// Returns the coordinator that has acknowledged the offset.
pub(super) fn commit(cluster: &Cluster, paused: i32, offset: i64) -> i32 {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
    let topic = OffsetCommitRequestTopic::default().with_name(TOPIC).with_partitions(vec![partition]);
    let request = OffsetCommitRequest::default().with_group_id(GroupId(KEY)).with_topics(vec![topic]);
    at_coordinator(cluster, GROUP, paused, |client| client.ask(9, &request).topics[0].partitions[0].error_code == 0)
}

pub(super) fn offset_fetch() -> OffsetFetchRequest {
    let group = OffsetFetchRequestGroup::default().with_group_id(GroupId(KEY)).with_topics(None);
    OffsetFetchRequest::default().with_groups(vec![group]).with_require_stable(true)
}

#[test]
fn a_deposed_coordinator_returns_no_older_offset() {
    let cluster = start();
    create_topic(&cluster);
    let old = commit(&cluster, 0, 1);
    let mut client = Client::connect(cluster.get(old).bootstrap());
    client.ask(0, &ApiVersionsRequest::default());

    cluster.get(old).pause();
    let successor = commit(&cluster, old, 2);
    assert!(client.request(8, &offset_fetch()));
    let answer = resume_alone(&cluster, old, || client.response::<OffsetFetchRequest>(8, PATIENCE).unwrap());
    assert_eq!(answer.groups[0].error_code, ErrorCode::NotCoordinator.code(), "{successor} has offset 2: {answer:?}");
}

#[test]
fn a_group_coordinator_without_a_majority_answers_no_read() {
    let cluster = start();
    create_topic(&cluster);
    commit(&cluster, 0, 1);

    let reads = [
        Read::new("OffsetFetch", ErrorCode::None, |client| client.ask(8, &offset_fetch()).groups[0].error_code),
        Read::new("DescribeGroups", ErrorCode::None, |client| {
            client.ask(5, &DescribeGroupsRequest::default().with_groups(vec![GroupId(KEY)])).groups[0].error_code
        }),
        Read::new("ConsumerGroupDescribe", ErrorCode::GroupIdNotFound, |client| {
            let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![GroupId(KEY)]);
            client.ask(0, &request).groups[0].error_code
        }),
        Read::new("ListGroups", ErrorCode::None, |client| {
            let answer = client.ask(4, &ListGroupsRequest::default());
            code_of_list(answer.error_code, &answer.groups)
        }),
        Read::new("DeleteGroups of an unknown group", ErrorCode::GroupIdNotFound, |client| {
            let request = DeleteGroupsRequest::default().with_groups_names(vec![GroupId("other".into())]);
            client.ask(2, &request).results[0].error_code
        }),
    ];
    assert_refused_without_majority(&cluster, &reads);
}

#[test]
fn a_transaction_coordinator_without_a_majority_answers_no_read() {
    let cluster = start();
    let (_, end) = init(&cluster);
    at_coordinator(&cluster, GROUP, 0, |_| true);
    let add = AddOffsetsToTxnRequest::default()
        .with_transactional_id(TransactionalId(KEY))
        .with_producer_id(end.producer_id)
        .with_producer_epoch(end.producer_epoch)
        .with_group_id(GroupId(KEY));

    let reads = [
        Read::new("a repeated AddOffsetsToTxn", ErrorCode::None, move |client| client.ask(3, &add).error_code),
        Read::new("DescribeTransactions", ErrorCode::None, |client| {
            let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![TransactionalId(KEY)]);
            client.ask(0, &request).transaction_states[0].error_code
        }),
        Read::new("ListTransactions", ErrorCode::None, |client| {
            let answer = client.ask(0, &ListTransactionsRequest::default());
            code_of_list(answer.error_code, &answer.transaction_states)
        }),
    ];
    assert_refused_without_majority(&cluster, &reads);
}

#[test]
fn a_partitions_leader_without_a_majority_answers_no_read() {
    let cluster = start();
    create_topic(&cluster);

    let reads = [
        Read::new("ListOffsets", ErrorCode::None, |client| {
            let partition = ListOffsetsPartition::default().with_timestamp(LATEST);
            let topic = ListOffsetsTopic::default().with_name(TOPIC).with_partitions(vec![partition]);
            client.ask(7, &ListOffsetsRequest::default().with_topics(vec![topic])).topics[0].partitions[0].error_code
        }),
        Read::new("OffsetForLeaderEpoch", ErrorCode::None, |client| {
            let partitions = vec![OffsetForLeaderPartition::default()];
            let topic = OffsetForLeaderTopic::default().with_topic(TOPIC).with_partitions(partitions);
            let answer = client.ask(4, &OffsetForLeaderEpochRequest::default().with_topics(vec![topic]));
            answer.topics[0].partitions[0].error_code
        }),
        Read::new("DescribeProducers", ErrorCode::None, |client| {
            let topic = TopicRequest::default().with_name(TOPIC).with_partition_indexes(vec![0]);
            let answer = client.ask(0, &DescribeProducersRequest::default().with_topics(vec![topic]));
            answer.topics[0].partitions[0].error_code
        }),
        Read::new("DeleteRecords of an empty log", ErrorCode::None, |client| {
            let partition = DeleteRecordsPartition::default().with_offset(LATEST);
            let topic = DeleteRecordsTopic::default().with_name(TOPIC).with_partitions(vec![partition]);
            let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
            client.ask(2, &request).topics[0].partitions[0].error_code
        }),
        Read::new("Fetch beyond the end", ErrorCode::OffsetOutOfRange, |client| {
            client.ask(10, &fetch_request(&KEY, [(0, 5)].into_iter())).responses[0].partitions[0].error_code
        }),
    ];
    assert_refused_without_majority(&cluster, &reads);
}

#[test]
fn a_leader_that_has_stepped_down_moves_no_consumer() {
    let cluster = start();
    create_topic(&cluster);
    let fetch = |node: i32, version: i16, offset: i64| {
        let request = fetch_request(&KEY, [(0, offset)].into_iter());
        Client::connect(cluster.get(node).bootstrap()).ask(version, &request).responses[0].partitions[0].error_code
    };
    // From version 11 on, a follower answers too.
    let leader = until(|| (1..=3).find(|node| fetch(*node, 10, 0) == 0));
    let not_leader = ErrorCode::NotLeaderOrFollower.code();

    let code = resume_alone(&cluster, leader, || {
        until(|| (fetch(leader, 10, 0) == not_leader).then_some(()));
        fetch(leader, 12, 5)
    });
    assert_eq!(code, not_leader);
}

#[test]
fn a_node_without_a_majority_tells_a_share_group_nothing() {
    let cluster = start();
    let topic_id = create_topic(&cluster);
    create_group(cluster.get(1).bootstrap(), &KEY, &KEY);
    let takes_records =
        |node: &i32| produce(&mut Client::connect(cluster.get(*node).bootstrap()), &KEY, 0, 2).is_some();
    let (leader, mut member) = until(|| {
        let leader = (1..=3).find(takes_records)?;
        let mut member = Member::connect(cluster.get(leader).bootstrap(), &KEY, 1, (topic_id, 1)).unwrap();
        let fetched = member.fetch(1, 1000, &[]).ok()?;
        (!fetched.delivered.is_empty()).then_some((leader, member))
    });
    let delivered = resume_alone(&cluster, leader, || member.fetch(1, 1000, &[]).map(|fetched| fetched.delivered));
    assert_eq!(delivered, Err(Some(ErrorCode::NotLeaderOrFollower.code())));

    let summary = Read::new("ReadShareGroupStateSummary", ErrorCode::None, move |client| {
        let topic =
            ReadStateSummaryData::default().with_topic_id(topic_id).with_partitions(vec![PartitionData::default()]);
        let request = ReadShareGroupStateSummaryRequest::default().with_group_id(KEY).with_topics(vec![topic]);
        client.ask(0, &request).results[0].partitions[0].error_code
    });
    assert_refused_without_majority(&cluster, &[summary]);
}
