//! The state of links that changes too often for the metadata: a compacted topic of JSON values.
//! Format: `docs/formats/links.md`.

use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use thalweg_client::check;
use thalweg_client::fetch::FetchedTopic;
use thalweg_client::offsets::Moment;
use thalweg_model::metadata::{CUTS_TOPIC, Command};
use thalweg_protocol::TimestampMs;
use thalweg_protocol::records::{BatchBuilder, Compression, DECOMPRESSED_SIZE_MAX_BYTES, RecordError, batches};
use thalweg_service::cluster::{Cluster as _, Placing};
use uuid::Uuid;

use super::local::Local;
use crate::lead::discover::LATEST;
use crate::limits::LARGE_FETCH_BYTES;
use crate::{Error, Lane as _, Result, Site as _, Source as _, Wanted};

pub(super) const CUT: &str = "cut";
pub(super) const ACCESS: &str = "access";

const SETTINGS: [(&str, &str); 5] = [
    ("cleanup.policy", "compact"),
    ("compression.type", "producer"),
    ("max.message.bytes", "67108864"),
    ("segment.bytes", "4194304"),
    ("unclean.leader.election.enable", "false"),
];
const REPLICAS_MAX: usize = 3;

fn unreadable(error: impl std::fmt::Display) -> Error {
    Error::Unavailable(format!("a record of {CUTS_TOPIC}: {error}"))
}

/// `None` deletes the value.
pub(super) async fn put(site: &Local, link: Uuid, name: &str, value: Option<&impl Serialize>) -> Result<()> {
    if site.image().topic(CUTS_TOPIC).is_none() {
        let Some(_) = value else { return Ok(()) };
        create(site).await?;
    }
    let value = value.map(serde_json::to_vec).transpose().map_err(unreadable)?;
    let mut builder = BatchBuilder::new().with_compression(Compression::Lz4);
    let date = TimestampMs(site.date_ms());
    builder.push(date, Some(format!("{link}/{name}").as_bytes()), value.as_deref(), &[]).map_err(unreadable)?;
    site.append(CUTS_TOPIC, builder.build().map_err(unreadable)?.freeze()).await
}

async fn create(site: &Local) -> Result<()> {
    let replication_factor = site.image().brokers.len().min(REPLICAS_MAX);
    let placing = Placing { topic: CUTS_TOPIC.to_owned(), is_new: false, partitions: 1, replication_factor };
    let assignments = site.place(vec![placing]).await?.pop().ok_or(Error::Moved)?.map_err(Error::Unavailable)?;
    let (name, configs) = (CUTS_TOPIC.to_owned(), SETTINGS.map(|(key, it)| (key.to_owned(), it.to_owned())).into());
    site.submit(vec![Command::CreateTopic { name, id: site.unique_id(), internal: true, assignments, configs }]).await
}

pub(super) async fn get<T: DeserializeOwned>(site: &Local, link: Uuid, name: &str) -> Result<Option<T>> {
    let topics = site.cluster.topics(Some(&[CUTS_TOPIC])).await?;
    let Some(topic) = topics.first() else { return Ok(None) };
    let leaderless = || Error::Unavailable(format!("{CUTS_TOPIC} has no leader"));
    let bound =
        async |moment| site.cluster.bounds(&topics, moment).await?.concat().pop().flatten().ok_or_else(leaderless);
    let (mut offset, end) = (bound(Moment::Earliest).await?, bound(LATEST).await?);
    let mut lane = site.cluster.lane(topic.partitions.first().and_then(|it| it.leader).ok_or_else(leaderless)?);
    let (key, named, mut value) = (format!("{link}/{name}"), FetchedTopic::from(topic), None);
    while offset < end {
        let wanted = [Wanted { topic: &named, partition: 0, offset, leader_epoch: None }];
        let part = lane.fetch(&wanted, LARGE_FETCH_BYTES, Duration::ZERO).await?.pop().ok_or_else(leaderless)?;
        check(CUTS_TOPIC, part.error_code)?;
        let before = offset;
        let read = batches(&part.records).try_for_each(|batch| -> Result<(), RecordError> {
            let batch = batch?;
            offset = batch.header.next_offset().0;
            for record in batch.records(DECOMPRESSED_SIZE_MAX_BYTES)? {
                let record = record?;
                if record.key.as_deref() == Some(key.as_bytes()) {
                    value = record.value;
                }
            }
            Ok(())
        });
        read.map_err(unreadable)?;
        if offset == before {
            return Err(leaderless());
        }
    }
    value.map(|value| serde_json::from_slice(&value)).transpose().map_err(unreadable)
}
