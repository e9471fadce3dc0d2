//! Streams groups (KIP-1071): what is refused, and what members of one see.

use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use thalweg_protocol::messages::streams_group_heartbeat_request::{
    CopartitionGroup, Subtopology, TaskIds, TaskOffset, TopicInfo, Topology,
};
use thalweg_protocol::messages::{
    ConsumerGroupHeartbeatRequest, DeleteGroupsRequest, DescribeGroupsRequest, GroupId, HeartbeatRequest,
    OffsetCommitRequest, OffsetFetchRequest, ShareGroupHeartbeatRequest, StreamsGroupDescribeRequest,
    StreamsGroupHeartbeatRequest, TopicName,
};

use crate::answers::consumer::set_level;
use crate::asker::{Asker, string, topic_name};

pub fn ask(asker: &mut Asker) {
    asker.create("streamed", 2, &[]);
    asker.create("wider", 3, &[]);
    refused(asker);
    topologies(asker);
    member(asker);
    strangers(asker);
    others(asker);
    end(asker);
    turned_off(asker);
}

pub(super) fn group(asker: &Asker, name: &str) -> GroupId {
    GroupId(string(&asker.name(name)))
}

fn reads(names: &[&str]) -> Subtopology {
    let names = names.iter().map(|name| topic_name(name)).collect();
    Subtopology::default().with_subtopology_id(string("0")).with_source_topics(names)
}

fn of(parts: &[Subtopology]) -> Option<Topology> {
    Some(Topology::default().with_subtopologies(parts.to_vec()))
}

pub(super) fn join(asker: &Asker, name: &str, member: &str) -> StreamsGroupHeartbeatRequest {
    StreamsGroupHeartbeatRequest::default()
        .with_group_id(group(asker, name))
        .with_member_id(string(member))
        .with_rebalance_timeout_ms(60_000)
        .with_topology(of(&[reads(&[&asker.name("streamed")])]))
        .with_active_tasks(Some(Vec::new()))
        .with_standby_tasks(Some(Vec::new()))
        .with_warmup_tasks(Some(Vec::new()))
        .with_process_id(Some(string("p")))
}

pub(super) fn beat(asker: &Asker, name: &str, member: &str, epoch: i32) -> StreamsGroupHeartbeatRequest {
    StreamsGroupHeartbeatRequest::default()
        .with_group_id(group(asker, name))
        .with_member_id(string(member))
        .with_member_epoch(epoch)
}

fn tasks(id: &str, partitions: &[i32]) -> Option<Vec<TaskIds>> {
    Some(vec![TaskIds::default().with_subtopology_id(string(id)).with_partitions(partitions.to_vec())])
}

fn refused(asker: &mut Asker) {
    let good = join(asker, "refused", "a");
    let some = tasks("0", &[0]);
    let offsets = Some(vec![TaskOffset::default()]);
    let cases = [
        ("without a group", good.clone().with_group_id(GroupId(string("")))),
        ("with a blank group", good.clone().with_group_id(GroupId(string(" ")))),
        ("without a member id", good.clone().with_member_id(string(""))),
        ("with epoch -3", good.clone().with_member_epoch(-3).with_topology(None)),
        ("with epoch -2", good.clone().with_member_epoch(-2).with_topology(None)),
        ("with epoch 5", good.clone().with_member_epoch(5).with_topology(None)),
        ("and leaves", good.clone().with_member_epoch(-1).with_topology(None)),
        ("with epoch 5 and a topology", good.clone().with_member_epoch(5)),
        ("as an instance", good.clone().with_instance_id(Some(string("i")))),
        ("with an empty rack", good.clone().with_rack_id(Some(string("")))),
        ("without a rebalance timeout", good.clone().with_rebalance_timeout_ms(-1)),
        ("with active tasks", good.clone().with_active_tasks(some.clone())),
        ("with standby tasks", good.clone().with_standby_tasks(some.clone())),
        ("with warm-up tasks", good.clone().with_warmup_tasks(some.clone())),
        ("without a word on active tasks", good.clone().with_active_tasks(None)),
        ("without a word on warm-up tasks", good.clone().with_warmup_tasks(None)),
        ("with task offsets", good.clone().with_task_offsets(offsets.clone())),
        ("with task end offsets", good.clone().with_task_end_offsets(offsets)),
        ("without a topology", good.clone().with_topology(None)),
    ];
    for (case, request) in cases {
        asker.ask(&format!("streams member joins an unknown group {case}"), 0, &request);
    }
    let describe = StreamsGroupDescribeRequest::default();
    asker.ask("describe an unknown streams group", 0, &describe.clone().with_group_ids(vec![group(asker, "missing")]));
    asker.ask("describe a streams group without a name", 0, &describe.with_group_ids(vec![GroupId(string(""))]));
}

