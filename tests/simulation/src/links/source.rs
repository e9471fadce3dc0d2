//! A simulated cluster as a link's source. It stands for Kafka's requests, and passes those of links on.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use thalweg_client::metadata::{Partition, Topic};
use thalweg_client::offsets::Moment;
use thalweg_coordinator::group::OFFSETS_TOPIC;
use thalweg_link::{
    Entries, EpochEnd, Error, FetchConnection, Fetched, GroupKind, Groups, Resource, Result, Setting, Settings,
    SettingsError, SourceCluster, Subject, Wanted, answer,
};
use thalweg_messages::link::{End, FencedEnds, GroupOffsets, LinkReply, LinkRequest, RemoteRequest};
use thalweg_messages::space::SpaceList;
use thalweg_model::metadata::{ClusterImage, SpaceInfo};
use thalweg_protocol::records::{BatchHeader, without_fillers};
use thalweg_protocol::{ErrorCode, KafkaOffset, LeaderEpoch};
use thalweg_replica::replication::ReplicaHost as _;
use thalweg_service::cluster::{Cluster as _, TopicOffsets};
use thalweg_storage::log::{PartitionLog, read};

use super::site::{SimSite, first_core, leader_of, offsets_on};
use super::wire::unanswered;
use super::{LinkFault, SITES_MAX, shares};
use crate::process::SimCore;
use crate::run::Run;
use crate::sharer;

#[derive(Clone)]
pub(super) struct SimSource {
    /// The process that asks.
    pub(super) asker: SimSite,
    pub(super) site: usize,
}

pub(super) struct SimFetchConnection {
    source: SimSource,
    broker: i32,
}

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
        let (site, wire) = (self.site, self.asker.wire.clone());
        self.asker.call(site, any_core, move |_, cores| work(SimSite { site, cores, wire })).await
    }

    /// A node serves clients only once it has the metadata.
    pub(super) async fn image(&self) -> Result<Arc<ClusterImage>> {
        self.there(async |site| site.is_ready().then(|| site.image()).ok_or_else(unanswered)).await
    }

    fn is_own(&self) -> bool {
        self.site == self.asker.site
    }

    fn is_hidden(&self, topic: &str) -> bool {
        let wire = &self.asker.wire;
        !self.is_own() && (wire.hidden.borrow().contains(&(self.site, topic.to_owned())) || wire.fault.hides(topic))
    }

    /// Reads the log of a partition's leader, in the epoch that the asker knows.
    async fn of_log<T: 'static>(
        &self,
        topic: &str,
        partition: &Partition,
        read: impl FnOnce(&PartitionLog) -> T + 'static,
    ) -> Result<T> {
        let (name, index, epoch) = (topic.to_owned(), partition.index as usize, partition.leader_epoch);
        let leader = partition.leader.ok_or(Error::Moved)?;
        let work = move |first: SimCore, cores: Vec<SimCore>| async move {
            let group = first.metadata().topic(&name).ok_or(Error::Moved)?.partitions[index].group;
            let serving = cores.iter().find(|core| core.serves(group)).and_then(|core| core.partition(group));
            let partition = serving.filter(|it| epoch == Some(it.borrow().leader_epoch().0)).ok_or(Error::Moved)?;
            Ok(read(&partition.borrow().log.borrow()))
        };
        self.asker.call(self.site, move |run| first_core(run, leader), work).await
    }

    async fn committed_offsets(&self) -> Result<GroupOffsets> {
        let work = |core, _| async move { offsets_on(&core, |_| true).ok_or_else(unanswered) };
        self.asker.call(self.site, |run| leader_of(run, OFFSETS_TOPIC), work).await
    }

    async fn entries(&self, subject: Subject) -> Result<Entries> {
        self.there(async move |site| Ok(site.wire.entries.borrow().of(site.site, subject))).await
    }

    /// Reports the ends of topics that may still take records.
    async fn feign_fences(&self, names: &[String]) -> Result<LinkReply> {
        let topics = self.topics(Some(&names.iter().map(String::as_str).collect::<Vec<_>>())).await?;
        let ends = self.bounds(&topics, Moment::Latest { read_committed: false }).await?;
        let stable = self.bounds(&topics, Moment::Latest { read_committed: true }).await?;

        let mut fenced = FencedEnds::new();
        for (topic, (ends, stable)) in topics.into_iter().zip(ends.into_iter().zip(stable)) {
            let ends = ends.into_iter().zip(stable).map(|(end, stable)| Some(End { offset: end?, stable: stable? }));
            fenced.extend(ends.collect::<Option<Vec<_>>>().map(|ends| (topic.name, ends)));
        }
        Ok(LinkReply::Fenced(fenced))
    }

    async fn fetch(&self, broker: i32, asked: Vec<Asked>) -> Result<Vec<Fetched>> {
        let hidden: Vec<bool> = asked.iter().map(|(topic, ..)| self.is_hidden(topic)).collect();
        let work = move |_, cores: Vec<SimCore>| async move {
            let one = async |(at, asked): (usize, Asked)| match hidden[at] {
                true => failed(at, ErrorCode::TopicAuthorizationFailed),
                false => fetch(&cores, at, asked).await,
            };
            Ok(join_all(asked.into_iter().enumerate().map(one)).await)
        };
        self.asker.call(self.site, move |run| first_core(run, broker), work).await
    }
}

