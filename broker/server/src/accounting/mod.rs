//! Asks all nodes for their accounts, and measures the partitions that this node leads.

pub(crate) mod spaces;

use std::time::Duration;

use thalweg_cluster::peer::ask_peer;
use thalweg_cluster::requests::usage::{NodeUsage, UsageQuery, Writers};
use thalweg_cluster::requests::{PeerRequest, PeerResponse};
use thalweg_model::limits::PEER_ANSWER_TIME_MAX;
use thalweg_model::metadata::ClusterLevel;
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;
use thalweg_reactor::{join_all, sleep, within};
use thalweg_replica::replication::walk;

use crate::cores::Core;

/// The interval between the measurements from which stored byte-hours are summed.
const MEASURE_INTERVAL: Duration = Duration::from_secs(600);

/// The answers of the cluster's nodes to one query.
#[derive(Default)]
pub(crate) struct Answers {
    pub(crate) of_nodes: Vec<NodeUsage>,
    pub(crate) silent_nodes: Vec<i32>,
}

pub(crate) async fn ask_all(core: &Core, query: &UsageQuery) -> Answers {
    let nodes: Vec<i32> = core.image().brokers.keys().copied().collect();
    let asked = nodes.iter().map(|node| ask(core, NodeId(*node), query.clone()));

    let mut answers = Answers::default();
    for (node, answer) in nodes.iter().zip(join_all(asked).await) {
        match answer {
            Some(usage) => answers.of_nodes.push(usage),
            None => answers.silent_nodes.push(*node),
        }
    }
    answers
}

async fn ask(core: &Core, node: NodeId, query: UsageQuery) -> Option<NodeUsage> {
    if node == core.shared.config.node_id {
        return within(PEER_ANSWER_TIME_MAX, answer(core, query)).await.flatten();
    }
    match ask_peer(core, node, PeerRequest::Usage(query), PEER_ANSWER_TIME_MAX).await {
        Ok(PeerResponse::Usage(usage)) => Some(usage),
        _ => None,
    }
}

/// This node's answer, which includes every request that it has completed.
pub(crate) async fn answer(core: &Core, query: UsageQuery) -> Option<NodeUsage> {
    let handovers = core.cores().map(|id| core.on(id, async |core| core.clients.tallies.hand_over()));
    join_all(handovers).await.into_iter().collect::<Result<(), _>>().ok()?;

    if matches!(query, UsageQuery::Totals { .. } | UsageQuery::Activity { .. }) {
        measure(core).await?;
    }
    core.shared.usage.ask(query).await
}

/// Runs on the first core.
pub(crate) async fn run_measurements(core: Core) {
    // A silent node's writers keep the shares that they had.
    let mut last_whole = Writers::default();
    loop {
        sleep(MEASURE_INTERVAL).await;
        if core.image().level >= ClusterLevel::SAFEGUARDS && measure(&core).await.is_some() {
            let answers = ask_all(&core, &UsageQuery::Writers).await;
            let mut writers = Writers::sum(answers.of_nodes.iter());
            if answers.silent_nodes.is_empty() {
                last_whole.0.clone_from(&writers.0);
            } else {
                writers.0.extend(last_whole.0.clone());
            }
            core.shared.usage.charge(writers, MEASURE_INTERVAL);
        }
    }
}

/// Passes the sizes of the partitions that this node leads to its ledger. `None` during a shutdown.
async fn measure(core: &Core) -> Option<()> {
    let measured = core.cores().map(|id| core.on(id, async |core| sizes_of_led(&core, core.replicas.groups()).await));
    let by_core: Vec<_> = join_all(measured).await.into_iter().collect::<Result<_, _>>().ok()?;
    core.shared.usage.add_sizes(by_core.concat());
    Some(())
}

/// The size of one copy of each of these partitions that this core leads.
async fn sizes_of_led(core: &Core, groups: Vec<GroupId>) -> Vec<(GroupId, u64)> {
    let mut sizes = Vec::new();
    let mut visit = |group| {
        let size =
            core.with_partition(group, |partition| partition.leads().then(|| partition.log.borrow().stored_bytes()));
        sizes.extend(size.flatten().map(|size_bytes| (group, size_bytes)));
    };
    walk(groups, &mut visit).await;
    sizes
}
