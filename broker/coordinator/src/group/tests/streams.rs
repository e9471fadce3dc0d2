//! The commands of scripts that are about streams groups, and their answers as text.

use std::sync::Arc;

use thalweg_model::metadata::Command as Change;
use thalweg_protocol::messages::streams_group_describe_response::{Assignment, TopicInfo as DescribedTopic};
use thalweg_protocol::messages::streams_group_heartbeat_request::{
    CopartitionGroup, Endpoint, KeyValue, Subtopology, TaskIds, TaskOffset, TopicInfo, Topology,
};
use thalweg_protocol::messages::streams_group_topology_description_update_request::{
    TopologyDescription, TopologyDescriptionNode, TopologyDescriptionSubtopology,
};
use thalweg_protocol::messages::{
    GroupId, StreamsGroupHeartbeatRequest, StreamsGroupTopologyDescriptionUpdateRequest, TopicName,
};

use super::bench::{Bench, pairs, string};
use super::print::{Names, error};
use crate::group::effect::StreamsBeat;
use crate::group::streams::{StreamsRecord, record_text};
use crate::script::Command;

/// `a+b`
fn names(text: &str) -> impl Iterator<Item = &str> {
    text.split('+').filter(|name| !name.is_empty())
}

/// `name` or `name@partitions`
fn topic_info(text: &str) -> TopicInfo {
    let (name, partitions) = text.split_once('@').unwrap_or((text, "0"));
    TopicInfo::default().with_name(TopicName(string(name))).with_partitions(partitions.parse().unwrap())
}

/// `0/src:t+u/log:g-counts/sink:g-words;1/rep:g-words@4/co:0+r0`: subtopologies with what they read, keep, write and read
/// again, and which of what they read, by place, must have as many partitions as each other.
pub(super) fn topology(text: &str, epoch: i32) -> Topology {
    let part = |text: &str| {
        let mut fields = text.split('/');
        let mut part = Subtopology::default().with_subtopology_id(string(fields.next().unwrap()));
        for (kind, list) in fields.map(|field| field.split_once(':').unwrap()) {
            let topics = || names(list).map(|name| TopicName(string(name))).collect();
            match kind {
                "src" => part.source_topics = topics(),
                "sink" => part.repartition_sink_topics = topics(),
                "log" => part.state_changelog_topics = names(list).map(topic_info).collect(),
                "rep" => part.repartition_source_topics = names(list).map(topic_info).collect(),
                "co" => {
                    let mut group = CopartitionGroup::default();
                    for index in names(list) {
                        match index.strip_prefix('r') {
                            Some(index) => group.repartition_source_topics.push(index.parse().unwrap()),
                            None => group.source_topics.push(index.parse().unwrap()),
                        }
                    }
                    part.copartition_groups.push(group);
                }
                "regex" => part.source_topic_regex = names(list).map(string).collect(),
                other => panic!("no field {other}"),
            }
        }
        part
    };
    Topology::default().with_epoch(epoch).with_subtopologies(text.split(';').map(part).collect())
}

/// `0:0,0:1,1:3` as tasks by subtopology; `none` are none.
pub(super) fn task_ids(text: &str) -> Vec<TaskIds> {
    let mut tasks: Vec<TaskIds> = Vec::new();
    for (id, partition) in pairs(text).into_iter().filter(|(id, _)| *id != "none") {
        let partition = partition.parse().unwrap();
        match tasks.iter_mut().find(|tasks| &*tasks.subtopology_id == id) {
            Some(tasks) => tasks.partitions.push(partition),
            None => tasks.push(TaskIds::default().with_subtopology_id(string(id)).with_partitions(vec![partition])),
        }
    }
    tasks
}

fn tag((key, value): (&str, &str)) -> KeyValue {
    KeyValue::default().with_key(string(key)).with_value(string(value))
}

/// `0:1@500,0:2@7`
fn task_offsets(text: &str) -> Vec<TaskOffset> {
    let offset = |(id, rest): (&str, &str)| {
        let (partition, offset) = rest.split_once('@').unwrap();
        let offset = TaskOffset::default().with_offset(offset.parse().unwrap());
        offset.with_subtopology_id(string(id)).with_partition(partition.parse().unwrap())
    };
    pairs(text).into_iter().map(offset).collect()
}

