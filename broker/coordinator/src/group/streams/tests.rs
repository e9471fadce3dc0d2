//! Records as text, for the scripts of `../tests`.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_protocol::StrBytes;

use super::record::StreamsRecord;
use super::tasks::{GivenTasks, TaskSet, Tasks};
use crate::group::shard::GroupShard;

impl GroupShard {
    /// Who is in a group, as its last request left it.
    pub(crate) fn streams_members(&self, id: &str) -> BTreeSet<String> {
        let members = self.streams_group(id).map(|group| group.members.keys().map(StrBytes::to_string).collect());
        members.unwrap_or_default()
    }
}

/// A record; `name` shortens member ids.
pub(crate) fn record_text(record: &StreamsRecord, name: &mut dyn FnMut(&StrBytes) -> String) -> String {
    let gone = "gone".to_owned();
    match record {
        StreamsRecord::Epoch(value) => {
            let value = value.as_ref().map_or(gone, |epoch| {
                let hash = if epoch.metadata_hash == 0 { " of no topics" } else { "" };
                let configs = epoch.assignment_configs.iter().map(|(key, value)| format!(" {key}={value}"));
                let configs: String = configs.collect();
                format!("{} validated={}{hash}{configs}", epoch.epoch, epoch.validated_topology_epoch)
            });
            format!("epoch {value}")
        }
        StreamsRecord::Topology(value) => {
            let value = value.as_ref().map_or(gone, |topology| {
                let ids: Vec<&str> = topology.subtopologies.iter().map(|part| &*part.id).collect();
                let described = topology.description.as_ref().map_or("", |_| " described");
                format!("{} [{}]{described}", topology.epoch, ids.join(","))
            });
            format!("topology {value}")
        }
        StreamsRecord::TargetEpoch(value) => {
            format!("target-epoch {}", value.map_or(gone, |value| value.epoch.to_string()))
        }
        StreamsRecord::Member(id, value) => {
            let value = value.as_ref().map_or(gone, |member| {
                let endpoint = member.user_endpoint.as_ref();
                let endpoint = endpoint.map_or_else(String::new, |(host, port)| format!(" at {host}:{port}"));
                format!("of {} topology={}{endpoint}", member.process_id, member.topology_epoch)
            });
            format!("member {} {value}", name(id))
        }
        StreamsRecord::Target(id, value) => {
            format!("target {} {}", name(id), value.as_ref().map_or(gone, |target| set(target)))
        }
        StreamsRecord::Current(id, value) => {
            let value = value.as_ref().map_or(gone, |current| {
                let state = format!("{:?}", current.state).to_lowercase();
                let (has, revokes) = (given(&current.assigned), given(&current.revoking));
                format!("epoch={}/{} {state} has {has} revokes {revokes}", current.epoch, current.previous_epoch)
            });
            format!("current {} {value}", name(id))
        }
    }
}

fn set(tasks: &TaskSet) -> String {
    roles(&list(&tasks.active), &tasks.standby, &tasks.warmup)
}

/// Each task with the epoch since which it is had.
fn given(tasks: &GivenTasks) -> String {
    let task = |partitions: &BTreeMap<i32, i32>| {
        let told = partitions.iter().map(|(partition, since)| format!("{partition}@{since}"));
        told.collect::<Vec<_>>().join(",")
    };
    let active: Vec<String> =
        tasks.active.iter().map(|(id, partitions)| format!("{id}:{}", task(partitions))).collect();
    roles(&active.join(" "), &tasks.standby, &tasks.warmup)
}

fn roles(active: &str, standby: &Tasks, warmup: &Tasks) -> String {
    let mut told = active.to_owned();
    for (role, tasks) in [("copies", standby), ("warm-ups", warmup)] {
        if !tasks.is_empty() {
            told += &format!(" {role} {}", list(tasks));
        }
    }
    if told.is_empty() { "nothing".to_owned() } else { told.trim_start().to_owned() }
}

fn list(tasks: &Tasks) -> String {
    let told = tasks.iter().map(|(id, partitions)| {
        let partitions: Vec<String> = partitions.iter().map(i32::to_string).collect();
        format!("{id}:{}", partitions.join(","))
    });
    told.collect::<Vec<_>>().join(" ")
}
