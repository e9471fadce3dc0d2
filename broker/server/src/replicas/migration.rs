//! Drives [migrations](thalweg_replica::replication::migration) over the mesh. The first core decides, one replica at a
//! time.

use std::time::{Duration, Instant};

use futures::future::try_join_all;
use thalweg_cluster::Stopping;
use thalweg_raft_types::GroupId;
use thalweg_reactor::{sleep, within};
use thalweg_replica::replication::migration::{self, Action, CoreLoad, Event, Migration, Migrator, may_relieve};
use thalweg_storage::StorageError;
use thalweg_storage::io::direct_disk;
use thalweg_storage::store::{Owners, ParkedLog};

use crate::cores::Core;

/// The pause before the list of owners is committed again on a full drive.
const COMMIT_RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// The other cores hold up Produce requests meanwhile.
const SETTLE_TIME_MAX: Duration = Duration::from_millis(20);

/// Drives the node's [`Migrator`], on the first core.
pub(crate) async fn run_migrations(core: Core) {
    let config = &core.shared.config;
    let Some(interval) = config.migration_interval.filter(|_| core.shared.cores > 1) else { return };
    let owners = core.replicas.migrations.owners.borrow().clone();
    let mut migrator = Migrator::new(owners, core.shared.cores, config.migration_busy_percent);
    loop {
        sleep(interval).await;
        let Ok(loads) = on_all(&core, async |core| core.take_load()).await else { return };
        let may_migrate = !core.shared.is_leaving();
        if let Some(migration) = migrator.choose(&loads, may_migrate)
            && migrate(&core, &mut migrator, migration).await.is_err()
        {
            return;
        }
    }
}

async fn migrate(core: &Core, migrator: &mut Migrator, migration: Migration) -> Result<(), Stopping> {
    let (image, mut paused_at) = (core.image(), Instant::now());
    let mut next = Some(migrator.begin(migration, |group| image.groups.contains_key(&group)));
    while let Some(action) = next {
        if matches!(action, Action::Hold(_)) {
            paused_at = Instant::now();
        }
        next = migrator.handle(carry_out(core, action, image.version).await?);
    }
    let Migration { group, from, to } = migration;
    if migrator.owner(group) == to {
        core.shared.metrics.migrations.add(1);
        tracing::info!(%group, from = from.0, to = to.0, pause = ?paused_at.elapsed(), "a replica migrated to another core");
    }
    Ok(())
}

/// `version` is that of the image from which the migrator learned of deleted groups.
async fn carry_out(first: &Core, action: Action, version: u64) -> Result<Event, Stopping> {
    let (disk, log_dirs) = (direct_disk(), &first.shared.config.log_dirs);
    Ok(match action {
        Action::CheckpointRemovals => {
            first.settle(version).await?;
            let take =
                async |core: Core| !core.shared.is_stopping() && core.or_fail(core.store.checkpoint_removals().await);
            Event::done_if(!on_all(first, take).await?.contains(&false))
        }
        Action::StageOwners(owners) => {
            let staged = owners.stage(disk.as_ref(), log_dirs).await;
            if let Err(error) = &staged {
                tracing::warn!(%error, "migration skipped: cannot write the list of owners");
            }
            Event::done_if(staged.is_ok())
        }
        Action::CommitOwners(owners) => match owners.commit(disk.as_ref(), log_dirs).await {
            Ok(()) => Event::Done,
            Err(error) if error.is_disk_full() => {
                tracing::warn!(%error, "a migration waits for free space");
                sleep(COMMIT_RETRY_INTERVAL).await;
                Event::Failed
            }
            Err(error) => first.storage_failed(&error),
        },
        Action::Hold(migration) => Event::Held(on_all(first, move |core| core.hold(migration)).await?),
        Action::Park { core, group } => Event::Parked(first.on(core, move |core| core.park_replica(group)).await?),
        Action::Take { core, group, log } => {
            let take = async move |core: Core| {
                !core.shared.is_stopping() && core.or_fail(core.store.take_parked(group, log).await)
            };
            Event::done_if(first.on(core, take).await?)
        }
        Action::Resume { core, group } => {
            first.on(core, move |core| core.resume_replica(group)).await?;
            Event::Done
        }
        Action::Release { group, owners } => {
            on_all(first, async move |core| core.release(group, owners)).await?;
            Event::Done
        }
    })
}

async fn on_all<R, Fut>(
    first: &Core,
    job: impl FnOnce(Core) -> Fut + Clone + Send + 'static,
) -> Result<Vec<R>, Stopping>
where
    R: Send + 'static,
    Fut: Future<Output = R> + 'static,
{
    try_join_all(first.cores().map(|core| first.on(core, job.clone()))).await
}

// On each core.
impl Core {
    fn take_load(&self) -> CoreLoad {
        let busy_percent = self.replicas.migrations.take_busy_percent();
        let work_of = |group| Some((group, self.with_partition(group, |partition| partition.take_work())?));
        let mut movable: Vec<_> = self.replicas.roster.take_worked().filter_map(work_of).collect();
        let work = movable.iter().map(|(_, work)| work).sum();
        movable.retain(|(group, share)| may_relieve(*share, work) && self.may_migrate(*group));
        CoreLoad { busy_percent, work, movable }
    }

    /// Share-partitions keep their state on their core.
    fn may_migrate(&self, group: GroupId) -> bool {
        !self.coordination.shares.all().iter().any(|share| share.group == group) && migration::may_migrate(self, group)
    }

    /// Pauses reconciliation, and Produce requests for the group. Returns this core's settled image version, or `None`
    /// if reconciliation is pending.
    async fn hold(self, Migration { group, from, .. }: Migration) -> Option<u64> {
        // A core that was not woken for the latest topics takes their image only now.
        let image = self.image();
        within(SETTLE_TIME_MAX, self.view.await_settled(image.version)).await?;
        let version = self.view.settled_version.get();
        if image.version != version || !self.replicas.migrations.try_hold(group, image) {
            return None;
        }

        // An empty job acts as a barrier: the batches in flight arrive before it.
        self.on(from, async |_| ()).await.ok().map(|()| version)
    }

    async fn park_replica(self, group: GroupId) -> Option<ParkedLog> {
        // A batch that waits for memory here would be overtaken on the other core.
        let is_allowed = || self.replicas.admission.is_idle() && self.may_migrate(group);
        self.or_fail(migration::park(&self, group, is_allowed).await)
    }

    async fn resume_replica(self, group: GroupId) {
        if let Some(image) = self.replicas.migrations.held_image() {
            migration::resume(&self, &image, group).await;
        }
    }

    fn release(&self, group: GroupId, owners: Owners) {
        self.store.end_migration(group, &owners);
        self.replicas.migrations.owners.replace(owners);
        self.replicas.early.borrow_mut().take(group);
        self.replicas.migrations.release(self.shared.is_stopping());
    }

    fn or_fail<T>(&self, result: Result<T, StorageError>) -> T {
        result.unwrap_or_else(|error| self.storage_failed(&error))
    }
}
