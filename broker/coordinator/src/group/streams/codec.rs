//! Encodes a streams group's records, byte for byte as Kafka 4.4 writes them
//! (`docs/internals/formats/consumer-offsets.md`). [`super::decode`] reads them. All values use version 0 and are
//! flexible.

use bytes::{BufMut, Bytes, BytesMut};
use thalweg_protocol::StrBytes;

pub(crate) use super::decode::decode;
use super::member::{CurrentTasks, MemberMetadata};
use super::record::{GroupEpoch, NOT_VALIDATED, StreamsRecord, TargetEpoch};
use super::tasks::{EpochTasks, TaskSet, Tasks};
use super::topology::{InternalTopic, Subtopology, Topology};
use crate::codec::{CodecError, put_compact, put_varint};
use crate::group::consumer::codec::{encode_target_epoch as encode_computed_epoch, key, put_count, put_int32s, value};
use crate::group::consumer::words::put_compact_nullable;

pub(crate) const EPOCH_KEY: i16 = 17;
pub(crate) const MEMBER_KEY: i16 = 19;
pub(crate) const TARGET_EPOCH_KEY: i16 = 20;
pub(crate) const TARGET_KEY: i16 = 21;
pub(crate) const CURRENT_KEY: i16 = 22;
pub(crate) const TOPOLOGY_KEY: i16 = 23;

/// Tagged fields of a group's epoch.
pub(crate) const TAG_VALIDATED: u64 = 0;
pub(crate) const TAG_CONFIGS: u64 = 1;
/// The tagged field for a member's assignment epochs.
pub(crate) const TAG_EPOCHS: u64 = 0;
/// The tagged field for a topology's description. It is a Thalweg extension, which Kafka skips.
pub(crate) const TAG_DESCRIPTION: u64 = 10_000;

/// Key and value of a record of `group`.
pub(crate) fn encode(group: &str, record: &StreamsRecord) -> Result<(Bytes, Option<Bytes>), CodecError> {
    let key = |version, of| key(version, group, of);
    Ok(match record {
        StreamsRecord::Epoch(value) => (key(EPOCH_KEY, None)?, value.as_ref().map(encode_epoch)),
        StreamsRecord::Topology(value) => (key(TOPOLOGY_KEY, None)?, value.as_deref().map(encode_topology)),
        StreamsRecord::Member(id, value) => (key(MEMBER_KEY, Some(id))?, value.as_deref().map(encode_member)),
        StreamsRecord::TargetEpoch(value) => (key(TARGET_EPOCH_KEY, None)?, value.as_ref().map(encode_target_epoch)),
        StreamsRecord::Target(id, value) => (key(TARGET_KEY, Some(id))?, value.as_deref().map(encode_target)),
        StreamsRecord::Current(id, value) => (key(CURRENT_KEY, Some(id))?, value.as_ref().map(encode_current)),
    })
}

fn put_list<T>(to: &mut BytesMut, list: &[T], put: impl Fn(&mut BytesMut, &T)) {
    put_count(to, list.len());
    list.iter().for_each(|element| put(to, element));
}

/// Tagged fields, in order of their tags.
fn put_tagged(to: &mut BytesMut, fields: &[(u64, BytesMut)]) {
    put_varint(to, fields.len() as u64);
    for (tag, field) in fields {
        put_varint(to, *tag);
        put_varint(to, field.len() as u64);
        to.put_slice(field);
    }
}

fn put_pair(to: &mut BytesMut, (key, value): &(StrBytes, StrBytes)) {
    put_compact(to, key);
    put_compact(to, value);
    put_varint(to, 0);
}

fn encode_epoch(epoch: &GroupEpoch) -> Bytes {
    let mut to = value();
    to.put_i32(epoch.epoch);
    to.put_i64(epoch.metadata_hash);
    let mut fields = Vec::new();
    if epoch.validated_topology_epoch != NOT_VALIDATED {
        let mut field = BytesMut::new();
        field.put_i32(epoch.validated_topology_epoch);
        fields.push((TAG_VALIDATED, field));
    }
    // Written even when empty. Only older versions omit the field.
    let mut field = BytesMut::new();
    put_list(&mut field, &epoch.assignment_configs, put_pair);
    fields.push((TAG_CONFIGS, field));
    put_tagged(&mut to, &fields);
    to.freeze()
}

