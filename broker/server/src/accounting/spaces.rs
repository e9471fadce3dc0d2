//! Measures spaces, and records in the metadata which have reached their budgets of bytes.

use std::sync::Arc;

use thalweg_cluster::controller::{GROUP, propose};
use thalweg_cluster::peer::ask_peer;
use thalweg_cluster::requests::usage::Stored;
use thalweg_cluster::requests::{PeerRequest, PeerResponse};
use thalweg_model::CoreId;
use thalweg_model::limits::{PEER_ANSWER_TIME_MAX, SPACE_MEASURE_INTERVAL};
use thalweg_model::metadata::{Command, SpaceChange, SpaceInfo};
use thalweg_protocol::NodeId;
use thalweg_reactor::{join_all, sleep, yield_if_due};

use super::sizes_of_led;
use crate::cores::Core;

/// Runs on the first core, and acts while its node leads the controller.
pub(crate) async fn run_budgets(core: Core) {
    loop {
        sleep(SPACE_MEASURE_INTERVAL).await;
        if core.replicas.serves(GROUP) {
            review_budgets(&core).await;
        }
    }
}

async fn review_budgets(core: &Core) {
    let image = core.image();
    let budgeted: Vec<&SpaceInfo> = image.spaces.iter().filter(|info| info.space.max_bytes.is_some()).collect();
    if budgeted.is_empty() {
        return;
    }

    let sizes = measure(core, budgeted.iter().map(|info| info.space.prefix.clone()).collect()).await;
    let mut commands = Vec::new();
    for (info, stored) in budgeted.into_iter().zip(sizes) {
        let Some(change) = info.review(stored.partitions, stored.size_bytes) else { continue };
        if let SpaceChange::SetFull { name: space, max_bytes, is_full } = &change {
            let stored_bytes = stored.size_bytes;
            if *is_full {
                tracing::warn!(
                    space,
                    stored_bytes,
                    max_bytes,
                    "a space has reached its budget, so its producers are refused"
                );
            } else {
                tracing::info!(space, stored_bytes, max_bytes, "a space is below its budget again");
            }
        }
        commands.push(Command::ChangeSpace { change });
    }

    if !commands.is_empty()
        && let Err(error) = propose::change_all(core, commands).await
    {
        tracing::info!(%error, "cannot record which spaces are full");
    }
}

/// The partitions with a leader that answers, for the space of each prefix.
pub(crate) async fn measure(core: &Core, prefixes: Vec<String>) -> Vec<Stored> {
    let image = core.image();
    let nodes = image.brokers.values().filter(|broker| !core.peers.is_fenced(broker));
    let asked = nodes.map(|broker| ask(core, NodeId(broker.node_id), prefixes.clone()));

    let mut sums = vec![Stored::default(); prefixes.len()];
    for of_node in join_all(asked).await {
        sums.iter_mut().zip(of_node).for_each(|(sum, stored)| *sum += stored);
    }
    sums
}

/// Empty if the node does not answer.
async fn ask(core: &Core, node: NodeId, prefixes: Vec<String>) -> Vec<Stored> {
    if node == core.shared.config.node_id {
        return measure_here(core, &prefixes).await;
    }
    match ask_peer(core, node, PeerRequest::Stored(prefixes), PEER_ANSWER_TIME_MAX).await {
        Ok(PeerResponse::Stored(stored)) => stored,
        _ => Vec::new(),
    }
}

/// The partitions that this node leads, for the space of each prefix.
pub(crate) async fn measure_here(core: &Core, prefixes: &[String]) -> Vec<Stored> {
    let image = core.image();
    let node = core.shared.config.node_id.0;

    let mut by_core = vec![vec![Vec::new(); prefixes.len()]; core.shared.cores];
    for (slot, prefix) in prefixes.iter().enumerate() {
        let space = image.spaces.of(prefix).map(|info| Arc::clone(&info.space)).filter(|space| space.prefix == *prefix);
        let Some(space) = space else { continue };
        for topic in image.topics_in(&space) {
            yield_if_due().await;
            for info in topic.partitions.iter().filter(|info| info.replicas.contains(&node)) {
                let groups = by_core.get_mut(core.owner(info.group).0).and_then(|spaces| spaces.get_mut(slot));
                groups.into_iter().for_each(|groups| groups.push(info.group));
            }
        }
    }

    let measured = by_core.into_iter().enumerate().map(|(owner, spaces)| {
        core.on(CoreId(owner), async move |core| {
            let mut all = Vec::with_capacity(spaces.len());
            for groups in spaces {
                let sizes = sizes_of_led(&core, groups).await;
                all.push(Stored { partitions: sizes.len(), size_bytes: sizes.iter().map(|(_, size)| size).sum() });
            }
            all
        })
    });

    let mut sums = vec![Stored::default(); prefixes.len()];
    for of_core in join_all(measured).await.into_iter().flatten() {
        sums.iter_mut().zip(of_core).for_each(|(sum, stored)| *sum += stored);
    }
    sums
}
