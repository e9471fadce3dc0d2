//! Lets the producers of restored topics repeat their last commits (ADR 0083).

use std::collections::BTreeSet;

use thalweg_messages::link::Commit;
use thalweg_service::cluster::Cluster;
use thalweg_service::cut::{store_commits, withdraw_commits};

use crate::Result;
use crate::limits::{POLL_INTERVAL, RETRY_MAX};
use crate::point::Point;

/// Keeps the commits that have records only in one topic, which is restored under this name.
pub(super) fn keep_of_topic(commits: &mut Vec<Commit>, saved_name: &str, restored_name: &str) {
    commits.retain(|commit| commit.topics.as_ref().is_some_and(|names| names.iter().eq([saved_name])));
    for commit in commits {
        commit.topics = Some([restored_name.to_owned()].into());
    }
}

/// For these restored topics of a seed. This cluster may remember later commits in them, whose records are gone.
pub(super) async fn restore_commits(cluster: &impl Cluster, point: &Point, topics: &BTreeSet<String>) -> Result<()> {
    let has_all_topics = point.topics.iter().all(|topic| topics.contains(&topic.name));
    let mut commits = point.commits.clone();
    commits.retain(|commit| commit.topics.as_ref().map_or(has_all_topics, |names| names.is_subset(topics)));

    // A fresh transaction log needs time for its elections.
    let deadline = cluster.now() + RETRY_MAX;
    loop {
        let outcome = match withdraw_commits(cluster, topics).await {
            Ok(()) => store_commits(cluster, &commits).await,
            failure => failure,
        };
        if outcome.is_ok() || cluster.now() >= deadline {
            return Ok(outcome?);
        }
        cluster.sleep(POLL_INTERVAL).await;
    }
}
