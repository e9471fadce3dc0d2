//! The routes for metadata, settings, groups and ACLs. Each makes Kafka's requests as its caller.

pub(crate) mod acls;
pub(crate) mod brokers;
pub(crate) mod groups;
mod listing;
pub(crate) mod partitions;
pub(crate) mod settings;
pub(crate) mod topics;
pub(crate) mod v2;

use std::time::{Duration, Instant};

use thalweg_client::driver::Client;
use thalweg_client::metadata::Topic;
use thalweg_client::offsets::Moment;
use thalweg_client::{Brokers as _, To};

use crate::error::{Error, Result};
use crate::http::Call;
use crate::limits::RETRY_PAUSE;

/// For a change at the controller.
const TIMEOUT_MS: i32 = 20_000;
const SPREADING_TIME_MAX: Duration = Duration::from_secs(3);

/// The path's topic. If the path has a partition, the topic has only that one.
async fn topic_in(call: &Call, client: &mut Client) -> Result<Topic> {
    let mut topic = client.topic(call.named("topic")).await?;
    if let Some(index) = call.number("partition")? {
        topic.partitions.retain(|partition| partition.index == index);
        if topic.partitions.is_empty() {
            return Err(if call.given("cluster").is_some() {
                listing::not_found()
            } else {
                Error::no_partition(&topic.name, index)
            });
        }
    }
    Ok(topic)
}

/// The first and the next offset of the path's partition.
async fn extent_in(call: &Call) -> Result<std::ops::Range<i64>> {
    let mut client = call.client();
    let topic = topic_in(call, &mut client).await?;
    let index = call.number("partition")?.unwrap_or_default();
    let start = client.offsets(&topic, Moment::Earliest).await?.get(index)?;
    Ok(start..client.offsets(&topic, Moment::Latest { read_committed: false }).await?.get(index)?)
}

/// Waits until every running node shows a change, because the client's next request may reach any of them. The change
/// itself is done, so this gives up quietly.
async fn await_all_nodes(client: &mut Client, shows: impl AsyncFn(&mut Client, To) -> Result<bool>) {
    let deadline = Instant::now() + SPREADING_TIME_MAX;
    let wait = async {
        for node in client.running_nodes().await.unwrap_or_default() {
            while matches!(shows(client, To::Node(node)).await, Ok(false)) {
                tokio::time::sleep(RETRY_PAUSE / 5).await;
            }
        }
    };
    let _ = tokio::time::timeout_at(deadline.into(), wait).await;
}
