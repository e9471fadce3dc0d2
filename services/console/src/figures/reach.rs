//! The parts of the cluster that cannot answer. A page needs them to tell "none" from "unknown".

use std::time::Duration;

use thalweg_admin::list_gaps::ListGap;
use thalweg_admin::nodes;
use thalweg_client::Brokers as _;
use thalweg_client::driver::Client;
use thalweg_client::metadata::{Partition, Topic};
use thalweg_protocol::messages::describe_quorum_response::PartitionData;
use tokio::time::timeout;

use crate::problem::Result;

/// A node waits far longer for a leader of the controller.
const QUORUM_TIME_MAX: Duration = Duration::from_secs(2);

/// The controller's quorum. `None` if no leader responds. It has its own connection, so it holds up no other answer.
pub(crate) async fn quorum(client: &Client) -> Option<PartitionData> {
    timeout(QUORUM_TIME_MAX, nodes::quorum(&mut client.fork())).await.ok()?.ok()?
}

/// Whether each partition of an internal topic has its coordinator. No node lists the groups or transactions of one
/// that has none. `client` must be the console's own.
pub(super) async fn has_coordinators(client: &mut Client, topic: &str) -> Result<bool> {
    Ok(coordinators(client, topic).await?.iter().all(|partition| partition.leader.is_some()))
}

/// Runs `list`, which asks each node for what it coordinates in `topic`, and tells whether the lists are whole.
pub(super) async fn list_at_coordinators<T>(
    client: &mut Client,
    topic: &str,
    list: impl Future<Output = T>,
) -> (T, bool) {
    let before = coordinators(client, topic).await;
    let listed = list.await;
    let Ok(before) = before else { return (listed, false) };

    let after = coordinators(client, topic).await;
    (listed, after.is_ok_and(|after| ListGap::find(&before, &after).is_none()))
}

async fn coordinators(client: &mut Client, topic: &str) -> Result<Vec<Partition>> {
    let metadata = client.metadata(Some(&[topic])).await?;
    Ok(metadata.topics.iter().flat_map(|topic| Topic::from_metadata(topic).partitions).collect())
}
