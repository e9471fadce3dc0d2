//! Share groups (KIP-932): what is refused, and what members of one see.

use thalweg_protocol::messages::alter_share_group_offsets_request as alter;
use thalweg_protocol::messages::delete_share_group_offsets_request as delete;
use thalweg_protocol::messages::delete_share_group_state_request as delete_state;
use thalweg_protocol::messages::describe_share_group_offsets_request as describe;
use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use thalweg_protocol::messages::initialize_share_group_state_request as initialize;
use thalweg_protocol::messages::read_share_group_state_request as read_state;
use thalweg_protocol::messages::read_share_group_state_summary_request as summary;
use thalweg_protocol::messages::share_acknowledge_request as acknowledge;
use thalweg_protocol::messages::share_fetch_request as fetch;
use thalweg_protocol::messages::write_share_group_state_request as write_state;
use thalweg_protocol::messages::{
    AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest, DeleteShareGroupStateRequest,
    DescribeShareGroupOffsetsRequest, GroupId, IncrementalAlterConfigsRequest, InitializeShareGroupStateRequest,
    ProduceRequest, ReadShareGroupStateRequest, ReadShareGroupStateSummaryRequest, ShareAcknowledgeRequest,
    ShareFetchRequest, ShareFetchResponse, ShareGroupDescribeRequest, ShareGroupHeartbeatRequest, TopicName,
    WriteShareGroupStateRequest,
};
use uuid::Uuid;

use crate::asker::{Asker, string, topic_name};
use crate::wire::PATIENCE;

const NONE: i16 = 0;
/// Of a resource that is a group.
const GROUP: i8 = 32;
const READER: &str = "AAAAAAAAAAAAAAAAAAAAAg";
const OTHER: &str = "AAAAAAAAAAAAAAAAAAAAAw";

pub fn ask(asker: &mut Asker) {
    let topic = asker.create("shared", 2, &[]);
    refused_members(asker);
    begin(asker, topic);
    refused_fetches(asker, topic);
    acknowledgements(asker, topic);
    renewals(asker, topic);
    offsets(asker);
    end(asker, topic);
    kept(asker, topic);
}

fn group(asker: &Asker, name: &str) -> GroupId {
    GroupId(string(&asker.name(name)))
}

fn join(asker: &Asker, name: &str, member: &str) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest::default()
        .with_group_id(group(asker, name))
        .with_member_id(string(member))
        .with_subscribed_topic_names(Some(vec![asker.topic("shared")]))
}

fn refused_members(asker: &mut Asker) {
    let good = join(asker, "refused", READER);
    let cases = [
        ("without a group", good.clone().with_group_id(GroupId(string("")))),
        ("with a blank group", good.clone().with_group_id(GroupId(string(" ")))),
        ("without a member id", good.clone().with_member_id(string(""))),
        ("with a blank member id", good.clone().with_member_id(string(" "))),
        ("with a member id of 37 characters", good.clone().with_member_id(string(&"m".repeat(37)))),
        ("with epoch -2", good.clone().with_member_epoch(-2)),
        ("with epoch 5", good.clone().with_member_epoch(5)),
        ("and leaves", good.clone().with_member_epoch(-1)),
        ("with an empty rack", good.clone().with_rack_id(Some(string("")))),
        ("without topics", good.clone().with_subscribed_topic_names(None)),
        ("with no topic", good.clone().with_subscribed_topic_names(Some(Vec::new()))),
    ];
    for (case, request) in cases {
        asker.ask(&format!("share member joins an unknown group {case}"), 1, &request);
    }
    let describe = ShareGroupDescribeRequest::default();
    for (case, name) in [("an unknown", group(asker, "missing")), ("a nameless", GroupId(string("")))] {
        let request = describe.clone().with_group_ids(vec![name]);
        asker.ask(&format!("describe {case} share group"), 1, &request);
    }
}