impl SourceCluster for SimSource {
    type FetchConnection = SimFetchConnection;

    async fn topics(&self, names: Option<&[&str]>) -> Result<Vec<Topic>> {
        let image = self.image().await?;
        let is_listed = |name: &str| names.is_none_or(|names| names.contains(&name)) && !self.is_hidden(name);
        let described = image.topics.values().filter(|topic| is_listed(&topic.name)).map(|topic| {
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

    async fn is_deleted(&self, topic: &str) -> Result<bool> {
        match self.image().await?.topic(topic) {
            _ if self.is_hidden(topic) => Ok(false),
            Some(_) => Err(Error::Moved),
            None => Ok(true),
        }
    }

    async fn settings(
        &self,
        resource: Resource,
        names: &[&str],
    ) -> Result<BTreeMap<String, Result<Settings, SettingsError>>> {
        let image = self.image().await?;
        let usual = self.asker.settings().topic_config_default();
        let defaults = [
            ("cleanup.policy", "delete".to_owned()),
            ("retention.bytes", usual.retention_bytes.to_string()),
            ("retention.ms", usual.retention_ms.to_string()),
        ];
        let defaults = defaults.map(|(key, value)| (key.to_owned(), Setting { value, is_own: false }));

        let own = |(key, value): (&String, &String)| (key.clone(), Setting { value: value.clone(), is_own: true });
        let describe = |configs: &BTreeMap<String, String>| -> Settings {
            let mut settings: Settings = defaults.clone().into_iter().chain(configs.iter().map(own)).collect();
            if self.asker.wire.fault == LinkFault::LastingTombstones {
                settings.remove("delete.retention.ms");
            }
            settings
        };
        let topics = names.iter().filter(|_| resource == Resource::Topic).filter_map(|name| image.topic(name));
        Ok(topics.map(|topic| (topic.name.to_string(), Ok(describe(&topic.configs_with_marks())))).collect())
    }

    async fn brokers(&self) -> Result<Vec<i32>> {
        Ok(self.image().await?.brokers.keys().copied().collect())
    }

    async fn bounds(&self, topics: &[Topic], moment: Moment) -> Result<Vec<Vec<Option<i64>>>> {
        let bound = move |log: &PartitionLog| match moment {
            Moment::Earliest => log.log_start_offset().0,
            Moment::Latest { read_committed: true } => log.last_stable_offset().0,
            _ => log.high_watermark().0,
        };
        let of_topic = async |topic: &Topic| {
            let ask = async |partition| self.of_log(&topic.name, partition, bound).await.ok();
            join_all(topic.partitions.iter().map(ask)).await
        };
        Ok(join_all(topics.iter().map(of_topic)).await)
    }

    async fn epoch_end(&self, topic: &str, partition: &Partition, epoch: LeaderEpoch) -> Result<Option<EpochEnd>> {
        let (epoch, end) = self.of_log(topic, partition, move |log| log.end_offset_for_epoch(epoch)).await?;
        Ok((end.0 >= 0).then_some(EpochEnd { epoch, end }))
    }

    async fn batch_at(&self, topic: &Topic, partition: &Partition, offset: KafkaOffset) -> Result<Option<BatchHeader>> {
        let asked = (topic.name.clone(), partition.index as usize, offset.0, partition.leader_epoch);
        let fetched = self.fetch(partition.leader.ok_or(Error::Moved)?, vec![asked]).await?.remove(0);
        match ErrorCode::from_code(fetched.error_code) {
            Some(ErrorCode::None | ErrorCode::OffsetOutOfRange) => Ok(BatchHeader::parse(&fetched.records).ok()),
            _ => Err(Error::Moved),
        }
    }

    fn fetch_connection(&self, broker: i32) -> SimFetchConnection {
        SimFetchConnection { source: self.clone(), broker }
    }

    /// A site's own share group checks that its position only rises, so the site's rewinds do not see it.
    async fn groups(&self) -> Result<Groups> {
        let consumers = self.committed_offsets().await?.into_keys().map(|group| (GroupKind::Consumer, group));
        let sharers = (0..SITES_MAX).filter(|site| (*site == self.site) != self.is_own());
        let shares = sharers.map(|site| (GroupKind::Share, sharer::group_of(site)));
        Ok(Groups { listed: consumers.chain(shares).collect(), ..Groups::default() })
    }

    async fn positions_of(&self, groups: &[(GroupKind, &str)]) -> Result<Vec<Result<TopicOffsets>>> {
        let read = async |(kind, group): &(GroupKind, &str)| match kind {
            GroupKind::Consumer => Ok(self.committed_offsets().await?.remove(*group).unwrap_or_default()),
            GroupKind::Share => shares::offsets(&self.asker, self.site, group).await,
        };
        Ok(futures::future::join_all(groups.iter().map(read)).await)
    }

    async fn configured_groups(&self) -> Result<Vec<String>> {
        Ok(Vec::new())
    }

    async fn rules(&self) -> Result<Option<Entries>> {
        self.entries(Subject::Rules).await.map(Some)
    }

    async fn quotas(&self) -> Result<Entries> {
        self.entries(Subject::Quotas).await
    }

    async fn spaces(&self) -> Result<SpaceList> {
        Ok(SpaceList { spaces: self.image().await?.spaces.iter().map(SpaceInfo::status).collect(), has_hidden: false })
    }

    async fn ask(&self, request: RemoteRequest) -> Result<LinkReply> {
        let fault = self.asker.wire.fault;
        let Some(request) = fault.alter_request(request) else { return Ok(LinkReply::Done) };
        match (fault, &request) {
            (LinkFault::NoFence, RemoteRequest::Roles { .. }) => {
                thalweg_client::check("the roles", ErrorCode::ClusterAuthorizationFailed.code())?;
            }
            (LinkFault::NoFence, RemoteRequest::Fenced { topics, .. }) => return self.feign_fences(topics).await,
            _ => {}
        }

        let held = matches!(request, RemoteRequest::Return { .. }).then(|| Rc::clone(&self.asker.wire.under_way));
        let work = async move |site: SimSite| {
            let _held = held;
            if site.is_ready() { answer(&site, LinkRequest::Remote(request)).await } else { Err(unanswered()) }
        };
        self.there(work).await.map(|reply| fault.alter_reply(reply))
    }

    fn received_bytes(&self) -> u64 {
        0
    }
}

fn failed(at: usize, code: ErrorCode) -> Fetched {
    Fetched { at, error_code: code.code(), log_start: -1, high_watermark: -1, records: Default::default() }
}

/// A topic's name, a partition, an offset and a leader epoch.
type Asked = (String, usize, i64, Option<i32>);

async fn fetch(cores: &[SimCore], at: usize, (topic, index, offset, epoch): Asked) -> Fetched {
    let failed = |code| failed(at, code);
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

impl FetchConnection for SimFetchConnection {
    async fn fetch(&mut self, wanted: &[Wanted<'_>], _: usize, wait: Duration) -> Result<Vec<Fetched>> {
        let site = &self.source.asker;
        let skipped = if site.wire.fault == LinkFault::SkippedOffsets { 3 } else { 0 };
        let asked =
            |it: &Wanted<'_>| (it.topic.name.to_string(), it.partition as usize, it.offset + skipped, it.leader_epoch);
        let fetched = self.source.fetch(self.broker, wanted.iter().map(asked).collect()).await?;
        if fetched.iter().all(|part| part.records.is_empty()) {
            site.sleep(wait.min(Duration::from_millis(1))).await;
        }
        Ok(fetched)
    }

    fn round_trip(&self) -> Duration {
        Duration::from_millis(50)
    }
}
