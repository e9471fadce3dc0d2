//! Repairs replicas with missing or damaged files. Leadership passes to a healthy replica, and the damaged one is then
//! rebuilt from its Raft group.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::rc::Rc;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use thalweg_raft_types::GroupId;
use thalweg_storage::StorageError;
use thalweg_storage::store::RecoveredGroup;

use crate::cluster::repair::{Remedy, UncommittedTails, remedy};
use crate::controller::GROUP;
use crate::cores::Core;
use crate::drives;
use crate::errors::fatal;

/// The interval between checks for damaged logs.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The minimum interval between rebuilds of one replica. A failing drive would otherwise cause continuous rebuilds.
const AGAIN_AFTER: Duration = Duration::from_secs(600);

/// A failing drive may never respond.
const PROBE_TIME_MAX: Duration = Duration::from_secs(5);

impl Core {
    pub(crate) async fn run_repairs(self: Rc<Self>) {
        let (mut told, mut began) = (BTreeSet::new(), BTreeMap::<GroupId, Instant>::new());
        let mut tails = UncommittedTails::default();
        loop {
            thalweg_reactor::sleep(LOOK_INTERVAL).await;
            self.go_on_with_kept().await;
            let damaged = self.store.damaged();
            told.retain(|group| damaged.iter().any(|(damaged, _)| damaged == group));
            for (group, damage) in damaged {
                if told.insert(group) {
                    self.tell_of_damage(group, &damage);
                }
                if damage.is_of_drive() {
                    self.look_at_drive(group).await;
                }
                if began.get(&group).is_none_or(|at| at.elapsed() > AGAIN_AFTER) && self.repair(group, &mut tails).await
                {
                    began.insert(group, Instant::now());
                }
            }
        }
    }

    fn tell_of_damage(&self, group: GroupId, damage: &StorageError) {
        let image = self.image();
        if group == GROUP {
            tracing::error!(%damage, "the log of the cluster's metadata is damaged; stop this node, empty its data directories, and start it again");
            return;
        }
        let Some((topic, index)) = image.groups.get(&group) else { return };
        let is_only = image.partition_of_group(group).is_some_and(|info| info.replicas.len() == 1);
        let what = if is_only {
            "this replica is damaged, and there is no other: its intact records remain readable"
        } else {
            "this replica is damaged; it will be rebuilt when all others are in sync"
        };
        tracing::error!(%topic, partition = index.0, %damage, "{what}");
    }

    /// Exits the process, or restarts it without the drive if that has failed. Blocks the core, so that none of its
    /// tasks runs meanwhile.
    pub(crate) fn storage_failed(&self, error: &StorageError) -> ! {
        if error.is_of_drive() {
            // Only WAL errors lack a path.
            let path = error.path().map_or_else(|| self.shared.config.core_dir(self.id.0), Path::to_path_buf);
            let (shared, (done, probed)) = (Arc::clone(&self.shared), mpsc::channel::<()>());
            std::thread::spawn(move || {
                drives::restart_without(&shared.config, &path);
                drop(done);
            });
            let _ = probed.recv_timeout(PROBE_TIME_MAX);
        }
        fatal(&format!("the storage of core {} failed: {error}", self.id.0))
    }

    /// Probes the log's drive, and restarts the node without it if the whole drive has failed.
    async fn look_at_drive(&self, group: GroupId) {
        let Some(log) = self.store.log(group) else { return };
        let (shared, dir) = (Arc::clone(&self.shared), log.borrow().descriptor().dir.clone());
        thalweg_reactor::unblock(move || drives::restart_without(&shared.config, &dir)).await;
    }

    /// Returns whether a rebuild started.
    async fn repair(self: &Rc<Self>, group: GroupId, tails: &mut UncommittedTails) -> bool {
        let image = self.image();
        let Some(info) = image.partition_of_group(group) else { return false };
        let Some(status) = self.replicas.raft.borrow().status(group) else { return false };
        let members = self.replicas.raft.borrow().membership(group).unwrap_or_default();
        let stuck_at = self.store.log(group).and_then(|log| {
            let log = log.borrow();
            log.is_unwritable().then(|| log.commit_index())
        });
        let is_lost = |node| image.is_lost(info, node);
        match remedy(info, &members, self.shared.config.node_id.0, stuck_at, is_lost) {
            Remedy::Wait => {}
            Remedy::HandOver => {
                if let Some(to) = self.successor(group) {
                    self.hand_over_group(group, to).await;
                }
            }
            Remedy::BeginAnew if !tails.may_forget(group, &status, &members, Instant::now()) => {}
            Remedy::BeginAnew => {
                self.begin_anew(group);
                return true;
            }
        }
        false
    }

    fn begin_anew(self: &Rc<Self>, group: GroupId) {
        let image = self.image();
        let Some(topic) = image.groups.get(&group).and_then(|(topic, _)| image.topic(topic)) else { return };
        tracing::info!(topic = %topic.name, %group, "rebuilding a damaged replica");
        self.close_group(group);
        // If the replica's drive has failed, rebuild it on another one.
        let old = self.store.log(group).map(|log| log.borrow().descriptor().dir.clone()).unwrap_or_default();
        let is_lost = self.shared.config.lost_dirs.iter().any(|lost| old.starts_with(lost));
        let dir = image.groups.get(&group).filter(|_| is_lost).map(|(topic, index)| self.shared.place(topic, *index));
        let log = self.store.begin_anew(group, dir);
        let (descriptor, hard_state) = (log.borrow().descriptor().as_ref().clone(), log.borrow().hard_state());
        self.open_group(RecoveredGroup { group, descriptor, hard_state, log });
        self.with_partition(group, |partition| partition.attach(topic, &self.config()));
    }
}
