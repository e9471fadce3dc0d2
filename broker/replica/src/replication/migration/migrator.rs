//! The protocol of a migration, and the choice of its time. Sans-IO.
//!
//! The driver samples the cores' loads for [`Migrator::choose`], and passes its result to [`Migrator::begin`]. It then
//! carries out one [`Action`] at a time, and reports the result to [`Migrator::handle`] until no action follows.
//!
//! **Invariant:** every drive lists the new core before the replica resumes there. Until the first of those lists is
//! durable, a start finds the replica on the old core. `thalweg_storage::store` (`migrate.rs`) has the durable steps.

use thalweg_model::CoreId;
use thalweg_raft_types::GroupId;
use thalweg_storage::store::{Owners, ParkedLog};

use super::plan::{CoreLoad, Migration, plan};

/// A step for the driver. Each names the [`Event`] that reports its result.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    /// On every core, after it has removed its deleted replicas: `Store::checkpoint_removals`. `Done` or `Failed`.
    CheckpointRemovals,
    /// `Owners::stage`. `Done` or `Failed`.
    StageOwners(Owners),
    /// `Owners::commit`. `Done`, or `Failed` after a pause if a drive is full. Any other error must end the process,
    /// because only a start can tell which list is durable.
    CommitOwners(Owners),
    /// On every core: pause reconciliation, and Produce requests for the group. `Held`.
    Hold(Migration),
    /// Close the replica, and `Store::park` its log. `Parked`.
    Park { core: CoreId, group: GroupId },
    /// `Store::take_parked`. `Done` or `Failed`.
    Take { core: CoreId, group: GroupId, log: ParkedLog },
    /// `Store::resume` the log and open the replica, unless it is open. `Done`.
    Resume { core: CoreId, group: GroupId },
    /// On every core: adopt the list, `Store::end_migration`, and end the pause. `Done`.
    Release { group: GroupId, owners: Owners },
}

/// The result of the last [`Action`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    Done,
    Failed,
    /// Each core's reconciled image version, or `None` for a core that has reconciliation pending.
    Held(Vec<Option<u64>>),
    /// `None` if the replica must stay.
    Parked(Option<ParkedLog>),
}

impl Event {
    pub const fn done_if(is_done: bool) -> Self {
        if is_done { Self::Done } else { Self::Failed }
    }
}

/// The action whose result is awaited, in the order of the protocol.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Step {
    CheckpointRemovals,
    /// The list with the old core makes a start ignore the new core's copy.
    StageOld,
    CommitOld,
    /// Staged before the pause, so that the final step needs no free space.
    StageNew,
    Hold,
    Park,
    Take,
    CommitNew,
    Resume,
    Release,
}

struct UnderWay {
    migration: Migration,
    step: Step,
    /// Listed groups that no longer exist. They leave the list after they have left every core's checkpoint.
    deleted: Vec<GroupId>,
}

/// Runs one migration at a time for a node. Owned by the first core.
pub struct Migrator {
    /// The list that every drive has.
    owners: Owners,
    cores: usize,
    busy_min_percent: u64,
    /// The core that was overloaded in the previous sample.
    overloaded: Option<CoreId>,
    under_way: Option<UnderWay>,
}

impl Migrator {
    pub const fn new(owners: Owners, cores: usize, busy_min_percent: u64) -> Self {
        Self { owners, cores, busy_min_percent, overloaded: None, under_way: None }
    }

    pub fn owner(&self, group: GroupId) -> CoreId {
        CoreId(self.owners.of(group, self.cores))
    }

    /// Takes a sample of all cores. Chooses a migration from a core that is overloaded in two consecutive samples.
    pub fn choose(&mut self, loads: &[CoreLoad], may_migrate: bool) -> Option<Migration> {
        let planned = plan(loads, self.busy_min_percent).filter(|_| may_migrate);
        let before = self.overloaded.take();
        let chosen = planned.filter(|migration| Some(migration.from) == before);
        if chosen.is_none() {
            self.overloaded = planned.map(|migration| migration.from);
        }
        chosen
    }

