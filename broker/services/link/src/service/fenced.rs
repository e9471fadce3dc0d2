//! Aborts the transactions that are open in fenced topics, so that none commits after another cluster has taken over.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use thalweg_admin::transactions;
use thalweg_client::{Brokers as _, To, text};
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::lean::LeanCollect as _;
use thalweg_protocol::messages::ListTransactionsRequest;
use thalweg_service::cluster::Cluster as _;

use super::local::Local;
use crate::{Result, Site as _};

/// A transaction that has written all its records gets this long to commit.
const GRACE: Duration = Duration::from_secs(1);
/// After this time from the fence on, all transactions have ended or timed out.
const WATCH: Duration = Duration::from_secs(15 * 60);
const INTERVAL: Duration = Duration::from_secs(1);

/// When this node first saw each fence, by the fence's date. That date is from another clock, and gives no deadline.
type Sightings = BTreeMap<i64, Instant>;

/// Each node ends the transactions that it coordinates.
pub(super) async fn run(site: &Local) {
    let mut sightings = Sightings::new();

    loop {
        let image = site.image();
        let fences = image.topics.values().filter_map(|topic| topic.fence.as_ref());
        let first_seen = |at_ms| sightings.get(&at_ms).copied().unwrap_or_else(|| site.now());
        sightings = fences.map(|fence| (fence.at_ms, first_seen(fence.at_ms))).lean_collect();

        if sightings.values().all(|seen| site.now() >= *seen + WATCH) {
            site.pause(60 * INTERVAL).await;
            continue;
        }
        if let Err(error) = abort(site, &image, &sightings).await {
            tracing::debug!(%error, "cannot abort the transactions of fenced topics; retrying");
        }
        site.sleep(INTERVAL).await;
    }
}

async fn abort(site: &Local, image: &ClusterImage, sightings: &Sightings) -> Result<()> {
    let is_fenced = |name: &str| {
        let fence = image.topic(name).and_then(|topic| topic.fence.as_ref());
        fence.and_then(|fence| sightings.get(&fence.at_ms)).is_some_and(|seen| site.now() >= *seen + GRACE)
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