impl Bench {
    /// `streams-description member=A epoch=0 nodes=source:1,sink:3`: all of one subtopology, by name and type.
    pub(super) fn streams_description(&self, command: &Command) -> StreamsGroupTopologyDescriptionUpdateRequest {
        let node = |(name, kind): (&str, &str)| {
            TopologyDescriptionNode::default().with_name(string(name)).with_node_type(kind.parse().unwrap())
        };
        let nodes = pairs(command.text("nodes", "source:1")).into_iter().map(node).collect();
        let part = TopologyDescriptionSubtopology::default().with_subtopology_id(string("0")).with_nodes(nodes);
        StreamsGroupTopologyDescriptionUpdateRequest::default()
            .with_group_id(GroupId(string(command.text("group", "g"))))
            .with_member_id(self.member(command))
            .with_topology_epoch(command.number("epoch", 0))
            .with_topology_description(TopologyDescription::default().with_subtopologies(vec![part]))
    }

    /// `streams-beat member=A epoch=0 process=P topology=… active=0:0,0:1 standby=none endpoint=h:1`. Who joins has nothing,
    /// and reads `t` unless told otherwise.
    pub(super) fn streams_beat(&self, command: &Command) -> StreamsGroupHeartbeatRequest {
        let epoch = command.number("epoch", 0);
        let joins = epoch == 0;
        let sent = command.get("topology").or(if joins { Some("0/src:t") } else { None });
        let says = joins || command.get("active").is_some() || command.get("standby").is_some();
        let tasks = |name: &str| says.then(|| task_ids(command.text(name, "none")));
        let endpoint = command.get("endpoint").map(|text| {
            let (host, port) = text.split_once(':').unwrap();
            Endpoint::default().with_host(string(host)).with_port(port.parse().unwrap())
        });
        let process = command.get("process").or(if joins { Some("P") } else { None });
        StreamsGroupHeartbeatRequest::default()
            .with_group_id(GroupId(string(command.text("group", "g"))))
            .with_member_id(self.member(command))
            .with_member_epoch(epoch)
            .with_endpoint_information_epoch(command.number("endpoints", 0))
            .with_instance_id(command.get("instance").map(string))
            .with_rack_id(command.get("rack").map(string))
            .with_rebalance_timeout_ms(command.number("rebalance", if joins { 60_000 } else { -1 }))
            .with_topology(sent.map(|text| topology(text, command.number("topology-epoch", 0))))
            .with_active_tasks(if command.text("active", "") == "unsaid" { None } else { tasks("active") })
            .with_standby_tasks(tasks("standby"))
            .with_warmup_tasks(tasks("warmup"))
            .with_process_id(process.map(string))
            .with_user_endpoint(endpoint)
            .with_client_tags(command.get("tags").map(|tags| pairs(tags).into_iter().map(tag).collect()))
            .with_task_offsets(command.get("offsets").map(task_offsets))
            .with_shutdown_application(command.text("shutdown", "no") == "yes")
    }

    pub(super) fn configure_streams(&mut self, command: &Command) {
        let config = &mut self.config.streams;
        config.assignment_interval_ms = command.number("interval", config.assignment_interval_ms);
        config.initial_rebalance_delay_ms = command.number("streams-delay", config.initial_rebalance_delay_ms);
        config.num_standby_replicas = command.number("standbys", config.num_standby_replicas);
        config.group_size_max = command.number("threads", config.group_size_max);
    }

    /// `streams-config standbys=1 session=50000 beat=6000`
    pub(super) fn streams_config(&mut self, command: &Command) {
        let named = [
            ("session", "streams.session.timeout.ms"),
            ("beat", "streams.heartbeat.interval.ms"),
            ("interval", "streams.assignment.interval.ms"),
            ("delay", "streams.initial.rebalance.delay.ms"),
            ("standbys", "streams.num.standby.replicas"),
            ("tags", "streams.rack.aware.assignment.tags"),
        ];
        let set = named.iter().filter_map(|(name, key)| Some(((*key).to_owned(), command.get(name)?.to_owned())));
        let group = command.text("group", "g").to_owned();
        let change = Change::SetGroupConfigs { group, set: set.collect(), unset: Vec::new() };
        self.image.apply(change).unwrap();
        self.shard.set_image(Arc::new(self.image.clone()));
    }

