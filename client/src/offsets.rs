//! The offsets at the start of partitions, at their end, or at a time: ListOffsets.

use std::collections::HashMap;
use std::ops::RangeInclusive;

use thalweg_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use thalweg_protocol::messages::{ApiKey, BrokerId, ListOffsetsRequest};

use crate::fetch::FetchedTopic;
use crate::metadata::Topic;
use crate::{Cluster, Connection, Result};

/// Version 2 added the isolation level. Versions after 7 are for tiered storage.
const VERSIONS: RangeInclusive<i16> = 2..=7;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Moment {
    Earliest,
    /// The high watermark, or with `read_committed` the last stable offset.
    Latest {
        read_committed: bool,
    },
    /// The first record at or after a time. The offset is -1 if there is none.
    Time {
        unix_ms: i64,
        read_committed: bool,
    },
}

/// A partition, as the position of its topic and its index, with its offset or error code.
pub type Found = ((usize, i32), Result<i64, i16>);

impl Cluster {
    /// The offset of each partition. Partitions without a leader, or with an error, are left out.
    pub fn offsets(&mut self, topic: &Topic, moment: Moment) -> Result<HashMap<i32, i64>> {
        let mut offsets = HashMap::new();
        for (leader, partitions) in topic.by_leader() {
            let partitions: Vec<_> = partitions.into_iter().map(|index| (0, index)).collect();
            let found = list_offsets(self.node(leader)?, &[topic.into()], &partitions, moment)?;
            offsets.extend(found.into_iter().filter_map(|((_, index), offset)| Some((index, offset.ok()?))));
        }
        Ok(offsets)
    }
}

/// Requests the offsets of some partitions of `topics` from their leader.
pub fn list_offsets(
    connection: &mut Connection,
    topics: &[FetchedTopic],
    partitions: &[(usize, i32)],
    moment: Moment,
) -> Result<Vec<Found>> {
    let version = connection.versions()?.pick(ApiKey::ListOffsets, VERSIONS)?;
    let (timestamp, committed) = match moment {
        Moment::Earliest => (-2, false),
        Moment::Latest { read_committed } => (-1, read_committed),
        // Negative timestamps have special meanings.
        Moment::Time { unix_ms, read_committed } => (unix_ms.max(0), read_committed),
    };
    let asked = topics.iter().enumerate().filter_map(|(number, topic)| {
        let asked = partitions.iter().filter(|(topic, _)| *topic == number);
        let asked: Vec<_> = asked
            .map(|(_, index)| ListOffsetsPartition::default().with_partition_index(*index).with_timestamp(timestamp))
            .collect();
        let named = ListOffsetsTopic::default().with_name(topic.name.clone());
        (!asked.is_empty()).then(|| named.with_partitions(asked))
    });
    let request = ListOffsetsRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_isolation_level(i8::from(committed))
        .with_topics(asked.collect());
    let response = connection.call_in(&request, version)?;
    let mut offsets = Vec::with_capacity(partitions.len());
    for topic in &response.topics {
        let Some(number) = topics.iter().position(|known| known.name == topic.name) else { continue };
        offsets.extend(topic.partitions.iter().map(|partition| {
            let offset = if partition.error_code == 0 { Ok(partition.offset) } else { Err(partition.error_code) };
            ((number, partition.partition_index), offset)
        }));
    }
    Ok(offsets)
}
