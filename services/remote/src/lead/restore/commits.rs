//! Lets the producers of restored topics repeat their last commits (ADR 0083).

use std::collections::BTreeSet;

use thalweg_model::metadata::ClusterImage;
use thalweg_service::cluster::Cluster;
use thalweg_service::cut::{store_commits, withdraw_commits};

use crate::Result;
use crate::limits::{POLL_INTERVAL, RETRY_MAX};
use crate::point::Point;

/// Keeps the commits in one topic of a whole cut. Under another name, it takes only those without further topics.
pub(super) fn keep_of_topic(point: &mut Point, saved_name: &str, restored_name: &str) {
    let is_renamed = saved_name != restored_name;
    let fits = |names: &BTreeSet<String>| names.contains(saved_name) && (names.len() == 1 || !is_renamed);
    point.commits.retain(|commit| commit.topics.as_ref().is_some_and(fits));
    if is_renamed {
        point.commits.iter_mut().for_each(|commit| commit.topics = Some([restored_name.to_owned()].into()));
        return;
    }

    let named: BTreeSet<&String> = point.commits.iter().flat_map(|commit| commit.topics.iter().flatten()).collect();
    let others = point.topics.iter().filter(|topic| topic.name != saved_name && named.contains(&topic.name));
    point.commit_topics = others.filter_map(|topic| Some((topic.name.clone(), topic.id?))).collect();
}

/// Whether this cluster still has the cut's topic of that name, with the same history.
fn is_intact(image: &ClusterImage, point: &Point, name: &str) -> bool {
    let Some(topic) = image.topic(name) else { return false };
    point.commit_topics.get(name) == Some(&topic.id) && topic.partitions.iter().all(|info| info.forks.last().is_none())
}

/// For these restored topics of a seed. This cluster may remember later commits in them, whose records are gone.
pub(super) async fn restore_commits(cluster: &impl Cluster, point: &Point, topics: &BTreeSet<String>) -> Result<()> {
    let has_all_topics = point.topics.iter().all(|topic| topics.contains(&topic.name));
    let image = cluster.image();
    let is_here = |name: &String| topics.contains(name) || is_intact(&image, point, name);
    let mut commits = point.commits.clone();
    commits.retain(|commit| commit.topics.as_ref().map_or(has_all_topics, |names| names.iter().all(is_here)));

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
