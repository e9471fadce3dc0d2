//! Plans the deletion of a topic's oldest records, and carries it out.

use std::collections::BTreeMap;

use serde::Serialize;
use thalweg_client::consumer::Until;
use thalweg_client::metadata::Topic;
use thalweg_client::{Brokers, To, check, topic_name};
use thalweg_protocol::messages::DeleteRecordsRequest;
use thalweg_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};

use crate::extents::{Extent, Extents};
use crate::{Error, Result};

/// A partition's start offset.
#[derive(Clone, Copy, Serialize)]
pub struct Cut {
    pub partition: i32,
    pub before: i64,
    pub after: i64,
    #[serde(skip)]
    leader: i32,
}

/// Changes nothing.
pub async fn plan(brokers: &mut impl Brokers, topic: &Topic, before: Until) -> Result<Vec<Cut>> {
    // The ends come first: a record that arrives before the lookup by time then cannot be deleted.
    let mut extents = Extents::look_up(brokers, &[topic]).await;
    if let Some(unix_ms) = before.unix_ms {
        extents.look_up_times(brokers, &[(topic, unix_ms)]).await;
    }
    cuts(topic, &extents, before)
}

/// `extents` must have the time of `before`.
pub(crate) fn cuts(topic: &Topic, extents: &Extents, before: Until) -> Result<Vec<Cut>> {
    let Extent { starts, ends, times } = extents.of(&topic.name, before.unix_ms)?;
    let cuts = topic.partitions.iter().map(|it| {
        let (partition, start, end) = (it.index, starts.get(it.index)?, ends.get(it.index)?);
        let by_time = times.map(|times| times.get(partition)).transpose()?.filter(|offset| *offset >= 0);
        match before.offset {
            Some(offset) if offset > end => Err(Error::BeyondEnd { partition, end }),
            offset => {
                let after = offset.or(by_time).unwrap_or(end).max(start);
                Ok(Cut { partition, before: start, after, leader: it.leader.unwrap_or(-1) })
            }
        }
    });
    cuts.collect()
}

pub async fn delete(brokers: &mut impl Brokers, topic: &str, cuts: &[Cut], timeout_ms: i32) -> Result<()> {
    let mut by_leader: BTreeMap<i32, Vec<DeleteRecordsPartition>> = BTreeMap::new();
    for cut in cuts.iter().filter(|cut| cut.after > cut.before) {
        let partition = DeleteRecordsPartition::default().with_partition_index(cut.partition).with_offset(cut.after);
        by_leader.entry(cut.leader).or_default().push(partition);
    }
    for (leader, partitions) in by_leader {
        let topics = vec![DeleteRecordsTopic::default().with_name(topic_name(topic)).with_partitions(partitions)];
        let request = DeleteRecordsRequest::default().with_topics(topics).with_timeout_ms(timeout_ms);
        for result in brokers.call(To::Node(leader), &request).await?.topics.iter().flat_map(|it| &it.partitions) {
            check(&format!("cannot trim {topic}-{}", result.partition_index), result.error_code)?;
        }
    }
    Ok(())
}
