//! The tasks of a running node. Each core runs [`keep_reach`] and [`recover_sole_copies`], and the first core also
//! [`tell_peers`] and [`keep_memory`].

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use imbl::ordmap::DiffItem;
use thalweg_model::limits::MEMBER_COMMANDS_MAX;
use thalweg_model::metadata::{ClusterImage, PartitionInfo};
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;
use thalweg_storage::StorageError;
use thalweg_storage::Stride;
use thalweg_storage::io::Disk;
use thalweg_storage::store::losses::ReachWriter;

use super::runs::Memory;
use super::start::{ACCEPTED, OUTDATED, encode, remove};
use super::witness::{Told, Witness};
use super::{WitnessHost, has_forgotten};
use crate::replication::{ReplicaHost, lifecycle, recovery};

/// The pause between two records of a core's reach, two messages to a peer, and two writes of the memory.
const INTERVAL: Duration = Duration::from_millis(250);
/// A peer's messages are dropped until it responds.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Records how far this core's write-ahead log reaches.
pub async fn keep_reach(host: impl ReplicaHost, core: usize, mut writer: ReachWriter) {
    let Some(witness) = host.replicas().gate.witness() else { return };
    let mut sole_copies: Option<SoleCopies> = None;

    loop {
        witness.note_durable(core, host.store().wal().durable());

        if host.replicas().is_reconciled() {
            sole_copies.get_or_insert_default().follow(host.replicas().node, host.metadata()).await;
        }

        // A migration changes a group's core, and not the metadata.
        let has_sole_partitions = sole_copies.as_ref().map(|sole| sole.groups.iter().any(|group| host.owns(*group)));
        let has_sole_metadata = lifecycle::is_sole_voter(&host, GroupId::CONTROLLER);
        let has_sole_copies = if has_sole_metadata { Some(true) } else { has_sole_partitions };

        match writer.update(has_sole_copies).await {
            Ok(()) => {}
            Err(error @ StorageError::SyncFailed { .. }) => return host.fail_storage(error),
            // The previous record stays true, and the logs on that drive report its failure.
            Err(error) => tracing::debug!(%error, "cannot record how far the write-ahead log reaches"),
        }
        host.sleep(INTERVAL).await;
    }
}

/// The groups whose only replica is on this node, apart from replicas that are still being added.
#[derive(Default)]
struct SoleCopies {
    groups: BTreeSet<GroupId>,
    image: Arc<ClusterImage>,
}

impl SoleCopies {
    /// Looks only at the topics that have changed.
    async fn follow(&mut self, node: NodeId, image: Arc<ClusterImage>) {
        let before = std::mem::replace(&mut self.image, image);
        let mut stride = Stride::default();
        for item in before.topics.diff(&self.image.topics) {
            let topics = match item {
                DiffItem::Add(_, topic) | DiffItem::Remove(_, topic) => vec![topic],
                DiffItem::Update { old: (_, old), new: (_, new) } => vec![old, new],
            };

            let here = topics.into_iter().flat_map(|topic| &topic.partitions).filter(|info| is_sole_copy(info, node));
            for group in here.map(|info| info.group) {
                stride.advance().await;
                if self.image.partition_of_group(group).is_some_and(|info| is_sole_copy(info, node)) {
                    self.groups.insert(group);
                } else {
                    self.groups.remove(&group);
                }
            }
        }
    }
}

/// Whether the partition's only complete replica is on this node.
fn is_sole_copy(info: &PartitionInfo, node: NodeId) -> bool {
    let complete = info.replicas.iter().copied().filter(|replica| !info.adding.contains(replica));
    complete.eq([node.0])
}

/// Tells each live peer of this node's runs, and then of its progress.
pub async fn tell_peers(host: impl WitnessHost) {
    let gate = &host.replicas().gate;
    let Some(witness) = gate.witness() else { return };
    let mut seen = 0;

    while witness.proof().is_none() {
        let progress = witness.progress();
        let mut due = Vec::new();
        for (node, told) in gate.live_peers.borrow_mut().iter_mut() {
            if *told != Told::InFlight && *told != Told::Progress(progress) {
                *told = Told::InFlight;
                due.push(*node);
            }
        }

        for node in due {
            host.spawn(tell(host.clone(), Arc::clone(witness), node, progress));
        }
        seen = host.within(INTERVAL, gate.changed.wait(seen)).await.unwrap_or(seen);
    }
}