fn internal(name: TopicName, partitions: i32) -> TopicInfo {
    TopicInfo::default().with_name(name).with_partitions(partitions)
}

/// Topologies that contradict themselves, or the topics that there are. Each in a group of its own.
fn topologies(asker: &mut Asker) {
    let [known, wider] = ["streamed", "wider"].map(|name| asker.name(name));
    let [words, counts] = ["words", "counts"].map(|name| asker.topic(name));
    let part = || reads(&[&known]);
    let again = |partitions| {
        Subtopology::default()
            .with_subtopology_id(string("1"))
            .with_repartition_source_topics(vec![internal(words.clone(), partitions)])
    };
    let writes = || vec![words.clone()];
    let both = CopartitionGroup::default().with_source_topics(vec![0, 1]);
    let beyond = CopartitionGroup::default().with_source_topics(vec![7]);
    let mixed = CopartitionGroup::default().with_source_topics(vec![0]).with_repartition_source_topics(vec![0]);
    let joined = |partitions| {
        part()
            .with_repartition_source_topics(vec![internal(words.clone(), partitions)])
            .with_copartition_groups(vec![mixed.clone()])
    };
    let cases: Vec<(&str, Option<Topology>)> = vec![
        ("of epoch -1", Some(Topology::default().with_epoch(-1).with_subtopologies(vec![part()]))),
        ("with a part twice", of(&[part(), part()])),
        ("of parts that read nothing", of(&[part().with_source_topics(Vec::new())])),
        ("with an expression", of(&[part().with_source_topic_regex(vec![string("a.*")])])),
        ("with a changelog of 3", of(&[part().with_state_changelog_topics(vec![internal(counts.clone(), 3)])])),
        ("of Kafka's own topics", of(&[reads(&["__consumer_offsets"])])),
        ("of a name that is none", of(&[reads(&["a b"])])),
        ("of a missing topic", of(&[reads(&[&asker.name("missing")])])),
        ("of topics that differ", of(&[reads(&[&known, &wider]).with_copartition_groups(vec![both])])),
        ("with a group beyond its topics", of(&[part().with_copartition_groups(vec![beyond])])),
        ("that nobody writes to", of(&[part(), again(0)])),
        ("that runs in a loop", of(&[again(0).with_repartition_sink_topics(writes())])),
        ("with -1 partitions", of(&[part().with_repartition_sink_topics(writes()), again(-1)])),
        (
            "with a join of 2 and 3",
            of(&[part().with_repartition_sink_topics(writes()), joined(3).with_subtopology_id(string("2"))]),
        ),
    ];
    for (at, (case, topology)) in cases.into_iter().enumerate() {
        let request = join(asker, &format!("topology{at}"), "a").with_topology(topology);
        asker.ask(&format!("streams member brings a topology {case}"), 0, &request);
    }
}

