//! Everything that clients can have a broker remember, filled to its limit on a broker that has little memory
//! (docs/reference/limits.md): who wants more is told so, everybody else is served, the process stays small, and what
//! ends gives its memory back.

use std::time::{Duration, Instant};

use thalweg_protocol::messages::alter_share_group_offsets_request as alter;
use thalweg_protocol::messages::create_acls_request::AclCreation;
use thalweg_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use thalweg_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use thalweg_protocol::messages::init_producer_id_request::InitProducerIdRequest;
use thalweg_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use thalweg_protocol::messages::leave_group_request::MemberIdentity;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use thalweg_protocol::messages::share_fetch_request as share;
use thalweg_protocol::messages::{
    AlterShareGroupOffsetsRequest, ConsumerGroupHeartbeatRequest, CreateAclsRequest, DeleteGroupsRequest,
    DescribeShareGroupOffsetsRequest, FetchRequest, GroupId, JoinGroupRequest, LeaveGroupRequest, MetadataRequest,
    OffsetCommitRequest, ProduceRequest, ShareFetchRequest, TopicName, TransactionalId,
};
use thalweg_protocol::records::BatchBuilder;
use thalweg_protocol::{ProducerEpoch, ProducerId, TimestampMs};
use thalweg_testkit::{Broker, Options, Signal};
use uuid::Uuid;

use crate::share_member::{coordinator, create_group, create_topic, string};
use crate::wire::{Client, PATIENCE, Reply, request_frame};

const STATE_BYTES: u64 = 16 << 20;
/// Resident at most: the budgets for state and for everything else (64 MiB), and what a broker takes that serves nobody.
const PEAK_MAX_KIB: u64 = 256 << 10;

const COORDINATOR_NOT_AVAILABLE: i16 = 15;
const INVALID_COMMIT_OFFSET_SIZE: i16 = 28;
const POLICY_VIOLATION: i16 = 44;
const GROUP_MAX_SIZE_REACHED: i16 = 81;
const THROTTLING_QUOTA_EXCEEDED: i16 = 89;
const SHARE_SESSION_LIMIT_REACHED: i16 = 133;

struct Small {
    broker: Broker,
    client: Client,
}

impl Small {
    fn start() -> Self {
        let options = Options::default()
            .cores(1)
            .property("thalweg.memory.bytes", 64 << 20)
            .property("thalweg.state.memory.bytes", STATE_BYTES)
            .property("thalweg.read.cache.bytes", 0)
            .property("group.initial.rebalance.delay.ms", 0)
            .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
            .property("allow.everyone.if.no.acl.found", true)
            .property("super.users", "User:ANONYMOUS");
        let broker = Broker::start(options);
        let mut client = Client::connect(broker.bootstrap());
        crate::fields::find_coordinator(&mut client);
        Self { broker, client }
    }

    /// Does something again and again until it is answered with this error; how often that went well.
    fn until(&mut self, error: i16, mut act: impl FnMut(&mut Client, usize) -> i16) -> usize {
        let deadline = Instant::now() + PATIENCE;
        for number in 0.. {
            match act(&mut self.client, number) {
                0 => assert!(Instant::now() < deadline, "{number} were taken, and there is no end to it"),
                other => {
                    assert_eq!(other, error, "after {number}");
                    return number;
                }
            }
        }
        unreachable!("there are not so many")
    }

    fn used_bytes(&self, kind: &str) -> u64 {
        self.broker.metric(&format!("thalweg_state_memory_bytes{{kind=\"{kind}\"}}"))
    }

    /// Some of it is counted now and then.
    fn await_at_most(&self, kind: &str, bytes: u64) {
        let deadline = Instant::now() + PATIENCE;
        while self.used_bytes(kind) > bytes {
            assert!(Instant::now() < deadline, "{kind} still take {} bytes", self.used_bytes(kind));
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    /// Others are served, and the process is as small as it should be.
    #[track_caller]
    fn is_well(&self) {
        Client::connect(self.broker.bootstrap()).ask(9, &MetadataRequest::default());
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.broker.pid())).unwrap();
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
        let peak: u64 = peak.trim().trim_end_matches(" kB").parse().unwrap();
        println!("{peak} KiB resident at most");
        assert!(peak < PEAK_MAX_KIB, "{peak} KiB resident at most");
    }
}

