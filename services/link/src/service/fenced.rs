//! Aborts the transactions that are open in fenced or returning topics, so that none commits after another cluster has
//! taken over. A promotion without consent to that keeps them, and waits for their ends instead.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use thalweg_admin::transactions;
use thalweg_client::{Brokers as _, check, text};
use thalweg_messages::link::CutStep;
use thalweg_model::internal_topics::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::messages::ListTransactionsRequest;
use thalweg_service::cluster::Cluster as _;
use thalweg_service::cut::{ask, partitions};

use super::local::Local;
use crate::{Error, Result, Site as _};

/// A transaction that has written all its records gets this long to commit.
const GRACE: Duration = Duration::from_secs(1);
/// After this time from the fence on, all transactions have ended or timed out.
const WATCH: Duration = Duration::from_secs(15 * 60);
const INTERVAL: Duration = Duration::from_secs(1);
/// An expression that asks the coordinators without reading their groups' offsets.
const NO_GROUP: &str = r"[^\s\S]";

/// When this node first saw each fence, by the fence's date. That date is from another clock, and gives no deadline.
type Sightings = BTreeMap<i64, Instant>;

/// Each node ends the transactions that it coordinates.
pub(super) async fn run(site: &Local) {
    let mut sightings = Sightings::new();

    loop {
        let image = site.image();
        let fences = image.topics.values().filter_map(|topic| topic.fence.as_ref());
        let first_seen = |at_ms| sightings.get(&at_ms).copied().unwrap_or_else(|| site.now());
        sightings = fences.map(|fence| (fence.at_ms, first_seen(fence.at_ms))).collect();

        if sightings.values().all(|seen| site.now() >= *seen + WATCH) {
            await_fence(site, image).await;
            continue;
        }
        if let Err(error) = abort(site, &image, &sightings).await {
            tracing::debug!(%error, "cannot abort the transactions of fenced topics; retrying");
        }
        site.sleep(INTERVAL).await;
    }
}

/// Waits for a change that leaves a topic fenced.
async fn await_fence(site: &Local, mut seen: Arc<ClusterImage>) {
    loop {
        site.pause(60 * INTERVAL).await;
        let image = site.image();
        if image.topics_changed_after(&seen).any(|topic| topic.fence.is_some()) {
            return;
        }
        seen = image;
    }
}

async fn abort(site: &Local, image: &ClusterImage, sightings: &Sightings) -> Result<()> {
    let is_fenced = |name: &str| {
        let Some(fence) = image.topic(name).and_then(|topic| topic.fence.as_ref()) else { return false };
        !fence.keeps_transactions && sightings.get(&fence.at_ms).is_some_and(|seen| site.now() >= *seen + GRACE)
    };
    abort_on(site, site.node(), &is_fenced, &[]).await
}

/// Includes those that have only offsets of these topics. Fails if a coordinator has no leader, because its
/// transactions are then unknown.
pub(super) async fn abort_everywhere(site: &Local, topics: &[String]) -> Result<()> {
    let image = site.image();
    let up = site.members().await.up;
    let mut leaders = BTreeSet::new();
    let mut outcome = Ok(());
    for (index, info) in partitions(&image, TRANSACTIONS_TOPIC).enumerate() {
        match info.leadership.leader().node.filter(|node| up.contains(&node.0)) {
            Some(node) => drop(leaders.insert(node.0)),
            None => outcome = Err(Error::Unavailable(format!("for the leader of {TRANSACTIONS_TOPIC}-{index}"))),
        }
    }

    let mut topics = topics.to_vec();
    topics.sort();
    let step = CutStep::Read { topics: topics.clone(), groups: Some(NO_GROUP.to_owned()) };
    let findings = ask(site, &image, &up, step).await;
    if let Some(index) = partitions(&image, OFFSETS_TOPIC).position(|info| findings.leader(info).is_none()) {
        outcome = Err(Error::Unavailable(format!("for the leader of {OFFSETS_TOPIC}-{index}")));
    }

    let is_affected = |name: &str| topics.iter().any(|topic| topic == name);
    for node in leaders {
        outcome = outcome.and(abort_on(site, node, &is_affected, &findings.rest.staging).await);
    }
    outcome
}

async fn abort_on(site: &Local, node: i32, is_topic: &dyn Fn(&str) -> bool, producers: &[i64]) -> Result<()> {
    let mut client = site.cluster.client().await?;
    let request = ListTransactionsRequest::default().with_state_filters(vec![text("Ongoing")]).with_duration_filter(-1);
    let response = client.call_loaded(node, &request, |response| response.error_code).await?;
    check("cannot list the transactions", response.error_code)?;

    for listed in response.transaction_states {
        let described = transactions::describe(&mut client, &listed.transactional_id).await?;
        let is_affected =
            described.topics.iter().any(|topic| is_topic(&topic.topic)) || producers.contains(&described.producer_id.0);
        if described.transaction_state.as_str() == "Ongoing" && is_affected {
            transactions::abort(&mut client, &described).await?;
        }
    }
    Ok(())
}