    /// Returns the first action. `exists` tells whether the cluster still has a group.
    ///
    /// # Panics
    /// During another migration, or if `migration.from` does not own the group.
    pub fn begin(&mut self, migration: Migration, exists: impl Fn(GroupId) -> bool) -> Action {
        assert!(self.under_way.is_none() && self.owner(migration.group) == migration.from, "{migration:?}");
        let deleted: Vec<GroupId> = self.owners.migrated.keys().copied().filter(|group| !exists(*group)).collect();
        let is_pruned = deleted.is_empty();
        let step = if is_pruned { Step::StageOld } else { Step::CheckpointRemovals };
        let under_way = UnderWay { migration, step, deleted };
        let action =
            if is_pruned { Action::StageOwners(self.old_list(&under_way)) } else { Action::CheckpointRemovals };
        self.under_way = Some(under_way);
        action
    }

    /// Returns the next action, or `None` at the end. [`Self::owner`] then tells whether the replica has migrated.
    ///
    /// # Panics
    /// If the event is no result of the last action.
    pub fn handle(&mut self, event: Event) -> Option<Action> {
        let Some(mut under_way) = self.under_way.take() else { panic!("{event:?} without a migration") };
        let (step, action) = self.next(&mut under_way, event)?;
        self.under_way = Some(UnderWay { step, ..under_way });
        Some(action)
    }

    fn next(&mut self, under_way: &mut UnderWay, event: Event) -> Option<(Step, Action)> {
        let migration @ Migration { group, from, to } = under_way.migration;
        let new_list = |owners: &Owners| owners.with_owner(group, to.0);
        Some(match (under_way.step, event) {
            (Step::CheckpointRemovals, event @ (Event::Done | Event::Failed)) => {
                if event == Event::Failed {
                    under_way.deleted.clear();
                }
                (Step::StageOld, Action::StageOwners(self.old_list(under_way)))
            }
            (Step::StageOld, Event::Done) | (Step::CommitOld, Event::Failed) => {
                (Step::CommitOld, Action::CommitOwners(self.old_list(under_way)))
            }
            (Step::CommitOld, Event::Done) => {
                self.owners = self.old_list(under_way);
                (Step::StageNew, Action::StageOwners(new_list(&self.owners)))
            }
            (Step::StageNew, Event::Done) => (Step::Hold, Action::Hold(migration)),
            (Step::Hold, Event::Held(versions)) if agree(&versions) => (Step::Park, Action::Park { core: from, group }),
            (Step::Park, Event::Parked(Some(log))) => (Step::Take, Action::Take { core: to, group, log }),
            // Some drives may have the new list, so a failed commit can only be repeated.
            (Step::Take, Event::Done) | (Step::CommitNew, Event::Failed) => {
                (Step::CommitNew, Action::CommitOwners(new_list(&self.owners)))
            }
            (Step::CommitNew, Event::Done) => {
                self.owners = new_list(&self.owners);
                (Step::Resume, Action::Resume { core: to, group })
            }
            (Step::Park, Event::Parked(None)) | (Step::Take, Event::Failed) => {
                (Step::Resume, Action::Resume { core: from, group })
            }
            (Step::Hold, Event::Held(_)) | (Step::Resume, Event::Done) => {
                (Step::Release, Action::Release { group, owners: self.owners.clone() })
            }
            (Step::StageOld | Step::StageNew, Event::Failed) | (Step::Release, Event::Done) => return None,
            (step, event) => panic!("{event:?} is no result of {step:?}"),
        })
    }

    /// The next list, with the group on its current core and without the deleted groups.
    fn old_list(&self, under_way: &UnderWay) -> Owners {
        let Migration { group, from, .. } = under_way.migration;
        let mut owners = self.owners.with_owner(group, from.0);
        owners.migrated.retain(|listed, _| *listed == group || !under_way.deleted.contains(listed));
        owners
    }
}

/// Whether all cores have paused at the same image.
fn agree(versions: &[Option<u64>]) -> bool {
    versions.iter().all(|version| version.is_some() && Some(version) == versions.first())
}