/// A group with a member, which is done with the first of its records.
fn begin(asker: &mut Asker, topic: Uuid) {
    let reset =
        AlterableConfig::default().with_name(string("share.auto.offset.reset")).with_value(Some(string("earliest")));
    let resource = AlterConfigsResource::default()
        .with_resource_type(GROUP)
        .with_resource_name(group(asker, "share").0)
        .with_configs(vec![reset]);
    asker.quietly(1, &IncrementalAlterConfigsRequest::default().with_resources(vec![resource])).unwrap();
    let joined = asker.quietly(1, &join(asker, "share", READER)).unwrap();
    assert_eq!(joined.error_code, NONE, "{joined:?}");
    asker.ask("share member with an epoch ahead", 1, &join(asker, "share", READER).with_member_epoch(99));
    asker.ask("another member with an epoch", 1, &join(asker, "share", OTHER).with_member_epoch(1));
    for at in 0..8 {
        let request = produce(asker, at);
        asker.quietly(9, &request).unwrap();
    }
    // It may take Kafka some requests until the group has begun.
    let deadline = std::time::Instant::now() + PATIENCE;
    loop {
        let answer = asker.quietly(1, &read(asker, topic, READER, 0)).unwrap();
        let count = answer
            .responses
            .iter()
            .flat_map(|topic| &topic.partitions)
            .map(|it| it.acquired_records.len())
            .sum::<usize>();
        if count > 0 {
            asker.note("first share fetch", &Some(told(&answer)));
            return;
        }
        assert!(std::time::Instant::now() < deadline, "{answer:?}");
        std::thread::sleep(std::time::Duration::from_millis(300));
    }
}

fn produce(asker: &Asker, at: i64) -> ProduceRequest {
    use thalweg_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
    let mut batch = thalweg_protocol::records::BatchBuilder::new();
    batch.push(thalweg_protocol::TimestampMs(1_700_000_000_000 + at), None, Some(b"value"), &[]).unwrap();
    let data = PartitionProduceData::default().with_index(0).with_records(Some(batch.build().unwrap().into()));
    let data = TopicProduceData::default().with_name(asker.topic("shared")).with_partition_data(vec![data]);
    ProduceRequest::default().with_acks(-1).with_timeout_ms(10_000).with_topic_data(vec![data])
}

/// A fetch of up to five records of partition 0.
fn read(asker: &Asker, topic: Uuid, member: &str, epoch: i32) -> ShareFetchRequest {
    let partition = fetch::FetchPartition::default().with_partition_index(0);
    ShareFetchRequest::default()
        .with_group_id(Some(group(asker, "share")))
        .with_member_id(Some(string(member)))
        .with_share_session_epoch(epoch)
        .with_max_wait_ms(2_000)
        .with_min_bytes(1)
        .with_max_bytes(1 << 20)
        .with_max_records(5)
        .with_batch_size(5)
        .with_topics(vec![fetch::FetchTopic::default().with_topic_id(topic).with_partitions(vec![partition])])
}

fn of(topic: Uuid, index: i32) -> Vec<fetch::FetchTopic> {
    let partition = fetch::FetchPartition::default().with_partition_index(index);
    vec![fetch::FetchTopic::default().with_topic_id(topic).with_partitions(vec![partition])]
}

/// What an answer says, without the records.
fn told(answer: &ShareFetchResponse) -> String {
    let mut told = format!("error {}", answer.error_code);
    for partition in answer.responses.iter().flat_map(|topic| &topic.partitions) {
        let acquired = partition.acquired_records.iter();
        let acquired: Vec<_> = acquired.map(|it| (it.first_offset, it.last_offset, it.delivery_count)).collect();
        told += &format!(
            ", partition {} error {} acknowledged {} acquired {acquired:?}",
            partition.partition_index, partition.error_code, partition.acknowledge_error_code
        );
    }
    told
}

fn fetched(asker: &mut Asker, case: &str, version: i16, request: &ShareFetchRequest) {
    println!("{case}");
    let answer = asker.quietly(version, request);
    asker.note(case, &answer.as_ref().map(told));
}

fn refused_fetches(asker: &mut Asker, topic: Uuid) {
    let good = read(asker, topic, READER, 1);
    let unknown = Uuid::from_u128(7);
    let renews = good.clone().with_is_renew_ack(true);
    let cases = [
        ("without a group", good.clone().with_group_id(None)),
        ("with an empty group", good.clone().with_group_id(Some(GroupId(string(""))))),
        ("without a member", good.clone().with_member_id(None)),
        ("with an empty member", good.clone().with_member_id(Some(string("")))),
        ("with a member of 37 characters", good.clone().with_member_id(Some(string(&"m".repeat(37))))),
        ("in another epoch", good.clone().with_share_session_epoch(5)),
        ("in an epoch that cannot be", good.clone().with_share_session_epoch(-7)),
        ("of a session that is unknown", read(asker, topic, OTHER, 3)),
        ("of an end that had no beginning", read(asker, topic, OTHER, -1)),
        ("of a group that is unknown", read(asker, topic, OTHER, 0).with_group_id(Some(group(asker, "missing")))),
        ("of an unknown topic", read(asker, topic, OTHER, 0).with_topics(of(unknown, 0))),
        ("of an unknown partition", read(asker, topic, OTHER, 0).with_topics(of(topic, 9))),
        ("of a negative partition", read(asker, topic, OTHER, 0).with_topics(of(topic, -1))),
    ];
    for (case, request) in cases {
        fetched(asker, &format!("share fetch {case}"), 1, &request);
    }
    fetched(asker, "share fetch that renews and reads", 2, &renews);
    let modes = read(asker, topic, OTHER, 0).with_share_acquire_mode(9);
    fetched(asker, "share fetch in an unknown mode", 2, &modes);
    let early = with_batches(read(asker, topic, OTHER, 0), &[(0, 0, &[1])]);
    fetched(asker, "share fetch that begins with acknowledgements", 1, &early);
}