fn group(name: &str) -> GroupId {
    GroupId(string(name))
}

#[test]
fn members_and_their_subscriptions() {
    let mut small = Small::start();
    let protocol =
        || JoinGroupRequestProtocol::default().with_name(string("range")).with_metadata(vec![0; 500_000].into());
    let join = |number: usize| {
        JoinGroupRequest::default()
            .with_group_id(group(&format!("group-{number}")))
            .with_group_instance_id(Some(string("only")))
            .with_session_timeout_ms(60_000)
            .with_rebalance_timeout_ms(60_000)
            .with_protocol_type(string("consumer"))
            .with_protocols(vec![protocol()])
    };
    let joined = small.until(GROUP_MAX_SIZE_REACHED, |client, number| client.ask(7, &join(number)).error_code);
    assert!((10..20).contains(&joined), "{joined} of half a megabyte");
    assert_eq!(small.broker.metric("thalweg_state_memory_refusals_total"), 1);
    let deadline = Instant::now() + PATIENCE;
    while !small.broker.log().lines().any(|line| line.contains("WARN") && line.contains("thalweg.state.memory.bytes")) {
        assert!(Instant::now() < deadline, "the log does not tell");
        std::thread::sleep(Duration::from_millis(100));
    }
    small.is_well();
    // Who is a member may come back.
    assert_eq!(small.client.ask(7, &join(0)).error_code, 0);
    let only = MemberIdentity::default().with_group_instance_id(Some(string("only")));
    for number in 0..joined {
        let leave = LeaveGroupRequest::default().with_group_id(group(&format!("group-{number}")));
        assert_eq!(small.client.ask(5, &leave.with_members(vec![only.clone()])).members[0].error_code, 0);
    }
    small.await_at_most("groups", 100_000);

    let names: Vec<TopicName> = (0..100).map(|number| TopicName(string(&format!("{number:0200}")))).collect();
    let beat = |number: usize| {
        ConsumerGroupHeartbeatRequest::default()
            .with_group_id(group(&format!("newer-{}", number / 100)))
            .with_member_id(string(&Uuid::from_u128(number as u128 + 1).to_string()))
            .with_rebalance_timeout_ms(60_000)
            .with_subscribed_topic_names(Some(names.clone()))
            .with_topic_partitions(Some(Vec::new()))
    };
    let joined = small.until(GROUP_MAX_SIZE_REACHED, |client, number| client.ask(1, &beat(number)).error_code);
    assert!(joined > 100, "{joined} of 30 kB");
    small.is_well();
    for number in 0..joined {
        assert_eq!(small.client.ask(1, &beat(number).with_member_epoch(-1)).error_code, 0);
    }
    small.await_at_most("groups", 200_000);
}

#[test]
fn offsets_and_their_metadata() {
    const PARTITIONS: i32 = 1_000;
    let mut small = Small::start();
    let name = "topic";
    create_topic(small.broker.bootstrap(), name, PARTITIONS);
    let commit = |number: usize, metadata: usize| {
        let partition = OffsetCommitRequestPartition::default()
            .with_partition_index(i32::try_from(number).unwrap())
            .with_committed_offset(1)
            .with_committed_metadata(Some(string(&"m".repeat(metadata))));
        let topic =
            OffsetCommitRequestTopic::default().with_name(TopicName(string(name))).with_partitions(vec![partition]);
        OffsetCommitRequest::default()
            .with_group_id(group("group"))
            .with_generation_id_or_member_epoch(-1)
            .with_topics(vec![topic])
    };
    let code =
        |client: &mut Client, request: &OffsetCommitRequest| client.ask(9, request).topics[0].partitions[0].error_code;
    let kept = small.until(INVALID_COMMIT_OFFSET_SIZE, |client, number| code(client, &commit(number, 4_000)));
    assert!((500..900).contains(&kept), "{kept}: one group gets a quarter");
    small.is_well();
    assert_eq!(code(&mut small.client, &commit(0, 4_000)), 0, "an offset that is there is committed again");
}

