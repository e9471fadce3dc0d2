//! The main fields of a record of `__consumer_offsets`, for people.

use serde_json::{Value, json};
use thalweg_protocol::StrBytes;

use super::consumer::ConsumerRecord;
use super::record::{GroupRecord, MemberRecord, Record};
use super::record_codec;
use super::streams::StreamsRecord;

pub struct Readable {
    /// As docs/internals/formats/consumer-offsets.md names the record.
    pub kind: &'static str,
    pub key: Value,
    /// Null for a tombstone.
    pub value: Value,
}

/// `None` for an unknown or damaged record.
pub fn readable(key: &[u8], value: Option<&[u8]>) -> Option<Readable> {
    Some(match record_codec::decode(key, value).ok()? {
        Record::Offset(of, committed) => Readable {
            kind: "offset",
            key: json!({"group": *of.group, "topic": *of.topic, "partition": of.partition}),
            value: committed.map_or(Value::Null, |committed| {
                json!({
                    "offset": committed.offset,
                    "leader_epoch": committed.leader_epoch.0,
                    "metadata": *committed.metadata,
                    "commit_time_ms": committed.committed_at.0,
                })
            }),
        },
        Record::Group(group, record) => of_group("group", &group, record.as_ref().map(classic)),
        Record::Modern(group, _, record) => of_consumers(&group, record),
        Record::Streams(group, record) => of_streams(&group, record),
        Record::Fenced(group, is_fenced) => of_group("fence", &group, is_fenced.then(|| json!({}))),
        Record::Followed(number) => {
            Readable { kind: "followed fork", key: json!({}), value: json!({"fork": number.0}) }
        }
        Record::Other(_) => return None,
    })
}

fn of_group(kind: &'static str, group: &str, value: Option<Value>) -> Readable {
    Readable { kind, key: json!({"group": group}), value: value.into() }
}

fn of_member(kind: &'static str, group: &str, member: &str, value: Option<Value>) -> Readable {
    Readable { kind, key: json!({"group": group, "member": member}), value: value.into() }
}

fn epoch(epoch: i32) -> Value {
    json!({"epoch": epoch})
}

fn names<'a>(names: impl IntoIterator<Item = &'a StrBytes>) -> Value {
    names.into_iter().map(StrBytes::as_str).collect()
}

/// By the id of a topic or a subtopology.
fn partitions<'a>(all: impl IntoIterator<Item = (impl ToString, impl IntoIterator<Item = &'a i32>)>) -> Value {
    let mut members = serde_json::Map::new();
    members.extend(all.into_iter().map(|(id, indexes)| (id.to_string(), indexes.into_iter().copied().collect())));
    members.into()
}

fn classic(group: &GroupRecord) -> Value {
    let member = |member: &MemberRecord| json!({"member": *member.id, "client_id": *member.client_id, "client_host": *member.client_host});
    json!({
        "protocol_type": *group.protocol_type,
        "protocol": group.protocol.as_deref(),
        "generation": group.generation,
        "leader": group.leader.as_deref(),
        "members": group.members.iter().map(member).collect::<Value>(),
    })
}

fn of_consumers(group: &str, record: ConsumerRecord) -> Readable {
    match record {
        ConsumerRecord::Epoch(value) => of_group("group epoch", group, value.map(|value| epoch(value.epoch))),
        ConsumerRecord::TargetEpoch(value) => of_group("target epoch", group, value.map(|value| epoch(value.epoch))),
        ConsumerRecord::Member(id, member) => {
            let value = member.map(|member| {
                json!({
                    "client_id": *member.client_id,
                    "client_host": *member.client_host,
                    "topics": names(&*member.topics),
                    "regex": *member.regex,
                })
            });
            of_member("member", group, &id, value)
        }
        ConsumerRecord::Target(id, target) => {
            of_member("target assignment", group, &id, target.map(|target| partitions(&*target)))
        }
        ConsumerRecord::Current(id, current) => {
            let value = current.map(|current| {
                let [assigned, revoking] = [&current.assigned, &current.revoking]
                    .map(|owned| partitions(owned.iter().map(|(topic, epochs)| (topic, epochs.keys()))));
                json!({"epoch": current.epoch, "assigned": assigned, "revoking": revoking})
            });
            of_member("current assignment", group, &id, value)
        }
        ConsumerRecord::Regex(regex, resolved) => Readable {
            kind: "resolved regex",
            key: json!({"group": group, "regex": *regex}),
            value: resolved.map(|resolved| json!({"topics": names(&resolved.topics)})).into(),
        },
        ConsumerRecord::Kept(kept) => {
            let value =
                kept.map(|kept| partitions(kept.initialized.values().map(|topic| (&topic.name, &topic.partitions))));
            of_group("share state", group, value)
        }
    }
}

fn of_streams(group: &str, record: StreamsRecord) -> Readable {
    match record {
        StreamsRecord::Epoch(value) => of_group("group epoch", group, value.map(|value| epoch(value.epoch))),
        StreamsRecord::TargetEpoch(value) => of_group("target epoch", group, value.map(|value| epoch(value.epoch))),
        StreamsRecord::Topology(value) => of_group("topology", group, value.map(|value| epoch(value.epoch))),
        StreamsRecord::Current(id, value) => {
            of_member("current assignment", group, &id, value.map(|value| epoch(value.epoch)))
        }
        StreamsRecord::Member(id, member) => {
            let value =
                member.map(|member| json!({"client_id": *member.client_id, "client_host": *member.client_host}));
            of_member("member", group, &id, value)
        }
        StreamsRecord::Target(id, tasks) => {
            let value =
                tasks.map(|tasks| json!({"active": partitions(&tasks.active), "standby": partitions(&tasks.standby)}));
            of_member("target assignment", group, &id, value)
        }
    }
}