type Batches<'a> = &'a [(i64, i64, &'a [i8])];

fn with_batches(mut request: ShareFetchRequest, batches: Batches<'_>) -> ShareFetchRequest {
    let batch = |(first, last, types): &(i64, i64, &[i8])| {
        fetch::AcknowledgementBatch::default()
            .with_first_offset(*first)
            .with_last_offset(*last)
            .with_acknowledge_types(types.to_vec())
    };
    request.topics[0].partitions[0].acknowledgement_batches = batches.iter().map(batch).collect();
    request
}

fn acknowledgement(
    asker: &Asker,
    of: (Uuid, i32),
    member: &str,
    epoch: i32,
    batches: Batches<'_>,
) -> ShareAcknowledgeRequest {
    let batch = |(first, last, types): &(i64, i64, &[i8])| {
        acknowledge::AcknowledgementBatch::default()
            .with_first_offset(*first)
            .with_last_offset(*last)
            .with_acknowledge_types(types.to_vec())
    };
    let partition = acknowledge::AcknowledgePartition::default()
        .with_partition_index(of.1)
        .with_acknowledgement_batches(batches.iter().map(batch).collect());
    let topic = acknowledge::AcknowledgeTopic::default().with_topic_id(of.0).with_partitions(vec![partition]);
    ShareAcknowledgeRequest::default()
        .with_group_id(Some(group(asker, "share")))
        .with_member_id(Some(string(member)))
        .with_share_session_epoch(epoch)
        .with_topics(vec![topic])
}

/// The session's next request, by how many there were.
struct Session(i32);

impl Session {
    fn next(&mut self) -> i32 {
        self.0 += 1;
        self.0
    }
}

fn acknowledgements(asker: &mut Asker, topic: Uuid) {
    // Begun anew: the member has the first five records, and the session's next epoch is 1.
    asker.quietly(1, &read(asker, topic, READER, 0)).unwrap();
    let mut session = Session(0);
    let cases: Vec<(&str, Batches<'_>)> = vec![
        ("of a type that is unknown", &[(0, 0, &[5])]),
        ("of a negative type", &[(0, 0, &[-1])]),
        ("that renews, in version 1", &[(0, 0, &[4])]),
        ("of no type", &[(0, 0, &[])]),
        ("of too few types", &[(0, 3, &[1, 1])]),
        ("of too many types", &[(0, 1, &[1, 1, 1])]),
        ("from behind", &[(3, 2, &[1])]),
        ("of negative offsets", &[(-3, -2, &[1])]),
        ("of offsets from below", &[(-3, 1, &[1])]),
        ("of one record twice", &[(0, 1, &[1]), (1, 2, &[1])]),
        ("in the wrong order", &[(2, 3, &[1]), (0, 1, &[1])]),
        ("of what was not given out", &[(6, 6, &[1])]),
        ("of more than was given out", &[(3, 6, &[1])]),
        ("of what there is not", &[(100, 101, &[1])]),
        ("of nothing", &[]),
    ];
    for (case, batches) in cases {
        let request = acknowledgement(asker, (topic, 0), READER, session.next(), batches);
        asker.ask(&format!("share acknowledgement {case}"), 1, &request);
        let request = with_batches(read(asker, topic, READER, session.next()).with_max_bytes(0), batches);
        fetched(asker, &format!("share fetch with an acknowledgement {case}"), 1, &request);
    }
    let one: Batches<'_> = &[(0, 0, &[1])];
    let strange = [
        ("of an unknown topic", acknowledgement(asker, (Uuid::from_u128(7), 0), READER, session.next(), one)),
        ("of an unknown partition", acknowledgement(asker, (topic, 9), READER, session.next(), one)),
        ("of a partition that is not read", acknowledgement(asker, (topic, 1), READER, session.next(), one)),
        ("that begins a session", acknowledgement(asker, (topic, 0), READER, 0, one)),
        ("in another epoch", acknowledgement(asker, (topic, 0), READER, 99, one)),
        ("of a session that is unknown", acknowledgement(asker, (topic, 0), OTHER, 4, one)),
        ("of an end that had no beginning", acknowledgement(asker, (topic, 0), "AAAAAAAAAAAAAAAAAAAABA", -1, one)),
        ("without a group", acknowledgement(asker, (topic, 0), READER, 1, one).with_group_id(None)),
        ("without a member", acknowledgement(asker, (topic, 0), READER, 1, one).with_member_id(None)),
        (
            "of a group that is unknown",
            acknowledgement(asker, (topic, 0), READER, 1, one).with_group_id(Some(group(asker, "missing"))),
        ),
    ];
    for (case, request) in strange {
        asker.ask(&format!("share acknowledgement {case}"), 1, &request);
    }
    let right = acknowledgement(asker, (topic, 0), READER, session.next(), &[(0, 1, &[1, 3]), (2, 2, &[2])]);
    asker.ask("share acknowledgement that is right", 1, &right);
    asker.ask("share acknowledgement once more", 1, &acknowledgement(asker, (topic, 0), READER, session.next(), one));
    fetched(asker, "share fetch of what was released", 1, &read(asker, topic, READER, session.next()));
    let end = acknowledgement(asker, (topic, 0), READER, -1, &[]);
    asker.ask("share acknowledgement that ends the session", 1, &end);
    asker.ask("share acknowledgement behind the end", 1, &end);
}

fn renewals(asker: &mut Asker, topic: Uuid) {
    fetched(asker, "share fetch of all that is left", 2, &read(asker, topic, READER, 0).with_max_records(10));
    let mut session = Session(0);
    let renew: Batches<'_> = &[(2, 2, &[4])];
    let without = acknowledgement(asker, (topic, 0), READER, session.next(), renew);
    asker.ask("share renewal that is not said", 2, &without);
    let with = acknowledgement(asker, (topic, 0), READER, session.next(), renew).with_is_renew_ack(true);
    asker.ask("share renewal", 2, &with);
    let mixed = acknowledgement(asker, (topic, 0), READER, session.next(), &[(2, 3, &[4, 1])]).with_is_renew_ack(true);
    asker.ask("share renewal beside an acknowledgement", 2, &mixed);
    let of_none = acknowledgement(asker, (topic, 0), READER, session.next(), &[(3, 3, &[4])]).with_is_renew_ack(true);
    asker.ask("share renewal of what is done with", 2, &of_none);
    let quiet = |request: ShareFetchRequest| {
        request.with_is_renew_ack(true).with_max_bytes(0).with_min_bytes(0).with_max_records(0).with_max_wait_ms(0)
    };
    let fetch = with_batches(quiet(read(asker, topic, READER, session.next())), renew);
    fetched(asker, "share renewal in a fetch", 2, &fetch);
    let end = acknowledgement(asker, (topic, 0), READER, -1, &[]);
    asker.ask("share acknowledgement of version 2 that ends the session", 2, &end);
    let exactly = read(asker, topic, READER, 0).with_share_acquire_mode(1).with_max_records(2).with_batch_size(1);
    fetched(asker, "share fetch of two records exactly", 2, &exactly);
}

/// Offsets of a group that has a member.
fn offsets(asker: &mut Asker) {
    let topic = |asker: &Asker, name: &str, partitions: Vec<i32>| {
        describe::DescribeShareGroupOffsetsRequestTopic::default()
            .with_topic_name(asker.topic(name))
            .with_partitions(partitions)
    };
    let describe = |name: GroupId, topics: Option<Vec<describe::DescribeShareGroupOffsetsRequestTopic>>| {
        let group = describe::DescribeShareGroupOffsetsRequestGroup::default().with_group_id(name).with_topics(topics);
        DescribeShareGroupOffsetsRequest::default().with_groups(vec![group])
    };
    let cases = [
        ("all offsets of an unknown share group", describe(group(asker, "missing"), None)),
        ("all offsets of a nameless share group", describe(GroupId(string("")), None)),
        (
            "offsets of an unknown share group",
            describe(group(asker, "missing"), Some(vec![topic(asker, "shared", vec![0])])),
        ),
        ("share offsets of no topic", describe(group(asker, "share"), Some(Vec::new()))),
        (
            "share offsets of an unknown topic",
            describe(group(asker, "share"), Some(vec![topic(asker, "missing", vec![0])])),
        ),
        (
            "share offsets of a partition that nobody read",
            describe(group(asker, "share"), Some(vec![topic(asker, "shared", vec![1])])),
        ),
    ];
    for (case, request) in cases {
        asker.ask(&format!("describe {case}"), 0, &request);
        asker.ask(&format!("describe {case}, with the lag"), 1, &request);
    }
    for (case, name) in [("an unknown", "missing"), ("a joined", "share")] {
        let name = group(asker, name);
        let request = altered(name.clone(), asker.topic("shared"), 0, 3);
        asker.ask(&format!("alter offsets of {case} share group"), 0, &request);
        asker.ask(&format!("delete offsets of {case} share group"), 0, &deleted(name, asker.topic("shared")));
    }
    asker.ask("alter offsets of a nameless share group", 0, &altered(GroupId(string("")), asker.topic("shared"), 0, 3));
    asker.ask("delete offsets of a nameless share group", 0, &deleted(GroupId(string("")), asker.topic("shared")));
}

fn altered(group: GroupId, topic: TopicName, partition: i32, offset: i64) -> AlterShareGroupOffsetsRequest {
    let partition = alter::AlterShareGroupOffsetsRequestPartition::default()
        .with_partition_index(partition)
        .with_start_offset(offset);
    let topic =
        alter::AlterShareGroupOffsetsRequestTopic::default().with_topic_name(topic).with_partitions(vec![partition]);
    AlterShareGroupOffsetsRequest::default().with_group_id(group).with_topics(vec![topic])
}

fn deleted(group: GroupId, topic: TopicName) -> DeleteShareGroupOffsetsRequest {
    let topic = delete::DeleteShareGroupOffsetsRequestTopic::default().with_topic_name(topic);
    DeleteShareGroupOffsetsRequest::default().with_group_id(group).with_topics(vec![topic])
}

/// Its member leaves; what is altered then is, and what cannot be is not.
fn end(asker: &mut Asker, topic: Uuid) {
    asker.quietly(1, &acknowledgement(asker, (topic, 0), READER, -1, &[])).unwrap();
    asker.quietly(1, &join(asker, "share", READER).with_member_epoch(-1).with_subscribed_topic_names(None)).unwrap();
    let share = group(asker, "share");
    let cases = [
        ("to a negative offset", altered(share.clone(), asker.topic("shared"), 0, -5)),
        ("of an unknown topic", altered(share.clone(), asker.topic("missing"), 0, 3)),
        ("of an unknown partition", altered(share.clone(), asker.topic("shared"), 9, 3)),
        ("of a name that is none", altered(share.clone(), topic_name("a b"), 0, 3)),
        ("beyond the end", altered(share.clone(), asker.topic("shared"), 0, 1_000)),
        ("to the third record", altered(share.clone(), asker.topic("shared"), 0, 3)),
    ];
    for (case, request) in cases {
        asker.ask(&format!("alter share offsets {case}"), 0, &request);
    }
    let all = describe::DescribeShareGroupOffsetsRequestGroup::default().with_group_id(share.clone()).with_topics(None);
    let all = DescribeShareGroupOffsetsRequest::default().with_groups(vec![all]);
    asker.ask("describe share offsets that were altered", 1, &all);
    asker.ask("delete share offsets of an unknown topic", 0, &deleted(share.clone(), asker.topic("missing")));
    asker.ask("delete share offsets", 0, &deleted(share.clone(), asker.topic("shared")));
    asker.ask("delete share offsets that were deleted", 0, &deleted(share, asker.topic("shared")));
    asker.ask("describe share offsets that were deleted", 1, &all);
}

/// A share-partition as brokers name it to the share coordinator.
#[derive(Clone, Copy)]
struct Kept {
    topic: Uuid,
    partition: i32,
}

impl Kept {
    fn initialize(self, group: &str, state_epoch: i32) -> InitializeShareGroupStateRequest {
        let partition = initialize::PartitionData::default()
            .with_partition(self.partition)
            .with_state_epoch(state_epoch)
            .with_start_offset(5);
        let topic =
            initialize::InitializeStateData::default().with_topic_id(self.topic).with_partitions(vec![partition]);
        InitializeShareGroupStateRequest::default().with_group_id(string(group)).with_topics(vec![topic])
    }

    fn read(self, group: &str, leader_epoch: i32) -> ReadShareGroupStateRequest {
        let partition =
            read_state::PartitionData::default().with_partition(self.partition).with_leader_epoch(leader_epoch);
        let topic = read_state::ReadStateData::default().with_topic_id(self.topic).with_partitions(vec![partition]);
        ReadShareGroupStateRequest::default().with_group_id(string(group)).with_topics(vec![topic])
    }

    fn write(self, group: &str, (state_epoch, leader_epoch): (i32, i32), state: i8) -> WriteShareGroupStateRequest {
        let batch = write_state::StateBatch::default()
            .with_first_offset(6)
            .with_last_offset(7)
            .with_delivery_state(state)
            .with_delivery_count(1);
        let partition = write_state::PartitionData::default()
            .with_partition(self.partition)
            .with_state_epoch(state_epoch)
            .with_leader_epoch(leader_epoch)
            .with_start_offset(5)
            .with_state_batches(vec![batch]);
        let topic = write_state::WriteStateData::default().with_topic_id(self.topic).with_partitions(vec![partition]);
        WriteShareGroupStateRequest::default().with_group_id(string(group)).with_topics(vec![topic])
    }

    fn delete(self, group: &str) -> DeleteShareGroupStateRequest {
        let partition = delete_state::PartitionData::default().with_partition(self.partition);
        let topic = delete_state::DeleteStateData::default().with_topic_id(self.topic).with_partitions(vec![partition]);
        DeleteShareGroupStateRequest::default().with_group_id(string(group)).with_topics(vec![topic])
    }

    fn summary(self, group: &str) -> ReadShareGroupStateSummaryRequest {
        let partition = summary::PartitionData::default().with_partition(self.partition);
        let topic = summary::ReadStateSummaryData::default().with_topic_id(self.topic).with_partitions(vec![partition]);
        ReadShareGroupStateSummaryRequest::default().with_group_id(string(group)).with_topics(vec![topic])
    }
}

/// The share coordinator, as brokers ask it.
fn kept(asker: &mut Asker, topic: Uuid) {
    let group = asker.name("kept");
    let of = Kept { topic, partition: 0 };
    asker.ask("read share state of nothing", 0, &of.read(&group, 0));
    asker.ask("write share state of nothing", 1, &of.write(&group, (0, 0), 2));
    asker.ask("summary of share state of nothing", 1, &of.summary(&group));
    asker.ask("delete share state of nothing", 0, &of.delete(&group));
    let strange = [
        ("of an unknown topic", group.as_str(), Kept { topic: Uuid::from_u128(7), partition: 0 }),
        ("of an unknown partition", &group, Kept { topic, partition: 9 }),
        ("of a negative partition", &group, Kept { topic, partition: -1 }),
        ("without a group", "", of),
    ];
    for (case, group, of) in strange {
        asker.ask(&format!("initialize share state {case}"), 0, &of.initialize(group, 0));
        asker.ask(&format!("read share state {case}"), 0, &of.read(group, 0));
        asker.ask(&format!("write share state {case}"), 1, &of.write(group, (0, 0), 2));
        asker.ask(&format!("summary of share state {case}"), 1, &of.summary(group));
        asker.ask(&format!("delete share state {case}"), 0, &of.delete(group));
    }
    asker.ask("initialize share state", 0, &of.initialize(&group, 3));
    asker.ask("initialize share state of an epoch of the past", 0, &of.initialize(&group, 2));
    asker.ask("read share state that is new", 0, &of.read(&group, 1));
    asker.ask("read share state for a leader of the past", 0, &of.read(&group, 0));
    asker.ask("write share state", 1, &of.write(&group, (3, 1), 2));
    asker.ask("write share state of an epoch of the past", 1, &of.write(&group, (2, 1), 2));
    asker.ask("write share state for a leader of the past", 1, &of.write(&group, (3, 0), 2));
    asker.ask("write share state without epochs", 0, &of.write(&group, (-1, -1), 2));
    asker.ask("read share state that was written", 0, &of.read(&group, 1));
    asker.ask("summary of share state", 0, &of.summary(&group));
    asker.ask("read share state of no topic", 0, &of.read(&group, 1).with_topics(Vec::new()));
    asker.ask("delete share state", 0, &of.delete(&group));
    asker.ask("read share state that was deleted", 0, &of.read(&group, 1));
}