#[test]
fn transactional_ids() {
    let mut small = Small::start();
    let init = |number: usize| {
        InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(string(&format!("{}{number}", "i".repeat(30_000))))))
            .with_transaction_timeout_ms(60_000)
    };
    let known = small.until(COORDINATOR_NOT_AVAILABLE, |client, number| client.ask(4, &init(number)).error_code);
    assert!((100..250).contains(&known), "{known}: half of the memory");
    small.is_well();
    assert_eq!(small.client.ask(4, &init(0)).error_code, 0, "who is known goes on");
}

#[test]
fn idempotent_producers() {
    const PARTITIONS: i32 = 100;
    let mut small = Small::start();
    create_topic(small.broker.bootstrap(), "topic", PARTITIONS);
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap();
    let now = TimestampMs(i64::try_from(now.as_millis()).unwrap());
    let produce = |number: usize| {
        let partition = |index| {
            let producer = (ProducerId(i64::try_from(number).unwrap()), ProducerEpoch(0));
            let mut batch = BatchBuilder::new().with_producer(producer.0, producer.1, 0);
            batch.push(now, None, Some(b"value"), &[]).unwrap();
            let records = batch.build().unwrap().freeze();
            PartitionProduceData::default().with_index(index).with_records(Some(records))
        };
        let topic = TopicProduceData::default().with_name(TopicName(string("topic")));
        let topic = topic.with_partition_data((0..PARTITIONS).map(partition).collect());
        ProduceRequest::default().with_acks(-1).with_timeout_ms(10_000).with_topic_data(vec![topic])
    };
    let first_error = |client: &mut Client, request: &ProduceRequest| {
        let answer = client.ask(9, request);
        let codes = answer.responses[0].partition_responses.iter().map(|partition| partition.error_code);
        codes.max().unwrap()
    };
    let known = small.until(THROTTLING_QUOTA_EXCEEDED, |client, number| first_error(client, &produce(number)));
    assert!(known > 50, "{known} on each of {PARTITIONS} partitions");
    small.is_well();
    // Others write on, with an id that is known and without one.
    let retried = first_error(&mut small.client, &produce(0));
    assert_eq!(retried, 0, "a batch that was sent again");
}

#[test]
fn sessions_and_requests_that_wait() {
    const PARTITIONS: i32 = 2_000;
    let mut small = Small::start();
    let fetch = |session_epoch| {
        let partition = |index| FetchPartition::default().with_partition(index).with_partition_max_bytes(1000);
        let topic = FetchTopic::default().with_topic(TopicName(string("topic")));
        FetchRequest::default()
            .with_session_epoch(session_epoch)
            .with_max_bytes(1000)
            .with_topics(vec![topic.with_partitions((0..PARTITIONS).map(partition).collect())])
    };
    let id = create_topic(small.broker.bootstrap(), "topic", PARTITIONS);
    let mut sessions = 0;
    while small.client.ask(12, &fetch(0)).session_id != 0 {
        sessions += 1;
        assert!(sessions < 100, "there is no end to it");
    }
    assert!(sessions > 1, "{sessions} sessions of {PARTITIONS} partitions");
    small.is_well();

    // Who finds no memory to wait with is answered at once.
    let waiting = request_frame(12, &fetch(-1).with_min_bytes(1).with_max_wait_ms(60_000));
    let mut consumers: Vec<Client> = (0..40).map(|_| Client::connect(small.broker.bootstrap())).collect();
    consumers.iter_mut().for_each(|consumer| assert!(consumer.send(&waiting)));
    let deadline = Instant::now() + PATIENCE;
    while consumers.len() > 20 {
        assert!(Instant::now() < deadline, "{} consumers wait, and there is memory for a dozen", consumers.len());
        consumers.retain_mut(|consumer| matches!(consumer.reply(Duration::from_millis(5)), Reply::Silence));
    }
    assert!(!consumers.is_empty(), "the first ones wait");
    small.is_well();
    drop(consumers);

    create_group(small.broker.bootstrap(), "group", "topic");
    let mut client = Client::connect(&coordinator(small.broker.bootstrap(), "group"));
    let partition = |index| share::FetchPartition::default().with_partition_index(index);
    let topic =
        share::FetchTopic::default().with_topic_id(id).with_partitions((0..PARTITIONS).map(partition).collect());
    let begin = |number: usize| {
        ShareFetchRequest::default()
            .with_group_id(Some(group("group")))
            .with_member_id(Some(string(&Uuid::from_u128(number as u128 + 1).to_string())))
            .with_topics(vec![topic.clone()])
    };
    let code = (0..100).map(|number| client.ask(2, &begin(number)).error_code).find(|code| *code != 0);
    assert_eq!(code, Some(SHARE_SESSION_LIMIT_REACHED));
    small.is_well();
}

