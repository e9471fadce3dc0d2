//! The part of the shard driver that is specific to transactions: supplying producer ids and writing markers.

use std::rc::Rc;
use std::sync::Arc;

use futures::future;
use thalweg_cluster::Stopping;
use thalweg_cluster::controller::propose;
use thalweg_cluster::requests::transactions::TxnMarker;
use thalweg_coordinator::transaction::{
    Effect, Marking, Response, STATE_TOPIC, TopicPartition, TransactionConfig, TransactionShard, TransactionVersion,
};
use thalweg_coordinator::{Now, ReplyKind, ReplyTo};
use thalweg_model::CoreId;
use thalweg_model::metadata::{ClusterImage, Command, features};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::{NodeId, PartitionIndex};
use thalweg_raft_types::GroupId;
use thalweg_reactor::join_all;
use thalweg_replica::collections::Grouped;
use thalweg_replica::shards::{Coordinators, Hosted};

use super::shards::Kind;
use crate::cores::Core;

/// The result of one partition's marker.
type Marked = (TopicPartition, Result<(), ErrorCode>);

impl Kind for TransactionShard {
    const ACTS_BY_ITSELF: bool = true;

    fn of(core: &Core) -> &Coordinators<Self> {
        &core.coordination.transactions
    }

    fn open(core: &Core, group: GroupId) -> Self {
        let epoch = core.with_partition(group, |partition| partition.leader_epoch()).unwrap_or_default();
        let mut shard = Self::new(core.transaction_config(group), epoch.0);
        core.pass_forks(&mut shard, group);
        shard.with_memory(Arc::clone(&core.shared.state_memory))
    }

    fn run(core: &Core, hosted: &Rc<Hosted<Self>>, marking: Marking) {
        let (core, hosted) = (core.clone(), Rc::clone(hosted));
        thalweg_reactor::spawn(async move {
            // The other effects of the same event must run first.
            thalweg_reactor::yield_now().await;
            // A stopping node writes no markers. The decision is in the log, so the next leader resumes it.
            if !core.shared.is_stopping() {
                core.write_markers(hosted, marking).await;
            }
        })
        .detach();
    }
}

impl Core {
    /// Like [`Self::ask_shard`], but first supplies the shard with a producer id.
    pub async fn ask_with_producer_ids<K: ReplyKind<Response = Response>>(
        self,
        group: GroupId,
        handle: impl FnOnce(&mut TransactionShard, ReplyTo<K>, Now) -> Vec<Effect>,
    ) -> Result<K::Body, ErrorCode> {
        let hosted = self.loaded_shard::<TransactionShard>(group).await?;
        while hosted.shard.borrow().wants_producer_id() {
            self.supply_producer_id(&hosted).await?;
        }
        self.ask_shard(group, handle).await
    }

    async fn supply_producer_id(&self, hosted: &Hosted<TransactionShard>) -> Result<(), ErrorCode> {
        let id = self.coordination.producer_ids.next(self).await.map_err(|error| {
            tracing::warn!(%error, "cannot allocate a producer id for a transactional id");
            ErrorCode::CoordinatorNotAvailable
        })?;
        hosted.shard.borrow_mut().supply(id);
        Ok(())
    }

    /// Sends the markers of a decision to the partitions' leaders, and reports the results as they arrive.
    async fn write_markers(self, hosted: Rc<Hosted<TransactionShard>>, marking: Marking) {
        let mut by_owner: Grouped<CoreId, (GroupId, TopicPartition)> = Grouped::default();
        let mut by_node: Grouped<NodeId, (GroupId, TopicPartition)> = Grouped::default();
        let mut gone = Vec::new();
        // Catch up with the controller first. In a stale image, a new partition would look deleted.
        if marking.inherited && propose::change(&self, Command::nothing()).await.is_err() {
            let all = marking.partitions.iter().map(|at| (at.clone(), Err(ErrorCode::NotLeaderOrFollower))).collect();
            return self.report_marked(&hosted, &marking, all);
        }
        for partition in &marking.partitions {
            match self.find_partition(partition).await {
                Ok(Some((group, leader))) if leader == Some(self.shared.config.node_id) => {
                    by_owner.push(self.owner(group), (group, partition.clone()));
                }
                Ok(Some((group, Some(leader)))) => {
                    by_node.push(leader, (group, partition.clone()));
                }
                // The partition has no leader; the shard retries.
                Ok(Some((_, None))) => gone.push((partition.clone(), Err(ErrorCode::NotLeaderOrFollower))),
                // The topic was deleted, so it needs no marker.
                Ok(None) => gone.push((partition.clone(), Ok(()))),
                Err(Stopping) => gone.push((partition.clone(), Err(ErrorCode::NotLeaderOrFollower))),
            }
        }
        let marker = TxnMarker {
            producer_id: marking.producer.id.0,
            producer_epoch: marking.producer.epoch.0,
            coordinator_epoch: marking.coordinator_epoch,
            commit: marking.commit,
        };
        let (core, hosted, marking) = (&self, &hosted, &marking);
        core.report_marked(hosted, marking, gone);
        let reports = by_owner.into_iter().map(|(owner, partitions)| {
            let asked: Vec<TopicPartition> = partitions.iter().map(|(_, partition)| partition.clone()).collect();
            let version = marking.version;
            let written = core.on(owner, move |core| write_on_owner(core, partitions, marker, version));
            async move {
                let marked = written.await.unwrap_or_else(|Stopping| {
                    asked.into_iter().map(|partition| (partition, Err(ErrorCode::NotLeaderOrFollower))).collect()
                });
                core.report_marked(hosted, marking, marked);
            }
        });
        let version = i8::try_from(marking.version.level()).unwrap_or(i8::MAX);
        let elsewhere = by_node.into_iter().map(|(node, partitions)| async move {
            let groups = partitions.iter().map(|(group, _)| group.0).collect();
            let asked = thalweg_cluster::requests::transactions::Marking { marker, version, groups };
            let answers = core.ask_to_mark(node, asked).await;
            core.report_marked(
                hosted,
                marking,
                partitions.into_iter().map(|(_, partition)| partition).zip(answers).collect(),
            );
        });
        future::join(join_all(reports), join_all(elsewhere)).await;
    }

