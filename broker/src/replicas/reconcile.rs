//! Reconciliation: creates, removes and reconfigures a core's replicas to match the newest image.

use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use thalweg_model::limits::{METADATA_SETTLE_TIME_MAX, REMOVAL_RETRY_INTERVAL};
use thalweg_model::metadata::{Change, ClusterImage, PartitionInfo, Topic, changes};
use thalweg_protocol::{NodeId, PartitionIndex, TimestampMs};
use thalweg_raft::{GroupRestore, Membership, MessageError, raft_id};
use thalweg_raft_types::{GroupId, HardState, RaftIndex, Term};
use thalweg_reactor::{sleep, within};
use thalweg_storage::StorageError;
use thalweg_storage::log::{LogDescriptor, LogPoint, PartitionLog};
use thalweg_storage::store::RecoveredGroup;

use crate::cores::{Core, Stopping};
use crate::errors::fatal;
use crate::partition::Partition;
use crate::settings;

impl Core {
    /// Adopts a newer image. The replicas are reconciled in the background.
    pub fn adopt(&self, image: Arc<ClusterImage>) {
        if image.version >= self.view.image.borrow().version {
            let old = self.view.image.replace(Arc::clone(&image));
            self.clients.quotas.adopt(&old.security.quotas, &image.security.quotas);
            self.view.adopted.raise();
        }
    }

    /// Waits until every core has applied an image of at least this version.
    pub async fn settle(self: &Rc<Self>, version: u64) -> Result<(), Stopping> {
        let waits = self.cores().map(|target| {
            self.on(target, move |core| async move {
                let mut seen = core.view.settled.count();
                while core.view.settled_version.get() < version {
                    seen = core.view.settled.wait(seen).await;
                }
            })
        });
        futures::future::try_join_all(waits).await.map(drop)
    }

    /// Like [`Self::settle`], for a version seen by another node or core. Returns `false` on a timeout or shutdown.
    pub async fn catch_up(self: &Rc<Self>, version: u64) -> bool {
        if self.view.settled_everywhere.get() < version {
            match within(METADATA_SETTLE_TIME_MAX, self.settle(version)).await {
                Some(Ok(())) => self.view.settled_everywhere.set(version.max(self.view.settled_everywhere.get())),
                _ => return false,
            }
        }
        true
    }

    /// Reconciles whenever a new image is adopted.
    pub async fn run_reconcile(self: Rc<Self>) {
        let mut done = Arc::new(ClusterImage::default());
        let mut seen = 0;
        loop {
            seen = self.view.adopted.wait(seen).await;
            let _turn = self.replicas.migrations.turn.take(1).await;
            let image = self.image();
            self.reconcile(&done, &image).await;
            self.view.settled_version.set(image.version);
            self.view.settled.raise();
            done = image;
        }
    }

    async fn reconcile(self: &Rc<Self>, before: &ClusterImage, image: &Arc<ClusterImage>) {
        if before.generation < image.generation {
            self.set_strays_aside(image).await;
        }
        if before.broker_configs != image.broker_configs {
            self.take_settings(image);
        }
        let mut new = Vec::new();
        for change in changes(before, image, |info| self.hosts(info), |group| self.partition(group).is_some()) {
            match change {
                Change::Gone(topic) => self.drop_topic(&topic),
                Change::Unlisted(group) => {
                    tracing::info!(%group, "removing a replica that was reassigned to another node");
                    self.drop_group(group);
                }
                Change::Altered(topic) => self.reconfigure(&topic),
                Change::Wanted(topic, index) => new.push((topic, index)),
            }
        }
        if before.brokers != image.brokers {
            // A node may have lost its replicas.
            self.note_all_members();
            self.refresh_all_in_sync();
            // A sole voter can become leader before this node knows its peers, so they missed the announcement.
            let strangers = self.other_nodes().into_iter().filter(|node| !before.brokers.contains_key(&node.0));
            strangers.for_each(|node| self.tell_all_leaders(node));
            self.leadership.relief.raise();
            self.leadership.balancer.wake.raise();
        }
        if before.brokers.keys().any(|node| !before.may_lead(NodeId(*node)) && image.may_lead(NodeId(*node))) {
            self.leadership.preferred.raise();
        }
        self.show_image_to_groups(image);
        if before.version == 0 {
            self.drop_strays(image);
        }
        self.view.dropped_version.set(image.version);
        self.view.dropped.raise();
        new.extend(self.replicas_without_room(image));
        if !new.is_empty() {
            self.make_way(image.version).await;
        }
        for (topic, index) in &new {
            self.host(topic, *index).await;
        }
        let alone =
            new.iter().filter_map(|(topic, index)| topic.partition(*index)).filter(|info| info.replicas.len() == 1);
        self.await_leaders(alone.map(|info| info.group).collect()).await;
        self.set_transaction_version(image);
        self.host_transactions(image);
    }

