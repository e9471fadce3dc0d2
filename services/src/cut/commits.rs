//! Gives this cluster's transaction coordinators the commits of a link or a restore (ADR 0083).

use std::collections::{BTreeMap, BTreeSet};

use thalweg_coordinator::partition_for;
use thalweg_messages::link::{Commit, CutStep};
use thalweg_model::internal_topics::TRANSACTIONS_TOPIC;

use super::{ask, partitions};
use crate::cluster::{Cluster, Error, Result};

/// Every node gets each step, so that its replicas confirm the leaders.
const COMMITS_PER_STEP_MAX: usize = 2000;

/// Withdraws the commits in these topics. Afterwards none of them can be repeated, unless it is stored again.
pub async fn withdraw_commits(cluster: &impl Cluster, topics: &BTreeSet<String>) -> Result<()> {
    if topics.is_empty() {
        return Ok(());
    }
    let silent = ask_coordinators(cluster, topics.clone(), Vec::new()).await;
    silent.first().map_or(Ok(()), |index| Err(unavailable(*index)))
}

/// Stores commits whose records are in this cluster. A later one replaces an earlier one of its producer.
///
/// # Errors
/// If a coordinator has not stored its part. The others have.
pub async fn store_commits(cluster: &impl Cluster, commits: &[Commit]) -> Result<()> {
    if commits.is_empty() {
        return Ok(());
    }
    if cluster.image().topic(TRANSACTIONS_TOPIC).is_none() {
        cluster.create_transaction_log().await?;
    }
    let count = partitions(&cluster.image(), TRANSACTIONS_TOPIC).count() as u32;
    if count == 0 {
        return Err(unavailable(0));
    }

    let mut outcome = Ok(());
    for some in last_of_each_producer(commits).chunks(COMMITS_PER_STEP_MAX) {
        let silent = ask_coordinators(cluster, BTreeSet::new(), some.to_vec()).await;
        let mut needed = some.iter().map(|commit| partition_for(&commit.id, count).0);
        if let Some(index) = needed.find(|index| silent.contains(index)) {
            outcome = Err(unavailable(index));
        }
    }
    outcome
}

/// Keeps their order, by which a full coordinator drops the oldest.
fn last_of_each_producer(commits: &[Commit]) -> Vec<Commit> {
    let mut positions = BTreeMap::new();
    for (position, commit) in commits.iter().enumerate() {
        positions.insert((&commit.id, commit.producer), position);
    }

    let positions: BTreeSet<usize> = positions.into_values().collect();
    positions.into_iter().filter_map(|position| commits.get(position)).cloned().collect()
}

/// Returns the partitions of the transaction log that have not confirmed the step.
async fn ask_coordinators(
    cluster: &impl Cluster,
    withdrawn_topics: BTreeSet<String>,
    commits: Vec<Commit>,
) -> BTreeSet<i32> {
    let image = cluster.image();
    let up = cluster.members().await.up;
    let findings = ask(cluster, &image, &up, CutStep::StoreCommits { withdrawn_topics, commits }).await;

    let silent = partitions(&image, TRANSACTIONS_TOPIC).zip(0..).filter(|(info, _)| findings.leader(info).is_none());
    silent.map(|(_, index)| index).collect()
}

fn unavailable(index: i32) -> Error {
    Error::Unavailable(format!("the leader of {TRANSACTIONS_TOPIC}-{index} is missing or busy"))
}