    fn report_marked(&self, hosted: &Rc<Hosted<TransactionShard>>, marking: &Marking, marked: Vec<Marked>) {
        for (partition, result) in &marked {
            if let Err(code) = result {
                let id = &*marking.transactional_id;
                let (topic, index) = (&*partition.topic, partition.index);
                tracing::warn!(transactional_id = id, %code, %topic, partition = %index, "a transaction marker for {topic}-{index} was not written");
            }
        }
        if !marked.is_empty() && !self.shared.is_stopping() {
            let effects = hosted.shard.borrow_mut().marked(marking, marked, self.now());
            self.act_on(hosted, effects);
        }
    }

    /// The Raft group and leader of a partition, if it exists. Falls back to the controller's image, because this
    /// core's may be older than the one used to add the partition to the transaction.
    async fn find_partition(&self, partition: &TopicPartition) -> Result<Option<(GroupId, Option<NodeId>)>, Stopping> {
        let find = |image: &ClusterImage, topic: &str, index: i32| {
            let info = image.topic(topic)?.partition(PartitionIndex(index))?;
            Some((info.group, info.leadership.leader().node))
        };
        if let Some(found) = find(&self.image(), &partition.topic, partition.index) {
            return Ok(Some(found));
        }
        let TopicPartition { topic, index } = partition.clone();
        let asked = self.on(CoreId::FIRST, move |core| async move {
            core.controller.as_ref().and_then(|controller| find(&controller.image(), &topic, index))
        });
        asked.await
    }

    /// Loads the transaction shards that this core leads. Their timeouts and markers cannot wait for a request.
    pub(crate) fn host_transactions(&self, image: &ClusterImage) {
        let Some(topic) = image.topic(STATE_TOPIC) else { return };
        for info in topic.partitions.iter().filter(|info| self.owner(info.group) == self.id) {
            // This fails unless this node leads the partition.
            let _ = self.host_shard::<TransactionShard>(info.group);
        }
    }

    /// Loads the shard when this core starts to serve a partition of `__transaction_state`.
    pub(crate) fn host_transactions_of(&self, group: GroupId) {
        let image = self.image();
        let is_ours = image.groups.get(&group).is_some_and(|(topic, _)| &**topic == STATE_TOPIC);
        if is_ours {
            let _ = self.host_shard::<TransactionShard>(group);
        }
    }

    /// Passes the image's `transaction.version` and its forks to the shards.
    pub(crate) fn configure_transactions(&self, image: &ClusterImage) {
        let version = TransactionVersion::from_level(image.feature(features::TRANSACTION_VERSION));
        for hosted in self.coordination.transactions.all() {
            hosted.shard.borrow_mut().set_version(version);
            self.pass_forks(&mut hosted.shard.borrow_mut(), hosted.group);
            self.act_on(&hosted, Vec::new());
        }
    }

    pub(super) fn pass_forks(&self, shard: &mut TransactionShard, group: GroupId) {
        let image = self.image();
        shard.follow_forks(&image, image.last_fork_of(group));
    }

    /// Supplies a producer id to each non-empty shard that has none. An abort after a timeout may need one.
    pub(crate) fn stock_producer_ids(&self) {
        let short = |hosted: &Rc<Hosted<TransactionShard>>| {
            let shard = hosted.shard.borrow();
            shard.wants_producer_id() && shard.transactions_count() > 0
        };
        for hosted in self.coordination.transactions.all().into_iter().filter(short) {
            let core = self.clone();
            thalweg_reactor::spawn(async move {
                // A failure is already logged, and the next round retries.
                let _ = core.supply_producer_id(&hosted).await;
            })
            .detach();
        }
    }

    fn transaction_config(&self, group: GroupId) -> TransactionConfig {
        let config = &self.shared.config.transactions;
        TransactionConfig {
            version: TransactionVersion::from_level(self.image().feature(features::TRANSACTION_VERSION)),
            timeout_ms_max: config.timeout_ms_max,
            abort_interval_ms: config.abort_interval_ms,
            expiration_ms: config.expiration_ms,
            expiry_interval_ms: config.expiry_interval_ms,
            batch_size_max_bytes: self.batch_size_max_bytes(group),
        }
    }
}

/// Runs on the owner of the partitions.
async fn write_on_owner(
    core: Core,
    partitions: Vec<(GroupId, TopicPartition)>,
    marker: TxnMarker,
    version: TransactionVersion,
) -> Vec<Marked> {
    let version = i8::try_from(version.level()).unwrap_or(i8::MAX);
    let written = partitions.into_iter().map(|(group, partition)| {
        let core = core.clone();
        async move { (partition, core.end_transaction(group, marker, version).await) }
    });
    join_all(written).await
}
