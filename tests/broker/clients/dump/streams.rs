//! A streams group (KIP-1071) of two members in two processes, from its first member to its end. Its internal topics exist
//! before, so that no heartbeat depends on how soon they are made.

use std::time::{Duration, Instant};

use thalweg_protocol::messages::create_topics_request::CreatableTopic;
use thalweg_protocol::messages::metadata_request::MetadataRequestTopic;
use thalweg_protocol::messages::streams_group_heartbeat_request::{
    CopartitionGroup, Endpoint, KeyValue, Subtopology, TaskIds, TopicInfo, Topology,
};
use thalweg_protocol::messages::{CreateTopicsRequest, MetadataRequest, StreamsGroupHeartbeatRequest};

use super::groups::{commit, delete, group};
use super::{Actor, TOPIC, string};
use crate::wire::PATIENCE;

const GROUP: &str = "streams";
const INTERNAL: [&str; 2] = ["streams-words", "streams-counts"];

/// To be called long before the group begins.
pub(super) fn create_topics(actor: &mut Actor) {
    let topic = |name: &str| {
        CreatableTopic::default().with_name(string(name).into()).with_num_partitions(2).with_replication_factor(1)
    };
    let create = CreateTopicsRequest::default().with_topics(INTERNAL.map(topic).to_vec()).with_timeout_ms(10_000);
    let created = actor.client.ask(7, &create);
    assert!(created.topics.iter().all(|topic| topic.error_code == 0), "{created:?}");
    let named = |name: &str| MetadataRequestTopic::default().with_name(Some(string(name).into()));
    let metadata = MetadataRequest::default().with_topics(Some(INTERNAL.map(named).to_vec()));
    let deadline = Instant::now() + PATIENCE;
    while actor.client.ask(12, &metadata).topics.iter().any(|topic| topic.error_code != 0) {
        assert!(Instant::now() < deadline, "the internal topics are not there");
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn setting(key: &str, value: &str) -> KeyValue {
    KeyValue::default().with_key(string(key)).with_value(string(value))
}

fn internal(name: &str, configs: Vec<KeyValue>) -> TopicInfo {
    TopicInfo::default().with_name(string(name).into()).with_topic_configs(configs)
}

/// Reads and writes again by word; counts.
fn topology() -> Topology {
    let [words, counts] = INTERNAL;
    let split = Subtopology::default()
        .with_subtopology_id(string("0"))
        .with_source_topics(vec![string(TOPIC).into()])
        .with_repartition_sink_topics(vec![string(words).into()]);
    let compact = vec![setting("cleanup.policy", "compact"), setting("segment.bytes", "1048576")];
    let count = Subtopology::default()
        .with_subtopology_id(string("1"))
        .with_repartition_source_topics(vec![internal(words, Vec::new())])
        .with_state_changelog_topics(vec![internal(counts, compact)])
        .with_copartition_groups(vec![CopartitionGroup::default().with_repartition_source_topics(vec![0])]);
    Topology::default().with_subtopologies(vec![split, count])
}

/// A member, with the tasks that it was told last.
struct Member {
    id: &'static str,
    epoch: i32,
    active: Vec<TaskIds>,
    standby: Vec<TaskIds>,
}

impl Member {
    fn join(actor: &mut Actor, id: &'static str, process: &str, endpoint: Option<Endpoint>) -> Self {
        let request = StreamsGroupHeartbeatRequest::default()
            .with_group_id(group(GROUP))
            .with_member_id(string(id))
            .with_rack_id(Some(string("rack")))
            .with_rebalance_timeout_ms(60_000)
            .with_topology(Some(topology()))
            .with_active_tasks(Some(Vec::new()))
            .with_standby_tasks(Some(Vec::new()))
            .with_warmup_tasks(Some(Vec::new()))
            .with_process_id(Some(string(process)))
            .with_user_endpoint(endpoint)
            .with_client_tags(Some(vec![setting("zone", "b"), setting("cluster", "a")]));
        let mut member = Self { id, epoch: 0, active: Vec::new(), standby: Vec::new() };
        member.take(actor, &request);
        member
    }

    /// Says that it has what it was told to.
    fn beat(&mut self, actor: &mut Actor) {
        let tasks =
            |tasks: &[thalweg_protocol::messages::streams_group_heartbeat_request::TaskIds]| Some(tasks.to_vec());
        let request = StreamsGroupHeartbeatRequest::default()
            .with_group_id(group(GROUP))
            .with_member_id(string(self.id))
            .with_member_epoch(self.epoch)
            .with_active_tasks(tasks(&self.active))
            .with_standby_tasks(tasks(&self.standby))
            .with_warmup_tasks(Some(Vec::new()));
        self.take(actor, &request);
    }

    fn take(&mut self, actor: &mut Actor, request: &StreamsGroupHeartbeatRequest) {
        let answer = actor.client.ask(0, request);
        assert_eq!(answer.error_code, 0, "{answer:?}");
        self.epoch = answer.member_epoch;
        let told = |tasks: Vec<thalweg_protocol::messages::streams_group_heartbeat_response::TaskIds>| {
            let told = tasks.into_iter().map(|task| {
                TaskIds::default().with_subtopology_id(task.subtopology_id).with_partitions(task.partitions)
            });
            told.collect::<Vec<_>>()
        };
        if let (Some(active), Some(standby)) = (answer.active_tasks, answer.standby_tasks) {
            (self.active, self.standby) = (told(active), told(standby));
        }
    }

    fn leave(self, actor: &mut Actor) {
        let request = StreamsGroupHeartbeatRequest::default()
            .with_group_id(group(GROUP))
            .with_member_id(string(self.id))
            .with_member_epoch(-1);
        let answer = actor.client.ask(0, &request);
        assert_eq!(answer.error_code, 0, "{answer:?}");
    }
}

pub(super) fn act(actor: &mut Actor) {
    let endpoint = Endpoint::default().with_host(string("here")).with_port(40_000);
    let mut first = Member::join(actor, "m1", "p1", Some(endpoint));
    first.beat(actor);
    let mut second = Member::join(actor, "m2", "p2", None);
    // Is told to give tasks up; has given them up; gets copies of them.
    (0..3).for_each(|_| first.beat(actor));
    (0..2).for_each(|_| second.beat(actor));
    first.beat(actor);
    commit(actor, GROUP, string(second.id), second.epoch, 31);
    first.leave(actor);
    (0..3).for_each(|_| second.beat(actor));
    second.leave(actor);
    delete(actor, GROUP);
}