fn member(asker: &mut Asker) {
    asker.ask("streams member joins", 0, &join(asker, "streams", "a"));
    asker.ask("streams member beats", 0, &beat(asker, "streams", "a", 2));
    asker.ask(
        "streams member beats with an endpoint epoch",
        0,
        &beat(asker, "streams", "a", 2).with_endpoint_information_epoch(7),
    );
    asker.ask("streams member beats from the future", 0, &beat(asker, "streams", "a", 3));
    asker.ask("streams member beats from the past", 0, &beat(asker, "streams", "a", 1));
    asker.ask("streams member beats unknown", 0, &beat(asker, "streams", "b", 2));
    asker.ask("streams member leaves unknown", 0, &beat(asker, "streams", "b", -1));
    let owning = |active| {
        beat(asker, "streams", "a", 2)
            .with_active_tasks(active)
            .with_standby_tasks(Some(Vec::new()))
            .with_warmup_tasks(Some(Vec::new()))
    };
    let (unknown, beyond) = (owning(tasks("9", &[0])), owning(tasks("0", &[2])));
    let half = owning(tasks("0", &[0])).with_standby_tasks(None);
    asker.ask("streams member has tasks of nothing", 0, &unknown);
    asker.ask("streams member has a task too many", 0, &beyond);
    asker.ask("streams member says half of what it has", 0, &half);
    let other = of(&[reads(&[&asker.name("wider")])]);
    asker.ask("streams member brings another topology", 0, &join(asker, "streams", "b").with_topology(other));
    let newer = Topology::default().with_epoch(1).with_subtopologies(vec![reads(&[&asker.name("streamed")])]);
    asker.ask("streams member brings a newer topology", 0, &join(asker, "streams", "b").with_topology(Some(newer)));
    asker.ask("streams member joins again", 0, &join(asker, "streams", "a"));
    asker.ask("second streams member joins", 0, &join(asker, "streams", "b").with_process_id(Some(string("q"))));
    asker.ask("third streams member joins a full group", 0, &join(asker, "streams", "c"));
    let describe = StreamsGroupDescribeRequest::default().with_group_ids(vec![group(asker, "streams")]);
    let described = asker.quietly(0, &describe).map(|answer| {
        let group = &answer.groups[0];
        let counts = (group.group_epoch, group.assignment_epoch, group.members.len());
        (group.error_code, group.group_state.to_string(), format!("{:?}", group.topology), counts)
    });
    asker.note("describe a streams group", &described);
    let classic = DescribeGroupsRequest::default().with_groups(vec![group(asker, "streams")]);
    asker.ask("describe a streams group as a classic one", 6, &classic);
    asker.ask("describe a streams group as a classic one, version 5", 5, &classic);
    let delete = DeleteGroupsRequest::default().with_groups_names(vec![group(asker, "streams")]);
    asker.ask("delete a streams group that has members", 2, &delete);
}

/// The classic APIs, and offsets, of a streams group.
fn strangers(asker: &mut Asker) {
    let known = asker.name("streamed");
    for (case, member, epoch, version) in [
        ("by the member", "b", 3, 9),
        ("by the member in an old version", "b", 3, 8),
        ("of the future", "b", 4, 9),
        ("of the past", "b", 1, 9),
        ("by nobody", "", -1, 9),
        ("by a stranger", "d", 2, 9),
    ] {
        let partition = OffsetCommitRequestPartition::default().with_partition_index(0).with_committed_offset(5);
        let topic = OffsetCommitRequestTopic::default().with_name(topic_name(&known)).with_partitions(vec![partition]);
        let request = OffsetCommitRequest::default()
            .with_group_id(group(asker, "streams"))
            .with_member_id(string(member))
            .with_generation_id_or_member_epoch(epoch)
            .with_topics(vec![topic]);
        asker.ask(&format!("commit to a streams group {case}"), version, &request);
    }
    for (case, member, epoch) in [
        ("by the member", Some("b"), 3),
        ("of the past", Some("b"), 1),
        ("by a stranger", Some("d"), 2),
        ("by nobody", None, -1),
        ("by an empty name", Some(""), -1),
    ] {
        let topic = OffsetFetchRequestTopics::default().with_name(topic_name(&known)).with_partition_indexes(vec![0]);
        let wanted = OffsetFetchRequestGroup::default()
            .with_group_id(group(asker, "streams"))
            .with_member_id(member.map(string))
            .with_member_epoch(epoch)
            .with_topics(Some(vec![topic]));
        let request = OffsetFetchRequest::default().with_groups(vec![wanted]);
        asker.ask(&format!("committed to a streams group, asked {case}"), 9, &request);
    }
    let heartbeat = HeartbeatRequest::default().with_group_id(group(asker, "streams")).with_member_id(string("a"));
    asker.ask("classic heartbeat of a streams member", 4, &heartbeat.with_generation_id(2));
}

