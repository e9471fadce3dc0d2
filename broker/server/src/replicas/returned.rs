//! Handles the return of a failed drive. Its replicas are restored if no other node has their partitions.

use std::sync::atomic::Ordering;
use std::time::Duration;

use thalweg_raft_types::{GroupId, Incarnation};
use thalweg_reactor::join_all;
use thalweg_storage::StorageError;
use thalweg_storage::io::direct_disk;
use thalweg_storage::store::{forget_returned, keep_returned, want_returned, with_returned};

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

    async fn look_after_returned(&self) -> Result<(), StorageError> {
        let dirs = with_returned(direct_disk(), &self.shared.config.log_dirs).await?;
        let mut before = Vec::new();
        while !dirs.is_empty() {
            thalweg_reactor::sleep(LOOK_INTERVAL).await;
            // A recovery may have given up records that only a returned write-ahead log has.
            if self.image().last_incarnation() > Incarnation::ZERO {
                keep_returned(direct_disk(), &dirs).await?;
            }
            let lost = self.lost_here();
            if lost.is_empty() {
                // All replicas were rebuilt from other nodes.
                return forget_returned(direct_disk(), &dirs).await;
            }
            let stuck = self.without_leader_or_log(lost).await;
            let wanted: Vec<GroupId> = stuck.iter().filter(|group| before.contains(*group)).copied().collect();
            if !wanted.is_empty() {
                tracing::warn!(
                    partitions = wanted.len(),
                    "a drive is back, and has replicas that no other node has: restarting to restore them"
                );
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

    async fn without_leader_or_log(&self, groups: Vec<GroupId>) -> Vec<GroupId> {
        let image = self.image();
        let has_none = |group: &GroupId| {
            image.partition_of_group(*group).is_some_and(|info| self.peers.leader_of(info).node.is_none())
        };
        let looks = groups.into_iter().filter(has_none).map(|group| {
            let here = self.on(self.owner(group), move |core| std::future::ready(core.partition(group).is_some()));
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
