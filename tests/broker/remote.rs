//! The remote store, with real clusters. Numbers such as "situation 11" refer to ADR 0042.

mod backups;
mod buckets;
mod collection;
mod cuts;
mod faults;
mod given_up;
mod kafka;
mod mistakes;
mod pages;
mod recovery;
mod restores;
mod spared;
mod tiers;
mod uploads;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rdkafka::producer::FutureRecord;
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::ListOffsetsRequest;
use thalweg_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use thalweg_testkit::{Broker, Cluster, Options, eventually};

use crate::links::site::Site;
use crate::links::{becomes, numbers, one_with};
use crate::wire;

const PATIENCE: Duration = Duration::from_secs(90);
/// A topic whose sealed segments leave the drives at once. A segment holds about 20 records.
const TIERED: &str = "-c remote.storage.enable=true -c local.retention.bytes=1 -c internal.segment.bytes=20000";
pub const NO_CUTS: &str = "thalweg.remote.upload.interval.ms=-1";
/// The sentinels of ListOffsets.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;

/// Without a store's URL.
fn options() -> Options {
    crate::links::options().settings(&[
        "remote.log.storage.system.enable=true",
        "thalweg.remote.upload.interval.ms=500",
        "thalweg.remote.cut.retention.ms=0",
        "remote.log.manager.task.interval.ms=500",
        "log.retention.check.interval.ms=500",
        "log.segment.delete.delay.ms=0",
        "log.cleaner.backoff.ms=200",
    ])
}

pub fn in_dir(dir: &Path) -> Options {
    options().property("thalweg.remote.url", format!("file://{}", dir.display()))
}

fn three_with(options: Options) -> (Cluster, Site) {
    let cluster = Cluster::start::<3>(options.cores(1).property("default.replication.factor", 3));
    let site = Site::at(&cluster.bootstrap());
    (cluster, site)
}

fn values(range: Range<usize>) -> Vec<String> {
    range.map(|number| format!("{number:.<900}")).collect()
}

/// Writes to partition 0, four records in a batch. A record's timestamp is 1000 more than its number.
fn fill(site: &Site, topic: &str, range: Range<usize>) {
    let producer = site.producer(&[("batch.num.messages", "4")]);
    let sent = values(range.clone()).into_iter().zip(range).map(|(value, number)| {
        let record = FutureRecord::to(topic).partition(0).key("key").payload(&value).timestamp(1000 + number as i64);
        producer.send_result(record).unwrap()
    });
    for outcome in sent.collect::<Vec<_>>() {
        futures::executor::block_on(outcome).unwrap().unwrap();
    }
}

/// The offset and the epoch that ListOffsets gives for partition 0.
fn lookup(site: &Site, topic: &str, timestamp: i64) -> (i64, i32) {
    let partition = ListOffsetsPartition::default().with_timestamp(timestamp).with_current_leader_epoch(-1);
    let topic = ListOffsetsTopic::default().with_name(StrBytes::from_string(topic.to_owned()).into());
    let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_timeout_ms(30_000);
    let request = request.with_topics(vec![topic.with_partitions(vec![partition])]);
    eventually(|| {
        let clients = site.bootstrap.split(',').filter_map(|address| wire::Client::try_connect(address).ok());
        let mut answers =
            clients.filter_map(|mut client| Some(client.try_ask(11, &request).ok()?.topics[0].partitions[0].clone()));
        answers
            .find(|it| it.error_code == 0)
            .map(|it| (it.offset, it.leader_epoch))
            .ok_or("no leader answers".to_owned())
    })
}

#[track_caller]
fn await_local_start(site: &Site, topic: &str, least: i64) {
    eventually(|| {
        let start = lookup(site, topic, EARLIEST_LOCAL).0;
        (start >= least).then_some(()).ok_or_else(|| format!("{start}: {:?}", site.try_run("remote status")))
    });
}

/// The files of one kind in all folders of a store.
pub fn stored(root: &Path, kind: &str) -> Vec<PathBuf> {
    let entries = |dir: PathBuf| std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let files = entries(root.to_owned()).flat_map(|folder| entries(folder.join(kind)));
    // An object is written as `NAME#1`, and exists only once it is renamed.
    files.filter(|file| !file.file_name().unwrap().to_string_lossy().contains('#')).collect()
}

/// Waits for a scheduled backup, and returns the name of the last listed one.
fn last_scheduled(site: &Site) -> String {
    let list = site.says("backup list", "scheduled-");
    list.split_whitespace().rfind(|word| word.starts_with("scheduled-")).unwrap().to_owned()
}

/// The size of the segments of a topic's partition 0 on a node's drive.
fn local_bytes(node: &Broker, topic: &str) -> u64 {
    let files = std::fs::read_dir(node.data_dir().join(format!("{topic}-0"))).into_iter().flatten().flatten();
    let logs = files.filter(|file| file.path().extension().is_some_and(|it| it == "log"));
    // The space after an active segment's end may be reserved.
    logs.filter_map(|file| Some(file.metadata().ok()?.len().min(20_000))).sum()
}

/// Waits for a cut that was taken after this call.
#[track_caller]
pub fn await_cut(site: &Site) {
    let began = std::time::Instant::now();
    eventually(|| {
        let (waited, status) = (began.elapsed(), site.try_run("remote status --json")?);
        let age = serde_json::from_str::<serde_json::Value>(&status).unwrap()["cut_age_ms"].as_u64();
        age.filter(|age| u128::from(*age) < waited.as_millis()).map(drop).ok_or(status)
    });
}
