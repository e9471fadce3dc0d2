//! The coordination of a process's cores: images, the order of removals and creations, and migrations.

use std::sync::Arc;

use thalweg_model::CoreId;
use thalweg_model::limits::RAFT_TICK_INTERVAL;
use thalweg_raft_types::GroupId;
use thalweg_replica::replication::migration::{self, Action, Event, Migration, Migrator};
use thalweg_replica::replication::{ReplicaHost as _, reconcile};
use thalweg_storage::log::LogRef;
use thalweg_storage::store::Owners;

use super::faults::Fault;
use super::model::{History, Observation};
use super::process::{Process, SimCore};

impl SimCore {
    /// `cores` are all cores of the process.
    pub(super) async fn run_reconciliation(self, cores: Vec<Self>) {
        let mut seen = 0;
        loop {
            seen = self.image_changed.wait(seen).await;
            if self.is_paused.get() {
                continue;
            }
            self.is_reconciling.set(true);
            let plan = reconcile::plan(&self, self.metadata()).await;
            let identify = |log: LogRef| (History::of(&log.borrow()), log.borrow().descriptor().created);
            let before: Vec<_> = self.store.logs().into_iter().map(identify).collect();
            let watched = self.watch_given_up(&plan.image);
            reconcile::change(&self, &plan).await;
            let removed = before.into_iter().filter(|(history, _)| self.store.log(history.group).is_none());
            removed.for_each(|(history, created)| self.observe(Observation::Removed(history, created)));
            self.observe_quarantine(watched, &plan.image).await;
            self.dropped_version.set(plan.image.version);
            for other in cores.iter().filter(|other| other.id != self.id && plan.creates_replicas()) {
                while other.dropped_version.get() < plan.image.version || other.store.finish_removals().await.is_err() {
                    self.sleep(RAFT_TICK_INTERVAL).await;
                }
            }
            reconcile::create(&self, &plan).await;
            self.settled.replace(plan.image);
            self.is_reconciling.set(false);
        }
    }
}

impl Process {
    /// The replicas that could migrate now.
    pub(super) fn migratable(&self) -> Vec<GroupId> {
        let of = |core: &SimCore| {
            let groups = core.replicas.groups_where(|_| self.cores.len() > 1 && !core.is_migrating.get());
            groups.into_iter().filter(|group| migration::may_migrate(core, *group)).collect::<Vec<_>>()
        };
        self.cores.iter().flat_map(of).collect()
    }

    /// Starts to move a replica to the other core.
    pub(super) fn migrate(&self, group: GroupId) {
        let (cores, from) = (self.cores.clone(), self.owner(group).id);
        let migration = Migration { group, from: CoreId(from), to: CoreId(1 - from) };
        self.first().is_migrating.set(true);
        self.first().spawn(async move {
            let (node, image) = (&cores[0], cores[0].metadata());
            let mut migrator = Migrator::new(node.owners.borrow().clone(), cores.len(), 0);
            let mut next = Some(migrator.begin(migration, |group| image.groups.contains_key(&group)));
            while let Some(action) = next {
                // A failure of the drive ends the process.
                let Some(event) = carry_out(&cores, action, image.version).await else { return };
                next = migrator.handle(event);
            }
            if migrator.owner(group) == migration.to {
                node.observe(Observation::Migrated);
            }
            node.is_migrating.set(false);
        });
    }
}

async fn carry_out(cores: &[SimCore], action: Action, version: u64) -> Option<Event> {
    let (node, log_dirs) = (&cores[0], cores[0].log_dirs());
    Some(match action {
        Action::CheckpointRemovals => {
            let mut are_taken = true;
            for core in cores {
                let is_settled = core.settled.borrow().version >= version;
                are_taken &= is_settled && node.survive(core.store.checkpoint_removals().await)?;
            }
            Event::done_if(are_taken)
        }
        Action::StageOwners(_) if node.birth.fault == Fault::UnstagedOwners => Event::Done,
        Action::CommitOwners(owners) if node.birth.fault == Fault::UnstagedOwners => {
            node.survive(owners.stage(&node.disk, &log_dirs).await)?;
            commit(node, &owners).await?
        }
        Action::StageOwners(owners) => Event::done_if(owners.stage(&node.disk, &log_dirs).await.is_ok()),
        Action::CommitOwners(owners) => commit(node, &owners).await?,
        Action::Hold(_) => {
            node.is_paused.set(true);
            let settled = |core: &SimCore| {
                let version = core.settled.borrow().version;
                (!core.is_reconciling.get() && version == core.metadata().version).then_some(version)
            };
            Event::Held(cores.iter().map(settled).collect())
        }
        Action::Park { core, group } => {
            let core = &cores[core.0];
            Event::Parked(node.survive(migration::park(core, group, || migration::may_migrate(core, group)).await)?)
        }
        Action::Take { core, group, log } => {
            Event::done_if(node.survive(cores[core.0].store.take_parked(group, log).await)?)
        }
        Action::Resume { core, group } => {
            let image = Arc::clone(&cores[core.0].settled.borrow());
            migration::resume(&cores[core.0], &image, group).await;
            Event::Done
        }
        Action::Release { group, owners } => {
            for core in cores {
                core.store.end_migration(group, &owners);
                core.replicas.early.borrow_mut().take(group);
            }
            node.owners.replace(owners);
            node.is_paused.set(false);
            node.image_changed.raise();
            Event::Done
        }
    })
}

async fn commit(node: &SimCore, owners: &Owners) -> Option<Event> {
    match owners.commit(&node.disk, &node.log_dirs()).await {
        Err(error) if error.is_disk_full() => {
            node.sleep(RAFT_TICK_INTERVAL).await;
            Some(Event::Failed)
        }
        committed => node.survive(committed).map(|()| Event::Done),
    }
}
