//! The owners of replicas, and a core's pause while one of them migrates.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};
use thalweg_model::metadata::ClusterImage;
use thalweg_raft_types::GroupId;
use thalweg_reactor::{Budget, Permit, Signal};
use thalweg_storage::store::Owners;

/// One core's part in migrations.
pub(crate) struct Migrations {
    pub(crate) owners: RefCell<Owners>,
    /// Held while this core reconciles, or a replica migrates.
    pub(crate) turn: Budget,
    turn_taken: RefCell<Option<Permit>>,
    hold: RefCell<Option<Hold>>,
    ended: Signal,
    /// The time of the last load sample, and the thread's CPU time at that point.
    measured: Cell<(Instant, Duration)>,
}

struct Hold {
    group: GroupId,
    /// The last reconciled image.
    image: Arc<ClusterImage>,
}

impl Migrations {
    pub(crate) fn new(owners: Owners) -> Self {
        let measured = Cell::new((Instant::now(), cpu_time()));
        Self {
            owners: owners.into(),
            turn: Budget::new(1),
            turn_taken: None.into(),
            hold: None.into(),
            ended: Signal::default(),
            measured,
        }
    }

    /// The group that is migrating. Its Produce requests wait.
    pub(crate) fn under_way(&self) -> Option<GroupId> {
        self.hold.borrow().as_ref().map(|hold| hold.group)
    }

    pub(crate) async fn await_end(&self) {
        if self.under_way().is_some() {
            self.ended.wait(self.ended.count()).await;
        }
    }

    /// Pauses reconciliation, and Produce requests for the group. Returns `false` while the core reconciles.
    pub(crate) fn try_hold(&self, group: GroupId, image: Arc<ClusterImage>) -> bool {
        let Some(turn) = self.turn.try_take(1) else { return false };
        self.hold.replace(Some(Hold { group, image }));
        self.turn_taken.replace(Some(turn));
        true
    }

    pub(crate) fn held_image(&self) -> Option<Arc<ClusterImage>> {
        self.hold.borrow().as_ref().map(|hold| Arc::clone(&hold.image))
    }

    /// Ends the hold. A stopping node may have left the replica parked, so it must not reconcile again.
    pub(crate) fn release(&self, is_stopping: bool) {
        self.hold.take();
        if !is_stopping {
            self.turn_taken.take();
        }
        self.ended.raise();
    }

    /// This thread's use of its CPU since the last call.
    pub(crate) fn take_busy_percent(&self) -> u64 {
        let now = Instant::now();
        let cpu = cpu_time();
        let (began, cpu_before) = self.measured.replace((now, cpu));
        ((cpu - cpu_before).div_duration_f64(now - began) * 100.0) as u64
    }
}

fn cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}
