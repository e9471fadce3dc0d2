//! A core as the host of [`thalweg_replica::replication::forgetting`], and what the operator sees of it.

use std::time::Duration;

use thalweg_cluster::peer::ask_peer;
use thalweg_cluster::requests::{PeerRequest, PeerResponse};
use thalweg_messages::admin::Concern;
use thalweg_model::CoreId;
use thalweg_model::limits::PEER_ANSWER_TIME_MAX;
use thalweg_protocol::NodeId;
use thalweg_reactor::{join_all, sleep};
use thalweg_replica::errors::fatal;
use thalweg_replica::replication::forgetting::{self, Contradiction, Runs, WitnessHost};
use thalweg_replica::replication::walk;
use thalweg_storage::io::direct_disk;
use thalweg_storage::store::Store;
use thalweg_storage::store::losses::ReachWriter;

use crate::cores::{Core, Shared};
use crate::drives;

const SUBJECT: &str = "forgotten records";
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
const REPORTS_BETWEEN_LINES: u64 = 30;

impl WitnessHost for Core {
    async fn tell_runs(&self, node: NodeId, runs: Runs) -> Option<Result<(), Contradiction>> {
        let question = PeerRequest::Runs { node: self.shared.config.node_id.0, runs };
        match ask_peer(self, node, question, PEER_ANSWER_TIME_MAX).await.ok()? {
            PeerResponse::Contradicted(contradiction) => Some(Err(contradiction)),
            PeerResponse::Done => Some(Ok(())),
            _ => None,
        }
    }

    fn restart(&self) {
        // A node that was asked to stop finds the proof at its next start.
        if !self.shared.is_leaving() {
            fatal(&drives::start_anew());
        }
    }
}

/// Answers [`PeerRequest::Runs`].
pub(crate) fn hear_runs(shared: &Shared, node: NodeId, runs: &Runs) -> PeerResponse {
    let contradiction = shared.witness.as_ref().and_then(|witness| witness.hear(node, runs).err());
    contradiction.map_or(PeerResponse::Done, PeerResponse::Contradicted)
}

/// Gives a core's write-ahead log its identity, before any replica opens.
pub(crate) async fn begin(shared: &Shared, id: CoreId, store: &Store) -> Option<ReachWriter> {
    let begun = ReachWriter::begin(store, shared.witness.as_ref()?.unused_wal_id(id.0)).await;
    Some(begun.unwrap_or_else(|error| fatal(&format!("core {} cannot open its storage: {error}", id.0))))
}

/// Must precede the core's first Raft message.
pub(crate) fn guard(core: &Core) {
    if let Some(witness) = &core.shared.witness {
        core.replicas.gate.guard(witness);
    }
}

pub(crate) fn start(core: &Core, reach: Option<ReachWriter>) {
    let Some(reach) = reach else { return };
    core.in_background(forgetting::keep_reach(core.clone(), core.id.0, reach));
    core.in_background(forgetting::recover_sole_copies(core.clone(), direct_disk()));
    if core.id == CoreId::FIRST {
        core.in_background(forgetting::tell_peers(core.clone()));
        core.in_background(forgetting::keep_memory(core.clone(), direct_disk()));
        core.in_background(report(core.clone()));
    }
}

/// Reports the replicas that do not vote. Only a start adds to them, so it ends with the last one.
async fn report(core: Core) {
    let shared = &core.shared;
    for round in 0_u64.. {
        sleep(REPORT_INTERVAL).await;
        let awaited = shared.witness.as_ref().map(|witness| witness.awaited_peers()).unwrap_or_default();
        let count = count_forgotten(&core).await;
        shared.metrics.forgotten_replicas.set(count as u64);

        let message = if !awaited.is_empty() {
            format!(
                "its files are a copy, so it votes only after nodes {awaited:?} have checked their age: start them, or \
                 stop this node and run `thalwegd --accept-data-loss` with its settings"
            )
        } else if count > 0 {
            format!(
                "{count} replicas may have forgotten records, and wait for leaders to rebuild them: start the other \
                 nodes, or see `thalweg cluster recover --metadata` and `thalweg cluster recover`"
            )
        } else {
            return shared.concerns.clear(SUBJECT);
        };

        if round.is_multiple_of(REPORTS_BETWEEN_LINES) {
            tracing::warn!("this node withholds votes: {message}");
        }
        shared.concerns.raise(Concern { subject: SUBJECT.to_owned(), message, is_ailment: true });
    }
}

async fn count_forgotten(first: &Core) -> usize {
    let count_on = async |core: Core| {
        let has_forgotten = |group| core.store.log(group).is_some_and(|log| log.borrow().descriptor().has_forgotten());
        let mut count = 0;
        walk(core.store.groups(), &mut |group| count += usize::from(has_forgotten(group))).await;
        count
    };
    join_all(first.cores().map(|id| first.on(id, count_on))).await.into_iter().flatten().sum()
}
