//! `GET /in-sync`: whether this node has caught up. An orchestrator stops no other node until it has.

use thalweg_model::metadata::{ClusterImage, PartitionInfo};

/// The reason why the node has not caught up, if any.
pub(super) fn lack(image: &ClusterImage, node: i32) -> Option<String> {
    if image.brokers.get(&node).is_some_and(|broker| broker.is_owed_vote) {
        return Some("this node has not regained its vote on the metadata".to_owned());
    }
    let partitions = image.topics.values().flat_map(|topic| &topic.partitions);
    let lagging = partitions.filter(|info| lags(info, node)).count();
    (lagging > 0).then(|| format!("{lagging} replicas are not in sync"))
}

/// Leaderless partitions and moving replicas do not count. Otherwise one lost majority, or the balancer, could take
/// every node out of a load balancer.
fn lags(info: &PartitionInfo, node: i32) -> bool {
    let stays = info.replicas.contains(&node) && !info.adding.contains(&node) && !info.removing.contains(&node);
    stays && info.leadership.leader().node.is_some() && info.leadership.in_sync(&[node]).is_empty()
}
