//! The offsets of members' local task state, reported in heartbeats. They are not persisted. A new coordinator receives
//! them when they next change.

use std::collections::BTreeMap;

use thalweg_protocol::messages::StreamsGroupHeartbeatRequest;
use thalweg_protocol::messages::streams_group_heartbeat_request::TaskOffset;
use thalweg_protocol::{Quoted, StrBytes};

use crate::group::caller::own;
use crate::group::consumer::Refusal;

/// By subtopology and partition: the sum over the task's changelogs.
pub(crate) type Offsets = BTreeMap<StrBytes, BTreeMap<i32, i64>>;

/// Kafka's `MemberTaskOffsets`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Progress {
    pub(crate) offsets: Offsets,
    pub(crate) end_offsets: Offsets,
}

impl Progress {
    /// Merges in a heartbeat's offsets. `None` if it has none.
    pub(crate) fn updated(&self, request: &StreamsGroupHeartbeatRequest) -> Result<Option<Self>, Refusal> {
        if request.task_offsets.is_none() && request.task_end_offsets.is_none() {
            return Ok(None);
        }
        let said = |sent: &Option<Vec<TaskOffset>>, known: &Offsets| match sent {
            Some(sent) => parse(sent),
            None => Ok(known.clone()),
        };
        let offsets = said(&request.task_offsets, &self.offsets)?;
        Ok(Some(Self { offsets, end_offsets: said(&request.task_end_offsets, &self.end_offsets)? }))
    }

    pub(crate) fn count(&self) -> usize {
        self.offsets.values().chain(&mut self.end_offsets.values()).map(BTreeMap::len).sum()
    }
}

fn parse(sent: &[TaskOffset]) -> Result<Offsets, Refusal> {
    let mut offsets = Offsets::new();
    for TaskOffset { subtopology_id, partition, offset, .. } in sent {
        let of_part = match offsets.get_mut(subtopology_id) {
            Some(of_part) => of_part,
            None => offsets.entry(own(subtopology_id)).or_default(),
        };
        if of_part.insert(*partition, *offset).is_some() {
            return Err(Refusal::invalid(&format!(
                "Task offsets contain a duplicate entry for subtopology {subtopology_id} and partition {partition}.",
                subtopology_id = Quoted(subtopology_id.as_str())
            )));
        }
    }
    Ok(offsets)
}
