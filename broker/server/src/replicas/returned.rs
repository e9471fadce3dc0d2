//! Handles the return of a failed drive. Its replicas are restored if no other node has their partitions.

use std::collections::BTreeMap;
use std::future::ready;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::Duration;

use thalweg_cluster::controller::LOG_TOPIC;
use thalweg_protocol::PartitionIndex;
use thalweg_raft_types::{GroupId, Incarnation};
use thalweg_reactor::join_all;
use thalweg_storage::io::direct_disk;
use thalweg_storage::quarantine::{self, Entry};
use thalweg_storage::store::{forget_returned, keep_returned, sought_in, want_returned, with_returned};
use thalweg_storage::{StorageError, Stride};

use crate::cores::Core;

/// The interval between checks. A partition that is leaderless at two consecutive checks is assumed to have no
/// candidate.
const LOOK_INTERVAL: Duration = Duration::from_secs(5);

impl Core {
    /// Runs on the first core, after the node starts serving.
    pub(crate) async fn run_returned(self) {
        if let Err(error) = self.look_after_returned().await {
            tracing::error!(%error, "cannot use the replicas on a returned drive");
        }
    }

    /// A replica that was deleted or moved while a drive was dead has left its records there. The quarantine shows
    /// them, so that an operator can erase them.
    pub(crate) async fn run_leftovers(self) {
        for log_dir in self.store.log_dirs() {
            if let Err(error) = self.quarantine_leftovers(log_dir).await {
                tracing::error!(%error, "cannot move the directory of a former replica into the quarantine");
            }
        }
    }

    async fn quarantine_leftovers(&self, log_dir: &Path) -> Result<(), StorageError> {
        let disk = direct_disk();
        let mut leftovers = BTreeMap::new();
        let mut stride = Stride::default();
        for found in quarantine::partition_dirs(disk.as_ref(), log_dir).await? {
            stride.advance().await;
            if !self.is_assigned(&found) && found.is_replica(disk.as_ref()).await {
                let topic_id = found.topic_id(disk.as_ref()).await;
                leftovers.insert(found, topic_id);
            }
        }

        // A core removes the directories of its own logs.
        for owner in self.cores() {
            if leftovers.is_empty() {
                break;
            }
            let Ok(used) = self.on(owner, |core| ready(core.store.directories())).await else { return Ok(()) };
            for dir in used {
                leftovers.remove(&Entry { dir });
            }
        }

        for (leftover, topic_id) in leftovers {
            // A new replica of that name moves the directory itself. This core publishes the metadata, so none can
            // begin between the check and a rename that blocks.
            if leftover.topic_id(disk.as_ref()).await != topic_id || self.is_assigned(&leftover) {
                continue;
            }
            match std::fs::rename(&leftover.dir, quarantine::leftover_aside(&leftover)) {
                Ok(()) => quarantine::admit_leftover(disk.as_ref(), &leftover).await?,
                Err(error) => {
                    tracing::error!(dir = %leftover.dir.display(), %error, "cannot rename a former replica's directory")
                }
            }
        }
        Ok(())
    }

    /// Whether this node should have a replica with the directory's name.
    fn is_assigned(&self, found: &Entry) -> bool {
        let Some((name, index)) = found.partition() else { return false };
        let image = self.image();
        let info = image.topic(name).and_then(|topic| topic.partition(PartitionIndex(index)));
        name == LOG_TOPIC || info.is_some_and(|info| info.replicas.contains(&self.shared.config.node_id.0))
    }

    async fn look_after_returned(&self) -> Result<(), StorageError> {
        let dirs = with_returned(direct_disk(), &self.shared.config.log_dirs).await?;
        let sought = sought_in(direct_disk(), &dirs).await?;
        let mut before = Vec::new();
        while !dirs.is_empty() {
            thalweg_reactor::sleep(LOOK_INTERVAL).await;
            // A recovery may have given up records that only a returned write-ahead log has.
            let image = self.image();
            if image.last_incarnation() > Incarnation::ZERO || image.generation.number > 0 {
                keep_returned(direct_disk(), &dirs).await?;
            }
            let lost = self.lost_here();
            if lost.is_empty() {
                // All replicas were rebuilt from other nodes.
                return forget_returned(direct_disk(), &dirs).await;
            }
            let leaderless = self.without_leader(lost);
            let stuck = self.without_log(&leaderless).await;
            let wanted: Vec<GroupId> = stuck.iter().filter(|group| before.contains(*group)).copied().collect();
            if wanted.iter().any(|group| !sought.contains(group)) {
                tracing::warn!(
                    partitions = wanted.len(),
                    "a drive is back, and has replicas that no other node has: restarting to restore them"
                );
                // That start deletes the state. It may have the last copy for a partition that is partly rebuilt.
                if wanted.len() < leaderless.len() {
                    keep_returned(direct_disk(), &dirs).await?;
                }
                want_returned(direct_disk(), &dirs, &wanted).await?;
                self.shared.starts_anew.store(true, Ordering::Release);
                self.shared.ask_to_stop();
                return Ok(());
            }
            before = stuck;
        }
        Ok(())
    }

    /// The groups whose replicas this node lost with a WAL and has not rebuilt yet.
    fn lost_here(&self) -> Vec<GroupId> {
        let (image, me) = (self.image(), self.shared.config.node_id);
        let all = image.topics.values().flat_map(|topic| &topic.partitions);
        all.filter(|info| image.is_lost(info, me)).map(|info| info.group).collect()
    }

    fn without_leader(&self, mut groups: Vec<GroupId>) -> Vec<GroupId> {
        let image = self.image();
        groups.retain(|group| {
            image.partition_of_group(*group).is_some_and(|info| self.peers.leader_of(info).node.is_none())
        });
        groups
    }

    async fn without_log(&self, groups: &[GroupId]) -> Vec<GroupId> {
        let looks = groups.iter().copied().map(|group| {
            let here = self.on(self.owner(group), move |core| ready(core.partition(group).is_some()));
            async move { (group, here.await) }
        });
        join_all(looks)
            .await
            .into_iter()
            .filter(|(_, here)| matches!(here, Ok(false)))
            .map(|(group, _)| group)
            .collect()
    }
}
