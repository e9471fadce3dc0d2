//! Keeps a node's partitions closed while its metadata is below the oldest level that this release serves at.

use futures::FutureExt as _;
use futures::channel::oneshot;
use futures::future::Shared;
use thalweg_cluster::controller::{GROUP, publish};
use thalweg_cluster::membership::{levels, lost_majority};
use thalweg_reactor::{join_all, within};

use super::partitions;
use crate::cores::{Core, STOP_LOOK_INTERVAL};
use crate::host::replicas::resume_partitions;

/// The verdict of the metadata that a node finds at its start.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Gate {
    /// The partitions open at once, so that they need no controller to replicate.
    Open,
    /// The metadata is old, or the node has none yet. The partitions wait for [`pass`].
    Closed,
}

/// The first core's end of [`Verdict`].
pub(super) struct Reader(oneshot::Sender<Gate>);

/// Tells each core what the first has read. The mesh cannot, because it starts after the replicas.
#[derive(Clone)]
pub(super) struct Verdict(Shared<oneshot::Receiver<Gate>>);

pub(super) fn channel() -> (Reader, Verdict) {
    let (sender, receiver) = oneshot::channel();
    (Reader(sender), Verdict(receiver.shared()))
}

impl Reader {
    /// Loads the controller's log, if the node has one.
    pub(super) async fn read(self, first: &Core) -> Gate {
        if first.store.log(GROUP).is_some() {
            publish::load_controller(first).await;
        }

        let gate = if first.shared.is_past_gate() { Gate::Open } else { Gate::Closed };
        if gate == Gate::Closed {
            first.shared.generations.withhold_partitions();
        }
        // This fails only if no other core waits.
        let _ = self.0.send(gate);
        gate
    }
}

impl Verdict {
    /// A node that stops meanwhile opens nothing. The first core's drive may hang.
    pub(super) async fn wait(self, core: &Core) -> Gate {
        while !core.shared.is_stopping() {
            if let Some(read) = within(STOP_LOOK_INTERVAL, self.0.clone()).await {
                return read.unwrap_or(Gate::Closed);
            }
        }
        Gate::Closed
    }
}

/// Waits until the level is raised, and then starts the partitions of all cores. Returns early if the node stops.
pub(super) async fn pass(first: &Core) {
    if levels::await_gate(first).await.is_err() {
        return;
    }

    let start = async |core: Core| {
        let count = partitions::open(&core).await;
        partitions::run_tasks(&core);
        count
    };
    let counts = join_all(first.cores().map(|core| first.on(core, start))).await;
    if first.shared.is_stopping() {
        return;
    }

    lost_majority::screen_replicas(first);
    first.shared.generations.release_partitions();
    if counts.into_iter().flatten().any(|count| count > 0) {
        first.cores().for_each(|core| first.tell(core, |core| resume_partitions(&core)));
    }
}
