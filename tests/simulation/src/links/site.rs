//! A simulated process as the site of its links.

use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::join_all;
use thalweg_coordinator::group::{GroupShard, OFFSETS_TOPIC};
use thalweg_coordinator::share::ShareStateShard;
use thalweg_coordinator::transaction::{STATE_TOPIC, State, TransactionShard};
use thalweg_link::{Edit, Error, Node, Record, Result, Share, Site, Subject, join_progress};
use thalweg_messages::link::{Cut, CutStep, GroupOffsets, LinkSpec, LinkState, Login, Progress, Survey};
use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, Command, Link, SealedLogin};
use thalweg_protocol::messages::OffsetCommitRequest;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::{ErrorCode, LeaderEpoch, NodeId, StrBytes};
use thalweg_raft_types::GroupId;
use thalweg_replica::orders::mirror::{Done, Order};
use thalweg_replica::partition::{Produced, Sent};
use thalweg_replica::replication::cut::{CutHost, survey};
use thalweg_replica::replication::{ReplicaHost as _, mirror};
use thalweg_replica::shards::Hosted;
use thalweg_service::cluster::{Cluster, GroupReset, Members, Placing, TopicOffsets};
use uuid::Uuid;

use super::operator::{READER, application_ids};
use super::source::SimSource;
use super::wire::{Wire, unanswered};
use super::{EAST, LINK, LinkFault, shares};
use crate::committer::caller;
use crate::process::SimCore;
use crate::run::{HOSTS, Run};
use crate::transactor::TIMEOUT_MS;

const CALL_TIME_MAX: Duration = Duration::from_secs(3);

#[derive(Clone)]
pub(super) struct SimSite {
    pub(super) site: usize,
    pub(super) cores: Vec<SimCore>,
    pub(super) wire: Rc<Wire>,
}

/// The threads of a process's links. Each core has one, so that small hosts divide their copying too.
pub(super) struct Threads(Vec<Node<SimSite>>);

impl Threads {
    pub(super) fn new(site: &SimSite) -> Self {
        site.cores.iter().for_each(|core| core.shards.ignores_forks.set(site.wire.fault == LinkFault::GroupsStayAhead));
        Self(Share::first_of(site.cores.len()).all().map(|share| Node::new(site.clone(), share)).collect())
    }

    pub(super) async fn run(&self) {
        join_all(self.0.iter().map(Node::run)).await;
    }

    pub(super) fn progress(&self, link: &str) -> Progress {
        join_progress(self.0.iter().map(|node| node.progress(link)))
    }
}

impl CutHost for SimCore {
    fn transactions(&self, group: GroupId) -> Option<Rc<Hosted<TransactionShard>>> {
        self.shards.transactions.get(group)
    }

    async fn groups(&self, group: GroupId) -> Option<Rc<Hosted<GroupShard>>> {
        self.shards.groups.get(group)
    }

    async fn shares(&self, group: GroupId) -> Option<Rc<Hosted<ShareStateShard>>> {
        self.shards.shares.get(group)
    }
}

pub(super) fn first_core(run: &Run, node: i32) -> Option<SimCore> {
    run.cores().find(|core| core.birth.node.0 == node).cloned()
}

/// The leader of a topic's only partition.
pub(crate) fn leader_of(run: &Run, topic: &str) -> Option<SimCore> {
    run.leader(run.model.image().topic(topic)?.partitions[0].group)
}

/// The committed offsets on a core that leads their partition.
pub(crate) fn offsets_on(core: &SimCore, is_group: impl Fn(&str) -> bool) -> Option<GroupOffsets> {
    core.shards.groups.get(core.internal(OFFSETS_TOPIC)?)?.shard.borrow().committed_offsets(is_group, |_| true)
}

impl SimSite {
    fn core(&self) -> &SimCore {
        &self.cores[0]
    }

    /// Whether it has the metadata.
    pub(super) fn is_ready(&self) -> bool {
        self.image().topics.values().any(|topic| super::is_linked(topic))
            || self.site != EAST && self.image().brokers.len() == HOSTS.len()
    }

    fn source_at(&self, address: &str) -> SimSource {
        SimSource { asker: self.clone(), site: address.parse().unwrap() }
    }

