//! The other simulated cluster as a link's source.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use thalweg_client::metadata::{Partition, Topic};
use thalweg_client::offsets::Moment;
use thalweg_coordinator::group::OFFSETS_TOPIC;
use thalweg_link::{Fetched, Lane, Result, Setting, Settings, Source, Wanted, cut, operate};
use thalweg_model::metadata::ClusterImage;
use thalweg_model::selection::Selection;
use thalweg_protocol::link::{Cut, GroupOffsets};
use thalweg_protocol::records::without_fillers;
use thalweg_protocol::{ErrorCode, KafkaOffset};
use thalweg_replica::replication::ReplicaHost as _;
use thalweg_service::cluster::Cluster as _;
use thalweg_storage::log::read;

use super::LinkFault;
use super::site::{SimSite, first_core, leader_of, offsets_on};
use super::wire::unanswered;
use crate::process::SimCore;
use crate::run::Run;

#[derive(Clone)]
pub(super) struct SimSource(pub(super) SimSite);

pub(super) struct SimLane(SimSite, i32);

/// Small, so that partitions lag by different amounts.
const FETCH_BYTES_MAX: usize = 2000;

pub(super) fn any_core(run: &mut Run) -> Option<SimCore> {
    let cores: Vec<_> = run.cores().filter(|core| core.id == 0).cloned().collect();
    run.any(&cores)
}

impl SimSource {
    /// Runs `work` on any node of the source.
    async fn there<T: 'static, F: Future<Output = Result<T>> + 'static>(
        &self,
        work: impl FnOnce(SimSite) -> F + 'static,
    ) -> Result<T> {
        let (site, wire) = (1 - self.0.site, self.0.wire.clone());
        self.0.call(site, any_core, move |_, cores| work(SimSite { site, cores, wire })).await
    }

    async fn image(&self) -> Result<Arc<ClusterImage>> {
        // A node serves clients only once it has the metadata.
        let is_ready = |image: &Arc<ClusterImage>| image.topics.values().any(|topic| super::is_linked(topic));
        self.there(move |site| async move { Some(site.image()).filter(is_ready).ok_or_else(unanswered) }).await
    }
}

impl Source for SimSource {
    type Lane = SimLane;

    async fn topics(&self, names: Option<&[&str]>) -> Result<Vec<Topic>> {
        let image = self.image().await?;
        let topics = image.topics.values().filter(|topic| names.is_none_or(|names| names.contains(&&*topic.name)));
        let described = topics.map(|topic| {
            let partitions = topic.partitions.iter().zip(0..).map(|(info, index)| {
                let (leader, replicas) = (info.leadership.leader(), info.target().to_vec());
                let (leader, leader_epoch) = (leader.node.map(|node| node.0), Some(leader.epoch.0));
                Partition { index, leader, leader_epoch, replicas, in_sync: Vec::new(), offline: Vec::new() }
            });
            Topic {
                name: topic.name.to_string(),
                id: topic.id,
                internal: topic.internal,
                partitions: partitions.collect(),
            }
        });
        Ok(described.collect())
    }

    async fn settings(&self, names: &[&str]) -> Result<BTreeMap<String, Result<Settings, String>>> {
        let image = self.image().await?;
        let own = |(key, value): (&String, &String)| (key.clone(), Setting { value: value.clone(), is_own: true });
        let topics = names.iter().filter_map(|name| image.topic(name));
        Ok(topics.map(|topic| (topic.name.to_string(), Ok(topic.configs.iter().map(own).collect()))).collect())
    }

    async fn bounds(&self, topics: &[Topic], moment: Moment) -> Result<Vec<Vec<Option<i64>>>> {
        let ask = async |topic: &Topic, partition: &Partition| {
            let (name, index, leader) = (topic.name.clone(), partition.index as usize, partition.leader?);
            let work = move |first: SimCore, cores: Vec<SimCore>| async move {
                let group = first.metadata().topic(&name).ok_or_else(unanswered)?.partitions[index].group;
                let log = cores.iter().find(|core| core.serves(group)).and_then(|core| core.store.log(group));
                Ok(log.map(|log| match moment {
                    Moment::Earliest => log.borrow().log_start_offset().0,
                    Moment::Latest { read_committed: true } => log.borrow().last_stable_offset().0,
                    _ => log.borrow().high_watermark().0,
                }))
            };
            self.0.call(1 - self.0.site, move |run| first_core(run, leader), work).await.ok()?
        };
        let of_topic = async |topic: &Topic| join_all(topic.partitions.iter().map(|it| ask(topic, it))).await;
        Ok(join_all(topics.iter().map(of_topic)).await)
    }