    /// Waits until the other cores have removed their deleted replicas. A recreated topic needs the same directory
    /// names.
    async fn make_way(self: &Rc<Self>, version: u64) {
        let others = self.cores().filter(|other| *other != self.id).map(|other| {
            self.on(other, move |core| async move {
                let mut seen = core.view.dropped.count();
                while core.view.dropped_version.get() < version {
                    seen = core.view.dropped.wait(seen).await;
                }
                while let Err(error) = core.store.finish_removals().await
                    && !core.shared.is_stopping()
                {
                    tracing::error!(%error, "cannot delete the directories of removed replicas; new replicas wait");
                    sleep(REMOVAL_RETRY_INTERVAL).await;
                }
            })
        });
        // This fails only during a shutdown.
        let _ = futures::future::try_join_all(others).await;
    }

    /// Applies changed dynamic broker settings, which can affect the defaults of every topic.
    fn take_settings(&self, image: &ClusterImage) {
        let node_id = self.shared.config.node_id.0;
        let set = |resource: Option<i32>| image.broker_configs.get(&resource).cloned().unwrap_or_default();
        match self.shared.config.with_dynamic(set(Some(node_id)), set(None)) {
            Ok(config) => drop(self.view.config.replace(Arc::new(config))),
            Err(error) => return tracing::error!(%error, "cannot apply the dynamic broker settings"),
        }
        self.store.set_producer_id_expiration(self.config().producer_id_expiration_ms());
        self.store.set_move_rate(self.config().move_bytes_per_second_max / self.shared.cores as f64);
        self.store.set_scrub_budget(settings::scrub_budget(&self.config(), self.shared.cores));
        self.store.set_compaction_budget(settings::compaction_budget(&self.config(), self.shared.cores));
        self.take_group_settings();
        for topic in image.topics.values() {
            self.reconfigure(topic);
        }
    }

    /// Whether a replica of the partition belongs on this core.
    pub(crate) fn hosts(&self, info: &PartitionInfo) -> bool {
        self.owner(info.group) == self.id && info.replicas.contains(&self.shared.config.node_id.0)
    }

    /// The partitions of a topic that this core hosts.
    fn mine(&self, topic: &Arc<Topic>) -> impl Iterator<Item = (Arc<Topic>, PartitionIndex)> {
        topic.indexed(0, |info| self.hosts(info)).into_iter()
    }

    /// Creates the replica, or attaches a recovered one to its topic.
    async fn host(self: &Rc<Self>, topic: &Arc<Topic>, index: PartitionIndex) {
        let Some(info) = topic.partition(index) else { return };
        if self.with_partition(info.group, |partition| partition.attach(topic, &self.config())).is_some() {
            return;
        }
        let me = self.shared.config.node_id.0;
        let Some(votes_from) = info.may_open(me, self.shared.directory_id) else {
            if info.seat(me).is_some_and(|seat| !seat.is_home(self.shared.directory_id)) {
                // The Raft group may rely on votes and acknowledgements of the lost replica, which this directory
                // lacks.
                tracing::warn!(topic = %topic.name, partition = index.0, "this replica was lost with its data directory");
            }
            return;
        };
        let is_preferred = votes_from == RaftIndex::ZERO && info.replicas.first() == Some(&me);
        let dir = self.shared.place(&topic.name, index);
        let descriptor = descriptor_of(topic, index, info, votes_from, dir, self.now());
        if let Err(error) = self.create_group(info.group, descriptor).await {
            return self.note_without_room(topic, index, &error);
        }
        self.with_partition(info.group, |partition| partition.attach(topic, &self.config()));
        if is_preferred {
            self.campaign(info.group);
        }
        self.deliver_early(info.group);
    }

