//! Decodes a streams group's records. [`super::codec`] writes them.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bytes::{Buf, Bytes};
use thalweg_protocol::StrBytes;

use super::codec::{
    CURRENT_KEY, EPOCH_KEY, MEMBER_KEY, TAG_CONFIGS, TAG_DESCRIPTION, TAG_EPOCHS, TAG_VALIDATED, TARGET_EPOCH_KEY,
    TARGET_KEY, TOPOLOGY_KEY,
};
use super::member::{CurrentTasks, MemberMetadata, MemberState};
use super::record::{GroupEpoch, StreamsRecord, TargetEpoch};
use super::tasks::{EpochTasks, GivenTasks, TaskSet, Tasks};
use super::topology::{CopartitionGroup, InternalTopic, Subtopology, Topology};
use crate::codec::{CodecError, compact, int32, int64, tagged, text};
use crate::group::consumer::codec::{array, decode_target_epoch as decode_computed_epoch, decoded, int32s};
use crate::group::consumer::words::{compact_nullable, int8};

/// Decodes a record after its key `version` was read. `None` if it is not a streams group record.
pub(crate) fn decode(
    version: i16,
    key: &mut &[u8],
    value: Option<&[u8]>,
) -> Result<Option<(StrBytes, StreamsRecord)>, CodecError> {
    if !matches!(version, EPOCH_KEY | MEMBER_KEY | TARGET_EPOCH_KEY | TARGET_KEY | CURRENT_KEY | TOPOLOGY_KEY) {
        return Ok(None);
    }
    let group = text(key, "group")?;
    let record = match version {
        EPOCH_KEY => StreamsRecord::Epoch(decoded(value, decode_epoch)?),
        TOPOLOGY_KEY => StreamsRecord::Topology(decoded(value, decode_topology)?.map(Rc::new)),
        TARGET_EPOCH_KEY => StreamsRecord::TargetEpoch(decoded(value, decode_target_epoch)?),
        MEMBER_KEY => StreamsRecord::Member(text(key, "member")?, decoded(value, decode_member)?.map(Rc::new)),
        TARGET_KEY => StreamsRecord::Target(text(key, "member")?, decoded(value, decode_target)?.map(Rc::new)),
        _ => StreamsRecord::Current(text(key, "member")?, decoded(value, decode_current)?),
    };
    Ok(Some((group, record)))
}

/// Skips tagged fields added by newer versions.
fn end(from: &mut &[u8]) -> Result<(), CodecError> {
    tagged(from, |_, _| Ok(()))
}

fn decode_epoch(from: &mut &[u8]) -> Result<GroupEpoch, CodecError> {
    let mut epoch =
        GroupEpoch { epoch: int32(from, "epoch")?, metadata_hash: int64(from, "hash")?, ..GroupEpoch::default() };
    tagged(from, |tag, mut field| {
        match tag {
            TAG_VALIDATED => epoch.validated_topology_epoch = int32(&mut field, "validated topology epoch")?,
            TAG_CONFIGS => epoch.assignment_configs = array(&mut field, "assignment configs", pair)?,
            _ => {}
        }
        Ok(())
    })?;
    Ok(epoch)
}

fn decode_target_epoch(from: &mut &[u8]) -> Result<TargetEpoch, CodecError> {
    let target = decode_computed_epoch(from)?;
    Ok(TargetEpoch { epoch: target.epoch, computed_at: target.computed_at })
}

fn decode_member(from: &mut &[u8]) -> Result<MemberMetadata, CodecError> {
    let member = MemberMetadata {
        instance_id: compact_nullable(from, "instance id")?,
        rack_id: compact_nullable(from, "rack id")?,
        client_id: compact(from, "client id")?,
        client_host: compact(from, "client host")?,
        rebalance_timeout_ms: int32(from, "rebalance timeout")?,
        topology_epoch: int32(from, "topology epoch")?,
        process_id: compact(from, "process id")?,
        user_endpoint: endpoint(from)?,
        client_tags: array(from, "client tags", pair)?,
    };
    end(from)?;
    Ok(member)
}

fn endpoint(from: &mut &[u8]) -> Result<Option<(StrBytes, u16)>, CodecError> {
    if int8(from, "endpoint")? < 0 {
        return Ok(None);
    }
    let host = compact(from, "host")?;
    let port = from.try_get_u16().map_err(|_| CodecError::Truncated("port"))?;
    end(from)?;
    Ok(Some((host, port)))
}

