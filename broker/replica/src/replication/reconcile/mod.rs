//! Reconciliation: creates, removes and reconfigures a core's replicas to match the newest image.
//!
//! A host runs one reconciliation at a time: [`plan`], [`change`], and then [`create`] once its other cores have
//! finished their removals.

mod plan;
pub mod quarantine;
mod reclaim;

use std::rc::Rc;
use std::sync::Arc;

use thalweg_model::limits::REMOVAL_RETRY_INTERVAL;
use thalweg_model::metadata::{ClusterImage, Command, PartitionInfo};
use thalweg_protocol::NodeId;
use thalweg_raft::{SoleVoter, raft_id};
use thalweg_raft_types::{GroupId, Incarnation, RaftIndex, Term};
use thalweg_storage::StorageError;
use thalweg_storage::log::LogDescriptor;
use uuid::Uuid;

pub use self::plan::Plan;
pub(super) use self::plan::Reconciler;
use self::plan::{Change, Local};
pub use self::reclaim::is_best_copy;
pub(super) use self::reclaim::spare_segments;
use super::screening::Foreign;
use super::{ReplicaHost, in_sync, lifecycle, members, messages, screening, walk};
use crate::partition::remote::{first_point, is_unseeded};

impl<H: ReplicaHost> Local for H {
    fn node(&self) -> NodeId {
        self.replicas().node
    }

    fn directory(&self) -> Uuid {
        self.directory_id()
    }

    fn has_forgotten(&self, group: GroupId) -> bool {
        super::forgetting::has_forgotten(self, group)
    }

    fn owns(&self, group: GroupId) -> bool {
        ReplicaHost::owns(self, group)
    }

    fn descriptor(&self, group: GroupId) -> Option<Rc<LogDescriptor>> {
        self.store().log(group).map(|log| Rc::clone(log.borrow().descriptor()))
    }

    fn is_fenced(&self, group: GroupId) -> bool {
        self.replicas().screening.is_fenced(group)
    }

    fn groups(&self) -> Vec<GroupId> {
        self.store().groups()
    }
}

/// Whether a reconciliation is due although the image has not changed.
pub fn is_pending(host: &impl ReplicaHost) -> bool {
    let replicas = host.replicas();
    replicas.reconciler.borrow().has_postponed() || !replicas.restarts.borrow().is_empty()
}

/// Whether the group may yet get a log from the segments of its lost one.
pub(super) fn is_reclaiming(host: &impl ReplicaHost, group: GroupId) -> bool {
    host.replicas().reconciler.borrow().reclaims.is_due(group)
}

pub async fn plan(host: &impl ReplicaHost, image: Arc<ClusterImage>) -> Plan {
    // Images are published only from cluster level 6 on.
    host.store().allow_current_formats();
    screening::screen(host, &image);
    let mut plan = Reconciler::plan(&host.replicas().reconciler, image, host).await;
    reclaim::prefer_offers(host, &mut plan).await;
    plan
}

/// Changes and removes the existing replicas.
pub async fn change(host: &impl ReplicaHost, plan: &Plan) {
    let (replicas, image) = (host.replicas(), &plan.image);
    super::forks::note_coordinators(host, image).await;

    let configured = plan.changes.iter().filter(|(_, change)| *change == Change::Configure).map(|(group, _)| *group);
    walk(configured.collect(), &mut |group| lifecycle::configure(host, image, group)).await;

    // A replica is closed and removed in one step: a rewind or a repair would reopen a closed replica.
    let removed = plan.changes.iter().filter(|(_, change)| *change == Change::Remove).map(|(group, _)| *group);
    walk(removed.collect(), &mut |group| {
        lifecycle::close(host, group);
        remove(host, image, group);
    })
    .await;

    // Fence before any wait for the drive. Both loops are one step, for the same reason.
    for (group, _) in plan.changes.iter().filter(|(_, change)| !matches!(change, Change::Configure | Change::Remove)) {
        lifecycle::close(host, *group);
    }
    let (mut recovered, mut aside) = (Vec::new(), Vec::new());
    for (group, change) in plan.changes.iter().copied() {
        match change {
            Change::SetAside => aside.push(group),
            Change::Fence => replicas.screening.note_fenced(group),
            Change::Reopen => {
                replicas.screening.release(group);
                recovered.push(group);
            }
            Change::Recover => {
                replicas.screening.release(group);
                begin_incarnation(host, image, group);
                recovered.push(group);
            }
            Change::Configure | Change::Remove => {}
        }
    }
    replicas.is_reconciled.set(true);

    recovered.extend(replicas.restarts.take());
    reopen(host, image, recovered).await;
    set_aside(host, image, aside).await;
    walk(plan.changes.iter().map(|(group, _)| *group).collect(), &mut |group| {
        if host.store().log(group).is_none() {
            replicas.screening.release(group);
        }
    })
    .await;
    // The first plan has configured every replica, which asks for the same checks.
    if plan.before.brokers != image.brokers && plan.before.version > 0 {
        // A node may have lost its replicas.
        walk(replicas.groups(), &mut |group| {
            members::note(host, group);
            in_sync::review(host, group);
        })
        .await;
    }
}

