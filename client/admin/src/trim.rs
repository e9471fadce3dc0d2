//! Plans the deletion of a topic's oldest records, and carries it out.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::Serialize;
use thalweg_client::consumer::Until;
use thalweg_client::metadata::Topic;
use thalweg_client::{Brokers, To, check, topic_name};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::DeleteRecordsRequest;
use thalweg_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};

use crate::extents::{Extent, Extents};
use crate::{Error, Result};

const ELECTION_WAIT: Duration = Duration::from_millis(250);
const TRIAL_TIMEOUT_MS: i32 = 3000;

/// A partition's start offset, before and after the trim.
#[derive(Clone, Copy, Serialize)]
pub struct PartitionTrim {
    pub partition: i32,
    pub before: i64,
    pub after: i64,
}

/// Changes nothing. Fails if the broker would refuse the deletion.
pub async fn plan(brokers: &mut impl Brokers, topic: &Topic, before: Until) -> Result<Vec<PartitionTrim>> {
    // The ends come first: a record that arrives before the lookup by time then cannot be deleted.
    let mut extents = Extents::look_up(brokers, &[topic]).await;
    if let Some(unix_ms) = before.unix_ms {
        extents.look_up_times(brokers, &[(topic, unix_ms)]).await;
    }
    let trims = trims(topic, &extents, before)?;

    // DeleteRecords has no dry run, but no record lies before offset 0.
    let trial = trims.first().map(|trim| PartitionTrim { after: 0, ..*trim });
    send(brokers, topic, trial.as_slice(), TRIAL_TIMEOUT_MS).await?;
    Ok(trims)
}

/// `extents` must have the time of `before`.
pub(crate) fn trims(topic: &Topic, extents: &Extents, before: Until) -> Result<Vec<PartitionTrim>> {
    let Extent { starts, ends, times } = extents.of(&topic.name, before.unix_ms)?;
    let trims = topic.partitions.iter().map(|it| {
        let (partition, start, end) = (it.index, starts.get(it.index)?, ends.get(it.index)?);
        let by_time = times.map(|times| times.get(partition)).transpose()?.filter(|offset| *offset >= 0);
        match before.offset {
            Some(offset) if offset > end => Err(Error::BeyondEnd { partition, end }),
            offset => {
                let after = offset.or(by_time).unwrap_or(end).max(start);
                Ok(PartitionTrim { partition, before: start, after })
            }
        }
    });
    trims.collect()
}

/// Follows the partitions to their next leaders, for up to `timeout_ms`. A repetition deletes nothing more.
pub async fn delete(brokers: &mut impl Brokers, topic: &Topic, trims: &[PartitionTrim], timeout_ms: i32) -> Result<()> {
    let trims: Vec<PartitionTrim> = trims.iter().copied().filter(|trim| trim.after > trim.before).collect();
    let deadline = Instant::now() + Duration::from_millis(timeout_ms.unsigned_abs().into());
    let mut current = topic.clone();
    loop {
        match send(brokers, &current, &trims, timeout_ms).await {
            Err(Error::Client(error)) if may_pass(&error) && Instant::now() < deadline => {}
            outcome => return outcome,
        }
        brokers.sleep(ELECTION_WAIT).await;

        current = brokers.topic(&topic.name).await?;
        if current.id != topic.id {
            return Err(Error::TopicReplaced { topic: current.name });
        }
    }
}

/// An error without a code is one of the connection.
fn may_pass(error: &thalweg_client::Error) -> bool {
    error.code().is_none_or(|code| code.is_retriable())
}

async fn send(brokers: &mut impl Brokers, topic: &Topic, trims: &[PartitionTrim], timeout_ms: i32) -> Result<()> {
    let name = &topic.name;
    let leaders: BTreeMap<i32, i32> = topic.partitions.iter().map(|it| (it.index, it.leader.unwrap_or(-1))).collect();
    let mut by_leader: BTreeMap<i32, Vec<DeleteRecordsPartition>> = BTreeMap::new();
    for trim in trims {
        let partition = DeleteRecordsPartition::default().with_partition_index(trim.partition).with_offset(trim.after);
        by_leader.entry(leaders.get(&trim.partition).copied().unwrap_or(-1)).or_default().push(partition);
    }

    for (leader, partitions) in by_leader {
        let topics = vec![DeleteRecordsTopic::default().with_name(topic_name(name)).with_partitions(partitions)];
        let request = DeleteRecordsRequest::default().with_topics(topics).with_timeout_ms(timeout_ms);
        for result in brokers.call(To::Node(leader), &request).await?.topics.iter().flat_map(|it| &it.partitions) {
            if result.error_code == ErrorCode::PolicyViolation.code() {
                return Err(Error::Untrimmable { topic: name.clone() });
            }
            check(&format!("cannot trim {name}-{}", result.partition_index), result.error_code)?;
        }
    }
    Ok(())
}
