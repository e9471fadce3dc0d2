//! The records of links, in a compacted topic. Format: `docs/internals/formats/links.md`.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use thalweg_client::check;
use thalweg_client::fetch::FetchedTopic;
use thalweg_client::offsets::Moment;
use thalweg_model::config::ReplicationFactor;
use thalweg_model::metadata::{CUTS_TOPIC, Command};
use thalweg_protocol::TimestampMs;
use thalweg_protocol::records::{BatchBuilder, Compression, DECOMPRESSED_SIZE_MAX_BYTES, RecordError, batches};
use thalweg_raft_types::{GroupId, Incarnation};
use thalweg_service::cluster::{Cluster as _, Placing};
use uuid::Uuid;

use super::local::Local;
use crate::limits::LARGE_FETCH_BYTES;
use crate::records::unreadable;
use crate::remote::LATEST;
use crate::{Error, FetchConnection as _, Record, Result, Site as _, SourceCluster as _, Wanted};

const SETTINGS: [(&str, &str); 5] = [
    ("cleanup.policy", "compact"),
    ("compression.type", "producer"),
    ("max.message.bytes", "67108864"),
    ("segment.bytes", "4194304"),
    ("unclean.leader.election.enable", "false"),
];
const ELECTION_LOOKS_MAX: usize = 100;
const ELECTION_LOOK_INTERVAL: Duration = Duration::from_millis(20);

/// The topic as far as this node has read it. The middle of a chain needs its cut every second.
#[derive(Default)]
pub(super) struct Values {
    /// A recovery gives other records the same offsets.
    log: Option<(GroupId, Incarnation)>,
    end: i64,
    by_key: BTreeMap<Bytes, Bytes>,
}

pub(super) fn key(link: Uuid, record: Record) -> String {
    format!("{link}/{}", record.name())
}

/// `None` deletes the value.
pub(super) async fn put(site: &Local, key: &str, value: Option<Vec<u8>>) -> Result<()> {
    if site.image().topic(CUTS_TOPIC).is_none() {
        let Some(_) = value else { return Ok(()) };
        // Another task may have created it.
        create(site).await.or_else(|error| site.image().topic(CUTS_TOPIC).map(drop).ok_or(error))?;
        await_leader(site).await;
    }

    let mut builder = BatchBuilder::new().with_compression(Compression::Lz4);
    builder.push(TimestampMs(site.date_ms()), Some(key.as_bytes()), value.as_deref(), &[]).map_err(unreadable)?;
    site.append(CUTS_TOPIC, builder.build().map_err(unreadable)?.freeze()).await
}

/// Gives a fresh topic the time for its first election.
async fn await_leader(site: &Local) {
    for _ in 0..ELECTION_LOOKS_MAX {
        if get(site, "").await.is_ok() {
            return;
        }
        site.sleep(ELECTION_LOOK_INTERVAL).await;
    }
}

async fn create(site: &Local) -> Result<()> {
    let replication_factor = ReplicationFactor::Unset.among(site.image().staying_nodes().count());
    let placing = Placing { topic: CUTS_TOPIC.to_owned(), is_new: false, partitions: 1, replication_factor };
    let assignments = site.place(vec![placing]).await?.pop().ok_or(Error::Moved)?.map_err(Error::Unavailable)?;
    let (name, configs) = (CUTS_TOPIC.to_owned(), SETTINGS.map(|(key, it)| (key.to_owned(), it.to_owned())).into());
    site.submit(vec![Command::CreateTopic { name, id: site.unique_id(), internal: true, assignments, configs }]).await
}

pub(super) async fn get(site: &Local, key: &str) -> Result<Option<Bytes>> {
    let topics = site.cluster.topics(Some(&[CUTS_TOPIC])).await?;
    let log = site
        .image()
        .topic(CUTS_TOPIC)
        .and_then(|topic| topic.partitions.first())
        .map(|info| (info.group, info.recovery.incarnation));
    let leaderless = || Error::Unavailable(format!("{CUTS_TOPIC} has no leader"));
    let Some(topic) = topics.first() else { return if log.is_some() { Err(leaderless()) } else { Ok(None) } };

    let bound =
        async |moment| site.cluster.bounds(&topics, moment).await?.concat().pop().flatten().ok_or_else(leaderless);
    let start = bound(Moment::Earliest).await?;
    let end = bound(LATEST).await?;
    let mut connection = site
        .cluster
        .fetch_connection(topic.partitions.first().and_then(|partition| partition.leader).ok_or_else(leaderless)?);

    let mut values = site.values.lock().await;
    if values.log != log || values.end < start {
        *values = Values { log, end: start, by_key: BTreeMap::new() };
    }
    while values.end < end {
        let offset = values.end;
        let wanted = [Wanted { topic: &FetchedTopic::from(topic), partition: 0, offset, leader_epoch: None }];
        let part = connection.fetch(&wanted, LARGE_FETCH_BYTES, Duration::ZERO).await?.pop().ok_or_else(leaderless)?;
        check(CUTS_TOPIC, part.error_code)?;

        values.add(&part.records).map_err(unreadable)?;
        if values.end == offset {
            return Err(leaderless());
        }
    }
    Ok(values.by_key.get(key.as_bytes()).cloned())
}

impl Values {
    fn add(&mut self, records: &[u8]) -> Result<(), RecordError> {
        for batch in batches(records) {
            let batch = batch?;
            for record in batch.records(DECOMPRESSED_SIZE_MAX_BYTES)? {
                let record = record?;
                // A slice would keep the whole response.
                let key = Bytes::copy_from_slice(&record.key.unwrap_or_default());
                match record.value {
                    Some(value) => self.by_key.insert(key, Bytes::copy_from_slice(&value)),
                    None => self.by_key.remove(&key),
                };
            }
            self.end = batch.header.next_offset().0;
        }
        Ok(())
    }
}
