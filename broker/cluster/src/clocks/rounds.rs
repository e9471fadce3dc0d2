//! One round of the comparison: asks every peer for its date.

use std::time::Duration;

use thalweg_protocol::{NodeId, TimestampMs};
use thalweg_reactor::join_all;
use thalweg_replica::replication::ReplicaHost;

use super::{Answer, Comparison, NodeClock};

/// The pause between two rounds.
pub const ROUND_INTERVAL: Duration = Duration::from_secs(1);
/// Answers count as given at the round's end, so its length is their error.
const ROUND_TIME_MAX: Duration = Duration::from_secs(5);

/// The first core of a broker, or of a simulated host.
pub trait ClockHost: ReplicaHost {
    fn node_clock(&self) -> &NodeClock;
    /// The host's wall clock, uncorrected.
    fn host_date(&self) -> TimestampMs;
    /// The cluster's other nodes, live or not.
    fn other_nodes(&self) -> Vec<NodeId>;
    /// Gives up after about a second.
    fn ask_date(&self, node: NodeId) -> impl Future<Output = Answer>;
}

/// Updates the host's [`NodeClock`], and returns the answers. A round in which the process stalled is void.
pub async fn compare(host: &impl ClockHost, comparison: &mut Comparison) -> Option<Vec<(NodeId, Answer)>> {
    let began = host.instant();
    let questions = host.other_nodes().into_iter().map(|node| async move {
        let answer = if host.is_node_up(node) { host.ask_date(node).await } else { Answer::Silent };
        (node, answer)
    });
    let answers = join_all(questions).await;

    let ended = host.instant();
    if ended > began + ROUND_TIME_MAX {
        return None;
    }

    host.node_clock().conclude(comparison, ended, host.host_date(), &answers);
    Some(answers)
}