async fn tell(host: impl WitnessHost, witness: Arc<Witness>, node: NodeId, progress: u64) {
    let gate = &host.replicas().gate;
    let answer = host.tell_runs(node, witness.runs_for(node, progress)).await;
    match answer {
        Some(answer) => witness.note_answer(node, answer),
        None => host.sleep(RETRY_INTERVAL).await,
    }

    if let Some(told) = gate.live_peers.borrow_mut().get_mut(&node) {
        *told = if answer.is_some() { Told::Progress(progress) } else { Told::Nothing };
    }
    if answer.is_none() {
        gate.changed.raise();
    }
}

/// Stores the memory of the peers. Restarts the node after a peer has proven that it has forgotten.
pub async fn keep_memory(host: impl WitnessHost, disk: Rc<dyn Disk>) {
    let Some(witness) = host.replicas().gate.witness() else { return };
    let mut stored = Memory::default();

    loop {
        host.sleep(INTERVAL).await;
        if let Some(proof) = witness.proof() {
            tracing::error!("{proof}; restarting to rebuild this node's replicas");
            let path = witness.beginning.home.join(OUTDATED);
            match disk.replace_file(&path, proof.to_owned().into()).await {
                Ok(()) => return host.restart(),
                Err(error) => return host.fail_storage(StorageError::io("write", &path)(error)),
            }
        }

        let memory = witness.memory(|node| {
            !host.replicas().is_reconciled() || host.metadata().brokers.contains_key(&node.0) || host.is_node_up(node)
        });
        if memory == stored {
            continue;
        }

        // A sync for each step of each peer would delay the write-ahead logs on this drive.
        let path = &witness.beginning.memory_file;
        let written = match memory.differs_only_in_progress(&stored) {
            true => disk.write_file(path, encode(&memory)).await,
            false => disk.replace_file(path, encode(&memory)).await,
        };
        match written {
            Ok(()) => stored = memory,
            Err(error) => tracing::debug!(%error, path = %path.display(), "cannot store the progress of the peers"),
        }
    }
}

/// After an accepted loss, continues each partition without another replica from what this core has left of it.
pub async fn recover_sole_copies(host: impl ReplicaHost, disk: Rc<dyn Disk>) {
    let replicas = host.replicas();
    let Some(witness) = replicas.gate.witness().filter(|witness| witness.beginning.is_accepted) else { return };
    while !replicas.is_reconciled() {
        host.sleep(RETRY_INTERVAL).await;
    }

    keep_sole_copies(&host).await;
    // The acceptance must not cover a later loss. The copies of the segments do not need it.
    if witness.note_core_recovered()
        && let Err(error) = remove(disk.as_ref(), &witness.beginning.home, ACCEPTED).await
    {
        host.fail_storage(error);
    }
}

/// Has the controller recover each of this core's lost sole copies from this node.
async fn keep_sole_copies(host: &impl ReplicaHost) {
    let me = host.replicas().node;
    // A missing log may return with a dead drive.
    let is_gone = |group| host.store().log(group).is_none() && host.settings().lost_dirs.is_empty();
    // An added replica may have more records, so an operator chooses between them.
    let has_no_rival = |info: &&PartitionInfo| is_sole_copy(info, me) && info.adding.is_empty();

    let mut refused = BTreeSet::new();
    loop {
        let image = host.metadata();
        let partitions = image.topics.values().flat_map(|topic| &topic.partitions);
        let lost = partitions.filter(has_no_rival).filter(|info| host.owns(info.group) && image.is_lost(info, me));
        let due = lost.map(|info| info.group).filter(|group| has_forgotten(host, *group) || is_gone(*group));
        let groups: Vec<GroupId> = due.filter(|group| !refused.contains(group)).take(MEMBER_COMMANDS_MAX).collect();
        if groups.is_empty() {
            return;
        }

        let mut commands = Vec::new();
        for group in groups {
            match recovery::keep_here(host, &image, group).await {
                Ok(command) => commands.push(command),
                Err(refusal @ recovery::Refusal::MissedFailback(..)) => {
                    tracing::error!(%group, "a partition stays without a leader: {refusal}");
                    refused.insert(group);
                }
                Err(_) => {}
            }
        }
        if commands.is_empty() || host.submit(commands).await.is_err() {
            host.sleep(INTERVAL).await;
        }
    }
}