    /// Creates an empty Raft group on this core. A sole voter campaigns at once. Returns an error if the drive is full;
    /// other errors are fatal.
    pub async fn create_group(&self, group: GroupId, descriptor: LogDescriptor) -> Result<(), StorageError> {
        let log =
            match self.store.create(group, descriptor.clone(), settings::log_config_unattached(&self.config())).await {
                Ok(log) => log,
                Err(error) if error.is_disk_full() => return Err(error),
                Err(error) => self.storage_failed(&error),
            };
        self.open_group(RecoveredGroup { group, descriptor, hard_state: HardState::default(), log });
        Ok(())
    }

    /// Starts Raft for a new or recovered replica.
    pub fn open_group(&self, recovered: RecoveredGroup) {
        let RecoveredGroup { group, descriptor, hard_state, log } = recovered;
        let cluster = (group == crate::controller::GROUP).then(|| self.shared.identity()).flatten();
        let me = self.shared.config.node_id;
        // A node that joined may have held an earlier replica of the controller's log, like a replica added to a
        // partition.
        let ((voters, learners), votes_from) = match cluster {
            Some(cluster) => (cluster.first_members(me), self.shared.generations.votes_from(me)),
            None => ((descriptor.voters.clone(), Vec::new()), descriptor.votes_from),
        };
        let first = Membership { voters, learners, ..Membership::default() };
        let restore = match restore_of(&log.borrow(), hard_state, first, votes_from) {
            Ok(restore) => restore,
            Err(error) => {
                fatal(&format!("invalid membership of {}-{}: {error}", descriptor.topic, descriptor.partition))
            }
        };
        let partition = Partition::open(group, log, &self.config());
        if let Err(error) = self.replicas.raft.borrow_mut().open(group, restore) {
            fatal(&format!("the Raft group of {}-{} cannot start: {error}", descriptor.topic, descriptor.partition));
        }
        if let Some(members) = self.replicas.raft.borrow().membership(group) {
            partition.borrow_mut().set_members(&members);
        }
        self.replicas.partitions.borrow_mut().insert(group, partition);
        if self.votes_alone(group) {
            self.campaign(group);
        }
        self.replicas.turn.raise();
    }

    /// Whether this node is the group's only voter.
    fn votes_alone(&self, group: GroupId) -> bool {
        let members = self.replicas.raft.borrow().membership(group).unwrap_or_default();
        members.voters == [raft_id(self.shared.config.node_id)] && members.voters_outgoing.is_empty()
    }

    /// Starts an election for this core's replica. If it cannot campaign now, it waits for its election timeout.
    pub fn campaign(&self, group: GroupId) {
        if let Err(error) = self.replicas.raft.borrow_mut().campaign(group) {
            tracing::debug!(%group, %error, "cannot start an election");
        }
        self.replicas.turn.raise();
    }

    /// Waits until the groups lead and have applied an entry of their own term.
    pub async fn await_leaders(&self, mut groups: Vec<GroupId>) {
        let mut seen = self.replicas.progress.count();
        loop {
            groups.retain(|group| self.with_partition(*group, |partition| !partition.serves()).unwrap_or(false));
            if groups.is_empty() {
                return;
            }
            seen = self.replicas.progress.wait(seen).await;
        }
    }

    fn reconfigure(&self, topic: &Arc<Topic>) {
        for (topic, index) in self.mine(topic) {
            if let Some(info) = topic.partition(index) {
                self.with_partition(info.group, |partition| partition.attach(&topic, &self.config()));
                self.reconfigure_shards(info.group);
                self.note_members(info.group);
            }
        }
    }