/// Members of other kinds in a streams group, and streams members in groups of other kinds.
fn others(asker: &mut Asker) {
    let consumer = ConsumerGroupHeartbeatRequest::default()
        .with_member_id(string("x"))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![asker.topic("streamed")]))
        .with_topic_partitions(Some(Vec::new()));
    let streams = consumer.clone().with_group_id(group(asker, "streams"));
    asker.ask("consumer joins a streams group", 1, &streams);
    let share = ShareGroupHeartbeatRequest::default()
        .with_group_id(group(asker, "streams"))
        .with_member_id(string("x"))
        .with_subscribed_topic_names(Some(vec![asker.topic("streamed")]));
    asker.ask("share member joins a streams group", 1, &share);
    asker.quietly(1, &consumer.with_group_id(group(asker, "of-consumers")));
    asker.ask("streams member joins a consumer group", 0, &join(asker, "of-consumers", "a"));
    asker.ask("streams member leaves a consumer group", 0, &beat(asker, "of-consumers", "a", -1));
    let describe = StreamsGroupDescribeRequest::default().with_group_ids(vec![group(asker, "of-consumers")]);
    asker.ask("describe a consumer group as a streams group", 0, &describe);
}

fn end(asker: &mut Asker) {
    let shut = beat(asker, "streams", "a", -1).with_shutdown_application(true);
    asker.ask("streams member leaves and shuts down the application", 0, &shut);
    let told = asker
        .quietly(0, &beat(asker, "streams", "b", 3))
        .map(|answer| answer.status.unwrap_or_default().iter().map(|status| status.status_code).collect::<Vec<_>>());
    asker.note(
        "streams member hears of the shutdown",
        &told.map(|mut codes| {
            // Whether the next target has to wait depends on the clock.
            codes.retain(|code| *code != 5);
            codes
        }),
    );
    asker.ask("second streams member leaves", 0, &beat(asker, "streams", "b", -1));
    let delete = DeleteGroupsRequest::default().with_groups_names(vec![group(asker, "streams")]);
    asker.ask("delete a streams group", 2, &delete);
    asker.ask("delete a streams group again", 2, &delete);
}

/// `streams.version` 0: the group stays, and nobody gets to it.
fn turned_off(asker: &mut Asker) {
    let joined = asker.quietly(0, &join(asker, "streams-off", "a")).unwrap();
    assert_eq!(joined.error_code, 0, "{joined:?}");
    set_level(asker, "streams.version", 0);
    asker.ask("streams member beats, turned off", 0, &beat(asker, "streams-off", "a", joined.member_epoch));
    asker.ask("streams member joins, turned off", 0, &join(asker, "streams-off", "b"));
    let describe = StreamsGroupDescribeRequest::default().with_group_ids(vec![group(asker, "streams-off")]);
    asker.ask("describe a streams group, turned off", 0, &describe);
    set_level(asker, "streams.version", 1);
    let beaten =
        asker.quietly(0, &beat(asker, "streams-off", "a", joined.member_epoch)).map(|answer| answer.error_code);
    asker.note("streams member beats, turned on again", &beaten);
}