    pub(super) fn describe_streams(&mut self, group: &str) -> String {
        let described = self.shard.describe_streams(&GroupId(string(group)), true);
        if described.error_code != 0 {
            let message = described.error_message.as_deref().unwrap_or_default();
            return format!("{}: {message}", error(described.error_code));
        }
        let mut text = format!(
            "{} epoch={} target={}\n",
            described.group_state, described.group_epoch, described.assignment_epoch
        );
        for part in described.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten()) {
            let read: Vec<&str> = part.source_topics.iter().map(|name| name.0.as_str()).collect();
            let topics = |topics: &[DescribedTopic]| {
                let told = topics.iter().map(|topic| format!("{}@{}", topic.name.0, topic.partitions));
                told.collect::<Vec<_>>().join(",")
            };
            let (again, kept) = (topics(&part.repartition_source_topics), topics(&part.state_changelog_topics));
            text += &format!("  {} reads {} and {again} keeps {kept}\n", part.subtopology_id, read.join(","));
        }
        let described_parts = described.topology_description.iter().flat_map(|description| &description.subtopologies);
        for node in described_parts.flat_map(|part| &part.nodes) {
            text += &format!("  node {} of type {}\n", node.name, node.node_type);
        }
        for member in &described.members {
            let (has, wants) = (told(&member.assignment), told(&member.target_assignment));
            let name = self.names.name(&member.member_id);
            text +=
                &format!("  {name} of {} epoch={} has {has} wants {wants}\n", member.process_id, member.member_epoch);
        }
        text
    }
}

fn told(assignment: &Assignment) -> String {
    let tasks = |tasks: &[thalweg_protocol::messages::streams_group_describe_response::TaskIds]| {
        list(tasks.iter().map(|tasks| (tasks.subtopology_id.as_str(), tasks.partitions.as_slice())))
    };
    format!("{} copies {}", tasks(&assignment.active_tasks), tasks(&assignment.standby_tasks))
}

/// `0:0,1 1:3`
fn list<'a>(tasks: impl Iterator<Item = (&'a str, &'a [i32])>) -> String {
    let told = tasks.map(|(id, partitions)| {
        let partitions: Vec<String> = partitions.iter().map(i32::to_string).collect();
        format!("{id}:{}", partitions.join(","))
    });
    let told: Vec<String> = told.collect();
    if told.is_empty() { "nothing".to_owned() } else { told.join(" ") }
}

impl Names {
    pub(super) fn streams_beat(&mut self, beat: &StreamsBeat) -> String {
        let StreamsBeat { response, missing } = beat;
        if response.error_code != 0 {
            let message = response.error_message.as_deref().map_or_else(String::new, |message| format!(": {message}"));
            return format!("streams-beat {}{message}", error(response.error_code));
        }
        let mut text = format!(
            "streams-beat {} epoch={} every={}",
            self.name(&response.member_id),
            response.member_epoch,
            response.heartbeat_interval_ms
        );
        if let (Some(active), Some(standby)) = (&response.active_tasks, &response.standby_tasks) {
            let of = |tasks: &[thalweg_protocol::messages::streams_group_heartbeat_response::TaskIds]| {
                list(tasks.iter().map(|tasks| (tasks.subtopology_id.as_str(), tasks.partitions.as_slice())))
            };
            text += &format!(" has {} copies {}", of(active), of(standby));
        }
        if response.topology_description_required {
            text += " describe!";
        }
        if let Some(endpoints) = &response.partitions_by_user_endpoint {
            text += &format!("\n  endpoints {}:", response.endpoint_information_epoch);
            for endpoint in endpoints {
                let at = &endpoint.user_endpoint;
                let of = |topics: &[thalweg_protocol::messages::streams_group_heartbeat_response::TopicPartition]| {
                    list(topics.iter().map(|topic| (topic.topic.0.as_str(), topic.partitions.as_slice())))
                };
                let (active, standby) = (of(&endpoint.active_partitions), of(&endpoint.standby_partitions));
                text += &format!(" {}:{} has {active} copies {standby}", at.host, at.port);
            }
        }
        for status in response.status.iter().flatten() {
            text += &format!("\n  status {}: {}", status.status_code, status.status_detail);
        }
        for topic in missing {
            text += &format!("\n  make {}@{}", topic.name, topic.partitions);
        }
        text
    }

    pub(super) fn streams_record(&mut self, record: &StreamsRecord) -> String {
        record_text(record, &mut |id| self.name(id))
    }
}