    fn drop_topic(self: &Rc<Self>, topic: &Arc<Topic>) {
        self.forget_offsets(topic);
        self.forget_share_state(topic.id);
        for (topic, index) in self.mine(topic) {
            if let Some(info) = topic.partition(index) {
                self.drop_group(info.group);
            }
        }
    }

    /// Removes recovered replicas that the image does not assign to this node. They were deleted or reassigned while
    /// the node was down.
    fn drop_strays(self: &Rc<Self>, image: &ClusterImage) {
        let me = self.shared.config.node_id.0;
        let listed = |info: &&PartitionInfo| info.replicas.contains(&me);
        let known: std::collections::HashSet<GroupId> = image
            .topics
            .values()
            .flat_map(|topic| topic.partitions.iter().filter(listed).map(|info| info.group))
            .collect();
        let here: Vec<GroupId> = self.replicas.partitions.borrow().keys().copied().collect();
        for group in here.into_iter().filter(|group| *group != crate::controller::GROUP && !known.contains(group)) {
            tracing::info!(%group, "removing a replica that is not assigned to this node");
            self.drop_group(group);
        }
    }

    fn drop_group(self: &Rc<Self>, group: GroupId) {
        self.close_group(group);
        self.store.remove(group);
    }

    /// Stops a replica, but keeps its log.
    pub(crate) fn close_group(self: &Rc<Self>, group: GroupId) {
        self.drop_shards(group);
        self.peers.forget_group(group);
        self.replicas.raft.borrow_mut().close(group);
        // Ready numbers restart if the group is reopened.
        self.replicas.unpersisted.borrow_mut().retain(|(_, of, _)| *of != group);
        // The next turn sends the replica's final messages.
        self.replicas.turn.raise();
        if let Some(partition) = self.replicas.partitions.borrow_mut().remove(&group) {
            partition.borrow_mut().close();
        }
    }
}

/// The log descriptor of a new replica.
pub fn descriptor_of(
    topic: &Topic,
    partition: PartitionIndex,
    info: &PartitionInfo,
    votes_from: RaftIndex,
    dir: PathBuf,
    created: TimestampMs,
) -> LogDescriptor {
    LogDescriptor {
        topic_id: *topic.id.as_bytes(),
        topic: topic.name.to_string(),
        partition,
        dir,
        voters: info.founders.iter().map(|node| raft_id(NodeId(*node))).collect(),
        created,
        start: LogPoint::default(),
        votes_from,
        remembers: Term::ZERO,
    }
}

/// Builds Raft's initial state from a log. The tail is passed in memory, and the rest is read on demand. `first` is the
/// group's initial membership.
pub fn restore_of(
    log: &PartitionLog,
    hard_state: HardState,
    first: Membership,
    votes_from: RaftIndex,
) -> Result<GroupRestore, MessageError> {
    let entries: Vec<_> = log.entries_in_memory().cloned().collect();
    let on_disk = entries.first().map_or(log.last_index(), |entry| entry.index.previous());
    let first_index = log.first_index();
    let starts = log.term_starts().iter().filter(|start| start.index >= first_index && start.index <= on_disk);
    let (noted, members) = match log.members_at(on_disk) {
        Some((noted, members)) => (noted, Membership::decode(&members)?),
        None => (RaftIndex::ZERO, first),
    };
    Ok(GroupRestore {
        hard_state,
        votes_from,
        remembers: log.descriptor().remembers,
        unreadable: log.last_unread(),
        voters: members.voters,
        learners: members.learners,
        voters_outgoing: members.voters_outgoing,
        learners_next: members.learners_next,
        auto_leave: members.auto_leave,
        first_index,
        previous_term: log.term_at(first_index.previous()).unwrap_or(Term::ZERO),
        terms: starts.map(|start| (start.index, start.term)).collect(),
        last_index: log.last_index(),
        entries,
        // The rest is applied when it is known to be committed.
        applied: on_disk,
        changes: log.membership_changes(noted, on_disk).cloned().collect(),
    })
}