/// Creates the missing replicas, and waits until the partitions without other replicas serve.
pub async fn create(host: &impl ReplicaHost, plan: &Plan) {
    let image = &plan.image;
    for (topic, index) in plan.lost.iter().filter_map(|group| image.groups.get(group)) {
        tracing::warn!(%topic, partition = index.0, "this replica was lost with its data directory");
    }

    reclaim::schedule(host, plan);
    for group in plan.creations.iter().copied().filter(|group| host.store().log(*group).is_none()) {
        if host.is_stopping() {
            // Any core may have left a log that was to be set aside, in this replica's directory.
            return;
        }
        match create_replica(host, image, group).await {
            Ok(()) => {}
            Err(_) if host.is_stopping() => return,
            Err(error @ StorageError::SyncFailed { .. }) => return host.fail_storage(error),
            Err(error) => postpone_for_space(host, image, group, &error),
        }
    }

    let at_start = plan.changes.iter().filter(|_| plan.before.version == 0).map(|(group, _)| *group);
    let mut alone = Vec::new();
    walk(plan.creations.iter().copied().chain(at_start).collect(), &mut |group| {
        let has_one_replica = image.partition_of_group(group).is_some_and(|info| info.replicas.len() == 1);
        if has_one_replica && lifecycle::is_sole_voter(host, group) {
            alone.push(group);
        }
    })
    .await;
    lifecycle::await_serving(host, alone).await;
}

fn remove(host: &impl ReplicaHost, image: &ClusterImage, group: GroupId) {
    if image.partition_of_group(group).is_some() {
        tracing::info!(%group, "removing a replica that was reassigned to another node");
    }
    host.store().remove(group);
}

/// Retries until it succeeds, because a later replica could reuse the directory. On a full drive, a log that only its
/// own replacement waits for stays closed until a later plan, so that deletions can free space.
async fn set_aside(host: &impl ReplicaHost, image: &ClusterImage, mut groups: Vec<GroupId>) {
    let holds_own_place = |group| {
        image.groups.contains_key(&group) && host.replicas().screening.foreign(group) != Some(Foreign::Partition)
    };
    while !groups.is_empty() && !host.is_stopping() {
        let results = host.store().set_aside(&groups).await;
        for (group, result) in std::mem::take(&mut groups).into_iter().zip(results) {
            match result {
                Ok(()) => {}
                Err(error @ StorageError::SyncFailed { .. }) => return host.fail_storage(error),
                Err(error) if error.is_disk_full() && holds_own_place(group) => {
                    host.replicas().reconciler.borrow_mut().note_unquarantined(group);
                    host.replicas().screening.note_fenced(group);
                    postpone_for_space(host, image, group, &error);
                }
                Err(error) => {
                    tracing::error!(%group, %error, "cannot move a replica into the quarantine; retrying");
                    groups.push(group);
                }
            }
        }
        if !groups.is_empty() {
            host.sleep(REMOVAL_RETRY_INTERVAL).await;
        }
    }
}

/// See [`Reconciler::report_distrusted`].
pub(super) fn report_distrusted(host: &impl ReplicaHost) -> Vec<Command> {
    host.replicas().reconciler.borrow().report_distrusted(host.replicas().node)
}

