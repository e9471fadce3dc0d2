//! Reads the bounds of the tables' topics at one cut.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use thalweg_messages::link::{Bounds, CutStep};
use thalweg_model::internal_topics::TRANSACTIONS_TOPIC;
use thalweg_model::metadata::{ClusterImage, Topic};
use thalweg_service::cluster::Cluster;
use thalweg_service::cut::{Covers, Rounds, ask, partitions};

use crate::Result;

/// The bounds of each partition, or the reason why the cut may have only a part of a topic's transactions.
pub(super) type Reading = Result<Vec<Bounds>, String>;

/// `topics` are sorted.
pub(super) async fn read(
    cluster: &impl Cluster,
    image: &ClusterImage,
    topics: &[String],
) -> Result<BTreeMap<String, Reading>> {
    let is_selected = |name: &str| topics.binary_search_by(|topic| topic.as_str().cmp(name)).is_ok();
    let starts = Rounds::read_starts(cluster, image, topics).await;
    let nodes = starts.nodes.clone();
    let rounds = Rounds::finish(cluster, image, starts, topics, None, &is_selected, None).await?;

    // A coordinator that has not held its markers back may have split any transaction.
    let mut plain = None;
    if partitions(image, TRANSACTIONS_TOPIC).any(|info| rounds.mark(info).is_none()) {
        let findings = ask(cluster, image, &nodes, CutStep::Ties { topics: topics.to_vec(), from: Vec::new() }).await;
        plain = Some(findings.rest.without_transactions.into_iter().collect());
    }

    let mut readings = BTreeMap::new();
    let mut link_cuts = BTreeMap::new();
    for topic in topics.iter().filter_map(|name| image.topic(name)) {
        let mut reading = judge(topic, &rounds, plain.as_ref());
        // A mirror gets its markers at the pace of its copy. Only its link's cut has whole transactions.
        if let Some(link) = topic.active_mirror().and_then(|mirror| image.links.get(mirror.link.as_str())) {
            if let Entry::Vacant(entry) = link_cuts.entry(link.id) {
                entry.insert(cluster.link_cut(link).await.map_err(|error| error.to_string()));
            }
            match (link_cuts.get(&link.id), &mut reading) {
                (Some(Err(why)), _) => reading = Err(format!("the cut of its link cannot be read: {why}")),
                (Some(Ok(Some(cut))), Ok(all)) => {
                    let cover = Covers::new(cut, link).of(topic);
                    for (index, bounds) in all.iter_mut().enumerate() {
                        bounds.end = cover.map_or(bounds.end, |cover| cover.bounds(index).end);
                        bounds.start = bounds.start.min(bounds.end.stable);
                    }
                }
                _ => {}
            }
        }
        readings.insert(topic.name.to_string(), reading);
    }
    Ok(readings)
}

/// `plain` has the partitions without transactions, if only those are safe.
fn judge(topic: &Topic, rounds: &Rounds, plain: Option<&BTreeSet<u64>>) -> Reading {
    let judged = topic.partitions.iter().enumerate().map(|(index, info)| {
        let Some((_, bounds)) = rounds.partition(info) else { return Err(format!("partition {index} has no leader")) };
        if rounds.held.rest.unmarked.contains(&info.group.0) {
            return Err(format!("partition {index} lacks the marker of a commit"));
        }
        if plain.is_some_and(|plain| !plain.contains(&info.group.0)) {
            return Err("the topic has transactions, and a transaction coordinator has no leader".to_owned());
        }
        Ok(Bounds { start: bounds.start.min(bounds.end.stable), ..bounds })
    });
    judged.collect()
}
