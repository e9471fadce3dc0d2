//! Watches the source of promoted topics for writers that were not moved.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use thalweg_client::fetch::FetchedTopic;
use thalweg_client::metadata;
use thalweg_messages::link::{LinkState, Stage};
use thalweg_protocol::records::{Marker, batches};

use super::Lead;
use crate::copy::marker_of;
use crate::limits::{FETCH_BYTES, WATCH_INTERVAL};
use crate::remote::LATEST;
use crate::{FetchConnection as _, Result, Site, SourceCluster, Wanted};

/// Up to this many offsets may be only the aborts of transactions that were open at the promotion.
const ABORTS_MAX: i64 = 1000;

pub(super) async fn run<S: Site>(lead: &Lead<S>) {
    loop {
        let began = lead.site.now();
        // A source that is switched off after a migration is in order.
        if let Ok(stranded) = find(lead).await {
            let before = std::mem::replace(&mut lead.notes.borrow_mut().stranded, stranded.clone());
            for (topic, offsets) in stranded.iter().filter(|(topic, _)| !before.contains_key(*topic)) {
                tracing::warn!(
                    link = lead.name(),
                    topic,
                    offsets,
                    "the source of a promoted topic has further records"
                );
            }
        }
        lead.rest(began, WATCH_INTERVAL).await;
    }
}

async fn find<S: Site>(lead: &Lead<S>) -> Result<BTreeMap<String, i64>> {
    let image = lead.site.image();
    let mut stranded = BTreeMap::new();
    let is_turned = image.links.get(lead.name()).is_none_or(|link| link.state == LinkState::Turned);
    let promoted = image.mirrors(lead.name()).filter(|(_, mirror)| mirror.stage == Stage::Promoted && !is_turned);
    let mut promoted: BTreeMap<_, _> =
        promoted.map(|(topic, mirror)| (lead.link.source_name(&topic.name), mirror)).collect();

    // Its further records are this cluster's own.
    let own_cluster = lead.site.cluster_id();
    for (name, role) in lead.roles.borrow().iter().flatten() {
        if role.mirrors.as_ref().is_some_and(|original| original.cluster == own_cluster) {
            promoted.remove(name.as_str());
        }
    }
    if promoted.is_empty() {
        return Ok(stranded);
    }
    let topics = lead.control.topics(Some(&promoted.keys().copied().collect::<Vec<_>>())).await?;
    lead.note_heard();
    for (topic, ends) in topics.iter().zip(lead.control.bounds(&topics, LATEST).await?) {
        let Some(mirror) = promoted.get(topic.name.as_str()) else { continue };
        let name = lead.link.mirror_name(&topic.name);
        let earlier = lead.notes.borrow().stranded.get(&name).copied();
        if let Some(offsets) = earlier.filter(|_| ends.contains(&None)) {
            stranded.insert(name, offsets);
            continue;
        }
        for (index, source_end) in ends.into_iter().enumerate() {
            let end = mirror.partitions.get(index).map_or(0, |partition| partition.end.offset);
            let beyond = source_end.map_or(0, |source_end| source_end - end);
            if beyond > 0 && !has_only_aborts(&lead.control, topic, index, end..end + beyond).await {
                *stranded.entry(name.clone()).or_default() += beyond;
            }
        }
    }
    Ok(stranded)
}

/// Whether these offsets have only the markers of aborted transactions, as a switch writes them.
pub(crate) async fn has_only_aborts(
    cluster: &impl SourceCluster,
    topic: &metadata::Topic,
    index: usize,
    offsets: Range<i64>,
) -> bool {
    let Some(partition) = topic.partitions.get(index) else { return false };
    let Some(leader) = partition.leader else { return false };
    if offsets.end - offsets.start > ABORTS_MAX {
        return false;
    }

    let topic = FetchedTopic::from(topic);
    let wanted = [Wanted { topic: &topic, partition: partition.index, offset: offsets.start, leader_epoch: None }];
    let fetched = cluster.fetch_connection(leader).fetch(&wanted, FETCH_BYTES, Duration::ZERO).await;
    let Some(part) = fetched.ok().and_then(|mut parts| parts.pop()) else { return false };

    let mut read_end = offsets.start;
    for batch in batches(&part.records) {
        match batch {
            Ok(batch) if marker_of(&batch) == Some(Marker::Abort) => read_end = batch.header.next_offset().0,
            _ => return false,
        }
    }
    read_end >= offsets.end
}
