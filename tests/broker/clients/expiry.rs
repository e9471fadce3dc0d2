//! Offsets whose time is over go, and with the last one their group (KIP-211): also for a broker that starts again.

use std::time::{Duration, Instant};

use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use thalweg_protocol::messages::{
    CreateTopicsRequest, FindCoordinatorRequest, GroupId, ListGroupsRequest, OffsetCommitRequest, OffsetFetchRequest,
    create_topics_request,
};
use thalweg_testkit::{Broker, Options};

use crate::wire::{Client, PATIENCE};

const TOPIC: &str = "read";

fn string(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Asks until the answer is there: the first ones come before the coordinator has loaded.
fn until<T>(mut ask: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + 3 * PATIENCE;
    loop {
        if let Some(answer) = ask() {
            return answer;
        }
        assert!(Instant::now() < deadline, "not after {:?}", 3 * PATIENCE);
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Commits offset 7 of the topic's only partition. With a retention of its own, as versions 2 to 4 have it.
fn commit(client: &mut Client, group: &str, version: i16, retention_ms: i64) {
    let partition = OffsetCommitRequestPartition::default().with_partition_index(0).with_committed_offset(7);
    let topic = OffsetCommitRequestTopic::default().with_name(string(TOPIC).into()).with_partitions(vec![partition]);
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(string(group)))
        .with_generation_id_or_member_epoch(-1)
        .with_retention_time_ms(retention_ms)
        .with_topics(vec![topic]);
    until(|| (client.ask(version, &request).topics[0].partitions[0].error_code == 0).then_some(()));
}

/// Offsets that the group has.
fn committed(client: &mut Client, group: &str) -> Vec<i64> {
    let group = OffsetFetchRequestGroup::default().with_group_id(GroupId(string(group))).with_topics(None);
    let request = OffsetFetchRequest::default().with_groups(vec![group]);
    let found = until(|| Some(client.ask(8, &request).groups.remove(0)).filter(|group| group.error_code == 0));
    found.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.committed_offset).collect()
}

fn groups(client: &mut Client) -> Vec<String> {
    let listed = until(|| Some(client.ask(5, &ListGroupsRequest::default())).filter(|listed| listed.error_code == 0));
    listed.groups.iter().map(|group| group.group_id.0.to_string()).collect()
}

pub fn run() {
    let mut broker = Broker::start(Options::default().property("offsets.retention.check.interval.ms", 100));
    let mut client = Client::connect(broker.bootstrap());
    let topic = create_topics_request::CreatableTopic::default()
        .with_name(string(TOPIC).into())
        .with_num_partitions(1)
        .with_replication_factor(1);
    let create = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
    assert_eq!(client.ask(7, &create).topics[0].error_code, 0);
    let find = FindCoordinatorRequest::default().with_coordinator_keys(vec![string("lasting")]);
    until(|| (client.ask(4, &find).coordinators[0].error_code == 0).then_some(()));
    commit(&mut client, "lasting", 8, -1);
    commit(&mut client, "passing", 4, 1);
    until(|| committed(&mut client, "passing").is_empty().then_some(()));
    until(|| (groups(&mut client) == ["lasting"]).then_some(()));
    broker.kill9();
    broker.restart();
    let mut client = Client::connect(broker.bootstrap());
    assert_eq!((committed(&mut client, "lasting"), committed(&mut client, "passing")), (vec![7], vec![]));
    assert_eq!(groups(&mut client), ["lasting"]);
    broker.stop();
}