/// Every node has all of them in memory: there are only so many.
/// Gives the group state in each partition of a new topic.
fn create_share_group(small: &mut Small, id: &str, partitions: i32) {
    create_topic(small.broker.bootstrap(), "wide", partitions);
    coordinator(small.broker.bootstrap(), id);

    let partition = |index| alter::AlterShareGroupOffsetsRequestPartition::default().with_partition_index(index);
    let topic = alter::AlterShareGroupOffsetsRequestTopic::default().with_topic_name(TopicName(string("wide")));
    let topics = vec![topic.with_partitions((0..partitions).map(partition).collect())];
    let reset = AlterShareGroupOffsetsRequest::default().with_group_id(group(id)).with_topics(topics);
    let deadline = Instant::now() + PATIENCE;
    while small.client.ask(0, &reset).error_code != 0 {
        assert!(Instant::now() < deadline, "the group cannot be reset");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn a_large_share_group_is_deleted_once_however_often_it_is_named() {
    let mut small = Small::start();
    create_share_group(&mut small, "workers", 300);
    let delete = DeleteGroupsRequest::default().with_groups_names(vec![group("workers"); 5000]);
    let results = small.client.ask(2, &delete).results;
    assert_eq!(results.iter().map(|result| result.error_code).collect::<Vec<_>>(), [0]);
    small.is_well();
}

#[test]
fn descriptions_of_a_share_group_with_a_long_id() {
    let mut small = Small::start();
    let id = "g".repeat(32_000);
    create_share_group(&mut small, &id, 100);

    let asked = DescribeShareGroupOffsetsRequestGroup::default().with_group_id(group(&id)).with_topics(None);
    let describe = DescribeShareGroupOffsetsRequest::default().with_groups(vec![asked]);
    let mut clients: Vec<Client> = (0..200).map(|_| Client::connect(small.broker.bootstrap())).collect();
    small.broker.pause();
    for client in &mut clients {
        assert!(client.request(0, &describe));
    }
    small.broker.signal(Signal::Continue);

    for client in &mut clients {
        let described = client.response::<DescribeShareGroupOffsetsRequest>(0, PATIENCE).unwrap();
        assert_eq!(described.groups[0].topics[0].partitions.len(), 100);
    }
    small.is_well();
}

#[test]
fn access_rules() {
    const PER_REQUEST: usize = 10_000;
    let mut small = Small::start();
    let create = |first: usize, count: usize| {
        let rule = |number: usize| {
            AclCreation::default()
                .with_resource_type(2)
                .with_resource_name(string(&format!("topic-{number}")))
                .with_resource_pattern_type(3)
                .with_principal(string(&format!("User:{}", number % 1000)))
                .with_host(string("*"))
                .with_operation(3)
                .with_permission_type(3)
        };
        CreateAclsRequest::default().with_creations((first..first + count).map(rule).collect())
    };
    let mut code = |first, count| {
        let results = small.client.ask(3, &create(first, count)).results;
        results.iter().map(|result| result.error_code).max().unwrap()
    };
    for request in 0..10 {
        assert_eq!(code(request * PER_REQUEST, PER_REQUEST), 0);
    }
    assert_eq!(code(10 * PER_REQUEST, 1), POLICY_VIOLATION);
    small.is_well();
}