    pub(super) fn owner(&self, group: GroupId) -> SimCore {
        self.cores[self.core().owners.borrow().of(group, self.cores.len())].clone()
    }

    pub(super) async fn call<T: 'static, F: Future<Output = Result<T>> + 'static>(
        &self,
        to: usize,
        find: impl FnOnce(&mut Run) -> Option<SimCore> + 'static,
        work: impl FnOnce(SimCore, Vec<SimCore>) -> F + 'static,
    ) -> Result<T> {
        let answer = self.wire.call((self.site, to), find, work);
        self.core().within(CALL_TIME_MAX, answer).await.unwrap_or_else(|| Err(unanswered()))
    }

    pub(super) async fn produce(&self, topic: &str, batch: Bytes) -> Result<()> {
        let group = self.image().topic(topic).ok_or(Error::Moved)?.partitions[0].group;
        let work = move |core: SimCore, _| async move {
            let produced =
                core.replicas.with(group, |it| it.produce(&core, Sent::new(&batch), core.now_dated(core.timestamp())));
            let Some(Produced::Pending(_, committed) | Produced::Retried(_, committed, None)) = produced else {
                return Err(unanswered());
            };
            committed.await.ok().and_then(Result::ok).ok_or_else(unanswered)
        };
        self.call(self.site, move |run| run.leader(group), work).await
    }

    pub(super) async fn store_offsets(&self, group: &str, offsets: &TopicOffsets) -> Result<()> {
        let topics = offsets.iter().map(|(topic, offsets)| {
            let partitions = offsets.iter().map(|(index, at)| {
                OffsetCommitRequestPartition::default().with_partition_index(*index).with_committed_offset(at.offset)
            });
            let topic = OffsetCommitRequestTopic::default().with_name(StrBytes::from_string(topic.clone()).into());
            topic.with_partitions(partitions.collect())
        });
        let request = OffsetCommitRequest::default()
            .with_group_id(StrBytes::from_string(group.to_owned()).into())
            .with_generation_id_or_member_epoch(-1)
            .with_retention_time_ms(-1)
            .with_topics(topics.collect());
        let work = move |core: SimCore, _| async move {
            let group = core.internal(OFFSETS_TOPIC).ok_or_else(unanswered)?;
            // The server shows its shards every image. A simulated shard needs one only to know a mirror.
            let image = core.metadata();
            let is_mirror = |name: &str| image.topic(name).is_some_and(|topic| topic.active_mirror().is_some());
            let has_mirror = request.topics.iter().any(|topic| is_mirror(topic.name.0.as_str()));
            let needs_image = has_mirror && !core.shards.ignores_forks.get();

            let asked = core.ask(&core.shards.groups, group, move |shard, token, now| {
                if needs_image {
                    shard.set_image(image);
                }
                shard.commit(&request, &caller(token, 8), now)
            });
            let response = asked.ok_or_else(unanswered)?.await.map_err(|_| unanswered())?;
            let is_done = response.topics.iter().flat_map(|topic| &topic.partitions).all(|it| it.error_code == 0);
            is_done.then_some(()).ok_or_else(unanswered)
        };
        self.call(self.site, |run| leader_of(run, OFFSETS_TOPIC), work).await
    }

    /// Fences a transactor that is writing to these topics, as its successor would.
    async fn abort(&self, id: String, topics: Vec<String>) -> Result<()> {
        let work = move |core: SimCore, _| async move {
            let group = core.internal(STATE_TOPIC).ok_or_else(unanswered)?;
            let described = core.shards.transactions.get(group).ok_or_else(unanswered)?.shard.borrow().describe(&id);
            let is_open = match described {
                Ok(it) => {
                    it.state == State::Ongoing
                        && it.partitions.iter().any(|at| topics.iter().any(|name| *name == *at.topic))
                }
                Err(ErrorCode::TransactionalIdNotFound) => false,
                Err(_) => return Err(unanswered()),
            };
            if !is_open {
                return Ok(());
            }

            let fence = move |shard: &mut TransactionShard, token, now| {
                shard.init_producer_id(&id, TIMEOUT_MS, None, token, now)
            };
            match core.ask(&core.shards.transactions, group, fence).ok_or_else(unanswered)?.await {
                Ok(Ok(_)) => Ok(()),
                _ => Err(unanswered()),
            }
        };
        self.call(self.site, |run| leader_of(run, STATE_TOPIC), work).await
    }