fn begin_incarnation(host: &impl ReplicaHost, image: &ClusterImage, group: GroupId) {
    let Some(recovery) = image.partition_of_group(group).map(|info| info.recovery) else { return };
    tracing::warn!(%group, incarnation = %recovery.incarnation, "this replica continues as the only voter");
    let members = SoleVoter(raft_id(host.replicas().node)).encode();
    let unseeded = host.store().log(group).filter(|log| !recovery.awaits_store && is_unseeded(&log.borrow()));

    host.store().begin_incarnation(group, recovery.incarnation, recovery.term, members);
    if let Some(log) = unseeded {
        super::recovery::stored::forgo_seed(host, &log);
    }
}

/// Opens closed replicas. Raft takes their logs for durable, so they wait for the WAL.
async fn reopen(host: &impl ReplicaHost, image: &ClusterImage, groups: Vec<GroupId>) {
    if groups.is_empty() {
        return;
    }
    if let Err(error) = host.store().sync().await {
        return host.fail_storage(error);
    }
    for group in groups {
        if let Some(log) = host.store().log(group).filter(|_| host.replicas().get(group).is_none()) {
            lifecycle::open(host, log);
            lifecycle::configure(host, image, group);
        }
    }
}

/// The descriptor of a log that may vote from this index on.
fn describe(
    host: &impl ReplicaHost,
    image: &ClusterImage,
    info: &PartitionInfo,
    votes_from: RaftIndex,
) -> Option<LogDescriptor> {
    let (name, partition) = image.groups.get(&info.group)?;
    let topic = image.topic(name)?;
    Some(LogDescriptor {
        topic_id: *topic.id.as_bytes(),
        topic: name.to_string(),
        partition: *partition,
        dir: host.place(name, *partition),
        voters: info.founders.iter().map(|node| raft_id(NodeId(*node))).collect(),
        created: host.timestamp(),
        start: first_point(topic.origin.as_deref(), *partition),
        votes_from,
        lost_log_term: Term::ZERO,
        incarnation: info.recovery.incarnation,
    })
}

async fn create_replica(host: &impl ReplicaHost, image: &ClusterImage, group: GroupId) -> Result<(), StorageError> {
    let (me, directory) = (host.replicas().node.0, host.directory_id());
    let Some(info) = image.partition_of_group(group) else { return Ok(()) };
    if host.replicas().reconciler.borrow().reclaims.is_held(info) {
        return Ok(());
    }
    if is_reclaiming(host, group) {
        reclaim::copy(host, image, group).await?;
    }

    let Some(votes_from) = info.may_open(me, directory) else { return Ok(()) };
    let Some(descriptor) = describe(host, image, info, votes_from) else { return Ok(()) };
    if info.is_recovered_from(me, directory) {
        if host.store().log(group).is_none() {
            // Nothing survived. An operator has accepted that loss, or chose to continue without records.
            lifecycle::create(host, group, LogDescriptor { incarnation: Incarnation::ZERO, ..descriptor }).await?;
        }
        begin_incarnation(host, image, group);
        reopen(host, image, vec![group]).await;
        return Ok(());
    }
    let log = lifecycle::create(host, group, descriptor).await?;
    lifecycle::open(host, log);
    lifecycle::configure(host, image, group);
    if votes_from == RaftIndex::ZERO && info.replicas.first() == Some(&me) {
        lifecycle::campaign(host, group);
    }
    messages::deliver_early(host, group);
    Ok(())
}

/// A full drive is not fatal. Other partitions keep working, and operators can delete topics to free space.
fn postpone_for_space(host: &impl ReplicaHost, image: &ClusterImage, group: GroupId, error: &StorageError) {
    let replicas = host.replicas();
    // Log only the first replica: thousands of lines could use up the remaining space.
    if replicas.reconciler.borrow_mut().postpone_for_space(group)
        && let Some((topic, index)) = image.groups.get(&group)
    {
        tracing::error!(
            %topic, partition = index.0, %error,
            "no disk space for this replica, and perhaps others; free space or delete topics, and they are created within a second"
        );
    }
}