    async fn offsets(&self, groups: &Selection) -> Result<GroupOffsets> {
        let work = |core, _| async move { offsets_on(&core, |_| true).ok_or_else(unanswered) };
        let mut all = self.0.call(1 - self.0.site, |run| leader_of(run, OFFSETS_TOPIC), work).await?;
        all.retain(|group, _| groups.has(group));
        Ok(all)
    }

    async fn cut(&self, topics: &str, groups: Option<&str>) -> Result<Cut> {
        let (topics, groups) = (topics.to_owned(), groups.map(str::to_owned));
        self.there(move |site| async move { cut::take(&site, &topics, groups.as_deref()).await }).await
    }

    async fn fence(&self, link: &str, topics: Vec<String>, is_on: bool) -> Result<()> {
        let link = is_on.then(|| link.to_owned());
        let is_named = move |name: &str| topics.iter().any(|it| it == name);
        self.there(move |site| async move {
            operate::catch_up(&site).await?;
            operate::fence(&site, link.as_deref(), is_named).await.map(drop)
        })
        .await
    }

    fn lane(&self, broker: i32) -> SimLane {
        SimLane(self.0.clone(), broker)
    }
}

/// A topic's name, a partition, an offset and a leader epoch.
type Asked = (String, usize, i64, Option<i32>);

async fn fetch(cores: &[SimCore], at: usize, (topic, index, offset, epoch): Asked) -> Fetched {
    let failed = |code: ErrorCode| Fetched {
        at,
        error_code: code.code(),
        log_start: -1,
        high_watermark: -1,
        records: Default::default(),
    };
    let group = cores[0].metadata().topic(&topic).map(|topic| topic.partitions[index].group);
    let serving = group.and_then(|group| cores.iter().find(|core| core.serves(group))?.partition(group));
    let Some(partition) = serving.filter(|it| epoch == Some(it.borrow().leader_epoch().0)) else {
        return failed(ErrorCode::NotLeaderOrFollower);
    };
    let log = partition.borrow().log.clone();
    let (log_start, high_watermark) = (log.borrow().log_start_offset().0, log.borrow().high_watermark().0);
    if !(log_start..=log.borrow().next_offset().0).contains(&offset) {
        return failed(ErrorCode::OffsetOutOfRange);
    }
    match read(&log, KafkaOffset(offset), KafkaOffset(high_watermark.max(offset)), FETCH_BYTES_MAX).await {
        Ok(found) if !found.out_of_range => Fetched {
            at,
            error_code: 0,
            log_start,
            high_watermark,
            records: without_fillers(found.batches).concat().into(),
        },
        _ => failed(ErrorCode::KafkaStorageError),
    }
}

impl Lane for SimLane {
    async fn fetch(&mut self, wanted: &[Wanted<'_>], _: usize, wait: Duration) -> Result<Vec<Fetched>> {
        let Self(site, broker) = &*self;
        let skipped = if site.wire.fault == LinkFault::SkippedOffsets { 3 } else { 0 };
        let asked =
            |it: &Wanted<'_>| (it.topic.name.to_string(), it.partition as usize, it.offset + skipped, it.leader_epoch);
        let (asked, broker): (Vec<Asked>, _) = (wanted.iter().map(asked).collect(), *broker);
        let work = move |_, cores: Vec<SimCore>| async move {
            Ok(join_all(asked.into_iter().enumerate().map(|(at, it)| fetch(&cores, at, it))).await)
        };
        let fetched = site.call(1 - site.site, move |run| first_core(run, broker), work).await?;
        if fetched.iter().all(|part| part.records.is_empty()) {
            site.sleep(wait.min(Duration::from_millis(1))).await;
        }
        Ok(fetched)
    }

    fn round_trip(&self) -> Duration {
        Duration::from_millis(50)
    }
}