    /// A request that needs no particular node.
    async fn with_wire<T: 'static>(&self, work: impl FnOnce(&Wire) -> T + 'static) -> Result<T> {
        let wire = Rc::clone(&self.wire);
        let find = |run: &mut Run| run.cores().next().cloned();
        self.call(self.site, find, move |_, _| std::future::ready(Ok(work(&wire)))).await
    }
}

impl Cluster for SimSite {
    fn node(&self) -> i32 {
        self.core().birth.node.0
    }

    fn cluster_id(&self) -> String {
        let site = if self.wire.has_twins.get() { EAST } else { self.site };
        site.to_string()
    }

    fn image(&self) -> Arc<ClusterImage> {
        self.core().metadata()
    }

    fn settings(&self) -> Arc<Config> {
        self.wire.settings_of(self.core())
    }

    fn now(&self) -> Instant {
        self.core().instant()
    }

    fn date_ms(&self) -> i64 {
        self.core().timestamp().0
    }

    fn agreed_date_ms(&self) -> Option<i64> {
        self.core().now().agreed_date().map(|date| date.0)
    }

    fn unique_id(&self) -> Uuid {
        Uuid::from_u64_pair(self.site as u64 + 2, self.core().next_id())
    }

    async fn sleep(&self, time: Duration) {
        self.core().sleep(time).await;
    }

    fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.core().spawn_task(task);
    }

    async fn members(&self) -> Members {
        let up = self.image().brokers.keys().copied().filter(|node| self.core().is_node_up(NodeId(*node))).collect();
        Members { controller: self.core().controller_leader.get().map(|node| node.0), up }
    }

    async fn submit(&self, commands: Vec<Command>) -> Result<()> {
        self.core().submit(commands).await.map_err(Error::Unavailable)
    }

    async fn place(&self, wanted: Vec<Placing>) -> Result<Vec<Result<Vec<Vec<i32>>, String>>> {
        let nodes: Vec<i32> = self.image().brokers.keys().copied().collect();
        let replicas =
            |count| nodes.iter().copied().cycle().skip(self.core().next_id() as usize % 4).take(count).collect();
        Ok(wanted.iter().map(|it| Ok((0..it.partitions).map(|_| replicas(it.replication_factor)).collect())).collect())
    }

    async fn survey_of(&self, node: i32, step: CutStep) -> Result<Survey> {
        let work = move |_, cores: Vec<SimCore>| async move {
            let mut all = Survey::default();
            futures::future::join_all(cores.iter().map(|core| survey(core, &step)))
                .await
                .into_iter()
                .for_each(|it| all.add(it));
            Ok(all)
        };
        self.call(self.site, move |run| first_core(run, node), work).await
    }

    async fn link_cut(&self, link: &Link) -> Result<Option<Cut>> {
        let stored = self.load(link.id, Record::Cut).await?;
        Ok(stored.map(|bytes| serde_json::from_slice(&bytes).unwrap()))
    }

    async fn link_progress(&self, node: i32, link: &str) -> Result<Progress> {
        self.progress_of(node, link).await
    }

    async fn share_groups(&self, node: i32) -> Result<Vec<String>> {
        Ok(shares::groups(self, node))
    }

    async fn share_offsets(&self, group: &str) -> Result<TopicOffsets> {
        shares::offsets(self, self.site, group).await
    }

    async fn reset_group(&self, reset: GroupReset) -> Result<()> {
        let reset = GroupReset { rule: self.wire.fault.alter_rule(reset.rule), ..reset };
        if reset.is_share {
            return shares::reset(self, &reset).await;
        }
        // The other groups are in use at both sites, by clients that commit without a membership.
        if !reset.group.starts_with("linked-") && reset.group != READER {
            return Err(Error::HasMembers);
        }

        let version = self.image().version;
        let work = move |core: SimCore, _| async move {
            let image = core.metadata();
            let group = core.internal(OFFSETS_TOPIC).filter(|_| image.version >= version).ok_or_else(unanswered)?;
            let ignores_forks = core.shards.ignores_forks.get();
            let asked = core.ask(&core.shards.groups, group, move |shard, token, now| {
                if !ignores_forks {
                    shard.set_image(image);
                }
                shard.reset(&reset, token, now)
            });
            asked.ok_or_else(unanswered)?.await.ok().and_then(Result::ok).ok_or_else(unanswered)
        };
        self.call(self.site, |run| leader_of(run, OFFSETS_TOPIC), work).await
    }

    async fn is_empty(&self, _: &str) -> Result<bool> {
        unreachable!("no site has schemas");
    }
}

