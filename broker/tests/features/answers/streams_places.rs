//! Streams groups as of Kafka 4.4: static members, client tags, the assignor, and what an application says of its topology.

use std::time::{Duration, Instant};

use thalweg_protocol::messages::describe_configs_request::DescribeConfigsResource;
use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use thalweg_protocol::messages::streams_group_heartbeat_request::{KeyValue, TaskOffset};
use thalweg_protocol::messages::{
    DescribeConfigsRequest, IncrementalAlterConfigsRequest, StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest,
    StreamsGroupTopologyDescriptionUpdateRequest,
};

use super::streams::{beat, group, join};
use crate::asker::{Asker, string};
use crate::wire::PATIENCE;

const GROUP: i8 = 32;

pub fn ask(asker: &mut Asker) {
    settings(asker);
    static_members(asker);
    tags(asker);
}

fn set(asker: &Asker, name: &str, value: &str) -> IncrementalAlterConfigsRequest {
    let config = AlterableConfig::default().with_name(string(name)).with_value(Some(string(value)));
    let resource = AlterConfigsResource::default().with_resource_type(GROUP);
    let resource = resource.with_resource_name(string(&asker.name("placed"))).with_configs(vec![config]);
    IncrementalAlterConfigsRequest::default().with_resources(vec![resource])
}

fn settings(asker: &mut Asker) {
    for (name, value) in [
        ("streams.assignor.name", "odd"),
        ("streams.rack.aware.assignment.tags", "zone,zone"),
        ("streams.assignor.name", "sticky"),
        ("streams.rack.aware.assignment.tags", "zone,cluster"),
    ] {
        let request = set(asker, name, value);
        asker.ask(&format!("set {name} of a group to {value}"), 1, &request);
    }
    // The coordinator hears of it a moment later.
    let resource = DescribeConfigsResource::default().with_resource_type(GROUP);
    let resource = resource.with_resource_name(string(&asker.name("placed")));
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let deadline = Instant::now() + PATIENCE;
    while !format!("{:?}", asker.quietly(4, &request)).contains("zone,cluster") {
        assert!(Instant::now() < deadline, "the settings do not arrive");
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn of_instance(request: StreamsGroupHeartbeatRequest, instance: &str) -> StreamsGroupHeartbeatRequest {
    request.with_instance_id(Some(string(instance)))
}

fn static_members(asker: &mut Asker) {
    let joins = |asker: &Asker, member: &str| join(asker, "static-streams", member);
    let beats = |asker: &Asker, member: &str, epoch| beat(asker, "static-streams", member, epoch);
    let cases = [
        ("joins without a name", of_instance(joins(asker, "a"), "")),
        ("joins", of_instance(joins(asker, "a"), "i")),
        ("joins again", of_instance(joins(asker, "a"), "i")),
        ("beats", of_instance(beats(asker, "a", 2), "i")),
        ("beats without its name", beats(asker, "a", 2)),
        ("beats as nobody", of_instance(beats(asker, "a", 2), "j")),
        ("joins in the place of another", of_instance(joins(asker, "b"), "i")),
        ("beats in the place of another", of_instance(beats(asker, "b", 2), "i")),
        ("leaves for a while", of_instance(beats(asker, "a", -2), "i")),
        ("comes back", of_instance(joins(asker, "b"), "i")),
        ("beats where it was", of_instance(beats(asker, "a", 2), "i")),
        ("leaves where it was", of_instance(beats(asker, "a", -1), "i")),
        ("leaves for good", of_instance(beats(asker, "b", -1), "i")),
        ("leaves again", of_instance(beats(asker, "b", -1), "i")),
    ];
    for (case, request) in cases {
        asker.ask(&format!("static streams member {case}"), 0, &request);
    }
}

fn tags(asker: &mut Asker) {
    let tag = |key: &str| Some(vec![KeyValue::default().with_key(string(key)).with_value(string("a"))]);
    let offset = TaskOffset::default().with_subtopology_id(string("0")).with_offset(7);
    let twice = join(asker, "placed", "a").with_task_offsets(Some(vec![offset.clone(); 2]));
    asker.ask("streams member has an offset twice", 1, &twice);
    let tagged = join(asker, "placed", "a").with_client_tags(tag("zone"));
    asker.ask("streams member without a tag joins", 1, &tagged);
    asker.ask(
        "streams member without a tag beats in version 0",
        0,
        &beat(asker, "placed", "a", 2).with_task_offsets(Some(vec![offset])),
    );
    let describe = StreamsGroupDescribeRequest::default().with_group_ids(vec![group(asker, "placed")]);
    for asked in [false, true] {
        let answer = asker.quietly(1, &describe.clone().with_include_topology_description(asked));
        let told = answer.map(|answer| {
            let group = &answer.groups[0];
            let offsets = (group.members[0].task_offsets.clone(), group.members[0].task_end_offsets.clone());
            (group.assignor_name.clone(), group.topology_description_status, offsets)
        });
        asker.note(&format!("describe a streams group in version 1, description {asked}"), &told);
    }
    let update = StreamsGroupTopologyDescriptionUpdateRequest::default();
    let update = update.with_group_id(group(asker, "placed")).with_member_id(string("a"));
    asker.ask("streams member describes its topology", 0, &update);
}
