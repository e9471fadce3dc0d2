//! Reads the bounds of the tables' topics at one cut.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use thalweg_messages::link::{Bounds, Cut, CutStep};
use thalweg_messages::topics::SCHEMAS_TOPIC;
use thalweg_model::internal_topics::TRANSACTIONS_TOPIC;
use thalweg_model::metadata::{ClusterImage, Link, Topic};
use thalweg_service::cluster::Cluster;
use thalweg_service::cut::{Covers, Rounds, ask, partitions};

use crate::Result;

/// The bounds of each partition, or the reason why the cut may have only a part of a topic's transactions.
pub(super) type Reading = Result<Vec<Bounds>, String>;

pub(super) async fn read(
    cluster: &impl Cluster,
    image: &ClusterImage,
    mut topics: Vec<String>,
) -> Result<BTreeMap<String, Reading>> {
    let schemas = image.topic(SCHEMAS_TOPIC).filter(|topic| topic.active_mirror().is_some());
    topics.extend(schemas.map(|topic| topic.name.to_string()));
    topics.sort_unstable();
    topics.dedup();

    let topics = topics.as_slice();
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
        if let Some(link) = topic.active_mirror().and_then(|mirror| image.links.get(mirror.link.as_str())) {
            if let Entry::Vacant(entry) = link_cuts.entry(link.id) {
                entry.insert(cluster.link_cut(link).await.map_err(|error| error.to_string()));
            }
            reading = match link_cuts.get(&link.id).expect("the link's cut was just read") {
                Ok(cut) => reading.and_then(|arrived| of_mirror(topic, link, cut.as_ref(), arrived)),
                Err(why) => Err(format!("the cut of its link cannot be read: {why}")),
            };
        }
        readings.insert(topic.name.to_string(), reading);
    }

    if let Some(schemas) = schemas {
        await_schemas(image, schemas, &mut readings);
    }
    Ok(readings)
}

/// A mirror gets its markers at the pace of its copy. Only its link's cut has whole transactions.
fn of_mirror(topic: &Topic, link: &Link, cut: Option<&Cut>, mut all: Vec<Bounds>) -> Reading {
    let cover = cut.and_then(|cut| Covers::new(cut, link).of(topic));
    if link.has_cuts && cover.is_none() {
        return Err("its link has no cut of it yet".to_owned());
    }

    let known = topic.mirror.iter().flat_map(|mirror| &mirror.partitions);
    for (index, (bounds, known)) in all.iter_mut().zip(known).enumerate() {
        let arrived = bounds.end.offset;
        bounds.end = cover.map_or(bounds.end, |cover| cover.bounds(index).end);
        bounds.start = bounds.start.min(bounds.end.stable);
        if known.recopy_end.is_some_and(|end| arrived.min(bounds.end.offset) < end) {
            return Err(format!("its link is copying partition {index} again"));
        }
    }
    Ok(all)
}

/// Records that arrive before their schemas would stay undecoded.
fn await_schemas(image: &ClusterImage, schemas: &Topic, readings: &mut BTreeMap<String, Reading>) {
    let end = readings.get(SCHEMAS_TOPIC).and_then(|reading| Some(reading.as_ref().ok()?.first()?.end.offset));
    let known = schemas.mirror.as_ref().and_then(|mirror| mirror.partitions.first());
    if end.zip(known).is_some_and(|(end, known)| !known.is_unfinished_at(end)) {
        return;
    }

    for (name, reading) in readings {
        if reading.is_ok() && image.topic(name).is_some_and(|topic| topic.active_mirror().is_some()) {
            *reading = Err(format!("the copy of `{SCHEMAS_TOPIC}` has not caught up"));
        }
    }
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