fn encode_target_epoch(target: &TargetEpoch) -> Bytes {
    // The format is the same as for consumer groups.
    encode_computed_epoch(&crate::group::consumer::TargetEpoch { epoch: target.epoch, computed_at: target.computed_at })
}

fn encode_member(member: &MemberMetadata) -> Bytes {
    let mut to = value();
    put_compact_nullable(&mut to, member.instance_id.as_deref());
    put_compact_nullable(&mut to, member.rack_id.as_deref());
    put_compact(&mut to, &member.client_id);
    put_compact(&mut to, &member.client_host);
    to.put_i32(member.rebalance_timeout_ms);
    to.put_i32(member.topology_epoch);
    put_compact(&mut to, &member.process_id);
    match &member.user_endpoint {
        None => to.put_i8(-1),
        Some((host, port)) => {
            to.put_i8(1);
            put_compact(&mut to, host);
            to.put_u16(*port);
            put_varint(&mut to, 0);
        }
    }
    put_list(&mut to, &member.client_tags, put_pair);
    put_varint(&mut to, 0);
    to.freeze()
}

fn encode_topology(topology: &Topology) -> Bytes {
    let mut to = value();
    to.put_i32(topology.epoch);
    put_list(&mut to, &topology.subtopologies, put_subtopology);
    let described = topology.description.as_ref().map(|description| (TAG_DESCRIPTION, BytesMut::from(&**description)));
    put_tagged(&mut to, described.as_slice());
    to.freeze()
}

fn put_subtopology(to: &mut BytesMut, from: &Subtopology) {
    let put_text = |to: &mut BytesMut, text: &StrBytes| put_compact(to, text);
    put_compact(to, &from.id);
    put_list(to, &from.source_topics, put_text);
    put_list(to, &from.source_topic_regex, put_text);
    put_list(to, &from.changelogs, put_topic);
    put_list(to, &from.repartition_sinks, put_text);
    put_list(to, &from.repartition_sources, put_topic);
    put_list(to, &from.copartition_groups, |to, group| {
        let put_index = |to: &mut BytesMut, index: &i16| to.put_i16(*index);
        put_list(to, &group.source_topics, put_index);
        put_list(to, &group.source_topic_regex, put_index);
        put_list(to, &group.repartition_sources, put_index);
        put_varint(to, 0);
    });
    put_varint(to, 0);
}

fn put_topic(to: &mut BytesMut, topic: &InternalTopic) {
    put_compact(to, &topic.name);
    to.put_i32(topic.partitions);
    to.put_i16(topic.replication_factor);
    put_list(to, &topic.configs, put_pair);
    put_varint(to, 0);
}

fn encode_target(target: &TaskSet) -> Bytes {
    let mut to = value();
    [&target.active, &target.standby, &target.warmup].into_iter().for_each(|tasks| put_tasks(&mut to, tasks));
    put_varint(&mut to, 0);
    to.freeze()
}

fn encode_current(current: &CurrentTasks) -> Bytes {
    let mut to = value();
    to.put_i32(current.epoch);
    to.put_i32(current.previous_epoch);
    to.put_i8(current.state as i8);
    for tasks in [&current.assigned, &current.revoking] {
        put_epoch_tasks(&mut to, &tasks.active);
        put_tasks(&mut to, &tasks.standby);
        put_tasks(&mut to, &tasks.warmup);
    }
    put_varint(&mut to, 0);
    to.freeze()
}

fn put_tasks(to: &mut BytesMut, tasks: &Tasks) {
    put_count(to, tasks.len());
    for (id, partitions) in tasks {
        put_compact(to, id);
        put_int32s(to, partitions.iter().copied(), partitions.len());
        put_varint(to, 0);
    }
}

fn put_epoch_tasks(to: &mut BytesMut, tasks: &EpochTasks) {
    put_count(to, tasks.len());
    for (id, partitions) in tasks {
        put_compact(to, id);
        put_int32s(to, partitions.keys().copied(), partitions.len());
        let mut epochs = BytesMut::new();
        put_int32s(&mut epochs, partitions.values().copied(), partitions.len());
        put_tagged(to, &[(TAG_EPOCHS, epochs)]);
    }
}
