//! Finds the records of a partition that are set aside already.

use std::collections::BTreeSet;
use std::time::Duration;

use thalweg_client::fetch::FetchedTopic;
use thalweg_client::offsets::Moment;
use thalweg_messages::link::set_aside;
use thalweg_protocol::records::{DECOMPRESSED_SIZE_MAX_BYTES, Record, RecordError, batches};
use thalweg_protocol::{KafkaOffset, ProducerId, TimestampMs};

use crate::limits::LARGE_FETCH_BYTES;
use crate::remote::LATEST;
use crate::{Error, FetchConnection as _, Result, Site, SourceCluster as _, Wanted};

pub(super) const PARTITION_HEADER: &str = "thalweg.partition";
pub(super) const OFFSET_HEADER: &str = "thalweg.offset";
pub(super) const PRODUCER_HEADER: &str = "thalweg.producer";

/// Only so many of the newest copies are read. An earlier one may be made again.
const COPIES_READ_MAX: i64 = 200_000;

/// The producers, offsets and times of transactions' records. An earlier topic of the name can share the first two.
pub(super) type Copied = BTreeSet<(ProducerId, KafkaOffset, TimestampMs)>;

pub(super) async fn read(site: &impl Site, mirror: &str, partition: i32) -> Result<Copied> {
    let name = set_aside::name_for(mirror);
    let mut copied = Copied::new();
    // Topics with such long names can share one, whose headers do not tell them apart.
    if site.image().topic(&name).is_none() || mirror.len() >= set_aside::STEM_BYTES_MAX {
        return Ok(copied);
    }

    let own = site.own();
    let topics = own.topics(Some(&[&name])).await?;
    let leaderless = || Error::Unavailable(format!("`{name}` has no leader"));
    let topic = topics.first().ok_or_else(leaderless)?;
    let first = topic.partitions.first().ok_or_else(leaderless)?;
    let bound =
        async |moment| own.bounds(&topics, moment).await?.concat().first().copied().flatten().ok_or_else(leaderless);
    let end = bound(LATEST).await?;
    let mut offset = bound(Moment::Earliest).await?.max(end - COPIES_READ_MAX);

    let mut connection = own.fetch_connection(first.leader.ok_or_else(leaderless)?);
    let topic = FetchedTopic::from(topic);
    while offset < end {
        let wanted = [Wanted { topic: &topic, partition: 0, offset, leader_epoch: first.leader_epoch }];
        let fetched =
            connection.fetch(&wanted, LARGE_FETCH_BYTES, Duration::ZERO).await?.pop().ok_or_else(leaderless)?;
        let next =
            add(&fetched.records, partition, &mut copied).map_err(|error| Error::Unavailable(error.to_string()))?;
        offset = next.filter(|next| *next > offset).ok_or_else(leaderless)?;
    }
    Ok(copied)
}

/// Returns the offset after the last whole batch.
fn add(records: &[u8], partition: i32, copied: &mut Copied) -> Result<Option<i64>, RecordError> {
    let mut next = None;
    for batch in batches(records).map_while(Result::ok) {
        for record in batch.records(DECOMPRESSED_SIZE_MAX_BYTES)? {
            let record = record?;
            let origin = number(&record, PRODUCER_HEADER).zip(number(&record, OFFSET_HEADER));
            if number(&record, PARTITION_HEADER) == Some(i64::from(partition)) {
                copied.extend(
                    origin.map(|(producer, offset)| (ProducerId(producer), KafkaOffset(offset), record.timestamp)),
                );
            }
        }
        next = Some(batch.header.next_offset().0);
    }
    Ok(next)
}

/// The link's headers follow the record's own.
fn number(record: &Record, header: &str) -> Option<i64> {
    let (_, value) = record.headers.iter().rfind(|(name, _)| name == header.as_bytes())?;
    std::str::from_utf8(value.as_deref()?).ok()?.parse().ok()
}