fn decode_topology(from: &mut &[u8]) -> Result<Topology, CodecError> {
    let (epoch, subtopologies) = (int32(from, "epoch")?, array(from, "subtopologies", subtopology)?);
    let mut description = None;
    tagged(from, |tag, field| {
        if tag == TAG_DESCRIPTION {
            description = Some(Bytes::copy_from_slice(field));
        }
        Ok(())
    })?;
    Ok(Topology { epoch, subtopologies, description })
}

fn subtopology(from: &mut &[u8]) -> Result<Subtopology, CodecError> {
    let decoded = Subtopology {
        id: compact(from, "subtopology")?,
        source_topics: texts(from)?,
        source_topic_regex: texts(from)?,
        changelogs: array(from, "changelogs", topic)?,
        repartition_sinks: texts(from)?,
        repartition_sources: array(from, "repartition topics", topic)?,
        copartition_groups: array(from, "copartition groups", copartition_group)?,
    };
    end(from)?;
    Ok(decoded)
}

fn texts(from: &mut &[u8]) -> Result<Vec<StrBytes>, CodecError> {
    array(from, "topics", |from| compact(from, "topic"))
}

fn copartition_group(from: &mut &[u8]) -> Result<CopartitionGroup, CodecError> {
    let indexes = |from: &mut &[u8]| {
        array(from, "indexes", |from| from.try_get_i16().map_err(|_| CodecError::Truncated("index")))
    };
    let group = CopartitionGroup {
        source_topics: indexes(from)?,
        source_topic_regex: indexes(from)?,
        repartition_sources: indexes(from)?,
    };
    end(from)?;
    Ok(group)
}

fn topic(from: &mut &[u8]) -> Result<InternalTopic, CodecError> {
    let decoded = InternalTopic {
        name: compact(from, "topic")?,
        partitions: int32(from, "partitions")?,
        replication_factor: from.try_get_i16().map_err(|_| CodecError::Truncated("replication factor"))?,
        configs: array(from, "configs", pair)?,
    };
    end(from)?;
    Ok(decoded)
}

fn decode_target(from: &mut &[u8]) -> Result<TaskSet, CodecError> {
    let target = TaskSet { active: tasks(from)?, standby: tasks(from)?, warmup: tasks(from)? };
    end(from)?;
    Ok(target)
}

fn decode_current(from: &mut &[u8]) -> Result<CurrentTasks, CodecError> {
    let epoch = int32(from, "epoch")?;
    let previous_epoch = int32(from, "previous epoch")?;
    let state = MemberState::from_number(int8(from, "state")?);
    let assigned = given(from, epoch)?;
    let revoking = given(from, epoch)?;
    end(from)?;
    Ok(CurrentTasks { epoch, previous_epoch, state, assigned, revoking })
}

fn given(from: &mut &[u8], epoch: i32) -> Result<GivenTasks, CodecError> {
    Ok(GivenTasks { active: epoch_tasks(from, epoch)?, standby: tasks(from)?, warmup: tasks(from)? })
}

fn tasks(from: &mut &[u8]) -> Result<Tasks, CodecError> {
    let found = array(from, "tasks", |from| {
        let id = compact(from, "subtopology")?;
        let partitions: BTreeSet<i32> = int32s(from)?.into_iter().collect();
        end(from)?;
        Ok((id, partitions))
    })?;
    Ok(found.into_iter().collect())
}

/// Records before Kafka 4.2 have no assignment epochs. The member epoch is used instead.
fn epoch_tasks(from: &mut &[u8], epoch: i32) -> Result<EpochTasks, CodecError> {
    let found = array(from, "tasks", |from| {
        let id = compact(from, "subtopology")?;
        let partitions = int32s(from)?;
        let mut epochs = Vec::new();
        tagged(from, |tag, mut field| {
            if tag == TAG_EPOCHS {
                epochs = int32s(&mut field)?;
            }
            Ok(())
        })?;
        if epochs.len() != partitions.len() {
            epochs = vec![epoch; partitions.len()];
        }
        Ok((id, partitions.into_iter().zip(epochs).collect::<BTreeMap<i32, i32>>()))
    })?;
    Ok(found.into_iter().collect())
}

fn pair(from: &mut &[u8]) -> Result<(StrBytes, StrBytes), CodecError> {
    let pair = (compact(from, "key")?, compact(from, "value")?);
    end(from)?;
    Ok(pair)
}