impl Site for SimSite {
    type Source = SimSource;

    async fn pause(&self, time: Duration) {
        let version = self.image().version;
        let until = self.now() + time;
        while self.now() < until && self.image().version == version {
            self.sleep(Duration::from_millis(1)).await;
        }
    }

    fn source(&self, link: &Link) -> SimSource {
        self.source_at(&link.spec.from)
    }

    fn own(&self) -> SimSource {
        SimSource { asker: self.clone(), site: self.site }
    }

    /// A site's address and its cluster's id are its number.
    async fn probe(&self, spec: LinkSpec, _: &Login) -> Result<(Link, SimSource)> {
        let source = self.source_at(&spec.from);
        source.image().await?;
        let link = Link {
            id: self.unique_id(),
            source_cluster: spec.from.clone(),
            spec,
            login: None,
            is_thalweg: true,
            has_cuts: self.wire.fault != LinkFault::NoCut,
            state: LinkState::Active,
        };
        Ok((link, source))
    }

    async fn seal(&self, _: &Login) -> Result<Option<SealedLogin>> {
        Ok(None)
    }

    async fn unseal(&self, _: &Link) -> Result<Login> {
        Ok(Login::default())
    }

    async fn order(&self, group: GroupId, epoch: LeaderEpoch, order: Order) -> Result<Done> {
        let owner = self.owner(group);
        let (sender, done) = oneshot::channel();
        self.spawn(async move {
            drop(sender.send(mirror::execute(&owner, group, epoch, order).await));
            owner.touch(group);
        });
        Ok(done.await.map_err(|_| Error::Moved)??)
    }

    async fn progress_of(&self, node: i32, link: &str) -> Result<Progress> {
        let (key, link) = ((self.site, NodeId(node)), link.to_owned());
        let progress = move |wire: &Wire| Some(wire.nodes.borrow().get(&key)?.upgrade()?.progress(&link));
        self.with_wire(progress).await?.ok_or_else(unanswered)
    }

    async fn append(&self, topic: &str, batch: Bytes) -> Result<()> {
        if self.wire.fault == LinkFault::NothingSetAside {
            return Ok(());
        }
        self.produce(topic, batch).await
    }

    async fn abort_transactions(&self, topics: &[String]) -> Result<()> {
        for id in application_ids(self.site) {
            self.abort(id, topics.to_vec()).await?;
        }
        Ok(())
    }

    async fn edit(&self, subject: Subject, edits: &[Edit]) -> Result<()> {
        let (site, edits) = (self.site, edits.to_vec());
        let link = self.image().links.get(LINK).cloned().ok_or(Error::Moved)?;
        self.with_wire(move |wire| wire.entries.borrow_mut().copy(site, &link, subject, &edits)).await
    }

    async fn store(&self, link: Uuid, record: Record, value: Option<Vec<u8>>) -> Result<()> {
        let store = move |wire: &Wire| match value {
            Some(value) => wire.records.borrow_mut().insert((link, record), value.into()),
            None => wire.records.borrow_mut().remove(&(link, record)),
        };
        self.with_wire(store).await.map(drop)
    }

    async fn load(&self, link: Uuid, record: Record) -> Result<Option<Bytes>> {
        let is_forgotten = self.wire.fault == LinkFault::ForgottenRules && record == Record::Entries;
        self.with_wire(move |wire| wire.records.borrow().get(&(link, record)).cloned().filter(|_| !is_forgotten)).await
    }
}
