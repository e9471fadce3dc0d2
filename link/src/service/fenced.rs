//! Aborts the transactions that are open in fenced topics, so that none commits after another cluster has taken over.

use std::time::Duration;

use thalweg_admin::transactions;
use thalweg_client::{Brokers as _, To, text};
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::messages::ListTransactionsRequest;

use super::local::Local;
use crate::{Result, Site as _};

/// A transaction that has written all its records gets this long to commit.
const GRACE_MS: i64 = 1000;
/// After this time from the fence on, all transactions have ended or timed out.
const WATCH_MS: i64 = 15 * 60_000;
const INTERVAL: Duration = Duration::from_secs(1);

/// Each node ends the transactions that it coordinates.
pub(super) async fn run(site: &Local) {
    loop {
        let (image, now_ms) = (site.image(), site.date_ms());
        let fences = image.topics.values().filter_map(|topic| topic.fence.as_ref());
        if !fences.into_iter().any(|fence| now_ms - fence.at_ms < WATCH_MS) {
            site.pause(60 * INTERVAL).await;
            continue;
        }
        if let Err(error) = abort(site, &image, now_ms).await {
            tracing::debug!(%error, "cannot abort the transactions of fenced topics; retrying");
        }
        site.sleep(INTERVAL).await;
    }
}

async fn abort(site: &Local, image: &ClusterImage, now_ms: i64) -> Result<()> {
    let is_fenced = |name: &str| {
        image.topic(name).and_then(|topic| topic.fence.as_ref()).is_some_and(|fence| now_ms - fence.at_ms >= GRACE_MS)
    };
    let mut client = site.cluster.client().await?;
    let request = ListTransactionsRequest::default().with_state_filters(vec![text("Ongoing")]).with_duration_filter(-1);
    for listed in client.call(To::Node(site.node()), &request).await?.transaction_states {
        let described = transactions::describe(&mut client, &listed.transactional_id).await?;
        if described.transaction_state.as_str() == "Ongoing" && described.topics.iter().any(|it| is_fenced(&it.topic)) {
            transactions::abort(&mut client, &described).await?;
        }
    }
    Ok(())
}
